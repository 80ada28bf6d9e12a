/* completion.c: `holdfast completion` prints the scripts that let bash and zsh complete commands.
 * They are made from the tables of commands and options.
 *
 * Both scripts find the first two words that are not options. Then they offer what the tables have
 * for these words. */
#include "tools/cli/commands.h"
#include "tools/cli/options.h"

#include <string.h>

/* Appends the first word of each command, each word once. */
static void completion_put_first_words(struct buf *b)
{
    const char *last = "";
    for (size_t i = 0; i < commands_count_listed(); i++) {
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
    for (size_t i = 0; i < commands_count_listed();) {
        const char *name = COMMANDS_TABLE[i].name;
        size_t n = strcspn(name, " ");
        if (!name[n]) {
            i++;
            continue;
        }
        buf_printf(b, "    %.*s) offered='", (int)n, name);
        const char *blank = "";
        for (; i < commands_count_listed() && strncmp(COMMANDS_TABLE[i].name, name, n + 1) == 0;
             i++) {
            buf_printf(b, "%s%s", blank, COMMANDS_TABLE[i].name + n + 1);
            blank = " ";
        }
        buf_str(b, "' ;;\n");
    }
}

static void completion_put_option_names(struct buf *b, const char *only)
{
    for (size_t i = 0; i < OPTIONS_COUNT; i++) {
        if (OPTIONS[i].help && (only ? option_belongs(&OPTIONS[i], only) : !OPTIONS[i].only)) {
            buf_printf(b, " --%s", OPTIONS[i].name);
        }
    }
}

static void completion_put_arguments(struct buf *b)
{
    for (size_t i = 0; i < commands_count_listed(); i++) {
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
