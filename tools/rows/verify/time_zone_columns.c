/* time_zone_columns.c: finds stored values that depend on the writer's time zone.
 *
 * An expression depends on the zone if it converts a Unix time, or names a TIMESTAMP column or a
 * generated column that depends on the zone. That includes a few that do not, such as `ts IS NULL`.
 */
#include "tools/rows/verify/time_zone_columns.h"

#include "protocol/base/mem.h"

#include <string.h>

constexpr int LIST_S = 3600; /* timeout for the list of columns */

/* `columns`: quoted names, each with a NUL. */
static bool time_zone_expression_depends(const char *expression, const struct buf *columns)
{
    bool depends = strcasestr(expression, "from_unixtime(") ||
                   strcasestr(expression, "unix_timestamp(");
    for (size_t at = 0; !depends && !columns->err && at < columns->len;
         at += strlen((char *)columns->data + at) + 1) {
        depends = strcasestr(expression, (char *)columns->data + at);
    }
    return depends;
}

static void time_zone_put_of_table(struct run *r, struct server *s, const struct result *tables,
                                   size_t row, bool with_stored, struct buf *names)
{
    const char *database = run_cell_in(r, tables, row, "TABLE_SCHEMA"),
               *table = run_cell_in(r, tables, row, "TABLE_NAME");
    const struct result *rows = &r->rows;
    LOCAL_BUF(where, RUN_TEXT_MAX);
    LOCAL_BUF(zoned, RUN_TEXT_MAX);
    sql_literal(&where, "WHERE TABLE_SCHEMA = ", database);
    sql_literal(&where, " AND TABLE_NAME = ", table);
    /* A generated column can name only those generated columns that come before it. */
    server_ask(
        r, s,
        "SELECT COLUMN_NAME, DATA_TYPE, EXTRA, IF(GENERATION_EXPRESSION IN ('ROW START', 'ROW END'), '', IFNULL(GENERATION_EXPRESSION, '')) AS expression, "
        "COLUMN_NAME IN (SELECT COLUMN_NAME FROM information_schema.STATISTICS %s) AS is_indexed "
        "FROM information_schema.COLUMNS %s ORDER BY IFNULL(GENERATION_EXPRESSION, '') NOT IN ('', 'ROW START', 'ROW END'), ORDINAL_POSITION",
        buf_cstr(&where), buf_cstr(&where));
    for (size_t i = 0; i < rows->nrows; i++) {
        const char *column = run_cell_in(r, rows, i, "COLUMN_NAME"),
                   *expression = run_cell_in(r, rows, i, "expression");
        if (strcmp(run_cell_in(r, rows, i, "DATA_TYPE"), "timestamp") != 0 &&
            !time_zone_expression_depends(expression, &zoned)) {
            continue;
        }
        sql_name(&zoned, "", column);
        buf_u8(&zoned, 0);
        bool is_virtual = strstr(run_cell_in(r, rows, i, "EXTRA"), "VIRTUAL");
        if (expression[0] &&
            (is_virtual ? value_is_yes(run_cell_in(r, rows, i, "is_indexed")) : with_stored)) {
            buf_printf(names, "the %s %s.%s.%s%c", is_virtual ? "index on" : "column", database,
                       table, column, 0);
        }
    }
    if (!s->dialect.has_functional_indexes) {
        return;
    }
    server_ask(r, s, "SELECT INDEX_NAME, EXPRESSION FROM information_schema.STATISTICS %s",
               buf_cstr(&where));
    for (size_t i = 0; i < rows->nrows; i++) {
        if (time_zone_expression_depends(run_cell_in(r, rows, i, "EXPRESSION"), &zoned)) {
            buf_printf(names, "the index %s of %s.%s%c", run_cell_in(r, rows, i, "INDEX_NAME"),
                       database, table, 0);
        }
    }
}

bool time_zone_put_names(struct run *r, struct server *s, const char *among, bool with_stored,
                         struct buf *names)
{
    LOCAL_RESULT(tables);
    LOCAL_STR(where) = mem_printf("WHERE %s AND TABLE_SCHEMA" IS_USER_SCHEMA,
                                  among ? among : "TRUE");
    LOCAL_STR(indexes) = mem_printf(
        "UNION SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.STATISTICS %s AND EXPRESSION IS NOT NULL",
        where);
    LOCAL_STR(sql) = mem_printf(
        "SELECT DISTINCT TABLE_SCHEMA, TABLE_NAME FROM information_schema.COLUMNS %s AND GENERATION_EXPRESSION <> '' %s ORDER BY 1, 2",
        where, s->dialect.has_functional_indexes ? indexes : "");
    s->extra_time += LIST_S;
    server_query(r, s, sql, &tables);
    s->extra_time -= LIST_S;
    for (size_t i = 0; i < tables.nrows && run_ok(r); i++) {
        time_zone_put_of_table(r, s, &tables, i, with_stored, names);
    }
    return run_ok(r);
}

/* Returns the offsets of a zone from UTC in January and in July, in minutes: "60 120". */
static const char *time_zone_offsets(struct run *r, struct server *s, const char *zone_sql)
{
    return server_value(
        r, s,
        "SELECT CONCAT(TIMESTAMPDIFF(MINUTE, '2026-01-15', CONVERT_TZ('2026-01-15', '+00:00', %s)), ' ', "
        "TIMESTAMPDIFF(MINUTE, '2026-07-15', CONVERT_TZ('2026-07-15', '+00:00', %s)))",
        zone_sql, zone_sql);
}

bool time_zone_is_utc(struct run *r, struct server *s)
{
    return !strcmp(time_zone_offsets(r, s, "@@GLOBAL.time_zone"), "0 0");
}

bool time_zone_systems_agree(struct run *r, struct server *a, struct server *b)
{
    LOCAL_STR(of_a) = mem_str(time_zone_offsets(r, a, "'SYSTEM'"));
    return !strcmp(of_a, time_zone_offsets(r, b, "'SYSTEM'"));
}
