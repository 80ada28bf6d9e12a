/* lossless_read.c: reads a table's values without loss, at a moment whose GTIDs are known. */
#include "tools/rows/verify/lossless_read.h"

#include "protocol/base/mem.h"

#include <stdlib.h>
#include <string.h>

constexpr int QUIET_MOMENT_S = 2; /* time to look for a moment at which no commit is under way */

/* `row` is the column's row in `columns`, or beyond the end if the catalog does not list it. */
static void lossless_add(struct run *r, struct exact_table *t, const char *name,
                         enum exact_kind kind, const struct result *columns, size_t row)
{
    LOCAL_BUF(quoted, RUN_TEXT_MAX);
    sql_name(&quoted, "", name);
    t->columns = mem_grow(t->columns, t->n + 1, sizeof *t->columns);
    t->columns[t->n++] = (struct exact_column){
        .name = mem_str(buf_cstr(&quoted)),
        .plain_name = mem_str(name),
        .type = mem_str(run_cell_in(r, columns, row, "DATA_TYPE")),
        .charset = mem_str(run_cell_in(r, columns, row, "CHARACTER_SET_NAME")),
        .collation = mem_str(run_cell_in(r, columns, row, "COLLATION_NAME")),
        .kind = kind};
}

char *lossless_select_columns(const char *database, const char *table)
{
    LOCAL_BUF(where, RUN_TEXT_MAX);
    sql_literal(&where, "WHERE TABLE_SCHEMA = ", database);
    sql_literal(&where, " AND TABLE_NAME = ", table);
    return mem_printf(
        "SELECT COLUMN_NAME, DATA_TYPE, CHARACTER_SET_NAME, COLLATION_NAME, GENERATION_EXPRESSION, CASE "
        "WHEN DATA_TYPE IN ('enum', 'set', 'bit') THEN %d WHEN DATA_TYPE IN ('float', 'double') THEN %d "
        "WHEN DATA_TYPE = 'json' THEN %d "
        "WHEN DATA_TYPE REGEXP 'char|text|binary|blob|geom|point|linestring|polygon|vector' THEN %d ELSE %d END AS kind "
        "FROM information_schema.COLUMNS %s AND EXTRA NOT LIKE '%%VIRTUAL%%' ORDER BY ORDINAL_POSITION",
        EXACT_NUMBER, EXACT_REAL, EXACT_JSON, EXACT_BYTES, EXACT_TEXT, buf_cstr(&where));
}

void lossless_take_columns(struct run *r, const struct result *columns, bool is_versioned,
                           struct exact_table *t)
{
    bool names_period = false;
    for (size_t i = 0; i < columns->nrows; i++) {
        const char *name = run_cell_in(r, columns, i, "COLUMN_NAME"),
                   *expression = run_cell_in(r, columns, i, "GENERATION_EXPRESSION");
        bool is_end = !strcmp(expression, "ROW END");
        if (!is_end && strcmp(expression, "ROW START") != 0) {
            lossless_add(r, t, name,
                         (enum exact_kind)strtoul(run_cell_in(r, columns, i, "kind"), nullptr, 10),
                         columns, i);
            t->columns[t->n - 1].is_computed = expression[0];
            continue;
        }
        names_period = true;
        t->has_history = !strcmp(run_cell_in(r, columns, i, "DATA_TYPE"), "timestamp");
        if (t->has_history) {
            lossless_add(r, t, name, is_end ? EXACT_ROW_END : EXACT_TEXT, columns, i);
        }
    }
    /* Unless the table's definition names these two columns, the catalog does not list them. */
    if (is_versioned && !names_period) {
        t->has_history = true;
        lossless_add(r, t, "row_start", EXACT_TEXT, columns, columns->nrows);
        lossless_add(r, t, "row_end", EXACT_ROW_END, columns, columns->nrows);
    }
}

bool lossless_describe(struct run *r, struct server *s, const char *database, const char *table,
                       struct exact_table *t)
{
    LOCAL_BUF(where, RUN_TEXT_MAX);
    LOCAL_STR(sql) = lossless_select_columns(database, table);
    sql_literal(&where, "WHERE TABLE_SCHEMA = ", database);
    sql_literal(&where, " AND TABLE_NAME = ", table);
    bool is_versioned =
        s->dialect.has_system_versioning &&
        server_value(
            r, s, "SELECT 1 FROM information_schema.TABLES %s AND TABLE_TYPE = 'SYSTEM VERSIONED'",
            buf_cstr(&where))[0];
    server_query(r, s, sql, &r->rows);
    lossless_take_columns(r, &r->rows, is_versioned, t);
    return run_ok(r);
}

void lossless_table_free(struct exact_table *t)
{
    for (size_t i = 0; i < t->n; i++) {
        mem_free(t->columns[i].name);
        mem_free(t->columns[i].plain_name);
        mem_free(t->columns[i].type);
        mem_free(t->columns[i].charset);
        mem_free(t->columns[i].collation);
    }
    mem_free(t->columns);
}

void lossless_put_json_test(const struct exact_column *column, struct buf *sql)
{
    LOCAL_STR(text) = mem_printf("CAST(%s AS CHAR)", column->name);
    buf_printf(
        sql,
        "IF(JSON_VALID(%s), %s = CAST(%s AS JSON) AND CRC32(%s) = CRC32(CAST(%s AS JSON)), %s IS NULL)",
        text, column->name, text, column->name, text, column->name);
}

struct gtid_set *lossless_begin_unlocked_snapshot(struct run *r, struct server *source)
{
    struct gtid_set *gtids = gtid_set_new(source->dialect.flavour);
    struct waiting w = {.began = clock_seconds(), .timeout = QUIET_MOMENT_S};
    LOCAL_STR(text) = nullptr;
    while (run_ok(r) && !source->dialect.has_binlog_snapshot) {
        mem_free(text);
        text = mem_str(server_value(r, source, "SELECT @@GLOBAL.gtid_executed"));
        server_ask(r, source, "START TRANSACTION WITH CONSISTENT SNAPSHOT");
        if (!server_value(r, source, "SELECT @@GLOBAL.gtid_owned")[0] &&
            !strcmp(text, server_value(r, source, "SELECT @@GLOBAL.gtid_executed"))) {
            break;
        }
        run_wait(r, &w, "a transaction on %s prevents a lock, and commits never pause there",
                 source->name);
    }
    if (source->dialect.has_binlog_snapshot) {
        LOCAL_BUF(file, RUN_TEXT_MAX);
        server_ask(r, source, "START TRANSACTION WITH CONSISTENT SNAPSHOT");
        server_ask(r, source, "SHOW STATUS LIKE 'binlog\\_snapshot\\_%%'");
        const char *name = run_variable(r, &r->rows, "binlog_snapshot_", "file"),
                   *position = run_variable(r, &r->rows, "binlog_snapshot_", "position");
        sql_literal(&file, "", name);
        text = mem_str(server_value(r, source, "SELECT BINLOG_GTID_POS(%s, %llu)", buf_cstr(&file),
                                    strtoull(position, nullptr, 10)));
    }
    /* BINLOG_GTID_POS returns NULL if it cannot tell, and "" for a server without transactions. */
    if (run_ok(r) && (!result_value(&r->rows, 0, 0, nullptr) ||
                      gtid_set_parse(gtids, text, strlen(text), nullptr))) {
        run_fail(r, ERROR_server_unsupported, "%s does not report the GTIDs of a snapshot",
                 source->name);
    }
    return gtids;
}
