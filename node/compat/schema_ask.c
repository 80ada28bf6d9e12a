/* schema_ask.c: sends a query about the schema to the source, and makes the client's reply of the
 * answer.
 *
 * Happy path: the worker has written the query (schema.h). The loop only hands it to the thread of
 * node/source/schema_query.h. That thread makes the reply, and the loop hands it to the worker.
 *
 * Failure modes: a reply is never silently incomplete.
 * - The cluster's account does not see all tables of the source: error 1142, which says what to
 *   grant.
 * - The source does not answer: error 1105.
 * - In both cases the worker looks into the binlog, if the question is about the columns of a table
 *   (schema_from_binlog.c). */
#include "node/compat/schema.h"
#include "node/source/schema_query.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>

/* One allocation, which the statement frees. */
struct schema_question {
    struct schema_expectation expected;
    const char *columns; /* see schema_ask; points into `sql`, after the query */
    char sql[];
};

void schema_ask(struct sql_call *call, struct buf *sql, const struct schema_expectation *expected,
                const char *columns)
{
    size_t columns_at = sql->len + 1;
    buf_u8(sql, 0);
    buf_str(sql, columns ? columns : "");
    if (call->failed || (sql->err && !sql_fail(call, "the statement is too long"))) {
        return;
    }
    struct schema_question *q = mem_new(sizeof *q + sql->len + 1);
    memcpy(q->sql, sql->data, sql->len);
    q->expected = *expected;
    q->columns = columns ? q->sql + columns_at : NULL;
    call->statement->schema = q;
    call->needs_loop = true;
}

/* The source has not told the columns, and the reply is an error. Lets the worker look into the
 * binlog. */
static void offer_binlog_search(const struct schema_question *q, struct reply *reply)
{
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

static enum table_type table_type_of(uint8_t type)
{
    switch (type) {
    case TYPE_LONGLONG: return TABLE_NUMBER;
    case TYPE_LONG: return TABLE_LONG;
    case TYPE_DATETIME:
    case TYPE_TIMESTAMP: return TABLE_DATETIME;
    default: return TABLE_TEXT;
    }
}

static bool may_see_row(const struct sql_statement *s, const struct result *r, size_t row)
{
    const struct schema_expectation *expected = &s->schema->expected;
    const char *db = result_value(r, row, 0, NULL), *table = NULL;
    switch (expected->rows) {
    case SCHEMA_ROWS_ALLOWED: return true;
    case SCHEMA_ROWS_DATABASES: break;
    case SCHEMA_ROWS_TABLES:
        table = db;
        db = expected->db ? expected->db : s->session.db;
        break;
    case SCHEMA_ROWS_TAGGED:
        db = result_value(r, row, r->ncols - 2, NULL);
        table = result_value(r, row, r->ncols - 1, NULL);
        break;
    }
    return db && schema_may_know(&s->session, db, table);
}

/* Returns the part of the answer that the client gets. NULL: the answer has no columns for it. */
static struct table *table_of_result(const struct sql_statement *s, const struct result *r)
{
    const struct schema_expectation *expected = &s->schema->expected;
    bool tagged = expected->rows == SCHEMA_ROWS_TAGGED;
    size_t tags = tagged ? 2 : 0;
    uint64_t skip = tagged ? expected->skip : 0, count = tagged ? expected->count : UINT64_MAX;
    if (r->ncols <= tags) {
        return NULL;
    }
    struct table *table = table_new();
    for (size_t i = 0; i < r->ncols - tags; i++) {
        table_column(table, result_column_name(r, i), table_type_of(result_column_type(r, i)));
    }
    for (size_t row = 0, seen = 0; row < r->nrows && table_rows(table) < count; row++) {
        if (!may_see_row(s, r, row) || seen++ < skip) {
            continue;
        }
        table_begin_row(table);
        for (size_t i = 0; i < r->ncols - tags; i++) {
            size_t n = 0;
            const char *value = result_value(r, row, i, &n);
            table_bytes(table, value, n);
        }
    }
    return table;
}

static void hand_reply_to_worker(struct env_msg *msg)
{
    control_reply(CONTAINER_OF(msg, struct sql_request, msg));
}

static void source_answered(void *arg, const struct source_answer *a)
{
    struct sql_request *request = arg;
    const struct schema_question *q = request->statement->schema;
    struct reply *reply = &request->reply;
    struct table *table = a->rows ? table_of_result(request->statement, a->rows) : NULL;
    bool has_rows = table && table_rows(table);
    if (!a->rows && !a->code) {
        reply_fail(
            reply,
            "a node has no tables, and the source cannot be asked: %.200s. Try again when holdfast status shows that the source answers",
            a->error);
        offer_binlog_search(q, reply);
    } else if (!a->sees_all && !(q->expected.one_table && has_rows)) {
        reply_error(
            reply, 1142, "42000",
            "a node has no tables, and Holdfast's account cannot see those of the source %.100s. Run there: GRANT REFERENCES ON *.* TO '%.96s'@'...' (allows it to see columns, not rows)",
            a->host, a->user);
        offer_binlog_search(q, reply);
    } else if (!a->rows) {
        /* the text may quote a row that is hidden from the account */
        reply_error(reply, a->code, "", "the source says: %.400s",
                    q->expected.rows == SCHEMA_ROWS_TAGGED ? "the statement has failed" : a->error);
    } else if (!table) {
        reply_fail(reply, "invalid answer of the source: it has no columns");
    } else if (!has_rows && q->expected.must_exist[0]) {
        reply_error(reply, 1146, "42S02", "Table '%s' doesn't exist at the source",
                    q->expected.must_exist);
    } else {
        reply_rows(reply, table);
        table = NULL;
    }
    table_free(table);
    env_post_run(request->control->loop, &request->msg, hand_reply_to_worker);
}

void sql_ask_source(struct sql_request *request)
{
    source_tables_ask(request->control->tables, request->statement->schema->sql, source_answered,
                      request);
}
