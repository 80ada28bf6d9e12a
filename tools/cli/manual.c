/* manual.c: prints the generated sections of holdfast(1) in mdoc, for `make manual`. */
#include "tools/cli/commands.h"

#include "protocol/base/mem.h"

#include <ctype.h>
#include <string.h>

constexpr int WIDTH = 72; /* of a source line; leaves room for escapes below mandoc's limit of 80 */

static void manual_put_line(struct buf *b, const char *text, size_t n)
{
    buf_str(b, text[0] == '.' ? "\\&" : "");
    for (size_t i = 0; i < n; i++) {
        switch (text[i]) {
        case '\\': buf_str(b, "\\e"); break;
        case '\'':
            buf_str(b,
                    i && isalpha((unsigned char)text[i - 1]) && text[i + 1] == 's' ? "'" : "\\(aq");
            break;
        default: buf_u8(b, (uint8_t)text[i]);
        }
    }
    buf_u8(b, '\n');
}

/* Wraps the first line of `text`. In mdoc, each sentence begins on a new line. */
static void manual_put_sentences(struct buf *b, const char *text)
{
    while (*text && *text != '\n') {
        size_t n = strcspn(text, " \n");
        while (text[n] == ' ' && text[n - 1] != '.') {
            size_t longer = n + 1 + strcspn(text + n + 1, " \n");
            if (longer > WIDTH) {
                break;
            }
            n = longer;
        }
        manual_put_line(b, text, n);
        text += n + strspn(text + n, " ");
    }
}

/* Each line is a paragraph. Indented lines, and all lines of examples, are printed verbatim. */
static void manual_put_text(struct buf *b, const char *text, bool examples)
{
    bool in_display = false;
    while (text && *text) {
        size_t n = strcspn(text, "\n");
        bool verbatim = examples || text[0] == ' ';
        if (verbatim != in_display) {
            buf_str(b, examples   ? ".Bd -literal -offset 2n\n"
                       : verbatim ? ".Bd -literal\n"
                                  : ".Ed\n");
            in_display = verbatim;
        }
        if (verbatim) {
            manual_put_line(b, text, n);
        } else if (n) {
            buf_str(b, ".Pp\n");
            manual_put_sentences(b, text);
        }
        text += n + (text[n] != 0);
    }
    buf_str(b, in_display ? ".Ed\n" : "");
}

/* Turns a phrase of the help into a sentence. */
static void manual_put_phrase(struct buf *b, const char *phrase)
{
    LOCAL_STR(sentence) = mem_printf("%c%s.", toupper((unsigned char)phrase[0]), phrase + 1);
    manual_put_sentences(b, sentence);
}

static void manual_put_options(struct buf *b, const struct option_row *list)
{
    LOCAL_BUF(own, CLI_STATEMENT_MAX);
    LOCAL_BUF(shared, CLI_STATEMENT_MAX);
    for (const struct option_row *o = list; o && o->name; o++) {
        if (o->in_introduction) {
            buf_printf(&shared, "%s -%s", shared.len ? " ," : "", o->name);
        } else if (o->help) {
            buf_printf(&own, ".It Fl -%s%s%s\n", o->name, o->value ? " Ar " : "",
                       o->value ? o->value : "");
            manual_put_phrase(&own, o->help);
        }
    }
    if (own.len) {
        buf_printf(b, ".Bl -tag -width Ds\n%s.El\n", buf_cstr(&own));
    }
    if (shared.len) {
        buf_printf(b, ".Pp\nShared options:\n.Fl%s .\n", buf_cstr(&shared));
    }
}

void manual_print(struct buf *b)
{
    buf_str(b, ".Sh COMMANDS\n");
    for (size_t i = 0; i < commands_count_listed(); i++) {
        const struct command *c = &COMMANDS_TABLE[i];
        if (c->section) {
            buf_printf(b, "%s.Ss %s\n.Bl -tag -width Ds\n", i ? ".El\n" : "", c->section);
        }
        buf_printf(b, ".It Cm %s", c->name);
        if (c->args) {
            buf_printf(b, " No %s\\&", c->args);
        }
        buf_str(b, "\n");
        manual_put_phrase(b, c->summary);
        manual_put_text(b, c->details, false);
        manual_put_text(b, c->manual, false);
        manual_put_options(b, c->options);
        manual_put_text(b, c->examples, true);
    }
    buf_str(b, ".El\n");
}
