/* schema_ask.c: sends a query about the schema to the source, and builds the client's reply from
 * the answer.
 *
 * Happy path: the worker has written the query (schema.h). The loop only hands it to the thread of
 * node/source/schema_query.h. That thread builds the reply, and the loop hands it to the worker.
 *
 * Failure modes: a reply is never silently incomplete.
 * - The cluster's account does not see all tables of the source: error 1142, which says what to
 *   grant.
 * - The source does not answer: error 1105.
 * - In both cases the worker searches the binlog, if the question is about the columns of a table
 *   (schema_from_binlog.c). */
#include "node/compat/compat.h"
#include "node/compat/schema.h"
#include "node/source/schema_query.h"
#include "protocol/wire/packet.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>

/* clang-format off */
#define MSG_CANNOT_SEE_TABLES \
    "a node has no tables, and Holdfast's account cannot see those of the source %.100s. Run there: %sGRANT REFERENCES ON *.* TO '%.96s'@'...' (allows it to see columns, not rows)"
/* clang-format on */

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
    if (call->failed ||
        (sql->err && !sql_error(call, ER_UNKNOWN, "HY000", "the statement is too long"))) {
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
            ". Or set binlog_row_metadata=FULL on the source and its candidates: then the binlog contains the columns of each table that is written to");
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

/* INFORMATION_SCHEMA of MariaDB has a default as SQL text, such as 'it''s' or the word NULL. SHOW
 * COLUMNS has the value. */
static void put_default(struct table *table, const char *text, size_t n)
{
    if (!text || n < 2 || text[0] != '\'' || text[n - 1] != '\'') {
        table_bytes(table, text && strcmp(text, "NULL") == 0 ? NULL : text, n);
        return;
    }
    LOCAL_STR(value) = mem_new(n);
    size_t length = 0;
    for (size_t i = 1; i < n - 1; i++) {
        char c = text[i];
        if (c == '\'' || c == '\\') {
            c = text[++i];
            c = c == 'n' ? '\n' : c == 'r' ? '\r' : c == '0' ? '\0' : c;
        }
        value[length++] = c;
    }
    table_bytes(table, value, length);
}

/* Returns the part of the answer that the client gets. NULL: the answer has no columns. */
static struct table *table_of_result(const struct schema_expectation *expected,
                                     const struct result *r)
{
    if (!r->ncols) {
        return NULL;
    }
    struct table *table = table_new();
    int defaults = expected->quoted_defaults ? result_column(r, "Default") : -1;
    for (size_t i = 0; i < r->ncols; i++) {
        table_column(table, result_column_name(r, i), table_type_of(result_column_type(r, i)));
    }
    for (size_t row = 0; row < r->nrows; row++) {
        const char *first = result_value(r, row, 0, NULL);
        if (expected->like && !(first && sql_like(first, expected->like))) {
            continue;
        }
        table_begin_row(table);
        for (size_t i = 0; i < r->ncols; i++) {
            size_t n = 0;
            const char *value = result_value(r, row, i, &n);
            if ((int)i == defaults) {
                put_default(table, value, n);
            } else {
                table_bytes(table, value, n);
            }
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
    struct table *table = a->rows ? table_of_result(&q->expected, a->rows) : NULL;
    bool has_rows = a->rows && a->rows->nrows;
    if (!a->rows && !a->code) {
        reply_error(
            reply, ER_UNKNOWN, "HY000",
            "a node has no tables, and the source cannot be asked: %.200s. Try again when holdfast status shows that the source answers",
            a->error);
        offer_binlog_search(q, reply);
    } else if (!a->sees_all && !(q->expected.one_table && has_rows && a->sees_whole_tables)) {
        reply_error(reply, 1142, "42000", MSG_CANNOT_SEE_TABLES, a->host,
                    own_account_has_tag(a->user) ? "SET sql_log_bin = 0; " : "", a->user);
        offer_binlog_search(q, reply);
    } else if (!a->rows) {
        reply_error(reply, a->code, "", "the source says: %.400s", a->error);
    } else if (!table) {
        reply_error(reply, ER_UNKNOWN, "HY000",
                    "invalid answer from the source: it has no columns");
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
