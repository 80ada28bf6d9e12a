/* schema.c: statements about tables and databases: SHOW COLUMNS, SHOW INDEX, SHOW CREATE TABLE,
 * SELECT ... FROM INFORMATION_SCHEMA, and USE.
 *
 * A node has no tables. Some readers of the binlog need the columns of a table, so the node asks
 * the source (node/source/schema_query.h), which knows the columns as they are now. The cluster's
 * account at the source needs no right to read rows: with REFERENCES it sees the columns in
 * INFORMATION_SCHEMA. Therefore SHOW COLUMNS is sent as a SELECT.
 *
 * The text of a client is never sent to the source. The cluster's account may have more privileges
 * there than the client has. So a SELECT is written anew from its tokens, and only if it reads a
 * single table of INFORMATION_SCHEMA and calls only harmless functions.
 *
 * Failure modes:
 * - Error 1227 for clients that may not read the binlog.
 * - Error 1146 for a table that the source does not show. If the source shows no tables at all, the
 *   error says what to grant.
 * - The source does not answer: if the question is about columns, the worker gets the error and
 *   looks into the binlog (node/compat/schema_from_binlog.c). */
#include "node/admin/handler.h"
#include "node/source/schema_query.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/statement.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

/* counts the tables that the cluster's account can see at the source */
static const char VISIBLE[] =
    "SELECT COUNT(*) FROM INFORMATION_SCHEMA.TABLES WHERE TABLE_SCHEMA NOT IN "
    "('information_schema', 'performance_schema', 'mysql', 'sys')";

/* ---- asking the source ---- */

struct table_question {
    struct sql_request *request;
    char name[140];      /* name of the table, for errors; "": an answer without rows is valid */
    struct table *empty; /* the answer of the source, if it had no rows */
    /* a SELECT that the worker can answer from the binlog; NULL: the question is not about
     * columns */
    char *columns;
};

/* The source has not told the columns, and the reply is an error. Lets the worker look into the
 * binlog. */
static void offer_binlog_search(struct table_question *q)
{
    struct reply *reply = &q->request->reply;
    if (q->columns) {
        size_t n = strlen(reply->message);
        snprintf(
            reply->message + n, sizeof reply->message - n, "%s",
            ". Or set binlog_row_metadata=FULL on the source: then the binlog contains the columns of each table that is written to");
        reply->loop_values = sql_vars_new();
        /* if this fails because the text is too long, the binlog is not searched */
        (void)sql_vars_set(reply->loop_values, SQL_COLUMNS, q->columns);
    }
}

static void tables_refused(struct table_question *q)
{
    struct sql_request *request = q->request;
    struct control *control = request->control;
    const struct source_settings *source = &cluster_state(control->cluster)->source;
    source_tables_refused(control->tables);
    reply_error(
        &request->reply, 1142, "42000",
        "a node has no tables, and Holdfast's account cannot see those of the source %.100s. Run there: GRANT REFERENCES ON *.* TO '%.96s'@'...' (allows it to see columns, not rows)",
        source->host, source->user);
    offer_binlog_search(q);
}

static void finish_question(struct table_question *q)
{
    struct sql_request *request = q->request;
    table_free(q->empty);
    mem_free(q->columns);
    mem_free(q);
    control_reply(request);
}

/* The source was not reached (`code` is 0), or answered with an error. */
static void source_failed(struct table_question *q, uint16_t code, const char *error)
{
    if (code == 1142) {
        tables_refused(q);
    } else if (code) {
        reply_error(&q->request->reply, code, "", "the source says: %.400s", error);
    } else {
        reply_fail(&q->request->reply,
                   "a node has no tables, and the source cannot be asked: %.300s", error);
        offer_binlog_search(q);
    }
}

static void visible_tables_counted(void *arg, const struct result *r, uint16_t code,
                                   const char *error)
{
    struct table_question *q = arg;
    struct reply *reply = &q->request->reply;
    const char *count = r && r->nrows ? result_value(r, 0, 0, NULL) : NULL;
    if (!r) {
        source_failed(q, code, error);
    } else if (count && strcmp(count, "0") == 0) {
        tables_refused(q);
    } else if (q->name[0]) {
        reply_error(reply, 1146, "42S02", "Table '%s' doesn't exist at the source", q->name);
    } else {
        reply_rows(reply, q->empty);
        q->empty = NULL;
    }
    finish_question(q);
}

static struct table *table_of_result(const struct result *r)
{
    struct table *table = table_new();
    for (size_t i = 0; i < r->ncols; i++) {
        uint8_t type = result_column_type(r, i);
        table_column(table, result_column_name(r, i),
                     type == TYPE_LONGLONG ? TABLE_NUMBER
                     : type == TYPE_LONG   ? TABLE_LONG
                                           : TABLE_TEXT);
    }
    for (size_t row = 0; row < r->nrows; row++) {
        table_begin_row(table);
        for (size_t i = 0; i < r->ncols; i++) {
            size_t n = 0;
            const char *value = result_value(r, row, i, &n);
            table_bytes(table, value, n);
        }
    }
    return table;
}

static void source_table_answered(void *arg, const struct result *r, uint16_t code,
                                  const char *error)
{
    struct table_question *q = arg;
    if (r && !r->nrows) {
        q->empty = table_of_result(r);
        source_tables_ask(q->request->control->tables, VISIBLE, visible_tables_counted, q);
        return;
    }
    if (r) {
        reply_rows(&q->request->reply, table_of_result(r));
    } else {
        source_failed(q, code, error);
    }
    finish_question(q);
}

/* Sends the query to the source. `db` and `table` name a table that must exist. With NULL an answer
 * without rows is valid. `columns`: see struct table_question. */
static void ask_source(struct sql_call *call, struct buf *sql, const char *db, const char *table,
                       const char *columns)
{
    if (sql->err) {
        sql_fail(call, "the statement is too long");
    } else {
        struct table_question *q = MEM_NEW(struct table_question, .request = call->request,
                                           .columns = mem_str(columns));
        if (table) {
            snprintf(q->name, sizeof q->name, "%.64s.%.64s", db, table);
        }
        call->later = true;
        source_tables_ask(call->control->tables, buf_cstr(sql), source_table_answered, q);
    }
}

/* ---- SHOW COLUMNS, SHOW INDEX, SHOW CREATE TABLE ---- */

/* Reads [db.]table [FROM db]. False: the call has failed. */
static bool read_table_name(struct sql_call *call, const char **db, const char **table)
{
    *db = call->session->db;
    *table = sql_take_name(call);
    if (sql_take_mark(call, ".")) {
        *db = *table;
        *table = sql_take_name(call);
    }
    if (sql_take_word(call, "FROM") || sql_take_word(call, "IN")) {
        *db = sql_take_name(call);
    }
    return !call->failed && (**db || sql_error(call, 1046, "3D000", "No database selected"));
}

static void put_table_condition(struct buf *sql, const char *db, const char *table)
{
    buf_str(sql, " WHERE TABLE_SCHEMA = ");
    statement_quote(sql, db);
    buf_str(sql, " AND TABLE_NAME = ");
    statement_quote(sql, table);
}

struct column_list {
    const char *db, *table, *like; /* like: a pattern for the names of columns; NULL: all columns */
    bool full;
};

static void put_columns_select(struct buf *sql, const struct column_list *list,
                               const char *default_value)
{
    buf_printf(
        sql,
        "SELECT COLUMN_NAME AS `Field`, COLUMN_TYPE AS `Type`, %sIS_NULLABLE AS `Null`, COLUMN_KEY AS `Key`, %s AS `Default`, EXTRA AS `Extra`%s "
        "FROM INFORMATION_SCHEMA.COLUMNS",
        list->full ? "COLLATION_NAME AS `Collation`, " : "", default_value,
        list->full ? ", PRIVILEGES AS `Privileges`, COLUMN_COMMENT AS `Comment`" : "");
    put_table_condition(sql, list->db, list->table);
    if (list->like) {
        buf_str(sql, " AND COLUMN_NAME LIKE ");
        statement_quote(sql, list->like);
    }
    buf_str(sql, " ORDER BY ORDINAL_POSITION");
}

void sql_show_columns(struct sql_call *call)
{
    /* INFORMATION_SCHEMA of MariaDB has defaults as SQL text: 'abc' with quotes, and the word NULL.
     * SHOW COLUMNS shows them without quotes, and as a real NULL. */
    static const char mariadb_default[] =
        "IF(COLUMN_DEFAULT LIKE '''%''', REPLACE(SUBSTRING(COLUMN_DEFAULT, 2, "
        "CHAR_LENGTH(COLUMN_DEFAULT) - 2), '''''', ''''), NULLIF(COLUMN_DEFAULT, 'NULL'))";
    struct column_list list = {.full = false};
    if (!sql_row_has(call, "DESCRIBE")) {
        list.full = sql_is_word(&call->tokens->tokens[1], "FULL"); /* SHOW FULL COLUMNS */
        sql_need_word(call, sql_is_word(sql_peek(call), "IN") ? "IN" : "FROM");
    }
    if (!read_table_name(call, &list.db, &list.table)) {
        return;
    }
    if (sql_take_word(call, "LIKE")) {
        list.like = sql_take_string(call);
    }
    if (!sql_expect_end(call)) {
        return;
    }
    LOCAL_BUF(sql, SQL_TEXT_MAX);
    LOCAL_BUF(columns, SQL_TEXT_MAX);
    put_columns_select(&sql, &list, sql_is_mariadb(call) ? mariadb_default : "COLUMN_DEFAULT");
    put_columns_select(&columns, &list, "COLUMN_DEFAULT");
    ask_source(call, &sql, list.db, list.table, buf_cstr(&columns));
}

void sql_show_index(struct sql_call *call)
{
    const char *db, *table;
    sql_need_word(call, sql_is_word(sql_peek(call), "IN") ? "IN" : "FROM");
    if (!read_table_name(call, &db, &table) || !sql_expect_end(call)) {
        return;
    }
    LOCAL_BUF(sql, SQL_TEXT_MAX);
    buf_str(
        &sql,
        "SELECT TABLE_NAME AS `Table`, NON_UNIQUE AS `Non_unique`, INDEX_NAME AS `Key_name`, SEQ_IN_INDEX AS `Seq_in_index`, "
        "COLUMN_NAME AS `Column_name`, COLLATION AS `Collation`, CARDINALITY AS `Cardinality`, SUB_PART AS `Sub_part`, "
        "PACKED AS `Packed`, NULLABLE AS `Null`, INDEX_TYPE AS `Index_type`, COMMENT AS `Comment`, "
        "INDEX_COMMENT AS `Index_comment` FROM INFORMATION_SCHEMA.STATISTICS");
    put_table_condition(&sql, db, table);
    buf_str(&sql, " ORDER BY INDEX_NAME <> 'PRIMARY', INDEX_NAME, SEQ_IN_INDEX");
    /* an answer without rows is valid, because a table may have no index */
    ask_source(call, &sql, NULL, NULL, NULL);
}

void sql_show_create_table(struct sql_call *call)
{
    const char *db, *table;
    if (!read_table_name(call, &db, &table) || !sql_expect_end(call)) {
        return;
    }
    LOCAL_BUF(sql, SQL_TEXT_MAX);
    buf_str(&sql, "SHOW CREATE TABLE ");
    sql_put_name(&sql, db);
    buf_u8(&sql, '.');
    sql_put_name(&sql, table);
    ask_source(call, &sql, db, table, NULL);
}

/* ---- SELECT ... FROM INFORMATION_SCHEMA ---- */

bool sql_names_schema(const struct sql_call *call)
{
    const struct sql_token *t = call->tokens->tokens;
    for (size_t i = 0; i + 1 < call->tokens->n; i++) {
        bool schema = sql_is_name(&t[i + 1]) &&
                      strcasecmp(t[i + 1].text, "information_schema") == 0;
        if (sql_is_word(&t[i], "FROM") && schema) {
            return true;
        }
    }
    return false;
}

/* `from` is the token FROM. Is it followed by one known table, and by a clause that is allowed? */
static bool schema_table_ok(const struct sql_token *from)
{
    static const char tables[] = "COLUMNS|TABLES|STATISTICS|SCHEMATA|KEY_COLUMN_USAGE|"
                                 "TABLE_CONSTRAINTS|REFERENTIAL_CONSTRAINTS";
    struct sql_token table = from[3];
    table.kind = table.kind == TOKEN_QUOTED ? TOKEN_WORD : table.kind;
    return from[2].kind == TOKEN_MARK && strcmp(from[2].text, ".") == 0 &&
           sql_is_one_of(&table, tables) &&
           (from[4].kind == TOKEN_END || sql_is_one_of(&from[4], "WHERE|ORDER|GROUP|HAVING|LIMIT"));
}

/* May the SELECT that is sent to the source contain this token? `froms`: the number of FROM before
 * it. */
static bool schema_token_ok(const struct sql_token *token, size_t froms)
{
    static const char never[] =
        "SELECT|INTO|UNION|EXCEPT|INTERSECT|WITH|TABLE|VALUES|PROCEDURE|FOR|LOCK|JOIN";
    static const char before_parenthesis[] =
        "IN|AND|OR|NOT|WHERE|WHEN|THEN|ELSE|CASE|BY|HAVING|IF|IFNULL|NULLIF|COALESCE|UPPER|LOWER|"
        "CONCAT|SUBSTRING|SUBSTR|LEFT|RIGHT|LOCATE|INSTR|REPLACE|LENGTH|CHAR_LENGTH|TRIM|COUNT|MIN|"
        "MAX|SUM|UCASE|LCASE|ISNULL|DATABASE";
    const struct sql_token *next = token + 1; /* after the last one there is TOKEN_END */
    bool calls = next->kind == TOKEN_MARK && strcmp(next->text, "(") == 0;
    if (token->kind == TOKEN_USER || token->kind == TOKEN_SYSTEM || sql_is_one_of(token, never)) {
        return false;
    }
    if (sql_is_word(token, "FROM") && (froms > 0 || !schema_table_ok(token))) {
        return false;
    }
    return !calls || (token->kind == TOKEN_MARK && strcmp(token->text, ".") != 0) ||
           sql_is_one_of(token, before_parenthesis);
}

/* Is the question about the asked server itself, and not about its tables? This is so for the
 * tables INNODB_..., and for the condition TABLE_SCHEMA = 'information_schema'. */
static bool is_about_server(const struct sql_token *from)
{
    const struct sql_token *t = from;
    bool innodb = from[1].kind != TOKEN_END && from[2].kind != TOKEN_END &&
                  strncasecmp(from[3].text, "INNODB_", 7) == 0;
    while (!innodb && t->kind != TOKEN_END &&
           !(t[1].kind == TOKEN_STRING && strcasecmp(t[1].text, "information_schema") == 0)) {
        t++;
    }
    return innodb || (t->kind == TOKEN_MARK && strcmp(t->text, "=") == 0);
}

/* Answers a SELECT about the server itself (is_about_server), as monitoring tools send it, with an
 * empty table. The source is not asked. False: this function does not answer the statement. */
static bool answer_about_server(struct sql_call *call)
{
    const struct sql_token *t = sql_peek(call), *from = t;
    while (!sql_is_word(from, "FROM")) {
        from++;
    }
    if (!is_about_server(from)) {
        return false;
    }
    struct table *table = table_new();
    for (; t < from; t++) { /* the name of a column is its last word */
        if (t + 1 == from || (t[1].kind == TOKEN_MARK && strcmp(t[1].text, ",") == 0)) {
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
    return true;
}

void sql_select_schema(struct sql_call *call)
{
    size_t froms = 0;
    if (answer_about_server(call)) {
        return;
    }
    if (!sql_require_role(call, SQL_READER)) {
        return;
    }
    if (!call->control) {
        call->needs_loop = true;
        return;
    }
    LOCAL_STR(columns) = sql_asks_columns(call) ? mem_printf("%.*s", (int)call->n, call->text)
                                                : NULL;
    LOCAL_BUF(sql, SQL_TEXT_MAX);
    buf_str(&sql, "SELECT");
    for (size_t at = call->at; at < call->tokens->n && !call->failed; at++) {
        const struct sql_token *token = &call->tokens->tokens[at];
        if (!schema_token_ok(token, froms)) {
            call->at = at;
            sql_error(
                call, 1235, "42000",
                "a node has no tables. The source answers a simple SELECT from one table of INFORMATION_SCHEMA, but '%.64s' is not supported in it",
                token->text);
        }
        froms += sql_is_word(token, "FROM");
        if (token->at > token[-1].end || at == call->at) {
            buf_u8(&sql, ' ');
        }
        switch (token->kind) {
        case TOKEN_QUOTED: sql_put_name(&sql, token->text); break;
        case TOKEN_STRING: statement_quote(&sql, token->text); break;
        default: buf_str(&sql, token->text); break;
        }
    }
    if (!call->failed) {
        ask_source(call, &sql, NULL, NULL, columns);
    }
}

/* ---- USE, and the database that a client names at its login ---- */

/* A node has no databases. It asks the source whether the database exists, so that a misspelt name
 * gives the same error as on a server.
 *
 * Failure modes: every name is accepted if the source does not answer within TIMEOUT_MS, or if it
 * does not show its databases to the cluster's account. So clients can log in while the source is
 * down. */

enum {
    TIMEOUT_MS = 1000 /* time limit for the source's answer, in milliseconds */
};

/* The query also asks for the database mysql. An account that sees this one sees all of them, so
 * its answer about other names is reliable. */
static const char FIND[] =
    "SELECT SCHEMA_NAME FROM INFORMATION_SCHEMA.SCHEMATA WHERE SCHEMA_NAME IN ('mysql', ";

struct use_question {
    struct sql_request *request; /* NULL: the client has its reply */
    struct env_timer timeout;
    char name[65];
};

static void answer_use(struct use_question *q, bool unknown)
{
    struct sql_request *request = q->request;
    q->request = NULL;
    env_timer_close(&q->timeout);
    if (unknown) {
        reply_error(&request->reply, 1049, "42000", "Unknown database '%s'", q->name);
    } else {
        reply_ok(&request->reply);
    }
    control_reply(request);
}

static void database_told(void *arg, const struct result *r, uint16_t code, const char *error)
{
    struct use_question *q = arg;
    (void)code;
    (void)error;
    if (q->request) {
        const char *only = r && r->nrows == 1 ? result_value(r, 0, 0, NULL) : NULL;
        answer_use(q, only && !strcmp(only, "mysql") && strcmp(q->name, "mysql"));
    }
    mem_free(q);
}

static void use_timed_out(struct env_timer *timer)
{
    /* the source's answer, when it comes, is passed to database_told(), which frees the question */
    answer_use(CONTAINER_OF(timer, struct use_question, timeout), false);
}

static void ask_source_for_database(struct sql_call *call, const char *name)
{
    struct use_question *q = MEM_NEW(struct use_question, .request = call->request);
    snprintf(q->name, sizeof q->name, "%s", name);
    env_timer_open(call->control->loop, &q->timeout, use_timed_out);
    env_timer_start(&q->timeout, TIMEOUT_MS * ENV_MS);
    LOCAL_BUF(sql, sizeof FIND + 4 * sizeof q->name);
    buf_str(&sql, FIND);
    statement_quote(&sql, name);
    buf_u8(&sql, ')');
    call->later = true;
    source_tables_ask(call->control->tables, buf_cstr(&sql), database_told, q);
}

void sql_use(struct sql_call *call)
{
    const char *name = sql_take_name(call);
    if (!sql_expect_end(call)) {
        return;
    }
    if (strlen(name) >= sizeof call->session->db) {
        sql_error(call, 1059, "42000", "Identifier name '%.64s' is too long", name);
    } else if (!call->control) {
        snprintf(call->session->wanted_db, sizeof call->session->wanted_db, "%s", name);
        call->needs_loop = true;
    } else if (call->control->tables) {
        ask_source_for_database(call, name);
    } else {
        reply_ok(call->reply);
    }
}
