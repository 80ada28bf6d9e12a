/* column_definitions.c: handles the parts of a column definition that servers print inexactly.
 *
 * Happy path: a temporary table gets the column, and a row for each member or for the default. That
 * would round the default of a FLOAT too, so DEFAULT() reads that one.
 *
 * Failure modes: the account may not make a temporary table. DEFAULT() of a column that is NOT NULL
 * needs a row, and the table may be empty. */
#include "tools/rows/verify/column_definitions.h"

#include "protocol/base/mem.h"

#include <stdlib.h>
#include <string.h>

constexpr int LIST_S = 3600; /* timeout for the list */
constexpr int SET_MEMBERS_MAX = 64;

bool column_definitions_list(struct run *r, struct server *s, const char *tables,
                             struct result *columns)
{
    /* A default that is an expression is printed exactly, and must not be run: it may advance a
     * sequence. */
    LOCAL_STR(sql) = mem_printf(
        "SELECT TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, DATA_TYPE, IS_NULLABLE, "
        "IF(DATA_TYPE IN ('enum', 'set'), COLUMN_TYPE, COLUMN_DEFAULT) AS printed, "
        "CONCAT(IF(DATA_TYPE IN ('enum', 'set'), 'the members of ', 'the default of '), CONCAT_WS('.', TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME)) AS what "
        "FROM information_schema.COLUMNS WHERE (DATA_TYPE IN ('enum', 'set') AND COLUMN_TYPE LIKE '%%?%%' "
        "OR DATA_TYPE IN ('char', 'varchar') AND COLUMN_DEFAULT LIKE '%s%%?%%' AND EXTRA NOT LIKE '%%DEFAULT_GENERATED%%' "
        "OR DATA_TYPE = 'float' AND CONVERT(COLUMN_DEFAULT USING utf8mb4) REGEXP '^[-+.e0-9]*[1-9][-+.e0-9]*$') "
        "AND %s ORDER BY 1, 2, 3",
        s->dialect.column_default_quote, tables ? tables : IS_COLUMN_OF_USER_TABLE);
    s->extra_time += LIST_S;
    server_query(r, s, sql, columns);
    s->extra_time -= LIST_S;
    return run_ok(r);
}

/* Appends a statement's VALUES with each member of an ENUM or a SET. A quoted comma in a member
 * makes one row too many, whose value is empty. */
static void column_definitions_put_members(const char *printed, bool is_set, struct buf *sql)
{
    unsigned n = 0;
    for (const char *at = printed; at && !(is_set && n == SET_MEMBERS_MAX);
         at = strstr(at + 1, "','"), n++) {
        buf_printf(sql, "%s(%u, %llu)", n ? ", " : "VALUES ", n, is_set ? 1ULL << n : n + 1);
    }
}

bool column_definitions_read(struct run *r, struct server *s, const struct result *columns,
                             size_t i, struct buf *values)
{
    const char *type = run_cell_in(r, columns, i, "DATA_TYPE");
    LOCAL_BUF(database, RUN_TEXT_MAX);
    LOCAL_BUF(table, RUN_TEXT_MAX);
    LOCAL_BUF(column, RUN_TEXT_MAX);
    if (!run_ok(r)) {
        return false;
    }
    sql_name(&database, "", run_cell_in(r, columns, i, "TABLE_SCHEMA"));
    buf_str(&table, buf_cstr(&database));
    sql_name(&table, ".", run_cell_in(r, columns, i, "TABLE_NAME"));
    sql_name(&column, "", run_cell_in(r, columns, i, "COLUMN_NAME"));
    struct attempt attempt = run_attempt(r);
    if (!strcmp(type, "float")) {
        bool needs_row = !value_is_yes(run_cell_in(r, columns, i, "IS_NULLABLE"));
        server_ask(r, s, "SELECT DEFAULT(t.%s) * 1e0 FROM %s%s t %s", buf_cstr(&column),
                   needs_row ? "" : "(SELECT 1) one LEFT JOIN ", buf_cstr(&table),
                   needs_row ? "LIMIT 1" : "ON FALSE");
    } else {
        LOCAL_STR(probe) = mem_printf("%s.holdfast_probe", buf_cstr(&database));
        LOCAL_BUF(rows, RUN_TEXT_MAX);
        if (strstr(type, "char")) {
            buf_str(&rows, "(holdfast_row) VALUES (0)");
        } else {
            column_definitions_put_members(run_cell_in(r, columns, i, "printed"),
                                           !strcmp(type, "set"), &rows);
        }
        server_ask(r, s, "SET SESSION sql_log_bin = OFF");
        server_ask(r, s, "DROP TEMPORARY TABLE IF EXISTS %s", probe);
        server_ask(
            r, s,
            "CREATE TEMPORARY TABLE %s (PRIMARY KEY (holdfast_row)) SELECT 0 AS holdfast_row, %s AS value FROM %s LIMIT 0",
            probe, buf_cstr(&column), buf_cstr(&table));
        server_ask(r, s, "INSERT INTO %s %s", probe, buf_cstr(&rows));
        server_ask(r, s, "SELECT value FROM %s ORDER BY holdfast_row", probe);
    }
    if (!run_ok(r)) {
        if (r->failure.number && s->conn) {
            run_recover(r, attempt, run_cell_in(r, columns, i, "what"));
        }
        return false;
    }
    for (size_t row = 0; row < r->rows.nrows; row++) {
        size_t n = 0;
        const char *value = result_value(&r->rows, row, 0, &n);
        buf_bytes(values, value ? value : "", value ? n : 0);
        buf_u8(values, '\n');
    }
    return r->rows.nrows && !values->err;
}

static size_t column_definitions_count_marks(const void *text, size_t n)
{
    size_t marks = 0;
    for (size_t i = 0; i < n; i++) {
        marks += ((const char *)text)[i] == '?';
    }
    return marks;
}

bool column_definitions_is_lost(struct run *r, const struct server *s, const struct result *columns,
                                size_t i, struct buf *values)
{
    const char *type = run_cell_in(r, columns, i, "DATA_TYPE"),
               *printed = run_cell_in(r, columns, i, "printed");
    if (!strcmp(type, "float")) {
        return (float)strtod(printed, nullptr) != (float)strtod(buf_cstr(values), nullptr);
    }
    if (strstr(type, "char") && s->dialect.prints_defaults_in_hex) {
        return false;
    }
    return column_definitions_count_marks(values->data, values->len) <
           column_definitions_count_marks(printed, strlen(printed));
}
