/* table.c: describes a table for a comparison: the checksum of a row, and the index that identifies
 * rows. Converts keys between SQL and the binlog. */
#include "tools/rows/verify/compare_impl.h"

#include "protocol/base/crc.h"
#include "protocol/binlog/value.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

void table_init(struct table *t, const char *database, const char *name, const char *partition)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    sql_name(&text, "", database);
    sql_name(&text, ".", name);
    *t = (struct table){.database = database,
                        .name = name,
                        .partition = partition,
                        .quoted = mem_str(buf_cstr(&text))};
    t->from.max = t->row_sum.max = t->row_key.max = t->order.max = COMPARE_SQL_MAX;
    if (partition) {
        sql_name(&text, " PARTITION (", partition);
        buf_str(&text, ")");
    }
    t->label = mem_str(buf_cstr(&text));
}

static void table_forget(struct table *t)
{
    lossless_table_free(&t->exact);
    schema_free(&t->schema);
    lines_free(&t->parents);
    buf_free(&t->from);
    buf_free(&t->row_sum);
    buf_free(&t->row_key);
    buf_free(&t->order);
    t->exact = (struct exact_table){.n = 0};
    t->schema = (struct table_schema){.n = 0};
    t->n_key = t->key_hash = 0;
}

void table_release(struct table *t)
{
    table_forget(t);
    mem_free(t->quoted);
    mem_free(t->label);
}

/* ---- values ---- */

enum literal { LITERAL_NONE, LITERAL_NUMBER, LITERAL_TIME, LITERAL_BYTES };

/* LITERAL_NONE: the servers cannot find a range of such values in an index, as with ENUM. */
static enum literal table_literal_of(const struct exact_column *column)
{
    static const char *const types[] = {
        [LITERAL_NUMBER] = " tinyint smallint mediumint int bigint decimal year ",
        [LITERAL_TIME] = " date time datetime timestamp ",
        [LITERAL_BYTES] = " char varchar binary varbinary uuid inet4 inet6 "};
    LOCAL_STR(word) = mem_printf(" %s ", column->type);
    enum literal literal = LITERAL_BYTES;
    while (literal && !strstr(types[literal], word)) {
        literal--;
    }
    return literal;
}

void table_put_value(const struct comparison *c, const struct exact_column *column, struct buf *sql)
{
    const char *name = column->name;
    if (column->kind == EXACT_REAL) { /* the 8 bytes of the number; any text of it may be rounded */
        buf_printf(sql, "ST_AsBinary(POINT(%s, 0))", name);
    } else if (column->kind == EXACT_NUMBER) { /* the same number may stand for another text */
        buf_printf(sql, "CONCAT(CAST(%s AS UNSIGNED), ' ', CRC32(%s))", name, name);
    } else if (column->kind == EXACT_ROW_END) { /* "for ever" is another time since MariaDB 11.5 */
        buf_printf(sql, "NULLIF(NULLIF(UNIX_TIMESTAMP(%s), 2147483647.999999), 4294967295.999999)",
                   name);
    } else if (column->kind == EXACT_JSON &&
               dialect_is_same_version(&c->source.dialect, &c->servers[REPLICA]->dialect)) {
        /* Only within one version: they differ in how they read the text of a number. */
        buf_printf(sql, "CONCAT(CRC32(%s), ", name);
        lossless_put_json_test(column, sql);
        buf_str(sql, ")");
    } else if (column->kind == EXACT_BYTES) { /* a CAST gives NULL beyond max_allowed_packet */
        buf_str(sql, name);
    } else {
        buf_printf(sql, "CAST(%s AS BINARY)", name);
    }
}

/* Appends an expression for the exact form of a value, except for FLOAT and DOUBLE. */
static void table_put_exact(const struct exact_column *column, struct buf *sql)
{
    if (column->kind == EXACT_BYTES) {
        buf_str(sql, column->name);
    } else if (column->kind == EXACT_NUMBER) {
        buf_printf(sql, "CAST(%s AS UNSIGNED)", column->name);
    } else { /* adding 0 removes ZEROFILL */
        buf_printf(sql, "CAST(%s%s AS BINARY)", column->name,
                   table_literal_of(column) == LITERAL_NUMBER ? " + 0" : "");
    }
}

/* ---- the description ---- */

static bool table_ask(struct comparison *c, const struct table *t, const char *select,
                      const char *rest)
{
    LOCAL_BUF(where, RUN_TEXT_MAX);
    sql_literal(&where, "TABLE_SCHEMA = ", t->database);
    sql_literal(&where, " AND TABLE_NAME = ", t->name);
    return pair_share(c, nullptr, ON_SOURCE, nullptr, "%s WHERE %s %s", select, buf_cstr(&where),
                      rest);
}

/* Adds a row of STATISTICS to the key. False: this index cannot serve as a key.
 * IS_VISIBLE exists since MySQL 8.0, and IGNORED since MariaDB 10.6. */
static bool table_add_key_part(struct run *r, struct table *t, const struct result *rows, size_t i)
{
    if (run_cell_in(r, rows, i, "SUB_PART")[0] || run_cell_in(r, rows, i, "NULLABLE")[0] ||
        strcmp(run_cell_in(r, rows, i, "INDEX_TYPE"), "BTREE") != 0 ||
        !strcmp(rows_cell_or(rows, i, "IS_VISIBLE", ""), "NO") ||
        value_is_yes(rows_cell_or(rows, i, "IGNORED", ""))) {
        return false;
    }
    for (size_t at = 0; at < t->exact.n && t->n_key < KEY_PARTS_MAX; at++) {
        const struct exact_column *column = &t->exact.columns[at];
        if (!strcmp(column->plain_name, run_cell_in(r, rows, i, "COLUMN_NAME"))) {
            t->key[t->n_key++] = (struct key_part){column,
                                                   run_cell_in(r, rows, i, "COLLATION")[0] == 'D'};
            return table_literal_of(column) != LITERAL_NONE;
        }
    }
    return false;
}

static void table_choose_key(struct comparison *c, struct table *t)
{
    const struct result *rows = &c->answers[SOURCE];
    table_ask(
        c, t, "SELECT * FROM information_schema.STATISTICS",
        "AND NON_UNIQUE = 0 ORDER BY INDEX_NAME <> 'PRIMARY', CAST(INDEX_NAME AS BINARY), SEQ_IN_INDEX");
    for (size_t i = 0; i < rows->nrows;) {
        const char *index = run_cell_in(c->r, rows, i, "INDEX_NAME");
        bool is_usable = true;
        for (; i < rows->nrows && !strcmp(run_cell_in(c->r, rows, i, "INDEX_NAME"), index); i++) {
            is_usable = is_usable && table_add_key_part(c->r, t, rows, i);
        }
        if (is_usable) {
            sql_name(&t->from, " FORCE INDEX (", index);
            buf_str(&t->from, ")");
            return;
        }
        t->n_key = 0;
    }
}

/* CHECKSUM TABLE would not do: its result depends on the server's version and on the row format.
 * CRC32 is linear, so a sum of them would miss one in 10,000 swaps of a value between two rows. The
 * outer CRC32 reads the decimal digits of the inner one, which is not linear. */
static void table_make_expressions(const struct comparison *c, struct table *t)
{
    buf_str(&t->row_sum, "CRC32(CRC32(CONCAT_WS(',', ''");
    for (size_t i = 0; i < t->exact.n; i++) {
        buf_str(&t->row_sum, ", IFNULL(CRC32(");
        table_put_value(c, &t->exact.columns[i], &t->row_sum);
        buf_str(&t->row_sum, "), '')");
    }
    buf_str(&t->row_sum, ")))");
    buf_str(&t->row_key, t->n_key ? "CONCAT_WS(','" : buf_cstr(&t->row_sum));
    for (size_t i = 0; i < t->n_key; i++) {
        const struct exact_column *column = t->key[i].column;
        buf_str(&t->row_key, ", HEX(");
        table_put_exact(column, &t->row_key);
        buf_str(&t->row_key, i + 1 < t->n_key ? ")" : "))");
        buf_printf(&t->order, "%s%s%s", i ? ", " : "", column->name,
                   t->key[i].descends ? " DESC" : "");
        t->key_hash = crc32_of(t->key_hash, column->type, strlen(column->type));
        t->key_hash = crc32_of(t->key_hash, column->collation, strlen(column->collation));
    }
    t->key_hash = crc32_of(t->key_hash, buf_cstr(&t->order), t->order.len);
}

bool table_describe(struct comparison *c, struct table *t)
{
    struct run *r = c->r;
    const struct result *rows = &c->answers[SOURCE];
    table_forget(t);
    /* The catalog omits a table that is locked or damaged. Opening it gives an error instead. */
    constexpr int NO_DATABASE = 1049;
    constexpr int NO_TABLE = 1146;
    constexpr int NO_PARTITION = 1735;
    constexpr int NOT_PARTITIONED = 1747;
    struct attempt attempt = run_attempt(r);
    if (!pair_share(c, nullptr, ON_SOURCE, nullptr, "SELECT 1 FROM %s LIMIT 0", t->label)) {
        unsigned n = r->failure.number;
        if (n == NO_DATABASE || n == NO_TABLE || n == NO_PARTITION || n == NOT_PARTITIONED) {
            run_recover(r, attempt, nullptr);
        }
        return false;
    }
    table_ask(c, t,
              "SELECT TABLE_TYPE, ENGINE, TABLE_ROWS, DATA_LENGTH FROM information_schema.TABLES",
              "AND " IS_COMPARED);
    bool is_listed = rows->nrows,
         is_versioned = !strcmp(run_cell_in(r, rows, 0, "TABLE_TYPE"), "SYSTEM VERSIONED");
    t->is_innodb = !strcmp(run_cell_in(r, rows, 0, "ENGINE"), "InnoDB");
    t->estimated_rows = strtoull(run_cell_in(r, rows, 0, "TABLE_ROWS"), nullptr, 10);
    t->is_small = t->estimated_rows <= SMALL_ROWS &&
                  strtoull(run_cell_in(r, rows, 0, "DATA_LENGTH"), nullptr, 10) <= SMALL_BYTES;
    LOCAL_STR(select_columns) = lossless_select_columns(t->database, t->name);
    pair_share(c, nullptr, ON_SOURCE, nullptr, "%s", select_columns);
    lossless_take_columns(r, rows, is_versioned, &t->exact);
    if (!is_listed || !t->exact.n) {
        return run_fail_numbered(r, ERROR_comparison_incomplete, NO_TABLE,
                                 "%s: the definition of %s has changed", c->source.name, t->quoted);
    }
    buf_str(&t->from, t->label);
    if (!t->exact.has_history) {
        table_choose_key(c, t);
    } else if (!t->partition) { /* the server refuses this for a single partition */
        buf_str(&t->from, " FOR SYSTEM_TIME ALL");
    }
    table_make_expressions(c, t);
    return run_ok(r);
}

static void table_add_parents(struct comparison *c, struct lines *parents, const char *database,
                              const char *name)
{
    LOCAL_RESULT(rows);
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    sql_literal(
        &sql,
        "SELECT UNIQUE_CONSTRAINT_SCHEMA AS db, REFERENCED_TABLE_NAME AS name FROM information_schema.REFERENTIAL_CONSTRAINTS "
        "WHERE (UPDATE_RULE NOT IN ('RESTRICT', 'NO ACTION') OR DELETE_RULE NOT IN ('RESTRICT', 'NO ACTION')) AND CONSTRAINT_SCHEMA = ",
        database);
    sql_literal(&sql, " AND TABLE_NAME = ", name);
    server_query(c->r, &c->source, buf_cstr(&sql), &rows);
    for (size_t i = 0; i < rows.nrows; i++) {
        LOCAL_TABLE(parent);
        table_init(&parent, run_cell_in(c->r, &rows, i, "db"), run_cell_in(c->r, &rows, i, "name"),
                   nullptr);
        if (!lines_have(parents, parent.quoted)) {
            lines_add(parents, parent.quoted);
            lines_sort(parents);
            table_add_parents(c, parents, parent.database, parent.name);
        }
    }
}

bool table_read_relations(struct comparison *c, struct table *t)
{
    schema_free(&t->schema);
    lines_free(&t->parents);
    schema_read(c->r, &c->source, t->database, t->name, &t->schema);
    table_add_parents(c, &t->parents, t->database, t->name);
    return run_ok(c->r);
}

/* ---- keys ---- */

/* Keys come from servers, from a gate and from the cluster's records, so each byte is checked. */
static void table_put_literal(const struct exact_column *column, const char *hex, struct buf *sql)
{
    enum literal literal = table_literal_of(column);
    size_t n = strlen(hex) / 2;
    LOCAL_STR(bytes) = mem_new(n + 1);
    const char *allowed = literal == LITERAL_NUMBER ? "0123456789.-" : "0123456789.-: ";
    if (!hex_read(hex, (uint8_t *)bytes, n) ||
        (literal != LITERAL_BYTES && strspn(bytes, allowed) != n)) {
        sql->err = E_INVALID;
    } else if (literal == LITERAL_NUMBER) {
        buf_str(sql, bytes);
    } else if (literal == LITERAL_TIME) {
        sql_literal(sql, "", bytes);
    } else {
        int charset = (int)strspn(column->charset, "abcdefghijklmnopqrstuvwxyz0123456789");
        buf_printf(sql, "%s%.*s x'%s'", charset ? "_" : "", charset, column->charset, hex);
    }
}

/* Writes a > 1 OR (a = 1 AND b > 2), because servers use no index for (a, b) > (1, 2). */
void table_put_key_test(const struct table *t, enum key_test test, const char *key, struct buf *sql)
{
    LOCAL_STR(parts) = mem_str(key);
    char *rest = parts;
    for (size_t i = 0; i < t->n_key; i++) {
        const struct exact_column *column = t->key[i].column;
        const char *hex = strsep(&rest, ",");
        bool is_last = i + 1 == t->n_key;
        if (!hex) {
            sql->err = E_INVALID;
            return;
        }
        buf_str(sql, i ? " AND (" : "(");
        if (test != KEY_IS) {
            buf_printf(sql, "%s %c%s ", column->name,
                       (test == KEY_AFTER) != t->key[i].descends ? '>' : '<',
                       is_last && test == KEY_UP_TO ? "=" : "");
            table_put_literal(column, hex, sql);
        }
        if (test == KEY_IS || !is_last) {
            buf_printf(sql, "%s%s = ", test == KEY_IS ? "" : " OR ", column->name);
            table_put_literal(column, hex, sql);
        }
    }
    for (size_t i = 0; i < t->n_key; i++) {
        buf_str(sql, ")");
    }
}

/* Returns the position of a column in a described map, or map->n. */
static size_t table_find_logged(const struct table_map *map, const struct exact_column *column)
{
    size_t at = 0;
    while (at < map->n && strcasecmp(map->columns[at].name, column->plain_name) != 0) {
        at++;
    }
    return at;
}

bool table_logged_key(const struct table *t, const struct table_map *map, const struct cell *image,
                      const struct cell *before, struct buf *key)
{
    buf_reset(key);
    for (size_t i = 0; i < t->n_key; i++) {
        LOCAL_BUF(exact, RUN_TEXT_MAX);
        size_t at = table_find_logged(map, t->key[i].column);
        if (at == map->n) {
            return false;
        }
        const struct cell *cell = image[at].state == CELL_ABSENT ? &before[at] : &image[at];
        if (cell->state != CELL_VALUE || value_exact(&map->columns[at], cell, &exact, nullptr)) {
            return false;
        }
        buf_str(key, i ? "," : "");
        for (size_t byte = 0; byte < exact.len; byte++) {
            buf_u8(key, (uint8_t)"0123456789ABCDEF"[exact.data[byte] >> 4]);
            buf_u8(key, (uint8_t)"0123456789ABCDEF"[exact.data[byte] & 15]);
        }
    }
    return t->n_key && !key->err;
}
