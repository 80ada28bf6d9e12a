/* select.c: SELECT of expressions, DO and SET, and statements such as COMMIT, which do nothing
 * here but get OK because tools send them. Locks, snapshots and questions about tables are refused:
 * only the relay (node/serve/relay.h) can answer them.
 *
 * The name of a result column is its alias, or else the text of the expression exactly as the
 * client sent it. Clients find their columns by this name. */
#include "node/compat/compat.h"
#include "node/compat/handlers.h"
#include "node/settings/handlers.h"

#include "protocol/base/mem.h"
#include "protocol/wire/packet.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

struct select_list {
    struct table *table; /* the heads of the columns that were read so far */
    struct sql_value *values;
};

/* Words that may come after a column, and so are not its alias. */
static const char AFTER_COLUMN[] =
    "LIMIT|FROM|WHERE|INTO|ORDER|GROUP|HAVING|UNION|FOR|IS|LIKE|IN|AND|"
    "OR|BETWEEN|COLLATE|DIV|MOD|NOT|XOR|REGEXP";

/* Returns the alias, or the text from the token `first` on. NULL: there was an error, which is in
 * the reply already. */
static char *select_column_name(struct sql_call *call, size_t first)
{
    const struct sql_token *from = &call->tokens->tokens[first];
    const struct sql_token *last = &call->tokens->tokens[call->at - 1];
    bool as = sql_take_word(call, "AS");
    const struct sql_token *token = sql_peek(call);
    bool named = sql_is_name(token) || token->kind == TOKEN_STRING;
    if (named && (as || !sql_is_one_of(token, AFTER_COLUMN))) {
        return mem_str(sql_take(call)->text);
    }
    if (as) {
        sql_syntax(call);
        return nullptr;
    }
    return from == last && from->kind == TOKEN_STRING
               ? mem_str(from->text)
               : mem_printf("%.*s", (int)(last->end - from->at), call->text + from->at);
}

static bool read_select_column(struct sql_call *call, struct select_list *list)
{
    size_t n = table_columns(list->table), first = call->at;
    if (n == SQL_COLUMNS_MAX) {
        return sql_error(call, 1117, "HY000", "Too many columns");
    }
    list->values = mem_grow(list->values, n + 1, sizeof *list->values);
    struct sql_value *value = &list->values[n];
    char *name = sql_expr(call, value) ? select_column_name(call, first) : nullptr;
    if (!name) {
        sql_value_free(value);
        return false;
    }
    bool number = value->number && value->text && value->text[0] != '-';
    table_column(list->table, name,
                 number                          ? TABLE_NUMBER
                 : !value->text && value->number ? TABLE_NULL
                                                 : TABLE_TEXT);
    mem_free(name);
    return true;
}

/* Is there a FROM with anything but DUAL after it? */
static bool reads_table(const struct sql_call *call)
{
    const struct sql_token *t = sql_peek(call);
    while (t->kind != TOKEN_END && !sql_is_word(t, "FROM")) {
        t++;
    }
    return t->kind != TOKEN_END && sql_is_name(t + 1) && !sql_is_word(t + 1, "DUAL");
}

static bool is_named(const struct sql_token *token, const char *name)
{
    return sql_is_name(token) && strcasecmp(token->text, name) == 0;
}

/* Returns the token FROM of FROM information_schema, or NULL. */
static const struct sql_token *find_from_schema(const struct sql_call *call)
{
    for (const struct sql_token *t = sql_peek(call); t->kind != TOKEN_END; t++) {
        if (sql_is_word(t, "FROM") && is_named(t + 1, "information_schema")) {
            return t;
        }
    }
    return nullptr;
}

/* Does the SELECT describe the server that gets it, and not the users' tables? That is so for the
 * tables INNODB_..., and if the WHERE requires TABLE_SCHEMA = 'information_schema'. */
static bool is_about_server(const struct sql_token *from)
{
    static const char AFTER_WHERE[] = "GROUP|HAVING|ORDER|LIMIT";
    bool own_schema = false;
    if (from[2].kind != TOKEN_END && strncasecmp(from[3].text, "INNODB_", 7) == 0) {
        return true;
    }
    for (const struct sql_token *t = from; t->kind != TOKEN_END && !sql_is_one_of(t, AFTER_WHERE);
         t++) {
        if (sql_is_one_of(t, "OR|XOR|NOT|BETWEEN|CASE|JOIN|UNION") || sql_is_mark(t, "||") ||
            sql_is_mark(t, "(")) {
            return false;
        }
        own_schema = own_schema ||
                     (sql_is_one_of(t, "WHERE|AND") && is_named(t + 1, "TABLE_SCHEMA") &&
                      sql_is_mark(t + 2, "=") && t[3].kind == TOKEN_STRING &&
                      strcasecmp(t[3].text, "information_schema") == 0 &&
                      (t[4].kind == TOKEN_END || sql_is_word(t + 4, "AND") ||
                       sql_is_one_of(t + 4, AFTER_WHERE)));
    }
    return own_schema;
}

/* Monitoring tools ask so, and get an empty table. */
static void answer_about_server(struct sql_call *call, const struct sql_token *from)
{
    struct table *table = table_new();
    for (const struct sql_token *t = sql_peek(call); t < from; t++) {
        /* the name of a column is its last word */
        if (t + 1 == from || sql_is_mark(t + 1, ",")) {
            table_column(table, t->text, TABLE_TEXT);
            t++;
        }
    }
    if (table_columns(table) == 0 || table_columns(table) > SQL_COLUMNS_MAX) {
        table_free(table);
        sql_syntax(call);
    } else {
        reply_rows(call->reply, table);
    }
}

void sql_select(struct sql_call *call)
{
    uint64_t from, count;
    if (sql_refuse_tool_select(call)) {
        return;
    }
    const struct sql_token *from_schema = find_from_schema(call);
    if (from_schema && is_about_server(from_schema)) {
        answer_about_server(call, from_schema);
        return;
    }
    if (from_schema || reads_table(call)) {
        sql_refuse_tables(call);
        return;
    }
    while (sql_take_word(call, "DISTINCT") || sql_take_word(call, "ALL") ||
           sql_take_word(call, "SQL_NO_CACHE")) {
    }
    struct select_list list = {.table = table_new()};
    while (read_select_column(call, &list) && sql_take_mark(call, ",")) {
    }
    size_t n = table_columns(list.table);
    if (sql_take_word(call, "FROM")) {
        sql_need_word(call, "DUAL");
    }
    sql_read_range(call, &from, &count); /* LIMIT is accepted, and has no effect */
    bool ok = sql_expect_end(call);
    if (ok) {
        table_begin_row(list.table);
    }
    for (size_t i = 0; i < n; i++) {
        if (ok) {
            table_text(list.table, list.values[i].text);
        }
        sql_value_free(&list.values[i]);
    }
    mem_free(list.values);
    if (ok) {
        reply_rows(call->reply, list.table);
    } else {
        table_free(list.table);
    }
}

void sql_do(struct sql_call *call)
{
    bool ok = true;
    do {
        struct sql_value value = {};
        ok = sql_expr(call, &value);
        sql_value_free(&value);
    } while (ok && sql_take_mark(call, ","));
    if (sql_expect_end(call)) {
        reply_ok(call->reply);
    }
}

/* ---- SET ---- */

static bool set_user_variable(struct sql_call *call)
{
    const char *name = sql_take(call)->text;
    struct sql_value value;
    if (!sql_take_mark(call, ":=")) {
        sql_need_mark(call, "=");
    }
    if (call->failed || !sql_expr(call, &value)) {
        return false;
    }
    /* A node without files greets as MySQL. A MariaDB replica would go on without GTIDs for good,
     * and apply the whole binlog again. After this error it only connects anew. */
    if (call->session->greeted_without_files && !strcmp(name, "mariadb_slave_capability")) {
        sql_error(call, ER_SERVER_SHUTDOWN, "08S01",
                  "this node has no binlog file yet; try again later");
    } else if (!call->dry && sql_vars_set(call->session->vars, name, value.text)) {
        sql_error(call, ER_UNKNOWN, "HY000",
                  "cannot set @%.64s: more than %d user variables, or values too long", name,
                  SQL_VARS_MAX);
    }
    sql_value_free(&value);
    return !call->failed;
}

/* Accepts a session variable that tools set. Only two of them are remembered. */
static bool set_session_variable(struct sql_call *call, const char *name, enum sql_scope scope)
{
    const struct sql_variable *variable = sql_variable_find(call, name);
    if (sql_refuse_tool_set(call, name)) {
        return false;
    }
    if (!variable) {
        return sql_error(call, 1193, "HY000", "Unknown system variable '%.64s'", name);
    }
    if (scope == SCOPE_GLOBAL || !sql_variable_settable(variable)) {
        return sql_error(call, 1238, "HY000", "Variable '%.64s' is a read only variable", name);
    }
    if (!sql_take_mark(call, ":=") && !sql_need_mark(call, "=")) {
        return false;
    }
    const struct sql_token *token = sql_peek(call);
    const struct sql_token *after = token->kind == TOKEN_END ? token : token + 1;
    bool bare = token->kind == TOKEN_WORD &&
                !(after->kind == TOKEN_MARK && strcmp(after->text, "(") == 0);
    bool is_off = sql_is_word(token, "OFF") || sql_is_word(token, "FALSE") ||
                  (token->kind == TOKEN_NUMBER && !strcmp(token->text, "0")) ||
                  (token->kind == TOKEN_STRING && !strcasecmp(token->text, "OFF"));
    if (!call->dry && !strcasecmp(name, "autocommit")) {
        call->session->autocommit_off = is_off;
    } else if (!call->dry && !strcasecmp(name, "skip_replication")) {
        call->session->skips_replication = !is_off && !sql_is_word(token, "DEFAULT");
    }
    /* a value like utf8mb4, ON or DEFAULT, maybe in backquotes */
    if (bare || token->kind == TOKEN_QUOTED) {
        sql_take(call);
        return true;
    }
    struct sql_value value;
    bool ok = sql_expr(call, &value);
    sql_value_free(&value);
    return ok;
}

/* Reads the name of a character set or collation. */
static void skip_name_or_string(struct sql_call *call)
{
    if (sql_is_name(sql_peek(call)) || sql_peek(call)->kind == TOKEN_STRING) {
        sql_take(call);
    } else {
        sql_syntax(call);
    }
}

static bool skip_set_names(struct sql_call *call)
{
    bool names = sql_match(call, "NAMES");
    if (!names && !sql_match(call, "CHARACTER SET") && !sql_match(call, "CHARSET")) {
        return false;
    }
    skip_name_or_string(call);
    if (names && sql_take_word(call, "COLLATE")) {
        skip_name_or_string(call);
    }
    return true;
}

/* Accepts SET [SESSION|GLOBAL] TRANSACTION with any words after it, such as ISOLATION LEVEL or READ
 * ONLY. */
static bool skip_set_transaction(struct sql_call *call)
{
    if (!sql_match(call, "[GLOBAL|SESSION|LOCAL] TRANSACTION")) {
        return false;
    }
    do {
        while (sql_peek(call)->kind == TOKEN_WORD) {
            sql_take(call);
        }
    } while (sql_take_mark(call, ","));
    return true;
}

static bool set_one_variable(struct sql_call *call)
{
    const struct sql_token *token = sql_peek(call);
    if (token->kind == TOKEN_USER) {
        return set_user_variable(call);
    }
    if (token->kind == TOKEN_SYSTEM) {
        sql_take(call);
        return set_session_variable(call, token->text, token->scope);
    }
    if (skip_set_names(call)) {
        return !call->failed;
    }
    enum sql_scope scope = SCOPE_NONE;
    if (sql_take_word(call, "GLOBAL") || sql_take_word(call, "PERSIST")) {
        scope = SCOPE_GLOBAL;
    } else if (sql_take_word(call, "SESSION") || sql_take_word(call, "LOCAL")) {
        scope = SCOPE_SESSION;
    }
    const char *name = sql_take_name(call);
    return name && set_session_variable(call, name, scope);
}

static void set_all_variables(struct sql_call *call)
{
    if (!skip_set_transaction(call)) {
        while (set_one_variable(call) && sql_take_mark(call, ",")) {
        }
    }
    sql_expect_end(call);
}

/* Runs twice. The first pass only reads, so that a syntax error at the end leaves all variables
 * unchanged. */
void sql_set(struct sql_call *call)
{
    size_t from = call->at;
    const char *setting = sql_setting_name(call);
    if (setting && !sql_variable_find_fixed(setting)) {
        sql_set_setting(call);
        return;
    }
    call->dry = true;
    set_all_variables(call);
    call->dry = false;
    if (!call->failed) {
        call->at = from;
        set_all_variables(call);
    }
    if (!call->failed) {
        reply_ok(call->reply);
    }
}

/* BEGIN, COMMIT and so on: accepts any words after the statement, and does nothing. */
void sql_nothing(struct sql_call *call)
{
    while (sql_peek(call)->kind == TOKEN_WORD || sql_take_mark(call, ",")) {
        if (sql_is_word(sql_take(call), "SNAPSHOT")) {
            sql_refuse_lock(call);
            return;
        }
    }
    if (sql_expect_end(call)) {
        reply_ok(call->reply);
    }
}

/* A node has no databases, so it accepts every name. */
void sql_use(struct sql_call *call)
{
    const char *name = sql_take_name(call);
    if (!sql_expect_end(call)) {
        return;
    }
    if (strlen(name) >= sizeof call->session->db) {
        sql_error(call, 1059, "42000", "Identifier name '%.64s' is too long", name);
    } else {
        snprintf(call->session->db, sizeof call->session->db, "%s", name);
        reply_ok(call->reply);
    }
}

/* An empty answer would make a reader believe that the source has no such tables. */
void sql_refuse_tables(struct sql_call *call)
{
    sql_error(
        call, 1235, "42000",
        "a node has no tables; ask a database server, or let the node relay the query: holdfast user set NAME --relay");
}

/* A lock on the source would stop its writers. An OK without a lock would make a tool believe that
 * a position and the tables that it reads belong to the same moment. */
void sql_refuse_lock(struct sql_call *call)
{
    while ((sql_is_name(sql_peek(call)) && sql_take(call)) || sql_take_mark(call, ",") ||
           sql_take_mark(call, ".")) {
    }
    sql_expect_end(call);
    sql_error(
        call, 1235, "42000",
        "a node provides no locks and no consistent snapshots; take them on a database server, or let the node relay them: holdfast user set NAME --relay");
}
