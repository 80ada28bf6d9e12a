/* completion.c: `holdfast completion` prints the scripts that let bash and zsh complete commands.
 * They are made from the tables of commands and options.
 *
 * Both scripts find the first two words that are not options. Then they offer what the tables have
 * for these words. */
#include "tools/cli/commands.h"

#include "protocol/base/mem.h"

#include <string.h>

static bool completion_same_group(size_t a, size_t b)
{
    const char *name = COMMANDS_TABLE[a].name;
    return strncmp(name, COMMANDS_TABLE[b].name, strcspn(name, " ") + 1) == 0;
}

/* Is this the first command with its first word? */
static bool completion_begins_group(size_t command)
{
    size_t first = 0;
    while (!completion_same_group(first, command)) {
        first++;
    }
    return first == command;
}

static void completion_put_first_words(struct buf *b)
{
    for (size_t i = 0; i < commands_count_listed(); i++) {
        const char *name = COMMANDS_TABLE[i].name;
        if (completion_begins_group(i)) {
            buf_printf(b, " %.*s", (int)strcspn(name, " "), name);
        }
    }
}

static void completion_put_second_words(struct buf *b)
{
    for (size_t i = 0; i < commands_count_listed(); i++) {
        const char *name = COMMANDS_TABLE[i].name;
        size_t n = strcspn(name, " ");
        if (!name[n] || !completion_begins_group(i)) {
            continue;
        }
        buf_printf(b, "    %.*s) offered='%s", (int)n, name, name + n + 1);
        for (size_t k = i + 1; k < commands_count_listed(); k++) {
            if (completion_same_group(i, k)) {
                buf_str(b, COMMANDS_TABLE[k].name + n);
            }
        }
        buf_str(b, "' ;;\n");
    }
}

static void completion_put_option_names(struct buf *b, const struct option_row *list)
{
    for (const struct option_row *o = list; o && o->name; o++) {
        if (o->help) {
            buf_printf(b, " --%s", o->name);
        }
    }
}

static void completion_put_arguments(struct buf *b)
{
    for (size_t i = 0; i < commands_count_listed(); i++) {
        const struct command *c = &COMMANDS_TABLE[i];
        if (c->complete || c->options) {
            buf_printf(b, "    '%s '*) offered=\"$offered %s", c->name,
                       c->complete ? c->complete : "");
            completion_put_option_names(b, c->options);
            buf_str(b, "\" ;;\n");
        }
    }
}

/* Appends the names of an option as a pattern for the shell's `case`, such as "--host|-h". */
static void completion_put_option_pattern(struct buf *b, const char *prefix,
                                          const struct option_row *o)
{
    buf_printf(b, "%s--%s", prefix, o->name);
    if (o->letter) {
        buf_printf(b, "|%s-%c", prefix, o->letter);
    }
}

/* Appends a `case` branch for each option whose values can be offered. */
static void completion_put_value_branches(struct buf *b, const char *prefix,
                                          const struct option_row *list, bool zsh)
{
    for (const struct option_row *o = list; o && o->name; o++) {
        bool file = o->value && (strcmp(o->value, "FILE") == 0 || strcmp(o->value, "PATH") == 0);
        if (!file && !o->complete) {
            continue;
        }
        buf_str(b, "    ");
        completion_put_option_pattern(b, prefix, o);
        if (file) {
            buf_str(b, zsh ? ") _files" : ") mapfile -t COMPREPLY < <(compgen -f -- \"$current\")");
        } else if (zsh) {
            buf_printf(b, ") compadd -- %s", o->complete);
        } else {
            buf_printf(b, ") mapfile -t COMPREPLY < <(compgen -W '%s' -- \"$current\")",
                       o->complete);
        }
        buf_str(b, " ;;\n");
    }
}

/* After an option that needs a value, only its possible values are offered. */
static void completion_put_option_values(struct buf *b, bool zsh)
{
    buf_str(b, "    case \"$first $second :$before\" in\n");
    completion_put_value_branches(b, "*:", COMMON_OPTIONS, zsh);
    for (size_t i = 0; i < commands_count_listed(); i++) {
        LOCAL_STR(prefix) = mem_printf("'%s '*:", COMMANDS_TABLE[i].name);
        completion_put_value_branches(b, prefix, COMMANDS_TABLE[i].options, zsh);
    }
    buf_str(b, "    esac\n    [ -z \"$skip\" ] || return 0\n");
}

/* Appends `case` branches that skip the values of options, once for each name. */
static void completion_put_skips(struct buf *b, const struct option_row *list)
{
    for (const struct option_row *o = list; o && o->name; o++) {
        if (option_needs_value(o) && commands_find_option(o->name, strlen(o->name)) == o) {
            buf_str(b, "        ");
            completion_put_option_pattern(b, "", o);
            buf_str(b, ") skip=1 ;;\n");
        }
    }
}

/* Appends the loop over the words before the one that is being completed. It sets the shell
 * variables `first` and `second`. `words`: a shell expression for these words. */
static void completion_put_word_loop(struct buf *b, const char *words)
{
    buf_printf(b,
               "    for word in %s; do\n"
               "        if [ -n \"$skip\" ]; then skip=; continue; fi\n"
               "        case $word in\n",
               words);
    completion_put_skips(b, COMMON_OPTIONS);
    for (size_t i = 0; i < commands_count_listed(); i++) {
        completion_put_skips(b, COMMANDS_TABLE[i].options);
    }
    buf_str(b, "        -*) ;;\n"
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
    completion_put_option_names(b, COMMON_OPTIONS);
    buf_str(b, "'\n    case $first in\n    '') offered='");
    completion_put_first_words(b);
    buf_str(b, "' ;;\n");
    completion_put_second_words(b);
    buf_str(b, "    esac\n"
               "    [ -z \"$second\" ] || offered=\n"
               "    case \"$first $second \" in\n");
    completion_put_arguments(b);
    buf_str(b, "    esac\n");
}

static void completion_put_bash_script(struct buf *b)
{
    buf_str(b,
            "# Completion of holdfast(1) for bash: source <(holdfast completion bash)\n"
            "_holdfast() {\n"
            "    local current=$2 before=$3 first='' second='' word skip='' offered='' options=''\n"
            "    COMPREPLY=()\n");
    completion_put_word_loop(b, "\"${COMP_WORDS[@]:1:COMP_CWORD-1}\"");
    completion_put_option_values(b, false);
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
        "    local -a keys plain\n");
    completion_put_word_loop(b, "\"${(@)words[2,CURRENT-1]}\"");
    completion_put_option_values(b, true);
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

[[nodiscard]] int cmd_completion(struct cli *cli)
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
