/* schema.c: reads a table's current columns, and compares them with a TABLE_MAP event.
 *
 * For each column of information_schema, expect_column makes the column that a TABLE_MAP event with
 * all metadata would have. Metadata that the real event has is compared with that column; metadata
 * that it is missing is copied from there. */
#include "tools/rows/log/schema.h"

#include "protocol/base/mem.h"
#include "protocol/wire/packet.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* ---- asking ---- */

/* The answer is in r->rows. Each server compares these two names as it compares the names of
 * tables, that is by lower_case_table_names, as long as the condition is a plain "=". */
static bool ask_about_table(struct run *r, struct server *s, const char *select, const char *db,
                            const char *table, const char *rest)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    buf_str(&sql, select);
    sql_literal(&sql, " WHERE TABLE_SCHEMA = ", db);
    sql_literal(&sql, " AND TABLE_NAME = ", table);
    buf_str(&sql, rest);
    return server_ask(r, s, "%s", buf_cstr(&sql));
}

/* Reads the values of a type such as enum('a','it''s'). */
static void read_choices(struct schema_column *column)
{
    LOCAL_BUF(value, RUN_TEXT_MAX);
    for (const char *p = column->column_type; (p = strchr(p, '\'')); p += *p != 0) {
        /* bytes that are not text are printed as x'ff'; the mark is that of a lost character */
        buf_reset(&value);
        buf_str(&value, p[-1] == 'x' ? "?" : "");
        for (p++; *p && (*p != '\'' || p[1] == '\''); p++) {
            bool is_escape = *p == '\\' && p[1];
            p += is_escape || *p == '\'';
            buf_u8(&value, !is_escape  ? (uint8_t)*p
                           : *p == '0' ? 0
                           : *p == 'n' ? '\n'
                           : *p == 'r' ? '\r'
                           : *p == 'Z' ? 0x1a
                                       : (uint8_t)*p);
        }
        buf_lenenc_bytes(&column->choices, value.data, value.len);
        column->n_choices++;
    }
}

static void read_column(struct run *r, const struct result *rows, size_t row,
                        struct schema_column *column)
{
    const char *extra = run_cell_in(r, rows, row, "EXTRA");
    *column = (struct schema_column){
        .name = run_cell_in(r, rows, row, "COLUMN_NAME"),
        .data_type = run_cell_in(r, rows, row, "DATA_TYPE"),
        .column_type = run_cell_in(r, rows, row, "COLUMN_TYPE"),
        .charset = run_cell_in(r, rows, row, "CHARACTER_SET_NAME"),
        .collation = run_cell_in(r, rows, row, "COLLATION_NAME"),
        .is_key = !strcmp(run_cell_in(r, rows, row, "COLUMN_KEY"), "PRI"),
        /* with the blank, because DEFAULT_GENERATED only says that the default is an expression */
        .is_generated = strcasestr(extra, " GENERATED") != nullptr,
        .is_auto_time = strcasestr(extra, "on update") != nullptr,
        .is_nullable = !strcmp(run_cell_in(r, rows, row, "IS_NULLABLE"), "YES"),
        .octets = strtoull(run_cell_in(r, rows, row, "CHARACTER_OCTET_LENGTH"), nullptr, 10),
        .choices.max = 16 * RUN_TEXT_MAX};
    if (!strcmp(column->data_type, "enum") || !strcmp(column->data_type, "set")) {
        read_choices(column);
    }
}

bool schema_read(struct run *r, struct server *s, const char *db, const char *table,
                 struct table_schema *schema)
{
    *schema = (struct table_schema){.has_old_json_text = s->dialect.has_old_json_text};
    if (s->dialect.has_invisible_primary_keys) {
        server_ask(r, s, "SET SESSION show_gipk_in_create_table_and_information_schema = ON");
    }
    ask_about_table(r, s, "SELECT TABLE_TYPE FROM information_schema.TABLES", db, table, "");
    schema->is_versioned = !strcmp(run_cell(r, 0, "TABLE_TYPE"), "SYSTEM VERSIONED");

    ask_about_table(
        r, s, "SELECT COLUMN_NAME, INDEX_TYPE, SEQ_IN_INDEX FROM information_schema.STATISTICS", db,
        table, "");
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        schema->expressions += !run_cell(r, i, "COLUMN_NAME")[0];
        schema->hash_keys += !strcmp(run_cell(r, i, "INDEX_TYPE"), "HASH") &&
                             !strcmp(run_cell(r, i, "SEQ_IN_INDEX"), "1");
    }

    if (!ask_about_table(r, s,
                         "SELECT COLUMN_NAME, DATA_TYPE, COLUMN_TYPE, CHARACTER_SET_NAME, "
                         "COLLATION_NAME, CHARACTER_OCTET_LENGTH, IS_NULLABLE, COLUMN_KEY, EXTRA "
                         "FROM information_schema.COLUMNS",
                         db, table, " ORDER BY ORDINAL_POSITION")) {
        return false;
    }
    schema->rows = r->rows;
    r->rows = rows_new();
    schema->n = schema->rows.nrows;
    schema->columns = mem_array(schema->n, sizeof *schema->columns);
    for (size_t i = 0; i < schema->n; i++) {
        read_column(r, &schema->rows, i, &schema->columns[i]);
    }
    return true;
}

void schema_free(struct table_schema *schema)
{
    for (size_t i = 0; i < schema->n; i++) {
        buf_free(&schema->columns[i].choices);
    }
    mem_free(schema->columns);
    result_free(&schema->rows);
    *schema = (struct table_schema){.n = 0};
}

/* ---- a column as the binlog would have it ---- */

/* clang-format off */
static const struct {
    const char *name;
    uint8_t type;
    uint8_t size; /* as in struct table_map_column, where the name decides it */
} data_types[] = {
    {"tinyint", TYPE_TINY, 0}, {"smallint", TYPE_SHORT, 0}, {"mediumint", TYPE_INT24, 0},
    {"int", TYPE_LONG, 0}, {"bigint", TYPE_LONGLONG, 0}, {"decimal", TYPE_NEWDECIMAL, 0},
    {"float", TYPE_FLOAT, 4}, {"double", TYPE_DOUBLE, 8}, {"bit", TYPE_BIT, 0},
    {"year", TYPE_YEAR, 0}, {"date", TYPE_DATE, 0}, {"time", TYPE_TIME2, 0},
    {"datetime", TYPE_DATETIME2, 0}, {"timestamp", TYPE_TIMESTAMP2, 0},
    {"char", TYPE_STRING, 0}, {"binary", TYPE_STRING, 0},
    {"varchar", TYPE_VARCHAR, 0}, {"varbinary", TYPE_VARCHAR, 0},
    {"tinytext", TYPE_BLOB, 1}, {"text", TYPE_BLOB, 2}, {"mediumtext", TYPE_BLOB, 3},
    {"longtext", TYPE_BLOB, 4}, {"tinyblob", TYPE_BLOB, 1}, {"blob", TYPE_BLOB, 2},
    {"mediumblob", TYPE_BLOB, 3}, {"longblob", TYPE_BLOB, 4},
    {"enum", TYPE_ENUM, 0}, {"set", TYPE_SET, 0}, {"json", TYPE_JSON, 4}, {"vector", TYPE_VECTOR, 4},
    {"inet4", TYPE_STRING, 4}, {"inet6", TYPE_STRING, 16}, {"uuid", TYPE_STRING, 16},
    {"geometry", TYPE_GEOMETRY, 4}, {"point", TYPE_GEOMETRY, 4}, {"linestring", TYPE_GEOMETRY, 4},
    {"polygon", TYPE_GEOMETRY, 4}, {"multipoint", TYPE_GEOMETRY, 4},
    {"multilinestring", TYPE_GEOMETRY, 4}, {"multipolygon", TYPE_GEOMETRY, 4},
    {"geometrycollection", TYPE_GEOMETRY, 4}, {"geomcollection", TYPE_GEOMETRY, 4},
};
/* clang-format on */

/* Its type is 0 if the data type is unknown. */
static struct table_map_column expect_column(const struct schema_column *from, enum flavour flavour)
{
    struct table_map_column c = {.is_nullable = from->is_nullable,
                                 .is_key = from->is_key,
                                 .detail = from->n_choices,
                                 .values = cur_of(from->choices.data, from->choices.len)};
    unsigned first = 0, second = 0; /* the numbers in decimal(10,2) */
    for (size_t i = 0; i < sizeof data_types / sizeof *data_types; i++) {
        if (!strcmp(from->data_type, data_types[i].name)) {
            c.type = data_types[i].type;
            c.size = data_types[i].size;
        }
    }
    if (!from->n_choices) {
        (void)sscanf(from->column_type, "%*[a-z](%9u,%9u", &first, &second);
        c.is_unsigned = strstr(from->column_type, " unsigned") != nullptr;
        c.is_compressed = strstr(from->column_type, " COMPRESSED") != nullptr;
    }
    switch (c.type) {
    case TYPE_NEWDECIMAL: c.size = first | second << 8; break;
    case TYPE_BIT: c.size = first % 8 | first / 8 << 8; break;
    case TYPE_TIME2:
    case TYPE_DATETIME2:
    case TYPE_TIMESTAMP2: c.size = first; break;
    case TYPE_STRING:
    case TYPE_VARCHAR: c.size = c.size ? c.size : (uint32_t)from->octets; break;
    case TYPE_ENUM: c.size = c.detail < 256 ? 1 : 2; break;
    case TYPE_SET: c.size = c.detail > 32 ? 8 : (uint32_t)(c.detail + 7) / 8; break;
    case TYPE_VECTOR:
        c.detail = first;
        if (flavour == FLAVOUR_MARIADB) {
            c.type = TYPE_VARCHAR;
            c.size = first * 4;
        }
        break;
    default: break;
    }
    snprintf(c.name, sizeof c.name, "%s", from->name);
    if (!strncmp(from->collation, "utf8_", 5)) { /* the name on older servers */
        snprintf(c.collation, sizeof c.collation, "utf8mb3_%s", from->collation + 5);
    } else if (strcmp(from->collation, "binary") != 0) {
        snprintf(c.collation, sizeof c.collation, "%s", from->collation);
    }
    return c;
}

/* ---- comparing ---- */

static bool has_choices(const struct table_map_column *column)
{
    return column->type == TYPE_ENUM || column->type == TYPE_SET;
}

static bool types_are_equal(const struct table_map *map, const struct table_map_column *logged,
                            const struct table_map_column *now)
{
    if (table_map_is_old_time(logged)) {
        uint8_t type = logged->type == TYPE_TIME       ? TYPE_TIME2
                       : logged->type == TYPE_DATETIME ? TYPE_DATETIME2
                                                       : TYPE_TIMESTAMP2;
        return type == now->type && now->size <= (map->flavour == FLAVOUR_MARIADB ? 6 : 0);
    }
    return logged->type == now->type && logged->size == now->size &&
           logged->is_compressed == now->is_compressed &&
           (logged->type != TYPE_VECTOR || !logged->detail || logged->detail == now->detail);
}

/* The event has the values in the column's character set. information_schema has them in utf8mb3,
 * with "?" for what does not fit in it. So a value is compared if it reads the same in both. */
static bool choices_are_equal(const struct table_map_column *logged,
                              const struct table_map_column *now)
{
    struct cur old = logged->values, new = now->values;
    bool is_utf8 = !strncmp(now->collation, "utf8", 4), is_equal = logged->detail == now->detail;
    bool is_wide = !strncmp(now->collation, "ucs2", 4) ||
                   (!is_utf8 && !strncmp(now->collation, "utf", 3));
    for (uint64_t i = 0; is_equal && !is_wide && i < now->detail; i++) {
        size_t n, m;
        const uint8_t *a = cur_lenenc_bytes(&old, &n), *b = cur_lenenc_bytes(&new, &m);
        bool can_compare = !m || !memchr(b, '?', m);
        for (size_t k = 0; !is_utf8 && k < m; k++) {
            can_compare = can_compare && b[k] < 0x80;
        }
        is_equal = !can_compare || (n == m && (!n || !memcmp(a, b, n)));
    }
    return is_equal;
}

/* Returns what is different, or NULL. */
static const char *find_difference(const struct table_map *map,
                                   const struct table_map_column *logged,
                                   const struct table_map_column *now)
{
    bool has_collation = map->logged & (has_choices(logged) ? TABLE_MAP_CHOICE_COLLATIONS
                                                            : TABLE_MAP_COLLATIONS) &&
                         strcmp(logged->collation, COLLATION_UNKNOWN) != 0;
    if (map->logged & TABLE_MAP_NAMES && strcasecmp(logged->name, now->name) != 0) {
        return "another name";
    }
    if (!types_are_equal(map, logged, now)) {
        return "another type or size";
    }
    if (map->logged & TABLE_MAP_SIGNS && logged->is_unsigned != now->is_unsigned) {
        return logged->is_unsigned ? "no sign" : "a sign";
    }
    if (logged->is_nullable != now->is_nullable) {
        return logged->is_nullable ? "no NOT NULL" : "NOT NULL";
    }
    if (has_collation && strcmp(logged->collation, now->collation) != 0) {
        return "another collation";
    }
    if (map->logged & TABLE_MAP_CHOICES && has_choices(logged) && !choices_are_equal(logged, now)) {
        return "other values";
    }
    return nullptr;
}

/* Can the columns from `first` on be those that the server hides? */
static bool are_hidden(const struct table_schema *schema, const struct table_map *map, size_t first)
{
    size_t hashes = 0, times = 0;
    if (map->flavour == FLAVOUR_MYSQL) {
        return map->n - first <= schema->expressions;
    }
    for (size_t i = first; i < map->n; i++) {
        hashes += map->columns[i].type == TYPE_LONGLONG;
        times += map->columns[i].type == TYPE_TIMESTAMP2 || map->columns[i].type == TYPE_TIMESTAMP;
    }
    return hashes + times == map->n - first && hashes <= schema->hash_keys &&
           (!times || (times == 2 && schema->is_versioned));
}

static void complete_column(const struct table_map *map, struct table_map_column *column,
                            const struct table_map_column *now)
{
    memcpy(column->name, now->name, sizeof column->name);
    memcpy(column->collation, now->collation, sizeof column->collation);
    column->is_unsigned = now->is_unsigned;
    column->is_key = now->is_key;
    if (has_choices(column) && !(map->logged & TABLE_MAP_CHOICES)) {
        column->detail = now->detail;
        column->values = now->values;
    }
    if (table_map_is_old_time(column)) {
        table_map_set_old_digits(column, now->size);
    }
}

int schema_describe(const struct table_schema *schema, struct table_map *map, struct errmsg *em)
{
    if (!schema->n || map->n < schema->n || !are_hidden(schema, map, schema->n)) {
        return err_set(em, E_CONTRADICTION, "the table has %zu columns, but %zu in the binlog",
                       schema->n, map->n);
    }
    for (size_t i = 0; i < schema->n; i++) {
        const struct schema_column *from = &schema->columns[i];
        struct table_map_column now = expect_column(from, map->flavour);
        const char *difference = find_difference(map, &map->columns[i], &now);
        if (!now.type) {
            return err_set(em, E_CONTRADICTION, "the column %s has the unknown type %s", from->name,
                           from->data_type);
        }
        if (difference) {
            return err_set(em, E_CONTRADICTION, "column %zu is %s %.200s, but has %s in the binlog",
                           i + 1, from->name, from->column_type, difference);
        }
    }
    for (size_t i = 0; i < schema->n; i++) {
        struct table_map_column now = expect_column(&schema->columns[i], map->flavour);
        complete_column(map, &map->columns[i], &now);
        map->columns[i].has_old_json_text = schema->has_old_json_text;
    }
    map->is_described = true;
    return 0;
}
