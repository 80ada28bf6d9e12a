/* commands.h: the table of commands, which are declared in commands/. The parser, the help, the
 * shell completion and the manual all use it. */
#ifndef HOLDFAST_TOOLS_CLI_COMMANDS_H
#define HOLDFAST_TOOLS_CLI_COMMANDS_H

#include "tools/cli/options.h"

enum command_flag {
    COMMAND_NO_NODE = 1, /* the options that choose a node are not looked at */
    /* If these options or the defaults file are wrong, it continues as if no node answered: broken
     * credentials must not keep a database server down. */
    COMMAND_NODE_OPTIONAL = 2,
    COMMAND_READS_GTIDS = 4, /* from standard input, if an argument is "-" */
    /* Only our own programs run it. Lists of commands, the completion and the reference leave it
     * out. */
    COMMAND_INTERNAL = 8,
};

struct command {
    const char *name;    /* one word or two, such as "user add" */
    const char *section; /* the title of a section that begins with this command, or NULL */
    /* The short description in `holdfast help all`. NULL: listed with the previous command, as in
     * "user list|add". */
    const char *brief;
    /* Its line in `holdfast --help`, which must fit one screen. "": it shares the line of the
     * previous command. NULL: it is not listed there. */
    const char *everyday;
    const char *args;                 /* the arguments as the help shows them, or NULL */
    const char *summary;              /* one line */
    const char *details;              /* further paragraphs for the command's own help, or NULL */
    const char *manual;               /* paragraphs that only the manual adds, or NULL */
    const char *examples;             /* one per line, not indented */
    const char *complete;             /* words that the shell offers as arguments, or NULL */
    const struct option_row *options; /* in addition to COMMON_OPTIONS, or NULL */
    size_t min_words, max_words;
    int (*run)(struct cli *cli);
    unsigned flags; /* enum command_flag */
};

extern const struct command COMMANDS_TABLE[];
extern const size_t COMMANDS_COUNT;
size_t commands_count_listed(void); /* the rows before the internal commands */

/* Finds the command that the first words name. *used: the number of words in its name. NULL: there
 * is none. */
const struct command *command_find(char *const *words, size_t nwords, size_t *used);
/* Finds the first option of any command that has this name, of n characters. */
const struct option_row *commands_find_option(const char *name, size_t n);
bool command_is_group(const char *word); /* Do commands like "user add" begin with this word? */
/* Returns the name of the command that is most similar, in case of a typing error. NULL: none is
 * similar. */
const char *command_guess(const char *typed);

/* ---- help.c ---- */

void help_program(struct buf *b);
void help_usage(struct buf *b, const struct command *command);
void help_command(struct buf *b, const struct command *command);
void help_group(struct buf *b, const char *word);

/* ---- manual.c, markdown.c ---- */

void manual_print(struct buf *b);
void manual_print_markdown(struct buf *b);

#endif
