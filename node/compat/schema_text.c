/* schema_text.c: rebuilds the parts of a client's statement, so that the source can run them
 * safely.
 *
 * Only the flat forms that readers of the binlog send are accepted:
 *
 *     select list   [DISTINCT] item [[AS] name], ...     item: *, column, value or COUNT(*)
 *     condition     test {AND|OR test}
 *     test          column = value (or <>, <, ...), column [NOT] IN (value, ...),
 *                   column [NOT] LIKE 'pattern', column IS [NOT] NULL
 *     order         column or number [ASC|DESC], ...
 *
 * Nothing can be nested, and every part has a maximum size. That matters because a server checks
 * its time limit, and for KILL, only between two rows. A nested expression of a few hundred bytes
 * can keep it busy with one row for years.
 *
 * The cluster's account may have more privileges on the source than the client has on the node. And
 * a server splits some texts differently than our lexer. So every name is put in backquotes, every
 * string is quoted again, and there is a blank between any two tokens. */
#include "node/compat/schema.h"

#include "protocol/base/mem.h"
#include "protocol/wire/statement.h"

#include <strings.h>

enum {
    ITEMS_MAX = 64,    /* items of a select list or an order; tests of a condition */
    VALUES_MAX = 1000, /* values of one IN */
    VALUE_MAX = 256,   /* bytes of a string or a number */
    /* Number of % in a pattern. In some servers each one multiplies the work by the length of the
     * text. */
    WILDCARDS_MAX = 2
};

void schema_refuse_token(struct sql_call *call)
{
    sql_error(
        call, 1235, "42000",
        "a node has no tables. The source answers simple queries about them, which compare columns with values, but '%.64s' is not supported in those",
        sql_peek(call)->text);
}

static bool is_within(struct sql_call *call, size_t n, size_t max, const char *unit)
{
    return !call->failed &&
           (n <= max ||
            sql_error(call, 1235, "42000",
                      "a query about the source's tables may have at most %zu %s", max, unit));
}

/* ---- names and values ---- */

static void put_token(struct sql_call *call, struct buf *sql)
{
    buf_printf(sql, " %s", sql_take(call)->text);
}

/* Copies the next token if it is one of these keywords: "ASC|DESC". */
static bool put_keyword(struct sql_call *call, struct buf *sql, const char *words)
{
    bool is = !call->failed && sql_is_one_of(sql_peek(call), words);
    if (is) {
        put_token(call, sql);
    }
    return is;
}

static bool put_mark(struct sql_call *call, struct buf *sql, const char *mark)
{
    bool is = !call->failed && sql_is_mark(sql_peek(call), mark);
    if (is) {
        put_token(call, sql);
    }
    return is;
}

static void require(struct sql_call *call, bool found)
{
    if (!found) {
        schema_refuse_token(call);
    }
}

/* Returns the name. NULL: the call has failed. */
static const char *put_name(struct sql_call *call, struct buf *sql)
{
    const struct sql_token *t = sql_peek(call);
    require(call, sql_is_name(t) && !sql_is_mark(t + 1, "("));
    if (!is_within(call, strlen(t->text), VALUE_MAX, "bytes in a name")) {
        return NULL;
    }
    buf_u8(sql, ' ');
    sql_put_name(sql, t->text);
    return sql_take(call)->text;
}

/* Writes [table.]column, and returns the column. NULL: the call has failed. */
static const char *put_column_name(struct sql_call *call, struct buf *sql)
{
    const char *name = put_name(call, sql);
    return put_mark(call, sql, ".") ? put_name(call, sql) : name;
}

static bool is_constant(const struct sql_token *t)
{
    return t->kind == TOKEN_STRING || t->kind == TOKEN_NUMBER;
}

/* Writes a string, a number or DATABASE(). Returns the string, or NULL for anything else. */
static const char *put_value(struct sql_call *call, struct buf *sql)
{
    const struct sql_token *t = sql_peek(call);
    const char *string = NULL;
    if (sql_is_one_of(t, "DATABASE|SCHEMA") && sql_is_mark(t + 1, "(") && sql_is_mark(t + 2, ")")) {
        /* the node's session on the source has no database */
        string = call->session->db[0] ? call->session->db : NULL;
        buf_str(sql, string ? "" : " NULL");
        call->at += 3;
    } else if (!is_constant(t)) {
        schema_refuse_token(call);
    } else if (is_within(call, strlen(t->text), VALUE_MAX, "bytes in a value")) {
        string = t->kind == TOKEN_STRING ? t->text : NULL;
        buf_printf(sql, " %s", string ? "" : t->text);
        sql_take(call);
    }
    if (string) {
        statement_quote(sql, string);
    }
    return string;
}

static void put_pattern(struct sql_call *call, struct buf *sql)
{
    size_t wildcards = 0;
    require(call, sql_peek(call)->kind == TOKEN_STRING);
    for (const char *c = sql_peek(call)->text; *c; c++) {
        wildcards += *c == '%';
    }
    if (is_within(call, wildcards, WILDCARDS_MAX, "times % in a pattern")) {
        put_value(call, sql);
    }
}

/* ---- the select list and the order ---- */

static void put_select_item(struct sql_call *call, struct buf *sql)
{
    const struct sql_token *t = sql_peek(call); /* after the last token there is TOKEN_END */
    if (sql_is_name(t) && sql_is_mark(t + 1, ".") && sql_is_mark(t + 2, "*")) {
        put_name(call, sql);
        put_token(call, sql);
    }
    if (put_mark(call, sql, "*")) {
        return;
    }
    if (sql_is_word(t, "COUNT") && sql_is_mark(t + 1, "(") && sql_is_mark(t + 2, "*") &&
        sql_is_mark(t + 3, ")")) {
        buf_printf(sql, " %s(*)", t->text); /* with a blank, COUNT would be a stored function */
        call->at += 4;
    } else if (is_constant(t)) {
        put_value(call, sql);
    } else {
        put_column_name(call, sql);
    }
    if (sql_take_word(call, "AS") ||
        (sql_is_name(sql_peek(call)) && !sql_is_word(sql_peek(call), "FROM"))) {
        buf_str(sql, " AS");
        put_name(call, sql);
    }
}

void schema_put_select_list(struct sql_call *call, struct buf *sql)
{
    size_t n = 0;
    put_keyword(call, sql, "DISTINCT");
    do {
        put_select_item(call, sql);
    } while (is_within(call, ++n, ITEMS_MAX, "columns") && put_mark(call, sql, ","));
    require(call, sql_is_word(sql_peek(call), "FROM"));
}

void schema_put_order(struct sql_call *call, struct buf *sql)
{
    size_t n = 0;
    if (!sql_match(call, "ORDER BY")) {
        return;
    }
    buf_str(sql, " ORDER BY");
    do {
        if (sql_peek(call)->kind == TOKEN_NUMBER) {
            put_value(call, sql);
        } else {
            put_column_name(call, sql);
        }
        put_keyword(call, sql, "ASC|DESC");
    } while (is_within(call, ++n, ITEMS_MAX, "columns") && put_mark(call, sql, ","));
}

/* ---- conditions ---- */

/* The only database and the only table that a condition can be true for. NULL: not known. */
struct wanted_names {
    const char *db, *table;
};

static void put_test(struct sql_call *call, struct buf *sql, const struct schema_rows *rows,
                     struct wanted_names *wanted)
{
    const char *column = put_column_name(call, sql);
    if (put_mark(call, sql, "=")) {
        const char *value = put_value(call, sql);
        if (rows->db_column && strcasecmp(column, rows->db_column) == 0) {
            wanted->db = value;
        } else if (rows->table_column && strcasecmp(column, rows->table_column) == 0) {
            wanted->table = value;
        }
    } else if (put_mark(call, sql, "<>") || put_mark(call, sql, "!=") || put_mark(call, sql, "<") ||
               put_mark(call, sql, "<=") || put_mark(call, sql, ">") || put_mark(call, sql, ">=")) {
        put_value(call, sql);
    } else if (put_keyword(call, sql, "IS")) {
        put_keyword(call, sql, "NOT");
        require(call, put_keyword(call, sql, "NULL"));
    } else {
        size_t n = 0;
        put_keyword(call, sql, "NOT");
        if (put_keyword(call, sql, "LIKE")) {
            put_pattern(call, sql);
            return;
        }
        require(call, put_keyword(call, sql, "IN") && put_mark(call, sql, "("));
        do {
            put_value(call, sql);
        } while (is_within(call, ++n, VALUES_MAX, "values in a list") && put_mark(call, sql, ","));
        require(call, put_mark(call, sql, ")"));
    }
}

/* The condition of a limited account goes inside IF(), and gets & and | in place of AND and OR.
 * MariaDB does not see which columns an AND inside a function uses. It would evaluate it before it
 * has filled them, and find no rows. */
static struct wanted_names put_condition(struct sql_call *call, struct buf *sql,
                                         const struct schema_rows *rows)
{
    struct wanted_names wanted = {.db = rows->db};
    bool limited = schema_is_limited(call->session), has_or = false;
    for (size_t n = 1; is_within(call, n, ITEMS_MAX, "comparisons"); n++) {
        buf_str(sql, limited ? " ((" : "");
        put_test(call, sql, rows, &wanted);
        buf_str(sql, limited ? ") IS TRUE)" : "");
        if (sql_take_word(call, "AND")) {
            buf_str(sql, limited ? " &" : " AND");
        } else if (sql_take_word(call, "OR")) {
            buf_str(sql, limited ? " |" : " OR");
            has_or = true;
        } else {
            break;
        }
    }
    return has_or ? (struct wanted_names){.db = NULL} : wanted;
}

/* ---- the rows that a limited account may see ---- */

/* Writes "name LIKE pattern", where `name` is SQL and `pattern` a quoted string. Upper and lower
 * case differ if they do in the source's names, whatever the collation of the column is. */
static void put_name_like(struct buf *sql, const struct table_list *tables, struct buf *name,
                          struct buf *pattern)
{
    const char *fold = tables->ignores_case ? "LOWER" : "";
    buf_printf(sql, " %s(CONVERT(%s USING utf8mb4)) COLLATE utf8mb4_bin LIKE %s(%s)", fold,
               buf_cstr(name), fold, buf_cstr(pattern));
}

/* Writes a test whether the name matches one half of a pattern of the account's list. */
static void put_name_matches(struct buf *sql, const struct table_list *tables, struct buf *name,
                             struct pattern_part part)
{
    LOCAL_BUF(like, SQL_TEXT_MAX);
    LOCAL_BUF(quoted, SQL_TEXT_MAX);
    for (const char *c = part.begin; c < part.end; c++) {
        buf_str(&like, *c == '_' || *c == '!' ? "!" : "");
        buf_u8(&like, *c == '*' ? '%' : *c == '?' ? '_' : (uint8_t)*c);
    }
    statement_quote(&quoted, buf_cstr(&like));
    put_name_like(sql, tables, name, &quoted);
    buf_str(sql, " ESCAPE '!'");
}

/* Writes table_list_has() as SQL. */
static void put_is_visible(struct buf *sql, const struct table_list *tables,
                           const struct schema_rows *rows)
{
    LOCAL_BUF(db, SQL_TEXT_MAX);
    LOCAL_BUF(table, SQL_TEXT_MAX);
    if (rows->db_column) {
        sql_put_name(&db, rows->db_column);
    } else {
        statement_quote(&db, rows->db);
    }
    sql_put_name(&table, rows->table_column ? rows->table_column : "");
    struct pattern_part db_part, table_part;
    buf_str(sql, " (0");
    for (const char *rest = tables->patterns; pattern_next(&rest, &db_part, &table_part);) {
        buf_str(sql, " OR");
        put_name_matches(sql, tables, &db, db_part);
        if (rows->table_column) {
            buf_str(sql, " AND");
            put_name_matches(sql, tables, &table, table_part);
        }
    }
    buf_u8(sql, ')');
}

static void put_equals(struct buf *sql, const char *column, const char *value)
{
    buf_str(sql, " AND ");
    sql_put_name(sql, column);
    buf_str(sql, " = ");
    statement_quote(sql, value);
}

/* Writes the WHERE for an account that is limited to tables. The source may evaluate the parts of
 * an AND in any order, so the client's condition goes into an IF() that tests the table first. On a
 * hidden row, an error or the duration of that condition could tell the client about the row.
 *
 * Names that the account may know are repeated outside of IF(). With them the source opens only
 * that database or table, and not all. */
static void put_limited_where(struct sql_call *call, struct buf *sql,
                              const struct schema_rows *rows, const char *condition,
                              struct wanted_names wanted)
{
    struct table_list tables = sql_session_tables(call->session);
    buf_str(sql, " WHERE");
    put_is_visible(sql, &tables, rows);
    if (wanted.db && rows->db_column && table_list_has(&tables, wanted.db, NULL)) {
        put_equals(sql, rows->db_column, wanted.db);
    }
    if (wanted.db && wanted.table && table_list_has(&tables, wanted.db, wanted.table)) {
        put_equals(sql, rows->table_column, wanted.table);
    }
    if (*condition) {
        buf_str(sql, " AND IF(");
        put_is_visible(sql, &tables, rows);
        buf_printf(sql, ",%s, 0)", condition);
    }
}

void schema_put_where(struct sql_call *call, struct buf *sql, const struct schema_rows *rows)
{
    LOCAL_BUF(condition, SQL_TEXT_MAX);
    struct wanted_names wanted = {.db = NULL};
    if (sql_take_word(call, "WHERE")) {
        wanted = put_condition(call, &condition, rows);
    }
    if (condition.err) {
        sql_error(call, ER_UNKNOWN, "HY000", "the statement is too long");
    } else if (schema_is_limited(call->session)) {
        put_limited_where(call, sql, rows, buf_cstr(&condition), wanted);
    } else if (condition.len) {
        buf_printf(sql, " WHERE%s", buf_cstr(&condition));
    }
}

void schema_put_like(struct sql_call *call, struct buf *sql, const struct schema_rows *rows)
{
    LOCAL_BUF(pattern, SQL_TEXT_MAX);
    put_pattern(call, &pattern);
    if (!schema_is_limited(call->session)) {
        buf_printf(sql, " LIKE%s", buf_cstr(&pattern));
        return;
    }
    /* SHOW takes either LIKE or WHERE */
    struct table_list tables = sql_session_tables(call->session);
    LOCAL_BUF(name, SQL_TEXT_MAX);
    LOCAL_BUF(condition, SQL_TEXT_MAX);
    sql_put_name(&name, rows->table_column ? rows->table_column : rows->db_column);
    put_name_like(&condition, &tables, &name, &pattern);
    put_limited_where(call, sql, rows, buf_cstr(&condition), (struct wanted_names){.db = NULL});
}
