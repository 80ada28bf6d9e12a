/* copy_rows.c: reads the rows of all tables in the donor's snapshot, and writes them as INSERT
 * statements for the load (copy_dump.c).
 *
 * Happy path: one table after the other, row by row. Only the table that is being read is locked
 * against DDL.
 *
 * Failure modes: DDL has dropped or rebuilt a table since the snapshot began, and the donor refuses
 * to read it. The recipient cannot be given the history of a table: dump_check_history finds that
 * before anything is changed. */
#include "tools/clone/copy.h"

#include "protocol/base/mem.h"
#include "tools/compare/lossless_read.h"

#include <string.h>

enum {
    ROW_MAX = 1 << 30,        /* bytes; no server has a larger max_allowed_packet */
    STATEMENT_SIZE = 1 << 19, /* an INSERT ends with the row that reaches this size */
    ROW_WAIT_MS = 200,
    TABLE_WAIT_S = 600 /* timeout for the next row, and for a table that somebody has locked */
};

/* The engines that are left out keep their rows in other tables, or on other servers. */
#define TABLES_WITH_ROWS \
    "FROM information_schema.TABLES WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND TABLE_SCHEMA" IS_USER_SCHEMA \
    " AND IFNULL(ENGINE, '') NOT IN ('FEDERATED', 'MRG_MyISAM', 'SPIDER', 'CONNECT', 'OQGRAPH', 'S3')"

bool dump_check_history(struct copy *c)
{
    struct run *r = c->r;
    LOCAL_STR(table) =
        mem_str(server_value(r, c->donor,
                             "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) " TABLES_WITH_ROWS
                             " AND TABLE_TYPE = 'SYSTEM VERSIONED' LIMIT 1"));
    if (!table[0]) {
        return run_ok(r);
    }
    const char *by_ids = server_value(
        r, c->donor,
        "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) FROM information_schema.COLUMNS "
        "WHERE GENERATION_EXPRESSION = 'ROW START' AND DATA_TYPE <> 'timestamp' LIMIT 1");
    if (by_ids[0]) {
        return run_fail(
            r,
            "%s is versioned by transaction ids, so no dump can copy its history. Build the replica with mariadb-backup",
            by_ids);
    }
    /* secure_timestamp forbids both: to set the time, and to insert history. */
    if (run_ok(r) &&
        !server_ask(
            r, c->recipient,
            "SET STATEMENT system_versioning_insert_history = ON, timestamp = 1 FOR DO 1")) {
        run_explain(
            r,
            "To load the history of %s, it needs MariaDB 10.11 or later, and a secure_timestamp that lets this account set the time.",
            table);
    }
    return run_ok(r);
}

/* ---- values ---- */

static void rows_put_selected(const struct exact_column *column, struct buf *sql)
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
static bool rows_next(struct run *r, struct dumping *g, struct server *reader, struct result *row)
{
    struct errmsg em;
    int rv = E_TIMEOUT;
    for (unsigned waited = 0; rv == E_TIMEOUT && waited < TABLE_WAIT_S * 1000 && dump_watch(g);
         waited += ROW_WAIT_MS) {
        conn_set_timeout(reader->conn, ROW_WAIT_MS);
        rv = conn_next_row(reader->conn, row, &em);
    }
    if (rv < 0 && run_ok(r)) {
        run_fail(r, "%s: %s", reader->name, em.text);
    }
    return rv > 0;
}

/* Reads the rows of `select` on the donor, and turns them into INSERT statements that
 * begin with `insert`. The last column of `select` says whether the row can be copied exactly. */
static void rows_stream(struct copy *c, struct dumping *g, struct server *reader,
                        const struct exact_table *table, const char *select, const char *insert,
                        struct buf *held)
{
    struct run *r = c->r;
    struct errmsg em;
    LOCAL_BUF(sql, ROW_MAX);
    LOCAL_RESULT(row);
    result_init(&row, ROW_MAX);
    if (run_ok(r) && conn_begin(reader->conn, select, strlen(select), &row, &em)) {
        run_fail(r, "%s: %s", reader->name, em.text);
    }
    for (bool more = run_ok(r); more;) {
        more = rows_next(r, g, reader, &row);
        if (more && !value_is_yes(result_value(&row, 0, row.ncols - 1, NULL))) {
            more = run_fail(
                r,
                "no dump can copy %s exactly: it has a JSON document with a value that its text does not give, such as a date or a DECIMAL. Build the replica with XtraBackup",
                c->locked_table);
        }
        if (more) {
            buf_str(&sql, sql.len ? "," : insert);
            rows_put_row(table, &row, &sql);
        }
        if (sql.err) {
            more = run_fail(r, "%s has a row that is too large for a dump", c->locked_table);
        } else if (sql.len >= (more ? STATEMENT_SIZE : 1)) {
            if (held) {
                buf_lenenc_bytes(held, sql.data, sql.len);
            } else {
                dump_send(g, (struct span){sql.data, sql.len});
            }
            buf_reset(&sql);
        }
    }
}

void dump_table(struct copy *c, struct dumping *g, struct server *reader, const char *database,
                const char *name, struct buf *held)
{
    struct run *r = c->r;
    LOCAL_EXACT_TABLE(table);
    LOCAL_BUF(quoted, RUN_TEXT_MAX);
    LOCAL_BUF(names, RUN_TEXT_MAX);
    LOCAL_BUF(values, RUN_TEXT_MAX);
    sql_name(&quoted, "", database);
    sql_name(&quoted, ".", name);
    server_ask(r, reader, "SELECT NOW() FROM %s LIMIT 0", buf_cstr(&quoted)); /* takes the lock */
    lossless_describe(r, reader, database, name, &table);
    for (size_t i = 0; i < table.n; i++) {
        if (!table.columns[i].is_computed) {
            buf_printf(&names, "%s%s", names.len ? ", " : "", table.columns[i].name);
            rows_put_selected(&table.columns[i], &values);
            buf_str(&values, ", ");
        }
    }
    rows_put_is_exact(&table, &values);
    LOCAL_STR(select) = mem_printf("SELECT %s FROM %s%s", buf_cstr(&values), buf_cstr(&quoted),
                                   table.has_history ? " FOR SYSTEM_TIME ALL" : "");
    LOCAL_STR(insert) = mem_printf(
        "%sINSERT INTO %s (%s) VALUES ",
        table.has_history ? "SET STATEMENT system_versioning_insert_history = ON FOR " : "",
        buf_cstr(&quoted), buf_cstr(&names));
    c->locked_table = buf_cstr(&quoted);
    rows_stream(c, g, reader, &table, select, insert, held);
    c->locked_table = NULL;
}

bool dump_open_reader(struct copy *c, struct server *reader)
{
    struct run *r = c->r;
    server_open(r, reader, c->donor->name);
    server_limit_lock_waits(r, reader, TABLE_WAIT_S);
    reader->extra_time = TABLE_WAIT_S;
    reader->stops_at_signal = true;
    server_ask(r, reader, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    /* Otherwise MariaDB keeps the lock of each table after ROLLBACK TO SAVEPOINT. */
    server_ask(r, reader, "SET SESSION sql_log_bin = OFF");
    server_ask(r, reader, "SET SESSION character_set_results = binary"); /* as they are stored */
    /* The reader waits for the load, and a limit that is meant for clients must not end it. */
    return server_ask(r, reader, "SET SESSION net_write_timeout = %d", TABLE_WAIT_S);
}

bool dump_list_tables(struct run *r, struct server *reader, struct result *tables)
{
    return server_query(
        r, reader, "SELECT TABLE_SCHEMA, TABLE_NAME " TABLES_WITH_ROWS " ORDER BY 1, 2", tables);
}

bool dump_rows(struct copy *c, struct dumping *g, struct server *reader,
               const struct result *tables)
{
    for (size_t i = 0; i < tables->nrows && run_ok(c->r); i++) {
        server_ask(c->r, reader, "SAVEPOINT no_table");
        dump_table(c, g, reader, rows_cell(tables, i, "TABLE_SCHEMA"),
                   rows_cell(tables, i, "TABLE_NAME"), NULL);
        server_ask(c->r, reader, "ROLLBACK TO SAVEPOINT no_table"); /* ends the lock */
    }
    return run_ok(c->r);
}
