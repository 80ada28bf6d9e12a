/* sql_parse.c: small functions that read the tokens of a statement, and the text of syntax errors.
 *
 * As in servers, a syntax error quotes the statement from the first token that could not be read.
 * It quotes nothing if the statement may contain a password. */
#include "node/sql/view.h"
#include "node/sql/sql_call.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* maximum length of the part of a statement that a syntax error quotes, bytes */
constexpr int NEAR_MAX = 80;

bool sql_error(struct sql_call *call, uint16_t code, const char *state, const char *fmt, ...)
{
    if (call->failed) {
        return false;
    }
    char text[sizeof call->reply->message];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    reply_error(call->reply, code, state, "%s", text);
    call->failed = true;
    return false;
}

/* Is `word` (in lower case) anywhere in the text? Ignores case. */
static bool text_contains(const char *text, size_t n, const char *word)
{
    size_t len = strlen(word);
    for (size_t i = 0; len <= n && i <= n - len; i++) {
        if (strncasecmp(text + i, word, len) == 0) {
            return true;
        }
    }
    return false;
}

/* How much of a statement an error may quote:
 * - QUOTE_ALL: statements that never contain a password
 * - QUOTE_WORDS: other statements, also unknown and misspelt ones, up to the first value
 * - QUOTE_NOTHING: statements with a word that statements with passwords contain */
enum quotable { QUOTE_ALL, QUOTE_WORDS, QUOTE_NOTHING };

static enum quotable may_quote(const char *text, size_t n)
{
    static const char *const secret[] = {"passw", "identif", "create", "alter", "change", "grant"};
    static const char *const plain[] = {"select", "show", "set", "use", "help", "kill", "flush"};
    for (size_t i = 0; i < sizeof secret / sizeof *secret; i++) {
        if (text_contains(text, n, secret[i])) {
            return QUOTE_NOTHING;
        }
    }
    while (n && (*text == ' ' || (*text >= '\t' && *text <= '\r'))) {
        text++;
        n--;
    }
    for (size_t i = 0; i < sizeof plain / sizeof *plain; i++) {
        size_t len = strlen(plain[i]);
        if (len < n && strncasecmp(text, plain[i], len) == 0 &&
            (text[len] == ' ' || (text[len] >= '\t' && text[len] <= '\r'))) {
            return QUOTE_ALL;
        }
    }
    return QUOTE_WORDS;
}

/* Copies at most NEAR_MAX bytes of text[at .. n) as a C string, without cutting a UTF-8
 * character. */
static void copy_near(char near[NEAR_MAX + 1], const char *text, size_t n, size_t at)
{
    size_t left = n - at;
    if (left > NEAR_MAX) {
        left = NEAR_MAX;
        while (left > NEAR_MAX - 4 && ((unsigned char)text[at + left] & 0xc0) == 0x80) {
            left--;
        }
    }
    for (size_t i = 0; i < left; i++) {
        near[i] = text[at + i] ? text[at + i] : '?';
    }
    near[left] = '\0';
}

void sql_syntax_reply(struct reply *reply, const struct view *view, const char *text, size_t n,
                      size_t at)
{
    const char *server = view->flavour == FLAVOUR_MARIADB ? "MariaDB" : "MySQL";
    enum quotable quote = may_quote(text, n);
    size_t end = quote == QUOTE_WORDS ? 0 : n;
    /* a NUL ends the quotation, too: strchr finds it */
    while (end < n && !strchr("'\"`=", text[end])) {
        end++;
    }
    unsigned line = 1;
    at = at < n ? at : n;
    for (size_t i = 0; i < at; i++) {
        line += text[i] == '\n';
    }
    char near[NEAR_MAX + 1], where[NEAR_MAX + 160];
    if (quote == QUOTE_NOTHING || at > end) {
        snprintf(
            where, sizeof where,
            "character %zu at line %u (not quoted: it may contain a password); HELP lists the statements",
            at + 1, line);
    } else {
        copy_near(near, text, end, at);
        snprintf(where, sizeof where, "'%s' at line %u", near, line);
    }
    reply_error(
        reply, 1064, "42000",
        "You have an error in your SQL syntax; check the manual that corresponds to your %s server version for the right syntax to use near %s",
        server, where);
}

bool sql_syntax(struct sql_call *call)
{
    if (!call->failed) {
        sql_syntax_reply(call->reply, call->session->view, call->text, call->n, sql_peek(call)->at);
        call->failed = true;
    }
    return false;
}

const struct sql_token *sql_peek(const struct sql_call *call)
{
    return &call->tokens->tokens[call->at];
}

const struct sql_token *sql_take(struct sql_call *call)
{
    const struct sql_token *token = sql_peek(call);
    if (token->kind != TOKEN_END) {
        call->at++;
    }
    return token;
}

bool sql_is_word(const struct sql_token *token, const char *word)
{
    return token->kind == TOKEN_WORD && strcasecmp(token->text, word) == 0;
}

bool sql_is_name(const struct sql_token *token)
{
    return token->kind == TOKEN_WORD || token->kind == TOKEN_QUOTED;
}

bool sql_is_mark(const struct sql_token *token, const char *mark)
{
    return token->kind == TOKEN_MARK && strcmp(token->text, mark) == 0;
}

bool sql_take_word(struct sql_call *call, const char *word)
{
    if (call->failed || !sql_is_word(sql_peek(call), word)) {
        return false;
    }
    call->at++;
    return true;
}

bool sql_take_mark(struct sql_call *call, const char *mark)
{
    if (call->failed || !sql_is_mark(sql_peek(call), mark)) {
        return false;
    }
    call->at++;
    return true;
}

bool sql_need_word(struct sql_call *call, const char *word)
{
    return sql_take_word(call, word) || sql_syntax(call);
}

bool sql_need_mark(struct sql_call *call, const char *mark)
{
    return sql_take_mark(call, mark) || sql_syntax(call);
}

bool sql_expect_end(struct sql_call *call)
{
    if (!call->failed && sql_peek(call)->kind != TOKEN_END) {
        sql_syntax(call);
    }
    return !call->failed;
}

const char *sql_take_either(struct sql_call *call, enum sql_token_kind a, enum sql_token_kind b)
{
    enum sql_token_kind kind = sql_peek(call)->kind;
    if (call->failed || (kind != a && kind != b)) {
        sql_syntax(call);
        return nullptr;
    }
    return sql_take(call)->text;
}

const char *sql_take_string(struct sql_call *call)
{
    return sql_take_either(call, TOKEN_STRING, TOKEN_STRING);
}

void sql_disclose(struct sql_call *call)
{
    if (!call->failed && call->at) {
        call->tokens->tokens[call->at - 1].is_public = true;
    }
}

const char *sql_take_public(struct sql_call *call)
{
    const char *text = sql_take_string(call);
    sql_disclose(call);
    return text;
}

const char *sql_take_name(struct sql_call *call)
{
    return sql_take_either(call, TOKEN_WORD, TOKEN_QUOTED);
}

bool sql_read_number(struct sql_call *call, uint64_t *number)
{
    const struct sql_token *token = sql_peek(call);
    if (call->failed || token->kind != TOKEN_NUMBER || strchr(token->text, '.') ||
        strlen(token->text) > 20) {
        return sql_syntax(call);
    }
    *number = strtoull(sql_take(call)->text, nullptr, 10);
    return true;
}

bool sql_read_u32(struct sql_call *call, uint32_t *value)
{
    uint64_t number = 0;
    if (sql_read_number(call, &number) && number > UINT32_MAX) {
        sql_fail(call, ERROR_invalid_argument, "invalid number %" PRIu64 " (0-4294967295)", number);
    }
    *value = (uint32_t)number;
    return !call->failed;
}

/* Is the token one of the alternatives in "A|B|C"? `words` has n characters. */
static bool is_alternative(const struct sql_token *token, const char *words, size_t n)
{
    if (token->kind != TOKEN_WORD) {
        return false;
    }
    size_t len = strlen(token->text);
    while (n > 0) {
        const char *bar = memchr(words, '|', n);
        size_t one = bar ? (size_t)(bar - words) : n;
        if (one == len && strncasecmp(words, token->text, len) == 0) {
            return true;
        }
        words += bar ? one + 1 : one;
        n -= bar ? one + 1 : one;
    }
    return false;
}

bool sql_is_one_of(const struct sql_token *token, const char *words)
{
    return is_alternative(token, words, strlen(words));
}

bool sql_match(struct sql_call *call, const char *words)
{
    size_t from = call->at;
    while (*words) {
        size_t n = strcspn(words, " ");
        bool optional = words[0] == '[';
        bool is = optional ? is_alternative(sql_peek(call), words + 1, n - 2)
                           : is_alternative(sql_peek(call), words, n);
        if (is) {
            call->at++;
        } else if (!optional) {
            call->at = from;
            return false;
        }
        words += n + strspn(words + n, " ");
    }
    return true;
}

const char *sql_version(const struct view *view)
{
    static const char prefix[] = "5.5.5-";
    bool has = view->flavour == FLAVOUR_MARIADB &&
               strncmp(view->version, prefix, sizeof prefix - 1) == 0;
    return view->version + (has ? sizeof prefix - 1 : 0);
}

bool sql_is_mariadb(const struct sql_call *call)
{
    return call->session->view->flavour == FLAVOUR_MARIADB;
}

void sql_put_name(struct buf *b, const char *name)
{
    buf_u8(b, '`');
    for (; *name; name++) {
        if (*name == '`') {
            buf_u8(b, '`');
        }
        buf_u8(b, (uint8_t)*name);
    }
    buf_u8(b, '`');
}

void sql_own_account(const struct sql_call *call, struct sql_account_name *who)
{
    snprintf(who->name, sizeof who->name, "%s", call->session->user);
    snprintf(who->host, sizeof who->host, "%s", call->session->account_host);
}

static bool take_account_host(struct sql_call *call, struct sql_account_name *who)
{
    const char *host = sql_take(call)->text;
    if (strlen(host) >= sizeof who->host || !account_host_ok(host)) {
        return sql_error(
            call, 1470, "HY000",
            "invalid host '%.60s': use an address, a pattern like 10.1.%%, a network like 10.1.0.0/16, localhost or %%; host names are not resolved",
            host);
    }
    snprintf(who->host, sizeof who->host, "%s", host);
    sql_disclose(call);
    return true;
}

bool sql_account(struct sql_call *call, struct sql_account_name *who)
{
    const struct sql_token *token = sql_peek(call);
    if (call->failed || (token->kind != TOKEN_STRING && !sql_is_name(token))) {
        return sql_syntax(call);
    }
    sql_take(call);
    sql_disclose(call);
    if (sql_is_word(token, "CURRENT_USER")) {
        sql_own_account(call, who);
        return !sql_take_mark(call, "(") || sql_need_mark(call, ")");
    }
    if (!token->text[0] || strlen(token->text) >= sizeof who->name) {
        return sql_error(call, 1470, "HY000", "invalid account name: it must have 1 to %zu bytes",
                         sizeof who->name - 1);
    }
    snprintf(who->name, sizeof who->name, "%s", token->text);
    snprintf(who->host, sizeof who->host, "%%");
    return sql_peek(call)->kind != TOKEN_USER || take_account_host(call, who);
}

bool sql_is_own(const struct sql_call *call, const struct sql_account_name *who)
{
    return strcmp(who->name, call->session->user) == 0 &&
           strcmp(who->host, call->session->account_host) == 0;
}

void sql_read_range(struct sql_call *call, uint64_t *from, uint64_t *count)
{
    *from = 0;
    *count = UINT64_MAX;
    if (!sql_take_word(call, "LIMIT") || !sql_read_number(call, count)) {
        return;
    }
    if (sql_take_mark(call, ",")) {
        *from = *count;
        sql_read_number(call, count);
    } else if (sql_take_word(call, "OFFSET")) {
        sql_read_number(call, from);
    }
}
