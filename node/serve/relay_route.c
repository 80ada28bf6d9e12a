/* relay_route.c: classifies a statement by its first words, and by the variables that it names.
 *
 * A server may read a text differently than this node: it skips some version comments, and its
 * quoting depends on sql_mode and on the character set. So whatever protects a server is decided by
 * the head of the text, which ends before any such construct, or by a search of its raw bytes. */
#include "node/serve/relay_route.h"

#include "node/sql/sql_call.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

/* The first row that matches applies. The syntax is that of sql_match. */
static const struct {
    const char *words;
    enum relay_route route;
} ROUTES[] = {
    {"SELECT|WITH|TABLE|VALUES|EXPLAIN", ROUTE_ROWS},
    {"CHECKSUM TABLE", ROUTE_ROWS},
    {"START TRANSACTION", ROUTE_ROWS},
    {"BEGIN", ROUTE_ROWS},
    {"COMMIT|ROLLBACK|SAVEPOINT|USE", ROUTE_SESSION},
    {"RELEASE SAVEPOINT", ROUTE_SESSION},
    {"SET PASSWORD", ROUTE_NODE},
    {"SET", ROUTE_SESSION},
    {"SHOW [GLOBAL|SESSION|LOCAL] VARIABLES", ROUTE_SESSION},
    {"SHOW WARNINGS|ERRORS|COUNT|GRANTS|ENGINES|COLLATION|CHARACTER|CHARSET", ROUTE_SESSION},
    {"SHOW CREATE USER", ROUTE_NODE},
    {"SHOW [FULL] DATABASES|SCHEMAS|TABLES|TABLE|COLUMNS|FIELDS|TRIGGERS", ROUTE_SCHEMA},
    {"SHOW CREATE|INDEX|INDEXES|KEYS|EVENTS|FUNCTION|PROCEDURE", ROUTE_SCHEMA},
    {"DESCRIBE|DESC", ROUTE_SCHEMA},
    {"LOCK|FLUSH TABLE|TABLES", ROUTE_LOCK},
    {"UNLOCK TABLE|TABLES", ROUTE_UNLOCK},
    {"INSERT|UPDATE|DELETE|REPLACE|TRUNCATE|LOAD|CALL|XA|PREPARE|EXECUTE|HANDLER", ROUTE_REFUSED},
};

/* The beginnings of the variables and functions that describe the binlog, and of the user variables
 * with which a replica prepares its dump. */
static const char *const BINLOG_NAMES[] = {
    "gtid",          "binlog",        "log_bin",          "log_slave_",
    "log_replica_",  "enforce_gtid",  "server_id",        "server_uuid",
    "rpl_semi_sync", "master_",       "source_",          "slave_",
    "replica_",      "mariadb_slave", "skip_replication", "wait_for_executed",
    "holdfast_",     nullptr};

static bool is_word_byte(char c)
{
    return isalpha((unsigned char)c) || c == '_';
}

static bool has_at(const char *text, size_t n, size_t at, const char *part)
{
    return strlen(part) <= n - at && !strncasecmp(text + at, part, strlen(part));
}

/* Returns the length of the beginning that consists of words and ordinary comments. */
static size_t head_length(const char *text, size_t n)
{
    constexpr int WORDS_MAX = 4;
    size_t at = 0;
    for (int words = 0; at < n && words < WORDS_MAX;) {
        bool is_comment = has_at(text, n, at, "/*") && !has_at(text, n, at, "/*!") &&
                          !has_at(text, n, at, "/*M!");
        const char *end = is_comment ? memmem(text + at + 2, n - at - 2, "*/", 2) : nullptr;
        if (end) {
            at = (size_t)(end - text) + 2;
        } else if (isspace((unsigned char)text[at])) {
            at++;
        } else if (is_word_byte(text[at])) {
            for (words++; at < n && (is_word_byte(text[at]) || isdigit((unsigned char)text[at]));) {
                at++;
            }
        } else {
            break;
        }
    }
    return at;
}

/* Finds the word anywhere, also in strings and comments. */
static bool has_raw_word(const char *text, size_t n, const char *word)
{
    size_t length = strlen(word);
    for (size_t at = 0; at < n; at++) {
        if (has_at(text, n, at, word) && (!at || !is_word_byte(text[at - 1])) &&
            (at + length == n || !is_word_byte(text[at + length]))) {
            return true;
        }
    }
    return false;
}

/* Without these last words, FLUSH TABLES is written to the binlog: an errant transaction. A comment
 * after the head could hide them from the server. */
static bool ends_with_read_lock(const char *text, size_t n, size_t head,
                                const struct sql_tokens *all)
{
    struct sql_call call = {.tokens = all, .at = all->n < 3 ? 0 : all->n - 3};
    const char *rest = text + head;
    return !memchr(rest, '#', n - head) && !memmem(rest, n - head, "--", 2) &&
           !memmem(rest, n - head, "/*", 2) && sql_match(&call, "WITH READ LOCK");
}

static bool is_binlog_name(const char *name)
{
    const char *const *prefix = BINLOG_NAMES;
    while (*prefix && strncasecmp(name, *prefix, strlen(*prefix)) != 0) {
        prefix++;
    }
    return *prefix != nullptr;
}

/* SHOW VARIABLES has its names in strings, or in parameters, which may turn out to be any name. */
static bool names_binlog(const struct sql_tokens *all, bool is_show)
{
    for (const struct sql_token *t = all->tokens; t->kind != TOKEN_END; t++) {
        bool is_name = t->kind == TOKEN_USER || t->kind == TOKEN_SYSTEM ||
                       (t->kind == TOKEN_WORD && sql_is_mark(t + 1, "(")) ||
                       (t->kind == TOKEN_STRING && is_show);
        if ((is_name && is_binlog_name(t->text + strspn(t->text, "%"))) ||
            (is_show && sql_is_mark(t, "?"))) {
            return true;
        }
    }
    return false;
}

static bool names_table(const struct sql_tokens *all)
{
    const struct sql_token *t = all->tokens;
    while (t->kind != TOKEN_END && !(sql_is_word(t, "FROM") && !sql_is_word(t + 1, "DUAL"))) {
        t++;
    }
    return t->kind != TOKEN_END;
}

/* Corrects the route that the head has given. `all` are the tokens of the whole text, or NULL if
 * this node cannot read it. */
static enum relay_route refine_route(enum relay_route route, struct sql_call *head,
                                     const struct sql_tokens *all)
{
    const char *text = head->text;
    size_t n = head->n, head_end = head->tokens->tokens[head->tokens->n - 1].end;
    head->at = 0;
    if (route == ROUTE_LOCK && sql_match(head, "FLUSH")) {
        return all && ends_with_read_lock(text, n, head_end, all) ? ROUTE_LOCK : ROUTE_REFUSED;
    }
    if (sql_match(head,
                  "BEGIN [WORK]")) { /* MariaDB's BEGIN NOT ATOMIC can contain any statement */
        size_t at = head->tokens->tokens[head->at - 1].end;
        while (at < n && (isspace((unsigned char)text[at]) || text[at] == ';')) {
            at++;
        }
        return at == n ? route : ROUTE_REFUSED;
    }
    if (sql_match(head, "WITH")) { /* MySQL accepts this before UPDATE and DELETE too */
        bool may_write = has_raw_word(text, n, "UPDATE") || has_raw_word(text, n, "DELETE");
        return may_write ? ROUTE_REFUSED : route;
    }
    if (sql_match(head, "SELECT") && all && !names_table(all)) {
        return names_binlog(all, false) ? ROUTE_NODE : ROUTE_SESSION;
    }
    head->at = 0;
    if (route == ROUTE_SESSION && sql_match(head, "SET")) {
        /* MariaDB accepts these in a list of assignments, and any statement after SET STATEMENT. */
        bool is_unsafe = has_raw_word(text, n, "PASSWORD") || has_raw_word(text, n, "ROLE") ||
                         has_raw_word(text, n, "STATEMENT");
        return all && names_binlog(all, false)   ? ROUTE_NODE
               : is_unsafe                       ? ROUTE_REFUSED
               : has_raw_word(text, n, "SELECT") ? ROUTE_ROWS
                                                 : route;
    }
    bool is_show = sql_match(head, "SHOW [GLOBAL|SESSION|LOCAL] VARIABLES");
    return is_show && all && names_binlog(all, true) ? ROUTE_NODE : route;
}

/* Removes the semicolons at the end. False: there is another one, so a second statement follows. */
[[nodiscard]] static bool trim_to_one_statement(struct sql_tokens *all)
{
    while (all->n && sql_is_mark(&all->tokens[all->n - 1], ";")) {
        all->tokens[--all->n].kind = TOKEN_END;
    }
    size_t i = 0;
    while (i < all->n && !sql_is_mark(&all->tokens[i], ";")) {
        i++;
    }
    return i == all->n;
}

/* MariaDB's driver sends a query's timeout as SET STATEMENT name=number FOR before it. Returns the
 * length of exactly that form, or 0. */
static size_t timeout_prefix_length(const char *text, size_t n)
{
    static const char BEFORE[] = "SET STATEMENT max_statement_time=", AFTER[] = " FOR ";
    size_t at = strlen(BEFORE);
    if (!has_at(text, n, 0, BEFORE)) {
        return 0;
    }
    while (at < n && (isdigit((unsigned char)text[at]) || text[at] == '.')) {
        at++;
    }
    return has_at(text, n, at, AFTER) ? at + strlen(AFTER) : 0;
}

enum relay_route relay_route_of(const char *text, size_t n)
{
    size_t prefix = timeout_prefix_length(text, n);
    text += prefix;
    n -= prefix;
    constexpr int N_ROUTES = sizeof ROUTES / sizeof *ROUTES;
    struct sql_tokens head_tokens, all;
    size_t length = head_length(text, n), bad, row = 0;
    if (sql_lex(text, length, &head_tokens, &bad)) {
        return ROUTE_REFUSED;
    }
    struct sql_call head = {.text = text, .n = n, .tokens = &head_tokens};
    while (row < N_ROUTES && !sql_match(&head, ROUTES[row].words)) {
        row++;
    }
    enum relay_route route = row < N_ROUTES ? ROUTES[row].route : ROUTE_NODE;
    bool is_readable = !sql_lex(text, n, &all, &bad);
    /* The node would accept such statements without any effect on the server's session. */
    if (!head_tokens.n || (is_readable && !trim_to_one_statement(&all))) {
        route = !head_tokens.n && length < n && text[length] == '(' ? ROUTE_ROWS : ROUTE_REFUSED;
    } else {
        route = refine_route(route, &head, is_readable ? &all : nullptr);
    }
    if (is_readable) {
        sql_tokens_free(&all);
    }
    sql_tokens_free(&head_tokens);
    return route;
}
