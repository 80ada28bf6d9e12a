/* help.c: prints the help, and the scripts that let bash and zsh complete commands. Both are made
 * from the tables of commands and options. */
#include "tools/cli/cli.h"

#include "build.h"

#include <stdio.h>
#include <string.h>

/* WIDTH: characters in a line. COLUMN: where the right column begins. */
enum { WIDTH = 78, COLUMN = 34 };

/* Appends text, with long lines wrapped at spaces. Lines that begin with a space are not
 * wrapped. */
static void help_put_wrapped(struct buf *b, const char *text)
{
    while (*text) {
        size_t n = strcspn(text, "\n");
        if (n > WIDTH && text[0] != ' ') {
            size_t cut = WIDTH;
            while (cut && text[cut] != ' ') {
                cut--;
            }
            n = cut ? cut : n;
        }
        buf_bytes(b, text, n);
        buf_u8(b, '\n');
        text += n + (text[n] != 0);
    }
}

static void help_put_line(struct buf *b, const char *left, const char *right)
{
    if (strlen(left) + 4 > COLUMN) {
        buf_printf(b, "  %s\n%*s%s\n", left, COLUMN, "", right);
    } else {
        buf_printf(b, "  %-*s%s\n", COLUMN - 2, left, right);
    }
}

static void help_put_options(struct buf *b, const char *only)
{
    for (size_t i = 0; i < OPTIONS_COUNT; i++) {
        const struct option_row *o = &OPTIONS[i];
        char left[128], letter[8] = "    ";
        if (only ? !option_belongs(o, only) : o->only != NULL) {
            continue;
        }
        bool optional = o->value && !option_needs_value(o);
        if (o->letter) {
            snprintf(letter, sizeof letter, "-%c, ", o->letter);
        }
        snprintf(left, sizeof left, "%s--%s%s%s%s", letter, o->name,
                 optional   ? "[="
                 : o->value ? "="
                            : "",
                 o->value ? o->value : "", optional ? "]" : "");
        help_put_line(b, left, o->help);
    }
}

static void help_put_command(struct buf *b, const struct command *c)
{
    char left[128];
    snprintf(left, sizeof left, "%s%s%s", c->name, c->args[0] ? " " : "", c->args);
    help_put_line(b, left, c->summary);
}

void help_program(struct buf *b)
{
    buf_str(b, "usage: holdfast [OPTION]... COMMAND [ARGUMENT]...\n\nCommands:\n");
    for (size_t i = 0; i < COMMANDS_COUNT; i++) {
        help_put_command(b, &COMMANDS_TABLE[i]);
    }
    buf_str(b, "\nOptions:\n");
    help_put_options(b, NULL);
    buf_str(b, "\n");
    help_put_wrapped(
        b,
        "Without --host the command asks the node on this machine, through " HOLDFAST_SOCKET
        ". The environment variable HOLDFAST_PASSWORD can replace --password.\n"
        "\n"
        "For details and examples: holdfast COMMAND --help, or man holdfast.\n"
        "Exit status: 0 done, 1 the node refused, 2 invalid command line, 3 no node reachable.\n");
}

void help_command(struct buf *b, const struct command *c)
{
    buf_printf(b, "usage: holdfast [OPTION]... %s%s%s\n\n", c->name, c->args[0] ? " " : "",
               c->args);
    buf_printf(b, "%s: %s\n", c->name, c->summary);
    if (c->details[0]) {
        buf_str(b, "\n");
        help_put_wrapped(b, c->details);
    }
    size_t before = b->len;
    buf_str(b, "\nOptions:\n");
    size_t none = b->len;
    help_put_options(b, c->name);
    if (b->len == none) {
        b->len = before;
    }
    buf_str(b, "\nExamples:\n");
    for (const char *at = c->examples; *at;) {
        size_t n = strcspn(at, "\n");
        buf_printf(b, "  %.*s\n", (int)n, at);
        at += n + (at[n] != 0);
    }
    buf_str(b, "\nOptions of all commands: holdfast --help\n");
}

void help_group(struct buf *b, const char *word)
{
    size_t n = strlen(word);
    for (size_t i = 0; i < COMMANDS_COUNT; i++) {
        const char *name = COMMANDS_TABLE[i].name;
        if (strncmp(name, word, n) == 0 && name[n] == ' ') {
            help_put_command(b, &COMMANDS_TABLE[i]);
        }
    }
}

int cmd_help(struct cli *cli)
{
    size_t used = 0;
    if (cli->nwords == 0) {
        help_program(&cli->out);
        return OUTCOME_OK;
    }
    const struct command *c = command_find(cli->words, cli->nwords, &used);
    if (c && used == cli->nwords) {
        help_command(&cli->out, c);
    } else if (cli->nwords == 1 && command_is_group(cli->words[0])) {
        help_group(&cli->out, cli->words[0]);
    } else {
        return report_usage("unknown command '%s%s%s'; holdfast --help lists the commands",
                            cli->words[0], cli->nwords > 1 ? " " : "",
                            cli->nwords > 1 ? cli->words[1] : "");
    }
    return OUTCOME_OK;
}

/* ---- scripts for completion ---- */

/* Both scripts find the first two words that are not options. Then they offer what the tables have
 * for these words. */

/* Appends the first word of each command, each word once. */
static void completion_put_first_words(struct buf *b)
{
    const char *last = "";
    for (size_t i = 0; i < COMMANDS_COUNT; i++) {
        const char *name = COMMANDS_TABLE[i].name;
        size_t n = strcspn(name, " ");
        if (strncmp(last, name, n) != 0 || (last[n] && last[n] != ' ')) {
            buf_printf(b, " %.*s", (int)n, name);
        }
        last = name;
    }
}

static void completion_put_second_words(struct buf *b)
{
    for (size_t i = 0; i < COMMANDS_COUNT;) {
        const char *name = COMMANDS_TABLE[i].name;
        size_t n = strcspn(name, " ");
        if (!name[n]) {
            i++;
            continue;
        }
        buf_printf(b, "    %.*s) offered='", (int)n, name);
        const char *blank = "";
        for (; i < COMMANDS_COUNT && strncmp(COMMANDS_TABLE[i].name, name, n + 1) == 0; i++) {
            buf_printf(b, "%s%s", blank, COMMANDS_TABLE[i].name + n + 1);
            blank = " ";
        }
        buf_str(b, "' ;;\n");
    }
}

static void completion_put_option_names(struct buf *b, const char *only)
{
    for (size_t i = 0; i < OPTIONS_COUNT; i++) {
        if (only ? option_belongs(&OPTIONS[i], only) : !OPTIONS[i].only) {
            buf_printf(b, " --%s", OPTIONS[i].name);
        }
    }
}

static void completion_put_arguments(struct buf *b)
{
    for (size_t i = 0; i < COMMANDS_COUNT; i++) {
        const struct command *c = &COMMANDS_TABLE[i];
        size_t before = b->len;
        buf_printf(b, "    '%s') offered=\"$offered %s", c->name, c->complete);
        size_t plain = b->len;
        completion_put_option_names(b, c->name);
        if (b->len == plain && !c->complete[0]) {
            b->len = before;
        } else {
            buf_str(b, "\" ;;\n");
        }
    }
}

/* Appends the names of an option as a pattern for the shell's `case`, such as "--host|-h". */
static void completion_put_option_pattern(struct buf *b, const struct option_row *o)
{
    buf_printf(b, "--%s", o->name);
    if (o->letter) {
        buf_printf(b, "|-%c", o->letter);
    }
}

/* Appends one `case` branch for each option that needs a value. After such an option only its
 * possible values are offered. */
static void completion_put_option_values(struct buf *b, bool zsh)
{
    for (size_t i = 0; i < OPTIONS_COUNT; i++) {
        const struct option_row *o = &OPTIONS[i];
        if (!option_needs_value(o)) {
            continue;
        }
        bool file = strcmp(o->value, "FILE") == 0 || strcmp(o->value, "PATH") == 0;
        buf_str(b, "    ");
        completion_put_option_pattern(b, o);
        buf_str(b, ") ");
        if (o->complete[0] && zsh) {
            buf_printf(b, "compadd -- %s; ", o->complete);
        } else if (o->complete[0]) {
            buf_printf(b, "mapfile -t COMPREPLY < <(compgen -W '%s' -- \"$current\"); ",
                       o->complete);
        } else if (file) {
            buf_str(b, zsh ? "_files; " : "mapfile -t COMPREPLY < <(compgen -f -- \"$current\"); ");
        }
        buf_str(b, "return ;;\n");
    }
}

/* Appends the loop over the words before the one that is being completed. It sets the shell
 * variables `first` and `second`. `words`: a shell expression for these words. */
static void completion_put_word_loop(struct buf *b, const char *words)
{
    buf_printf(b,
               "    for word in %s; do\n"
               "        if [ -n \"$skip\" ]; then skip=; continue; fi\n"
               "        case $word in\n"
               "        ",
               words);
    const char *bar = "";
    for (size_t i = 0; i < OPTIONS_COUNT; i++) {
        if (option_needs_value(&OPTIONS[i])) {
            buf_str(b, bar);
            completion_put_option_pattern(b, &OPTIONS[i]);
            bar = "|";
        }
    }
    buf_str(b, ") skip=1 ;;\n"
               "        -*) ;;\n"
               "        *) if [ -z \"$first\" ]; then first=$word; elif [ -z \"$second\" ]; then "
               "second=$word; fi ;;\n"
               "        esac\n"
               "    done\n");
}

/* Appends the code that puts the words that may follow into the shell variables `offered` and
 * `options`. */
static void completion_put_offers(struct buf *b)
{
    buf_str(b, "    options='");
    completion_put_option_names(b, NULL);
    buf_str(b, "'\n    case $first in\n    '') offered='");
    completion_put_first_words(b);
    buf_str(b, "' ;;\n");
    completion_put_second_words(b);
    buf_str(b, "    esac\n"
               "    [ -z \"$second\" ] || offered=\n"
               "    case $first${second:+ $second} in\n");
    completion_put_arguments(b);
    buf_str(b, "    esac\n");
}

static void completion_put_bash_script(struct buf *b)
{
    buf_str(b,
            "# Completion of holdfast(1) for bash: source <(holdfast completion bash)\n"
            "_holdfast() {\n"
            "    local current=$2 before=$3 first='' second='' word skip='' offered='' options=''\n"
            "    COMPREPLY=()\n"
            "    case $before in\n");
    completion_put_option_values(b, false);
    buf_str(b, "    esac\n");
    completion_put_word_loop(b, "\"${COMP_WORDS[@]:1:COMP_CWORD-1}\"");
    completion_put_offers(b);
    buf_str(b, "    mapfile -t COMPREPLY < <(compgen -W \"$offered $options\" -- \"$current\")\n"
               "    case ${COMPREPLY[*]} in *=) compopt -o nospace ;; esac\n"
               "}\n"
               "complete -F _holdfast holdfast\n");
}

static void completion_put_zsh_script(struct buf *b)
{
    buf_str(
        b,
        "#compdef holdfast\n"
        "# Completion of holdfast(1) for zsh: a file _holdfast in a directory of $fpath, or\n"
        "# source <(holdfast completion zsh)\n"
        "_holdfast() {\n"
        "    local before=${words[CURRENT-1]} first='' second='' word skip='' offered='' options=''\n"
        "    local -a keys plain\n"
        "    case $before in\n");
    completion_put_option_values(b, true);
    buf_str(b, "    esac\n");
    completion_put_word_loop(b, "\"${(@)words[2,CURRENT-1]}\"");
    completion_put_offers(b);
    buf_str(
        b,
        "    for word in ${=offered} ${=options}; do\n"
        "        case $word in *=) keys+=($word) ;; *) plain+=($word) ;; esac\n"
        "    done\n"
        "    compadd -- \"${plain[@]}\"\n"
        "    compadd -S '' -- \"${keys[@]}\"\n"
        "}\n"
        "if [ \"${funcstack[1]}\" = _holdfast ]; then _holdfast \"$@\"; else compdef _holdfast holdfast; fi\n");
}

int cmd_completion(struct cli *cli)
{
    const char *shell = cli->words[0];
    if (strcmp(shell, "bash") == 0) {
        completion_put_bash_script(&cli->out);
    } else if (strcmp(shell, "zsh") == 0) {
        completion_put_zsh_script(&cli->out);
    } else {
        return report_usage("completion: unknown shell '%s'; supported: bash, zsh", shell);
    }
    return OUTCOME_OK;
}
