/* options.h: the table of options. */
#ifndef HOLDFAST_TOOLS_CLI_OPTIONS_H
#define HOLDFAST_TOOLS_CLI_OPTIONS_H

#include "tools/cli/cli.h"

struct option_row {
    char letter;       /* the short option, such as 'h' for -h; 0: none */
    const char *name;  /* without the dashes */
    const char *value; /* what the help calls its value; NULL: the option takes none */
    const char *help;  /* NULL: an internal option, which help and completion leave out */
    /* The commands that have this option, separated by ", ". NULL: all commands. Other commands may
     * have an option of the same name, in another row; it must have the same letter, and take a
     * value if this one does. */
    const char *only;
    const char *complete; /* values that the shell offers; "": none */
    /* Stores the value in struct cli. If several options share this function, `member` is the
     * offset in struct cli at which it stores the value. */
    int (*set)(struct cli *cli, const struct option_row *row, const char *value);
    size_t member;
};

/* Options on the command line that only some commands have. They are checked after all arguments
 * were read, because the command may come after its options. */
struct given_options {
    struct given_option {
        const char *name, *value;
        const struct alias *alias; /* the deprecated name that was used, or NULL */
    } all[CLI_WORDS_MAX * 2];      /* an alias takes two arguments, and adds at most two options */
    size_t n;
};

extern const struct option_row OPTIONS[];
extern const size_t OPTIONS_COUNT;

bool option_needs_value(const struct option_row *row);
/* Does row->only name this command? */
bool option_belongs(const struct option_row *row, const char *command);

#endif
