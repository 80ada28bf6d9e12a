/* sql_lex.c: splits text into tokens, in one pass. Also compares text with LIKE patterns.
 *
 * A decoded text is never longer than its source. So the decoded texts of all tokens, with a NUL
 * after each, fit into one buffer of twice the statement's size.
 *
 * Failure modes, all reported with the offset:
 * - a NUL character anywhere, also as \0 in a string, because texts become C strings
 * - an unterminated string, quoted name or comment
 * - an empty name
 * - a character that cannot begin a token
 * - too many tokens */
#include "node/sql/sql_lex.h"

#include "protocol/base/check.h"
#include "protocol/base/err.h"
#include "protocol/base/mem.h"

#include <string.h>
#include <strings.h>

struct lexer {
    const char *p;
    size_t n, at;
    bool in_version; /* inside a version comment */
    struct sql_tokens *out;
    size_t cap;
    size_t used; /* bytes used in out->texts */
};

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool is_word(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || is_digit(c) || c == '_' ||
           c == '$' || (unsigned char)c >= 0x80;
}

static bool is_blank(char c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

/* Returns the character `ahead` positions from here, or NUL at the end. The text itself has no NUL:
 * sql_lex has checked that. */
static char lex_peek(const struct lexer *x, size_t ahead)
{
    return ahead < x->n - x->at ? x->p[x->at + ahead] : '\0';
}

static void lex_put(struct lexer *x, char c)
{
    x->out->texts[x->used++] = c;
}

/* Called at slash-star. Skips a whole comment. Of a version comment, skips only the opening,
 * because its content is part of the statement. */
[[nodiscard]] static int lex_skip_comment(struct lexer *x)
{
    size_t from = x->at;
    bool version = !x->in_version &&
                   (lex_peek(x, 2) == '!' || (lex_peek(x, 2) == 'M' && lex_peek(x, 3) == '!'));
    x->at += 2;
    if (version) {
        x->in_version = true;
        x->at += lex_peek(x, 0) == 'M' ? 2 : 1;
        while (is_digit(lex_peek(x, 0))) {
            x->at++;
        }
        return 0;
    }
    while (x->at < x->n) {
        if (lex_peek(x, 0) == '*' && lex_peek(x, 1) == '/') {
            x->at += 2;
            return 0;
        }
        x->at++;
    }
    x->at = from;
    return E_MALFORMED;
}

[[nodiscard]] static int lex_skip_blanks(struct lexer *x)
{
    while (x->at < x->n) {
        char c = lex_peek(x, 0);
        if (is_blank(c)) {
            x->at++;
        } else if (c == '#' || (c == '-' && lex_peek(x, 1) == '-' &&
                                (x->n - x->at == 2 || is_blank(lex_peek(x, 2))))) {
            while (x->at < x->n && x->p[x->at] != '\n') {
                x->at++;
            }
        } else if (c == '/' && lex_peek(x, 1) == '*') {
            if (lex_skip_comment(x)) {
                return E_MALFORMED;
            }
        } else if (x->in_version && c == '*' && lex_peek(x, 1) == '/') {
            x->in_version = false;
            x->at += 2;
        } else {
            break;
        }
    }
    return 0;
}

static char unescape(char c)
{
    switch (c) {
    case 'n': return '\n';
    case 't': return '\t';
    case 'r': return '\r';
    case 'b': return '\b';
    case 'Z': return 26;
    default: return c;
    }
}

/* Called at the opening quote. Reads up to the closing quote. Decodes doubled quotes and, in
 * strings, escapes. */
[[nodiscard]] static int lex_quoted(struct lexer *x)
{
    size_t from = x->at;
    char quote = x->p[x->at++];
    while (x->at < x->n) {
        char c = x->p[x->at++];
        if (c == quote) {
            if (lex_peek(x, 0) != quote) {
                return 0;
            }
            x->at++;
        } else if (c == '\\' && quote != '`') {
            char escaped = lex_peek(x, 0);
            if (x->at == x->n || escaped == '0') {
                break;
            }
            x->at++;
            /* \% and \_ keep their backslash: LIKE needs it */
            if (escaped == '%' || escaped == '_') {
                lex_put(x, '\\');
            }
            c = unescape(escaped);
        }
        lex_put(x, c);
    }
    x->at = from;
    return E_MALFORMED;
}

static void lex_word(struct lexer *x)
{
    while (is_word(lex_peek(x, 0))) {
        lex_put(x, x->p[x->at++]);
    }
}

/* Reads the name after @ or @@ or a dot, or a name in backquotes. It may be quoted, and must not be
 * empty. With `dots`, a name without quotes may contain dots, as those of user variables do. */
[[nodiscard]] static int lex_name(struct lexer *x, bool dots)
{
    size_t used = x->used;
    if (lex_peek(x, 0) && strchr("'\"`", lex_peek(x, 0))) {
        if (lex_quoted(x)) {
            return E_MALFORMED;
        }
    } else {
        lex_word(x);
        while (dots && lex_peek(x, 0) == '.') {
            lex_put(x, x->p[x->at++]);
            lex_word(x);
        }
    }
    return x->used > used ? 0 : E_MALFORMED;
}

[[nodiscard]] static int lex_system_variable(struct lexer *x, struct sql_token *token)
{
    static const struct {
        const char *word;
        enum sql_scope scope;
    } scopes[] = {{"global", SCOPE_GLOBAL}, {"session", SCOPE_SESSION}, {"local", SCOPE_SESSION}};
    size_t used = x->used;
    x->at += 2;
    if (lex_name(x, false)) {
        return E_MALFORMED;
    }
    if (lex_peek(x, 0) != '.') {
        return 0;
    }
    x->out->texts[x->used] = '\0';
    for (size_t i = 0; i < sizeof scopes / sizeof *scopes; i++) {
        if (strcasecmp(x->out->texts + used, scopes[i].word) == 0) {
            token->scope = scopes[i].scope;
            x->used = used;
            x->at++;
            return lex_name(x, false);
        }
    }
    /* @@group.name is read as one name. No variable has such a name, so it will be unknown. */
    lex_put(x, x->p[x->at++]);
    return lex_name(x, false);
}

static void lex_number(struct lexer *x)
{
    while (is_digit(lex_peek(x, 0))) {
        lex_put(x, x->p[x->at++]);
    }
    if (lex_peek(x, 0) == '.' && is_digit(lex_peek(x, 1))) {
        do {
            lex_put(x, x->p[x->at++]);
        } while (is_digit(lex_peek(x, 0)));
    }
}

[[nodiscard]] static int lex_mark(struct lexer *x)
{
    static const char *const pairs[] = {"<=", ">=", "<>", "!=", ":=", "||", "&&"};
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        if (lex_peek(x, 0) == pairs[i][0] && lex_peek(x, 1) == pairs[i][1]) {
            lex_put(x, x->p[x->at++]);
            lex_put(x, x->p[x->at++]);
            return 0;
        }
    }
    if (!strchr("=,().;*&|+-/%<>!~^?", lex_peek(x, 0))) {
        return E_MALFORMED;
    }
    lex_put(x, x->p[x->at++]);
    return 0;
}

[[nodiscard]] static int lex_token(struct lexer *x, struct sql_token *token)
{
    char c = lex_peek(x, 0);
    if (c == '@' && lex_peek(x, 1) == '@') {
        token->kind = TOKEN_SYSTEM;
        return lex_system_variable(x, token);
    }
    if (c == '@') {
        token->kind = TOKEN_USER;
        x->at++;
        return lex_name(x, true);
    }
    if (c == '`') {
        token->kind = TOKEN_QUOTED;
        return lex_name(x, false);
    }
    if (c == '\'' || c == '"') {
        token->kind = TOKEN_STRING;
        return lex_quoted(x);
    }
    size_t digits = 0;
    while (is_digit(lex_peek(x, digits))) {
        digits++;
    }
    if (digits && !is_word(lex_peek(x, digits))) { /* a word may begin with digits, as in 1st */
        token->kind = TOKEN_NUMBER;
        lex_number(x);
        return 0;
    }
    if (is_word(c)) {
        token->kind = TOKEN_WORD;
        lex_word(x);
        return 0;
    }
    token->kind = TOKEN_MARK;
    return lex_mark(x);
}

static struct sql_token *lex_add_token(struct lexer *x)
{
    if (x->out->n == x->cap) {
        x->cap = x->cap ? x->cap * 2 : 32;
        x->out->tokens = mem_grow(x->out->tokens, x->cap, sizeof *x->out->tokens);
    }
    struct sql_token *token = &x->out->tokens[x->out->n];
    *token = (struct sql_token){.at = x->at, .end = x->at, .text = x->out->texts + x->used};
    return token;
}

[[nodiscard]] static int lex_all(struct lexer *x)
{
    for (;;) {
        int rv = lex_skip_blanks(x);
        struct sql_token *token = lex_add_token(x);
        if (!rv && x->at < x->n) {
            rv = x->out->n == SQL_TOKENS_MAX ? E_TOOBIG : lex_token(x, token);
        } else if (!rv && x->in_version) {
            rv = E_MALFORMED;
        }
        if (rv) {
            x->at = token->at;
            return rv;
        }
        lex_put(x, '\0');
        token->end = x->at;
        if (token->end == token->at) { /* this was TOKEN_END */
            return 0;
        }
        x->out->n++;
    }
}

int sql_lex(const char *text, size_t n, struct sql_tokens *tokens, size_t *bad)
{
    *tokens = (struct sql_tokens){};
    const char *nul = n ? memchr(text, '\0', n) : nullptr;
    if (nul) {
        *bad = (size_t)(nul - text);
        return E_MALFORMED;
    }
    struct lexer x = {.p = text, .n = n, .out = tokens};
    tokens->texts = mem_new(2 * n + 2);
    int rv = lex_all(&x);
    CHECK(x.used <= 2 * n + 2);
    if (rv) {
        *bad = x.at;
        sql_tokens_free(tokens);
    }
    return rv;
}

void sql_tokens_free(struct sql_tokens *tokens)
{
    mem_free(tokens->texts);
    mem_free(tokens->tokens);
    *tokens = (struct sql_tokens){};
}

static char lower_char(char c)
{
    return c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
}

bool sql_like(const char *text, const char *pattern)
{
    /* where to try again after a mismatch: after the last % */
    const char *again_text = nullptr, *again_pattern = nullptr;
    while (*text) {
        bool escaped = pattern[0] == '\\' && pattern[1];
        if (*pattern == '%') {
            again_pattern = ++pattern;
            again_text = text;
        } else if (*pattern &&
                   (escaped ? lower_char(pattern[1]) == lower_char(*text)
                            : *pattern == '_' || lower_char(*pattern) == lower_char(*text))) {
            pattern += escaped ? 2 : 1;
            text++;
        } else if (again_pattern) {
            pattern = again_pattern;
            text = ++again_text;
        } else {
            return false;
        }
    }
    while (*pattern == '%') {
        pattern++;
    }
    return !*pattern;
}
