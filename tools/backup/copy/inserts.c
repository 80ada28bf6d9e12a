/* inserts.c: reads a table row by row, and writes each value as an exact literal. */
#include "tools/backup/copy/inserts.h"

#include "protocol/base/mem.h"

#include <string.h>

constexpr int ROW_MAX = 1 << 30;        /* bytes; no server has a larger max_allowed_packet */
constexpr int STATEMENT_SIZE = 1 << 19; /* an INSERT ends with the row that reaches this size */
constexpr int ROW_WAIT_MS = 200;
constexpr int ROW_TIMEOUT_S = 600;

/* ---- values ---- */

void inserts_put_selected(const struct exact_column *column, struct buf *sql)
{
    if (column->kind == EXACT_REAL) { /* a DOUBLE is sent with all its digits */
        buf_printf(sql, "%s * 1e0", column->name);
    } else if (column->kind == EXACT_NUMBER) {
        buf_printf(sql, "CAST(%s AS UNSIGNED)", column->name);
    } else {
        buf_str(sql, column->name);
    }
}

/* Appends an expression that is 1 if the INSERT will give the same row. */
static void rows_put_is_exact(const struct exact_table *table, struct buf *sql)
{
    buf_str(sql, "1");
    for (size_t i = 0; i < table->n; i++) {
        if (table->columns[i].kind == EXACT_JSON && !table->columns[i].is_computed) {
            buf_str(sql, " AND ");
            lossless_put_json_test(&table->columns[i], sql);
        }
    }
}

static void rows_put_literal(enum exact_kind kind, const char *value, size_t n, struct buf *sql)
{
    static const char special[] = {'\\', '\'', '\0', '\n', '\r'}, escaped[] = "\\'0nr";
    if (!value || (kind == EXACT_NUMBER && strspn(value, "0123456789") == n)) {
        buf_str(sql, value ? value : "NULL");
        return;
    }
    buf_str(sql, kind == EXACT_BYTES ? "_binary'" : "'");
    size_t written = 0;
    for (size_t i = 0; i < n; i++) {
        const char *found = memchr(special, value[i], sizeof special);
        if (found) {
            buf_bytes(sql, value + written, i - written);
            buf_u8(sql, '\\');
            buf_u8(sql, (uint8_t)escaped[found - special]);
            written = i + 1;
        }
    }
    buf_bytes(sql, value + written, n - written);
    buf_u8(sql, '\'');
}

static void rows_put_row(const struct exact_table *table, const struct result *row, struct buf *sql)
{
    buf_u8(sql, '(');
    for (size_t i = 0, at = 0; i < table->n; i++) {
        if (!table->columns[i].is_computed) {
            size_t n = 0;
            const char *value = result_value(row, 0, at, &n);
            buf_str(sql, at++ ? "," : "");
            rows_put_literal(table->columns[i].kind, value, n, sql);
        }
    }
    buf_u8(sql, ')');
}

/* ---- tables ---- */

/* Returns false at the end of the rows, and after a failure. */
static bool rows_next(struct run *r, const struct inserts_sink *sink, struct server *reader,
                      struct result *row)
{
    struct errmsg em;
    int rv = E_TIMEOUT;
    for (unsigned waited = 0;
         rv == E_TIMEOUT && waited < ROW_TIMEOUT_S * 1000 && sink->watch(sink->arg);
         waited += ROW_WAIT_MS) {
        conn_set_timeout(reader->conn, ROW_WAIT_MS);
        rv = conn_next_row(reader->conn, row, &em);
    }
    if (rv < 0 && run_ok(r)) {
        run_fail(r, ERROR_server_error, "%s: %s", reader->name, em.text);
    }
    return rv > 0;
}

/* Reads the rows of `select`, and turns them into INSERT statements that
 * begin with `insert`. The last column of `select` says whether the row can be copied exactly. */
static uint64_t rows_stream(struct run *r, struct server *reader, const struct exact_table *table,
                            const char *from, const char *select, const char *insert,
                            const struct inserts_sink *sink)
{
    uint64_t n = 0;
    struct errmsg em;
    LOCAL_BUF(sql, ROW_MAX);
    LOCAL_RESULT(row);
    result_init(&row, ROW_MAX);
    if (run_ok(r) && conn_begin(reader->conn, select, strlen(select), &row, &em)) {
        run_fail(r, ERROR_server_error, "%s: %s", reader->name, em.text);
    }
    for (bool more = run_ok(r); more;) {
        more = rows_next(r, sink, reader, &row);
        if (more && !value_is_yes(result_value(&row, 0, row.ncols - 1, nullptr))) {
            more = sink->accept_inexact(sink->arg);
        }
        if (more) {
            buf_str(&sql, sql.len ? "," : insert);
            rows_put_row(table, &row, &sql);
            n++;
        }
        if (sql.err) {
            more = run_fail(r, ERROR_limit_exceeded, "%s has a row that is too large for a dump",
                            from);
        } else if (sql.len >= (more ? STATEMENT_SIZE : 1)) {
            sink->take(sink->arg, &sql);
            buf_reset(&sql);
        }
    }
    return n;
}

uint64_t inserts_read(struct run *r, struct server *reader, const struct exact_table *table,
                      const char *from, const char *into, const struct inserts_sink *sink)
{
    LOCAL_BUF(names, RUN_TEXT_MAX);
    LOCAL_BUF(values, RUN_TEXT_MAX);
    for (size_t i = 0; i < table->n; i++) {
        if (!table->columns[i].is_computed) {
            buf_printf(&names, "%s%s", names.len ? ", " : "", table->columns[i].name);
            inserts_put_selected(&table->columns[i], &values);
            buf_str(&values, ", ");
        }
    }
    rows_put_is_exact(table, &values);
    LOCAL_STR(select) = mem_printf("SELECT %s FROM %s%s", buf_cstr(&values), from,
                                   table->has_history ? " FOR SYSTEM_TIME ALL" : "");
    LOCAL_STR(insert) = mem_printf(
        "%sINSERT INTO %s (%s) VALUES ",
        table->has_history ? "SET STATEMENT system_versioning_insert_history = ON FOR " : "", into,
        buf_cstr(&names));
    return rows_stream(r, reader, table, from, select, insert, sink);
}
