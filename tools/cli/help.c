/* help.c: prints the help, from the tables of commands and options. */
#include "tools/cli/commands.h"
#include "protocol/base/mem.h"
#include "tools/cli/options.h"

#include "build.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

/* WIDTH: characters in a line. COLUMN: where the right column begins. */
constexpr int WIDTH = 80;
constexpr int COLUMN = 34;

/* Returns how much of the first line of `text` fits into `width` characters, up to a space. */
static size_t help_line_length(const char *text, size_t width)
{
    size_t n = strcspn(text, "\n"), cut = width;
    if (n <= width) {
        return n;
    }
    while (cut && text[cut] != ' ') {
        cut--;
    }
    return cut ? cut : n;
}

/* Appends text, with long lines wrapped at spaces. Lines that begin with a space are not wrapped.
 */
static void help_put_wrapped(struct buf *b, const char *text)
{
    while (*text) {
        size_t n = help_line_length(text, text[0] == ' ' ? SIZE_MAX : WIDTH);
        buf_printf(b, "%.*s\n", (int)n, text);
        text += n + (text[n] != 0);
    }
}

/* Appends two columns. The right one is wrapped at spaces. */
static void help_put_line(struct buf *b, const char *left, const char *right)
{
    if (strlen(left) + 4 > COLUMN) {
        buf_printf(b, "  %s\n", left);
        left = "";
    }
    for (; *right; left = "") {
        size_t n = help_line_length(right, WIDTH - COLUMN);
        buf_printf(b, "  %-*s%.*s\n", COLUMN - 2, left, (int)n, right);
        right += n + (right[n] != 0);
    }
}

static void help_put_options(struct buf *b, const struct option_row *list)
{
    for (const struct option_row *o = list; o && o->name; o++) {
        char left[128], letter[8] = "    ";
        if (!o->help) {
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

/* Returns the length of the first argument of a usage line. An option stays with its value, and
 * brackets stay together. */
static size_t help_argument_length(const char *args)
{
    size_t n = 0;
    for (int depth = 0; args[n]; n++) {
        depth += (args[n] == '[') - (args[n] == ']');
        if (args[n] == ' ' && !depth && !(args[0] == '-' && isupper((unsigned char)args[n + 1]))) {
            break;
        }
    }
    return n;
}

/* Appends a usage line: the text `before`, the command's name, and its arguments. A long line is
 * broken only between two arguments. */
static void help_put_synopsis(struct buf *b, const char *before, const struct command *c)
{
    size_t indent = strlen(before) + strlen(c->name), column = indent;
    buf_printf(b, "%s%s", before, c->name);
    for (const char *at = c->args; at && *at;) {
        size_t n = help_argument_length(at);
        if (column > indent && column + 1 + n > WIDTH) {
            buf_printf(b, "\n%*s", (int)indent, "");
            column = indent;
        }
        buf_printf(b, " %.*s", (int)n, at);
        column += 1 + n;
        at += n + (at[n] != 0);
    }
    buf_str(b, "\n");
}

void help_usage(struct buf *b, const struct command *c)
{
    help_put_synopsis(b, "usage: holdfast ", c);
}

static void help_put_command(struct buf *b, const struct command *c)
{
    char left[128];
    snprintf(left, sizeof left, "%s%s%s", c->name, c->args ? " " : "", c->args ? c->args : "");
    if (strlen(left) + 4 > COLUMN) {
        help_put_synopsis(b, "  ", c);
        left[0] = 0;
    }
    help_put_line(b, left, c->summary);
}

/* Appends the last word of a command that shares a line, as in "user list|add". */
static void help_put_verb(struct buf *names, const struct command *c)
{
    const char *blank = strchr(c->name, ' ');
    buf_printf(names, "|%s", blank ? blank + 1 : c->name);
}

static void help_put_sections(struct buf *b)
{
    for (size_t i = 0; i < commands_count_listed(); i++) {
        const struct command *c = &COMMANDS_TABLE[i];
        LOCAL_BUF(names, CLI_STATEMENT_MAX);
        if (c->section) {
            buf_printf(b, "\n%s:\n", c->section);
        }
        if (!c->brief) {
            continue;
        }
        buf_str(&names, c->name);
        for (size_t k = i + 1; k < commands_count_listed() && !COMMANDS_TABLE[k].brief; k++) {
            help_put_verb(&names, &COMMANDS_TABLE[k]);
        }
        help_put_line(b, buf_cstr(&names), c->brief);
    }
}

#define PROGRAM_USAGE "usage: holdfast [-h HOST -u USER -p] [--format json] COMMAND [ARGUMENT]...\n"

void help_program(struct buf *b)
{
    buf_str(b, PROGRAM_USAGE "\n");
    for (const struct command *c = COMMANDS_TABLE, *end = c + COMMANDS_COUNT; c < end; c++) {
        LOCAL_BUF(names, CLI_STATEMENT_MAX);
        if (!c->everyday || !c->everyday[0]) {
            continue;
        }
        buf_str(&names, c->name);
        for (const struct command *k = c + 1; k < end && k->everyday && !k->everyday[0]; k++) {
            help_put_verb(&names, k);
        }
        help_put_line(b, buf_cstr(&names), c->everyday);
    }
    buf_str(b, "\nAll commands: holdfast help all. More: holdfast COMMAND --help, man holdfast.\n");
}

static void help_all_commands(struct buf *b)
{
    buf_str(b, PROGRAM_USAGE);
    help_put_sections(b);
    buf_str(b, "\nMore: holdfast COMMAND --help, holdfast help options, man holdfast.\n");
}

static void help_common_options(struct buf *b)
{
    buf_str(b, "Options of all commands:\n");
    help_put_options(b, COMMON_OPTIONS);
    buf_str(b, "\n");
    help_put_wrapped(
        b,
        "Without --host the command asks a node on this machine, through its socket. Each file NAME.conf in " HOLDFAST_CONFIG_DIR
        " is one cluster; -C chooses one if there are several. The environment variable HOLDFAST_PASSWORD can replace --password.\n"
        "\n"
        "A DURATION is 60 (seconds), 90s, 5m, 2h or 7d. A SIZE is 4096 (bytes), 64K, 500M, 50G or 2T.\n"
        "\n"
        "Exit status: 0 done, 1 refused or failed, 2 invalid command line, 3 no node reachable.\n");
}

void help_command(struct buf *b, const struct command *c)
{
    LOCAL_STR(summary) = mem_printf("\n%s: %s", c->name, c->summary);
    help_usage(b, c);
    help_put_wrapped(b, summary);
    if (c->details) {
        buf_str(b, "\n");
        help_put_wrapped(b, c->details);
    }
    size_t before = b->len;
    buf_str(b, "\nOptions:\n");
    size_t none = b->len;
    help_put_options(b, c->options);
    if (b->len == none) {
        b->len = before;
    }
    buf_str(b, "\nExamples:\n");
    for (const char *at = c->examples; *at;) {
        size_t n = strcspn(at, "\n");
        buf_printf(b, "  %.*s\n", (int)n, at);
        at += n + (at[n] != 0);
    }
    buf_str(b, "\nOptions of all commands: holdfast help options\n");
}

void help_group(struct buf *b, const char *word)
{
    size_t n = strlen(word);
    for (size_t i = 0; i < commands_count_listed(); i++) {
        const char *name = COMMANDS_TABLE[i].name;
        if (strncmp(name, word, n) == 0 && name[n] == ' ') {
            help_put_command(b, &COMMANDS_TABLE[i]);
        }
    }
}

[[nodiscard]] int cmd_help(struct cli *cli)
{
    size_t used = 0;
    if (cli->options.mdoc) {
        manual_print(&cli->out);
        return OUTCOME_OK;
    }
    if (cli->options.markdown) {
        manual_print_markdown(&cli->out);
        return OUTCOME_OK;
    }
    if (cli->nwords == 0) {
        help_program(&cli->out);
        return OUTCOME_OK;
    }
    const struct command *c = command_find(cli->words, cli->nwords, &used);
    if (c && used == cli->nwords) {
        help_command(&cli->out, c);
    } else if (cli->nwords == 1 && strcmp(cli->words[0], "all") == 0) {
        help_all_commands(&cli->out);
    } else if (cli->nwords == 1 && strcmp(cli->words[0], "options") == 0) {
        help_common_options(&cli->out);
    } else if (cli->nwords == 1 && command_is_group(cli->words[0])) {
        help_group(&cli->out, cli->words[0]);
    } else {
        return args_fail_unknown_command(cli);
    }
    return OUTCOME_OK;
}
