/* schema_select.c: SELECT ... FROM INFORMATION_SCHEMA, which the source answers (schema.h).
 *
 * The statement may read one of the tables that describe databases, tables, columns and keys. The
 * only join is the one that Maxwell makes, of TABLES with the list of collations.
 *
 * Failure modes: error 1227 for clients that may not read the binlog, and error 1235 for any other
 * SELECT. */
#include "node/compat/compat.h"
#include "node/compat/schema.h"

#include "protocol/base/mem.h"

#include <strings.h>

static const struct schema_table {
    const char *name;
    struct schema_rows rows;
} schema_tables[] = {
    {"CHECK_CONSTRAINTS", {.db_column = "CONSTRAINT_SCHEMA", .table_column = "TABLE_NAME"}},
    {"COLUMNS", {.db_column = "TABLE_SCHEMA", .table_column = "TABLE_NAME"}},
    {"KEY_COLUMN_USAGE", {.db_column = "TABLE_SCHEMA", .table_column = "TABLE_NAME"}},
    {"REFERENTIAL_CONSTRAINTS", {.db_column = "CONSTRAINT_SCHEMA", .table_column = "TABLE_NAME"}},
    {"SCHEMATA", {.db_column = "SCHEMA_NAME"}},
    {"STATISTICS", {.db_column = "TABLE_SCHEMA", .table_column = "TABLE_NAME"}},
    {"TABLES", {.db_column = "TABLE_SCHEMA", .table_column = "TABLE_NAME"}},
    {"TABLE_CONSTRAINTS", {.db_column = "TABLE_SCHEMA", .table_column = "TABLE_NAME"}},
};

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
    return NULL;
}

bool sql_names_schema(const struct sql_call *call)
{
    return find_from_schema(call) != NULL;
}

/* ---- questions about the server itself ---- */

/* Does the SELECT describe the server that gets it, and not the users' tables? The source's answer
 * would then be wrong for a node. That is so for the tables INNODB_..., and if the WHERE requires
 * TABLE_SCHEMA = 'information_schema'. */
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

/* Monitoring tools ask so. They get an empty table, and the source is not asked. */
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

/* ---- questions for the source ---- */

/* Takes information_schema.NAME if it comes next. */
static bool take_table(struct sql_call *call, const char *name)
{
    const struct sql_token *t = sql_peek(call);
    bool is = is_named(t, "information_schema") && sql_is_mark(t + 1, ".") && is_named(t + 2, name);
    call->at += is ? 3 : 0;
    return is;
}

/* Writes the table that was just taken, and its alias if one follows. */
static void put_table(struct sql_call *call, struct buf *sql)
{
    static const char after_table[] =
        "WHERE|GROUP|HAVING|ORDER|LIMIT|LEFT|INNER|JOIN|ON|UNION|INTO|FOR|LOCK|PROCEDURE";
    buf_str(sql, " information_schema.");
    sql_put_name(sql, sql_peek(call)[-1].text);
    sql_take_word(call, "AS");
    if (sql_is_name(sql_peek(call)) && !sql_is_one_of(sql_peek(call), after_table)) {
        buf_str(sql, " AS ");
        sql_put_name(sql, sql_take(call)->text);
    }
}

/* Takes [table.]column, and returns the token of the column. The table is not written, because the
 * two joined tables have no column in common. */
static const struct sql_token *put_joined_column(struct sql_call *call, struct buf *sql)
{
    const struct sql_token *column = sql_take(call);
    if (sql_take_mark(call, ".")) {
        column = sql_take(call);
    }
    sql_put_name(sql, column->text);
    return column;
}

/* NULL: the call has failed. */
static const struct schema_table *put_from(struct sql_call *call, struct buf *sql)
{
    enum { N = sizeof schema_tables / sizeof *schema_tables };
    const struct schema_table *table = schema_tables;
    sql_need_word(call, "FROM");
    while (table < schema_tables + N && !take_table(call, table->name)) {
        table++;
    }
    if (table == schema_tables + N) {
        if (is_named(sql_peek(call), "information_schema") && sql_take(call)) {
            sql_take_mark(call, "."); /* so that the error names the table */
        }
        schema_refuse_token(call);
        return NULL;
    }
    if (strcmp(table->name, "CHECK_CONSTRAINTS") == 0 && !sql_is_mariadb(call) &&
        schema_is_limited(call->session)) {
        sql_error(
            call, 1235, "42000",
            "MySQL's CHECK_CONSTRAINTS does not name the tables, so an account that is limited to tables cannot read it; use SHOW CREATE TABLE");
    }
    buf_str(sql, " FROM");
    put_table(call, sql);
    bool left = sql_match(call, "LEFT [OUTER] JOIN");
    if (!left && !sql_match(call, "[INNER] JOIN")) {
        return table;
    }
    if (strcmp(table->name, "TABLES") != 0 ||
        !take_table(call, "COLLATION_CHARACTER_SET_APPLICABILITY")) {
        schema_refuse_token(call);
        return NULL;
    }
    buf_str(sql, left ? " LEFT JOIN" : " JOIN");
    put_table(call, sql);
    sql_need_word(call, "ON");
    /* Any other condition could make the source pair every table with every collation. */
    buf_str(sql, " ON ");
    const struct sql_token *first = put_joined_column(call, sql);
    sql_need_mark(call, "=");
    buf_str(sql, " = ");
    const struct sql_token *second = put_joined_column(call, sql);
    if (!(is_named(first, "TABLE_COLLATION") && is_named(second, "COLLATION_NAME")) &&
        !(is_named(second, "TABLE_COLLATION") && is_named(first, "COLLATION_NAME"))) {
        schema_refuse_token(call);
    }
    return table;
}

void sql_select_schema(struct sql_call *call)
{
    const struct sql_token *from = find_from_schema(call);
    if (is_about_server(from)) {
        answer_about_server(call, from);
        return;
    }
    if (!sql_require_role(call, SQL_READER)) {
        return;
    }
    LOCAL_STR(columns) = sql_asks_columns(call) ? mem_printf("%.*s", (int)call->n, call->text)
                                                : NULL;
    LOCAL_BUF(sql, SQL_TEXT_MAX);
    buf_str(&sql, "SELECT");
    schema_put_select_list(call, &sql);
    const struct schema_table *table = put_from(call, &sql);
    if (!table) {
        return;
    }
    schema_put_where(call, &sql, &table->rows);
    schema_put_order(call, &sql);
    uint64_t skip, count;
    sql_read_range(call, &skip, &count);
    if (skip || count != UINT64_MAX) {
        buf_printf(&sql, " LIMIT %llu, %llu", (unsigned long long)skip, (unsigned long long)count);
    }
    if (sql_peek(call)->kind != TOKEN_END) {
        schema_refuse_token(call);
    }
    schema_ask(call, &sql, &(struct schema_expectation){.one_table = columns != NULL}, columns);
}
