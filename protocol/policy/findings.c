/* findings.c: makes and compares findings, and turns them into sentences. */
#include "protocol/policy/findings.h"

#include "protocol/base/buf.h"
#include "protocol/base/text.h"
#include "protocol/base/check.h"

#include <stdio.h>
#include <string.h>

constexpr int SENTENCES_MAX = 1 << 16; /* bytes; more than the findings of one check can fill */

#define FINDING_ROW(code, sentence) [FOUND_##code] = {#code, sentence},
static const struct {
    const char *code, *sentence;
} FINDING_ROWS[FINDING_CODES] = {FINDINGS(FINDING_ROW)};

#define FINDING_FITS(code, sentence) static_assert(sizeof #code <= FINDING_CODE_SIZE, #code);
FINDINGS(FINDING_FITS)

struct finding finding_of(enum finding_code code, const char *first, const char *second)
{
    CHECK(code < FINDING_CODES);
    struct finding f = {.code = ""};
    snprintf(f.code, sizeof f.code, "%s", FINDING_ROWS[code].code);
    memcpy(f.values[0], first, strnlen(first, FINDING_VALUE_SIZE - 1));
    memcpy(f.values[1], second, strnlen(second, FINDING_VALUE_SIZE - 1));
    return f;
}

struct finding finding_of_text(enum finding_code code, const char *text)
{
    return finding_of(code, text, text + strnlen(text, FINDING_VALUE_SIZE - 1));
}

void check_findings_add(struct check_findings *f, struct finding added)
{
    if (f->n < CHECK_FINDINGS_MAX) {
        f->all[f->n++] = added;
    } else {
        f->all[f->n - 1] = finding_of(FOUND_too_many, "", "");
    }
}

bool check_findings_equal(const struct check_findings *a, const struct check_findings *b)
{
    bool are_equal = a->n == b->n;
    for (size_t i = 0; are_equal && i < a->n; i++) {
        const struct finding *x = &a->all[i], *y = &b->all[i];
        are_equal = !strcmp(x->code, y->code) && !strcmp(x->values[0], y->values[0]) &&
                    !strcmp(x->values[1], y->values[1]);
    }
    return are_equal;
}

static void finding_put(const struct finding *f, const char *check, const char *server,
                        struct buf *text)
{
    size_t i = 0;
    while (i < FINDING_CODES && strcmp(FINDING_ROWS[i].code, f->code) != 0) {
        i++;
    }
    if (i == FINDING_CODES) {
        buf_printf(text, "%s ('%s', '%s')", f->code, f->values[0], f->values[1]);
        return;
    }
    for (const char *at = FINDING_ROWS[i].sentence; *at; at++) {
        if (*at != '$') {
            buf_u8(text, (uint8_t)*at);
        } else {
            at++;
            buf_str(text, *at == 'H' ? server : *at == 'C' ? check : f->values[*at == '2']);
        }
    }
}

struct finding_text check_findings_text(const struct check_findings *f, const char *check,
                                        const char *server)
{
    struct finding_text result;
    LOCAL_BUF(text, SENTENCES_MAX);
    for (size_t i = 0; i < f->n; i++) {
        buf_str(&text, i ? "; " : "");
        finding_put(&f->all[i], check, server, &text);
    }
    text_shorten(result.text, sizeof result.text, buf_cstr(&text));
    return result;
}
