/* query_lex.c: splits a logged statement into tokens, using its sql_mode and character set.
 *
 * The text in a versioned comment counts, whatever its version: a server that did not run it has
 * logged it as a plain comment. A quote or comment that is not closed ends with the text. */
#include "protocol/binlog/query_lex.h"

#include "protocol/binlog/collation.h"

#include <string.h>
#include <strings.h>

/* bits of sql_mode; with MSSQL, MariaDB takes [name] for a quoted name */
constexpr int MODE_ANSI_QUOTES = 1 << 2;
constexpr int MODE_MSSQL = 1 << 10;
constexpr int MODE_NO_BACKSLASH_ESCAPES = 1 << 20;

static const struct charset_rule {
    const char *prefix; /* of its collations; the last row matches all others */
    enum query_charset charset;
    uint8_t no_break_space;
} CHARSET_RULES[] = {{"utf8", QUERY_UTF8, 0},
                     {"latin1", QUERY_LATIN1, 0xa0},
                     {"sjis", QUERY_SHIFT_JIS, 0},
                     {"cp932", QUERY_SHIFT_JIS, 0},
                     {"big5", QUERY_DOUBLE_BYTE, 0},
                     {"gbk", QUERY_DOUBLE_BYTE, 0},
                     {"gb18030", QUERY_DOUBLE_BYTE, 0},
                     {"latin", QUERY_OTHER_CHARSET, 0xa0},
                     {"armscii8", QUERY_OTHER_CHARSET, 0xa0},
                     {"cp1250", QUERY_OTHER_CHARSET, 0xa0},
                     {"dec8", QUERY_OTHER_CHARSET, 0xa0},
                     {"geostd8", QUERY_OTHER_CHARSET, 0xa0},
                     {"greek", QUERY_OTHER_CHARSET, 0xa0},
                     {"hebrew", QUERY_OTHER_CHARSET, 0xa0},
                     {"cp852", QUERY_OTHER_CHARSET, 0xff},
                     {"cp866", QUERY_OTHER_CHARSET, 0xff},
                     {"keybcs2", QUERY_OTHER_CHARSET, 0xff},
                     {"", QUERY_OTHER_CHARSET, 0}};

static const struct charset_rule *find_charset(uint16_t collation)
{
    const struct charset_rule *rule = CHARSET_RULES;
    char name[COLLATION_NAME_SIZE];
    /* the usual ones, which need no search: none, utf8mb3_general_ci, utf8mb4_general_ci,
     * utf8mb4_0900_ai_ci */
    if (collation == 0 || collation == 33 || collation == 45 || collation == 255) {
        return rule;
    }
    if (!collation_name(FLAVOUR_MYSQL, collation, name) &&
        !collation_name(FLAVOUR_MARIADB, collation, name)) {
        name[0] = 0;
    }
    while (strncmp(name, rule->prefix, strlen(rule->prefix)) != 0) {
        rule++;
    }
    return rule;
}

/* Skips one character as far as it matters here, and returns its first byte. */
static uint8_t skip_character(const struct query_lex *l, struct cur *c)
{
    uint8_t first = cur_u8(c);
    bool is_kana = l->charset == QUERY_SHIFT_JIS && first >= 0xa0 && first < 0xe0;
    if (first > 0x80 && l->charset >= QUERY_DOUBLE_BYTE && !is_kana && cur_peek_u8(c) >= '0') {
        cur_skip(c, 1);
    }
    return first;
}

static bool skip_text(struct cur *c, const char *text)
{
    size_t n = strlen(text);
    return cur_left(c) >= n && memcmp(c->p, text, n) == 0 && cur_bytes(c, n);
}

static void skip_past(struct cur *c, const char *text)
{
    while (cur_left(c) && !skip_text(c, text)) {
        cur_skip(c, 1);
    }
}

static bool is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}

static bool is_blank(const struct query_lex *l, uint8_t c)
{
    return c <= ' ' || c == 0x7f || c == l->no_break_space;
}

static bool is_letter(const struct query_lex *l, uint8_t c)
{
    return ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || is_digit(c) || c == '_' || c == '$' ||
           (c >= 0x80 && !is_blank(l, c));
}

/* A version has five or six digits. */
static void skip_version(struct cur *c)
{
    struct cur ahead = *c;
    size_t digits = 0;
    while (digits < 6 && is_digit(cur_u8(&ahead))) {
        digits++;
    }
    cur_skip(c, digits >= 5 ? digits : 0);
}

static void skip_blanks(struct query_lex *l)
{
    struct cur *c = &l->rest;
    while (cur_left(c) && !is_letter(l, cur_peek_u8(c))) {
        struct cur ahead = *c;
        if (is_blank(l, cur_peek_u8(c))) {
            cur_skip(c, 1);
        } else if (skip_text(c, "/*!") || (l->runs_mariadb_comments && skip_text(c, "/*M!"))) {
            skip_version(c);
            l->in_versioned_comment = true;
        } else if (l->in_versioned_comment && skip_text(c, "*/")) {
            l->in_versioned_comment = false;
        } else if (skip_text(c, "/*")) {
            skip_past(c, "*/");
        } else if (skip_text(c, "#") ||
                   (skip_text(&ahead, "--") && is_blank(l, cur_peek_u8(&ahead)))) {
            skip_past(c, "\n");
        } else {
            return;
        }
    }
}

static void read_quoted(struct query_lex *l, uint8_t opening)
{
    struct cur *c = &l->rest;
    bool is_string = opening == '\'' || (opening == '"' && !l->has_ansi_quotes);
    l->token = is_string ? QUERY_TOKEN_STRING : QUERY_TOKEN_QUOTED;
    l->quote = opening == '[' ? ']' : opening;
    l->text = (struct span){c->p, 0};
    while (cur_left(c)) {
        uint8_t first = skip_character(l, c);
        if (first == l->quote && cur_peek_u8(c) != l->quote) {
            return;
        }
        if (cur_left(c) && (first == l->quote || (first == '\\' && is_string && l->has_escapes))) {
            cur_skip(c, 1);
        }
        l->text.len = (size_t)(c->p - l->text.data);
    }
}

void query_lex_next(struct query_lex *l)
{
    struct cur *c = &l->rest;
    l->depth += l->token == QUERY_TOKEN_MARK && l->text.data[0] == '(';
    skip_blanks(l);
    l->text = (struct span){c->p, 0};
    l->quote = 0;
    if (!cur_left(c)) {
        l->token = QUERY_TOKEN_END;
        return;
    }
    uint8_t first = skip_character(l, c);
    if (first == '`' || first == '"' || first == '\'' || (first == '[' && l->has_brackets)) {
        read_quoted(l, first);
        return;
    }
    l->token = is_letter(l, first) ? QUERY_TOKEN_WORD : QUERY_TOKEN_MARK;
    while (l->token == QUERY_TOKEN_WORD && is_letter(l, cur_peek_u8(c))) {
        skip_character(l, c);
    }
    l->text.len = (size_t)(c->p - l->text.data);
    l->depth -= first == ')' && l->depth;
    l->entered = l->entered < l->depth ? l->entered : l->depth;
}

void query_lex_begin(struct query_lex *l, const struct event_query *q, bool runs_mariadb_comments)
{
    struct event_session session = event_query_session(q);
    const struct charset_rule *rule = find_charset(session.collation);
    *l = (struct query_lex){.rest = cur_of(q->text, q->text_len),
                            .charset = rule->charset,
                            .no_break_space = rule->no_break_space,
                            .has_escapes = !(session.sql_mode & MODE_NO_BACKSLASH_ESCAPES),
                            .has_ansi_quotes = session.sql_mode & MODE_ANSI_QUOTES,
                            .has_brackets = session.sql_mode & MODE_MSSQL,
                            .runs_mariadb_comments = runs_mariadb_comments};
    query_lex_next(l);
}

bool query_lex_is(const struct query_lex *l, const char *words)
{
    if (l->token != QUERY_TOKEN_WORD && l->token != QUERY_TOKEN_MARK) {
        return false;
    }
    while (*words) {
        size_t n = strcspn(words, "|");
        if (n == l->text.len && strncasecmp(words, (const char *)l->text.data, n) == 0) {
            return true;
        }
        words += n + (words[n] != 0);
    }
    return false;
}

bool query_lex_take(struct query_lex *l, const char *words)
{
    bool is = query_lex_is(l, words);
    if (is) {
        query_lex_next(l);
    }
    return is;
}

bool query_lex_find(struct query_lex *l, const char *words)
{
    while (l->token != QUERY_TOKEN_END && (l->depth > l->entered || !query_lex_is(l, words))) {
        /* after a dot, a keyword is a name */
        bool is_dot = query_lex_is(l, ".");
        query_lex_next(l);
        if (is_dot && l->token == QUERY_TOKEN_WORD && l->text.data[-1] == '.') {
            query_lex_next(l);
        }
    }
    return l->token != QUERY_TOKEN_END;
}

void query_lex_skip_settings(struct query_lex *l)
{
    struct query_lex ahead = *l;
    while (query_lex_take(&ahead, "SET") && query_lex_take(&ahead, "STATEMENT") &&
           query_lex_find(&ahead, "FOR")) {
        query_lex_next(&ahead);
        *l = ahead;
    }
}

bool query_lex_take_name(struct query_lex *l, char *name, size_t size)
{
    struct cur c = cur_of(l->text.data, l->text.len);
    size_t n = 0;
    if ((l->token != QUERY_TOKEN_WORD && l->token != QUERY_TOKEN_QUOTED) || !l->text.len ||
        l->text.len >= size || memchr(l->text.data, 0, l->text.len)) {
        return false;
    }
    while (cur_left(&c)) {
        const uint8_t *from = c.p;
        uint8_t first = skip_character(l, &c);
        memcpy(name + n, from, (size_t)(c.p - from));
        n += (size_t)(c.p - from);
        cur_skip(&c, first == l->quote);
    }
    name[n] = 0;
    query_lex_next(l);
    return true;
}
