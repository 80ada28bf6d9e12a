/* markdown.c: prints the generated part of docs/commands.md, for `make manual`. */
#include "tools/cli/commands.h"

#include "protocol/base/mem.h"
#include "tools/cli/options.h"

#include <ctype.h>
#include <string.h>

constexpr int WIDTH = 110;

/* Escapes the word, and formats a leading option name as code. */
static void markdown_put_word(struct buf *b, const char *word, size_t n)
{
    size_t i = strncmp(word, "--", 2) ? 0 : strspn(word, "-abcdefghijklmnopqrstuvwxyz");
    if (i) {
        buf_printf(b, "`%.*s`", (int)i, word);
    }
    for (; i < n; i++) {
        if (word[i] == '<') {
            buf_str(b, "&lt;");
        } else {
            bool is_markup = strchr("\\*`|#>", word[i]) || (n == 1 && word[i] == '-');
            buf_printf(b, "%s%c", is_markup ? "\\" : "", word[i]);
        }
    }
}

/* Appends the first line of `text`, wrapped at `width`. */
static void markdown_put_words(struct buf *b, const char *text, size_t width)
{
    for (size_t column = 0; *text && *text != '\n';) {
        LOCAL_BUF(word, CLI_STATEMENT_MAX);
        size_t n = strcspn(text, " \n");
        markdown_put_word(&word, text, n);
        bool fits = column && column + 1 + word.len <= width;
        buf_printf(b, "%s%s", fits ? " " : column ? "\n" : "", buf_cstr(&word));
        column = fits ? column + 1 + word.len : word.len;
        text += n + strspn(text + n, " ");
    }
}

/* Each line is a paragraph. Indented lines, and all lines of `code`, form code blocks. */
static void markdown_put_text(struct buf *b, const char *text, bool code)
{
    bool in_block = false;
    while (text && *text) {
        size_t n = strcspn(text, "\n");
        bool verbatim = code || text[0] == ' ';
        if (verbatim != in_block) {
            buf_str(b, verbatim ? "\n```\n" : "```\n");
            in_block = verbatim;
        }
        if (verbatim) {
            buf_printf(b, "%.*s\n", (int)n, text);
        } else if (n) {
            buf_str(b, "\n");
            markdown_put_words(b, text, WIDTH);
            buf_str(b, "\n");
        }
        text += n + (text[n] != 0);
    }
    buf_str(b, in_block ? "```\n" : "");
}

static void markdown_put_options(struct buf *b, const struct option_row *list)
{
    const char *heading = "\n| Option | Description |\n|---|---|\n";
    for (const struct option_row *o = list; o && o->name; o++) {
        if (!o->help) {
            continue;
        }
        buf_printf(b, "%s| ", heading);
        heading = "";
        if (o->letter) {
            buf_printf(b, "`-%c`, ", o->letter);
        }
        buf_printf(b, "`--%s`", o->name);
        if (o->value) { /* not as code, where renderers disagree on how to escape "|" */
            LOCAL_STR(value) = mem_printf(option_needs_value(o) ? " %s" : "[=%s]", o->value);
            markdown_put_word(b, value, strlen(value));
        }
        buf_str(b, " | ");
        markdown_put_words(b, o->help, SIZE_MAX);
        buf_str(b, " |\n");
    }
}

static void markdown_put_command(struct buf *b, const struct command *c)
{
    LOCAL_BUF(usage, CLI_STATEMENT_MAX);
    LOCAL_STR(summary) = mem_printf("%c%s.", toupper((unsigned char)c->summary[0]), c->summary + 1);
    help_usage(&usage, c);
    buf_printf(b, "\n### %s\n", c->name);
    markdown_put_text(b, summary, false);
    markdown_put_text(b, buf_cstr(&usage), true);
    markdown_put_text(b, c->details, false);
    markdown_put_text(b, c->manual, false);
    markdown_put_options(b, c->options);
    markdown_put_text(b, c->examples, true);
}

void manual_print_markdown(struct buf *b)
{
    buf_str(b, "\n## Common options\n");
    markdown_put_options(b, COMMON_OPTIONS);
    for (const struct command *c = COMMANDS_TABLE; c < COMMANDS_TABLE + commands_count_listed();
         c++) {
        if (c->section) {
            buf_printf(b, "\n## %.*s\n", (int)strcspn(c->section, ":"), c->section);
        }
        markdown_put_command(b, c);
    }
    buf_str(b, "\n");
}
