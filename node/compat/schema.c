/* schema.c: the SHOW statements about databases and tables, and USE. The source answers them
 * (schema.h), so they reflect its current state.
 *
 * The cluster's account at the source needs no privilege to read rows: with REFERENCES it sees all
 * definitions. SHOW COLUMNS and SHOW INDEX would need more, so they are sent as a SELECT.
 *
 * The text of a client is never sent to the source. Each statement is rebuilt from
 * the names and patterns in it.
 *
 * Failure modes: see schema_ask.c. */
#include "node/compat/schema.h"
#include "node/compat/handlers.h"
#include "node/source/schema_query.h"
#include "protocol/wire/packet.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/statement.h"

#include <stdio.h>

static bool need_database(struct sql_call *call, const char *db)
{
    return !call->failed && (*db || sql_error(call, 1046, "3D000", "No database selected"));
}

/* Error 1044 or 1142, as from a server, if the account is limited to other tables. */
static bool need_access(struct sql_call *call, const char *db, const char *table)
{
    return schema_may_know(call->session, db, table) ||
           sql_error(call, table ? 1142 : 1044, "42000",
                     "Access denied to '%.64s'; this account is limited to other tables",
                     table ? table : db);
}

/* Does the statement have FULL before its last keyword, as in SHOW FULL TABLES? */
static bool is_full(const struct sql_call *call)
{
    return call->at >= 2 && sql_is_word(&call->tokens->tokens[call->at - 2], "FULL");
}

/* ---- SHOW DATABASES, SHOW TABLES, SHOW TABLE STATUS ---- */

/* Reads LIKE 'pattern' or WHERE condition, if there is one, and asks the source. */
static void ask_for_list(struct sql_call *call, struct buf *sql, const struct schema_rows *rows)
{
    bool has_condition = sql_is_word(sql_peek(call), "WHERE");
    if (sql_take_word(call, "LIKE")) {
        schema_put_like(call, sql, rows);
    } else {
        schema_put_where(call, sql, rows);
    }
    if (has_condition && sql_peek(call)->kind != TOKEN_END) {
        schema_refuse_token(call);
    }
    sql_expect_end(call);
    schema_ask(call, sql, &(struct schema_expectation){.one_table = false}, NULL);
}

void sql_show_databases(struct sql_call *call)
{
    LOCAL_BUF(sql, SQL_TEXT_MAX);
    buf_str(&sql, "SHOW DATABASES");
    ask_for_list(call, &sql, &(struct schema_rows){.db_column = "Database"});
}

void sql_show_tables(struct sql_call *call)
{
    LOCAL_BUF(sql, SQL_TEXT_MAX);
    bool status = sql_row_has(call, "STATUS");
    buf_str(&sql, status          ? "SHOW TABLE STATUS FROM "
                  : is_full(call) ? "SHOW FULL TABLES FROM "
                                  : "SHOW TABLES FROM ");
    const char *named = sql_match(call, "FROM|IN") ? sql_take_name(call) : NULL;
    const char *db = named ? named : call->session->db;
    if (need_database(call, db) && need_access(call, db, NULL)) {
        LOCAL_STR(column) = status ? mem_str("Name") : mem_printf("Tables_in_%s", db);
        sql_put_name(&sql, db);
        ask_for_list(call, &sql, &(struct schema_rows){.db = db, .table_column = column});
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
    return need_database(call, *db) && need_access(call, *db, *table);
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

static void put_columns_select(struct buf *sql, const struct column_list *list)
{
    buf_printf(
        sql,
        "SELECT COLUMN_NAME AS `Field`, COLUMN_TYPE AS `Type`, %sIS_NULLABLE AS `Null`, COLUMN_KEY AS `Key`, COLUMN_DEFAULT AS `Default`, EXTRA AS `Extra`%s "
        "FROM INFORMATION_SCHEMA.COLUMNS",
        list->full ? "COLLATION_NAME AS `Collation`, " : "",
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
    struct column_list list = {.full = false};
    if (!sql_row_has(call, "DESCRIBE")) {
        list.full = is_full(call);
        sql_need_word(call, sql_is_word(sql_peek(call), "IN") ? "IN" : "FROM");
    }
    if (!read_table_name(call, &list.db, &list.table)) {
        return;
    }
    if (sql_take_word(call, "LIKE")) {
        list.like = sql_take_string(call);
        if (list.like && strlen(list.like) > SQL_PATTERN_MAX) {
            sql_error(call, ER_UNKNOWN, "HY000",
                      "the pattern is too long: it has more than %d bytes", SQL_PATTERN_MAX);
        }
    }
    if (!sql_expect_end(call)) {
        return;
    }
    LOCAL_BUF(sql, SQL_TEXT_MAX);
    LOCAL_BUF(columns, SQL_TEXT_MAX);
    put_columns_select(&columns, &list);
    struct schema_expectation expected = {
        .one_table = true, .like = list.like, .quoted_defaults = sql_is_mariadb(call)};
    /* The source is asked for all columns. So no rows mean no table, and not just no match. */
    list.like = NULL;
    put_columns_select(&sql, &list);
    snprintf(expected.must_exist, sizeof expected.must_exist, "%.64s.%.64s", list.db, list.table);
    schema_ask(call, &sql, &expected, buf_cstr(&columns));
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
    schema_ask(call, &sql, &(struct schema_expectation){.one_table = true}, NULL);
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
    schema_ask(call, &sql, &(struct schema_expectation){.one_table = true}, NULL);
}

/* ---- USE, and the database that a client names at its login ---- */

/* A node has no databases. It asks the source whether the database exists, so that a misspelt name
 * gives the same error as on a server.
 *
 * Failure modes: every name is accepted if the source does not answer within TIMEOUT_MS, or if it
 * does not show its databases to the cluster's account. So clients can log in while the source is
 * down. An account that is limited to tables is not told whether another database exists. */

enum {
    TIMEOUT_MS = 1000 /* time limit for the source's answer, in milliseconds */
};

static const char FIND[] = "SELECT 1 FROM INFORMATION_SCHEMA.SCHEMATA WHERE SCHEMA_NAME = ";

struct use_question {
    struct sql_request *request; /* NULL: the client has its reply */
    struct env_timer timeout;
    char name[65];
    struct env *loop;
    struct env_msg msg; /* brings `unknown` to the loop */
    bool unknown;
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

static void finish_use(struct env_msg *msg)
{
    struct use_question *q = CONTAINER_OF(msg, struct use_question, msg);
    if (q->request) {
        answer_use(q, q->unknown);
    }
    mem_free(q);
}

static void database_told(void *arg, const struct source_answer *answer)
{
    struct use_question *q = arg;
    q->unknown = answer->sees_all && answer->rows && !answer->rows->nrows;
    env_post_run(q->loop, &q->msg, finish_use);
}

static void use_timed_out(struct env_timer *timer)
{
    /* the source's answer, when it comes, ends in finish_use(), which frees the question */
    answer_use(CONTAINER_OF(timer, struct use_question, timeout), false);
}

static void ask_source_for_database(struct sql_call *call, const char *name)
{
    struct use_question *q = MEM_NEW(struct use_question, .request = call->request,
                                     .loop = call->control->loop);
    snprintf(q->name, sizeof q->name, "%s", name);
    env_timer_open(call->control->loop, &q->timeout, use_timed_out);
    env_timer_start(&q->timeout, TIMEOUT_MS * ENV_MS);
    LOCAL_BUF(sql, sizeof FIND + 4 * sizeof q->name);
    buf_str(&sql, FIND);
    statement_quote(&sql, name);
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
    } else if (call->control->tables && call->session->roles & SQL_READER &&
               schema_may_know(call->session, name, NULL)) {
        ask_source_for_database(call, name);
    } else {
        reply_ok(call->reply);
    }
}
