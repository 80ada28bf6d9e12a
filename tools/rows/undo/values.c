/* values.c: values in their exact form, as they come from the binlog and from a SELECT, and as they
 * go into a statement.
 *
 * Values are compared here and not by the server, whose "=" treats 'abc' and 'ABC' as equal. The
 * session must have SESSION_TO_COMPARE, and character_set_results NULL. */
#include "tools/rows/undo/undo_impl.h"

#include "protocol/base/text.h"

#include <xxhash.h>

void value_set(struct undo *u, const struct table_map_column *column, const struct cell *cell,
               struct value *to)
{
    struct errmsg em;
    to->text.max = VALUE_MAX;
    buf_reset(&to->text);
    to->is_null = cell->state != CELL_VALUE;
    if (!to->is_null && value_exact(column, cell, &to->text, &em)) {
        run_fail(u->r, ERROR_binlog_unreadable,
                 "cannot read a value of the column %s in the binlog: %s", column->name, em.text);
    }
}

static bool is_float(const struct table_map_column *column)
{
    return column->type == TYPE_FLOAT || column->type == TYPE_DOUBLE;
}

void value_set_selected(const struct table_map_column *column, const struct result *rows,
                        size_t row, size_t at, struct value *to)
{
    size_t n;
    const char *text = result_value(rows, row, at, &n);
    to->text.max = VALUE_MAX;
    buf_reset(&to->text);
    to->is_null = !text;
    if (text && is_float(column)) {
        buf_printf(&to->text, "%.17g", strtod(text, nullptr));
    } else if (text) {
        buf_bytes(&to->text, text, n);
    }
}

bool value_equal(const struct value *a, const struct value *b)
{
    return a->is_null == b->is_null && a->text.len == b->text.len &&
           (!a->text.len || !memcmp(a->text.data, b->text.data, a->text.len));
}

uint64_t value_hash(uint64_t hash, const struct value *value)
{
    /* The seed is hashed first. XXH3 only XORs it with a value of a few bytes, so small seeds, such
     * as the numbers of two tables, would give equal hashes for different keys. */
    uint64_t seed[] = {hash, value->is_null};
    return XXH3_64bits_withSeed(value->text.data, value->text.len, XXH3_64bits(seed, sizeof seed));
}

uint64_t value_hash_cells(struct undo *u, const struct table *t, const struct table_map *map,
                          const struct column_list *columns, const struct cell *cells)
{
    uint64_t hash = t->number;
    for (size_t i = 0; i < columns->n; i++) {
        value_set(u, &map->columns[columns->at[i]], &cells[columns->at[i]], &u->scratch);
        hash = value_hash(hash, &u->scratch);
    }
    return hash;
}

/* ---- SQL ---- */

void sql_put_exact(struct buf *sql, const struct table *t, size_t column, const char *name,
                   size_t limit)
{
    const char *before = "", *after = "";
    switch (t->map.columns[column].type) {
    case TYPE_TINY:
    case TYPE_SHORT:
    case TYPE_INT24:
    case TYPE_LONG:
    case TYPE_LONGLONG:
    case TYPE_NEWDECIMAL: after = "+0"; break; /* without ZEROFILL */
    case TYPE_YEAR:
    case TYPE_BIT:
    case TYPE_ENUM:
    case TYPE_SET: before = "CAST(", after = " AS UNSIGNED)"; break;
    case TYPE_FLOAT: /* would be printed with six digits */
    case TYPE_DOUBLE: after = "*1e0"; break;
    case TYPE_STRING: /* also MariaDB's INET6 and UUID, which would be printed as text */
    case TYPE_GEOMETRY:
    case TYPE_VECTOR: before = "CAST(", after = " AS BINARY)"; break;
    case TYPE_BLOB:
    case TYPE_JSON:
        if (limit) {
            sql_name(sql, "LEFT(", name);
            buf_printf(sql, ", %zu)", limit);
            return;
        }
        break;
    default: break;
    }
    sql_name(sql, before, name);
    buf_str(sql, after);
}

/* Can the bytes stand between quotes, and be shown on a terminal? */
static bool is_readable(const struct value *value, const char *charset)
{
    static const char *const not_ascii[] = {"ucs2", "utf16", "utf16le", "utf32", "swe7"};
    bool is_utf8 = !strncmp(charset, "utf8", 4);
    const uint8_t *p = value->text.data;
    for (size_t i = 0; i < sizeof not_ascii / sizeof *not_ascii; i++) {
        if (!strcmp(charset, not_ascii[i])) {
            return false;
        }
    }
    for (size_t i = 0; i < value->text.len; i++) {
        if (p[i] == '\\' || (p[i] > 0x7f && !is_utf8)) {
            return false;
        }
    }
    return text_printable_length(p, value->text.len) == value->text.len;
}

static void put_string(struct buf *sql, const struct value *value, const char *charset)
{
    static const char digits[] = "0123456789ABCDEF";
    const uint8_t *p = value->text.data;
    bool readable = charset[0] && is_readable(value, charset);
    if (charset[0] && !readable) {
        buf_printf(sql, "_%s ", charset);
    }
    buf_str(sql, readable ? "'" : "X'");
    for (size_t i = 0; i < value->text.len; i++) {
        if (!readable) {
            buf_u8(sql, (uint8_t)digits[p[i] >> 4]);
            buf_u8(sql, (uint8_t)digits[p[i] & 15]);
        } else {
            buf_bytes(sql, p[i] == '\'' ? (const uint8_t *)"''" : p + i, 1u + (p[i] == '\''));
        }
    }
    buf_u8(sql, '\'');
}

void sql_put_literal(struct buf *sql, const struct table *t, size_t column,
                     const struct value *value)
{
    if (value->is_null) {
        buf_str(sql, "NULL");
        return;
    }
    switch (t->map.columns[column].type) {
    case TYPE_VARCHAR:
    case TYPE_VAR_STRING:
    case TYPE_STRING:
    case TYPE_BLOB:
    case TYPE_GEOMETRY:
    case TYPE_VECTOR: put_string(sql, value, t->schema.columns[column].charset); break;
    case TYPE_JSON: put_string(sql, value, "utf8mb4"); break;
    case TYPE_DATE:
    case TYPE_TIME:
    case TYPE_TIME2:
    case TYPE_DATETIME:
    case TYPE_DATETIME2:
    case TYPE_TIMESTAMP:
    case TYPE_TIMESTAMP2: put_string(sql, value, "ascii"); break;
    default:
        buf_bytes(sql, value->text.data, value->text.len);
        /* without an exponent it would be a DECIMAL */
        if (is_float(&t->map.columns[column]) && !memchr(value->text.data, 'e', value->text.len)) {
            buf_str(sql, "e0");
        }
    }
}

/* Writes "a IN (1,2)", or "a=1 AND b=1 OR a=1 AND b=2": every server uses an index for these. */
void sql_any_add(struct buf *sql, struct sql_any *any, const struct value *const *values)
{
    const struct schema_column *columns = any->other->schema.columns;
    if (any->own->n == 1) {
        if (!any->n) {
            sql_name(sql, "", columns[any->names->at[0]].name);
        }
        buf_str(sql, any->n ? "," : " IN (");
        sql_put_literal(sql, any->t, any->own->at[0], values[0]);
    } else {
        for (size_t i = 0; i < any->own->n; i++) {
            sql_name(sql, i ? " AND " : any->n ? " OR " : "", columns[any->names->at[i]].name);
            buf_u8(sql, '=');
            sql_put_literal(sql, any->t, any->own->at[i], values[i]);
        }
    }
    any->n++;
}

void sql_any_end(struct buf *sql, const struct sql_any *any)
{
    buf_str(sql, any->own->n == 1 ? ")" : "");
}
