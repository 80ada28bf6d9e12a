/* shown.c: converts a column value to the form that users read and type. */
#include "tools/rows/log/shown.h"

#include "protocol/wire/packet.h"
#include "tools/rows/log/charset.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- reading ---- */

/* Bytes of an unknown character set count as a text if they look like one in UTF-8. */
[[nodiscard]] static bool convert_text(const char *collation, struct span bytes, struct buf *out)
{
    if (!strcmp(collation, COLLATION_UNKNOWN)) {
        return !(bytes.len && memchr(bytes.data, 0, bytes.len)) &&
               charset_to_utf8("utf8mb4", bytes, out);
    }
    return collation[0] && charset_to_utf8(collation, bytes, out);
}

[[nodiscard]] static bool put_choice(const struct table_map *map,
                                     const struct table_map_column *column, struct span name,
                                     struct buf *out)
{
    if (map->logged & TABLE_MAP_CHOICES) {
        return convert_text(column->collation[0] ? column->collation : COLLATION_UNKNOWN, name,
                            out);
    }
    /* information_schema prints "?" for a character that it cannot hold */
    return !(name.len && memchr(name.data, '?', name.len)) && charset_to_utf8("utf8mb4", name, out);
}

/* Appends the name of an ENUM value, or those of a SET. False: they are not all known. */
[[nodiscard]] static bool put_choices(const struct table_map *map,
                                      const struct table_map_column *column, uint64_t number,
                                      struct buf *out)
{
    struct cur names = column->values;
    bool is_set = column->type == TYPE_SET, is_known = column->detail > 0, is_first = true;
    for (uint64_t i = 0; is_known && number; i++) {
        struct span name;
        name.data = cur_lenenc_bytes(&names, &name.len);
        is_known = i < column->detail;
        if (is_known && (is_set ? number & 1 : number == 1)) {
            buf_str(out, is_first ? "" : ",");
            is_first = false;
            is_known = put_choice(map, column, name, out);
        }
        number = is_set ? number >> 1 : number - 1;
    }
    return is_known;
}

/* Returns the kind. Leaves value->text empty if it is the same as the exact form. */
static enum shown_kind read_text(const struct table_map *map, const struct table_map_column *column,
                                 const struct cell *cell, struct shown *value)
{
    struct span exact = {value->exact.data, value->exact.len};
    struct cur c = cur_of(cell->value.data, cell->value.len);
    switch (column->type) {
    case TYPE_TINY:
    case TYPE_SHORT:
    case TYPE_INT24:
    case TYPE_LONG:
    case TYPE_LONGLONG:
        if (exact.data[0] != '-' || map->logged & TABLE_MAP_SIGNS ||
            (map->is_described && column->name[0])) {
            return SHOWN_NUMBER;
        }
        snprintf(value->if_unsigned, sizeof value->if_unsigned, "%" PRIu64,
                 cur_le(&c, cell->value.len));
        return SHOWN_EITHER;
    case TYPE_BIT:
    case TYPE_YEAR: return SHOWN_NUMBER;
    case TYPE_FLOAT:
    case TYPE_DOUBLE:
        /* JSON has no number for what is not finite */
        return value_shortest(column, cell, &value->text, nullptr) ? SHOWN_DECIMAL : SHOWN_NUMBER;
    case TYPE_NEWDECIMAL: return SHOWN_DECIMAL;
    case TYPE_ENUM:
    case TYPE_SET:
        if (put_choices(map, column, cur_le(&c, cell->value.len), &value->text)) {
            return SHOWN_TEXT;
        }
        buf_reset(&value->text);
        return SHOWN_NUMBER;
    case TYPE_JSON: return SHOWN_JSON;
    case TYPE_GEOMETRY:
    case TYPE_VECTOR: return SHOWN_BYTES;
    case TYPE_VARCHAR:
    case TYPE_VAR_STRING:
    case TYPE_STRING:
    case TYPE_BLOB:
        return convert_text(column->collation, exact, &value->text) ? SHOWN_TEXT : SHOWN_BYTES;
    default: return SHOWN_TIME;
    }
}

bool shown_read(struct run *r, const struct table_map *map, size_t column, const struct cell *cell,
                struct shown *value)
{
    struct errmsg em;
    value->text.max = value->exact.max = SHOWN_MAX;
    buf_reset(&value->text);
    buf_reset(&value->exact);
    if (value_exact(&map->columns[column], cell, &value->exact, &em)) {
        return run_fail(r, ERROR_binlog_unreadable,
                        "cannot read column %zu of %s.%s in the binlog: %s", column + 1, map->db,
                        map->table, em.text);
    }
    value->kind = read_text(map, &map->columns[column], cell, value);
    if (!value->text.len && value->kind != SHOWN_TEXT && value->kind != SHOWN_BYTES) {
        buf_bytes(&value->text, value->exact.data, value->exact.len);
    }
    (void)buf_cstr(&value->text); /* so that text.data is a C string */
    return !value->text.err ||
           run_fail(r, ERROR_limit_exceeded, "a value of %s.%s is too large", map->db, map->table);
}

void shown_free(struct shown *value)
{
    buf_free(&value->text);
    buf_free(&value->exact);
}

/* ---- printing ---- */

static const char *text_of(const struct shown *value)
{
    return value->text.len ? (const char *)value->text.data : "";
}

static void put_hex(struct buf *out, const struct buf *bytes)
{
    static const char digits[] = "0123456789ABCDEF";
    uint8_t *to = buf_extend(out, 2 * bytes->len);
    for (size_t i = 0; to && i < bytes->len; i++) {
        *to++ = (uint8_t)digits[bytes->data[i] >> 4];
        *to++ = (uint8_t)digits[bytes->data[i] & 15];
    }
}

/* A backslash is doubled, because out_plain begins its escapes with one. */
static void put_quoted_text(struct buf *out, const char *text, size_t n)
{
    size_t done = 0;
    buf_u8(out, '\'');
    for (size_t i = 0; i < n; i++) {
        if (text[i] == '\'' || text[i] == '\\') {
            out_plain(out, text + done, i + 1 - done);
            done = i;
        }
    }
    out_plain(out, text + done, n - done);
    buf_u8(out, '\'');
}

void shown_put_text(struct buf *out, const struct shown *value)
{
    switch (value->kind) {
    case SHOWN_EITHER:
        buf_printf(out, "%s (%s if unsigned)", text_of(value), value->if_unsigned);
        break;
    case SHOWN_TIME:
    case SHOWN_TEXT: put_quoted_text(out, text_of(value), value->text.len); break;
    case SHOWN_BYTES:
        buf_str(out, "X'");
        put_hex(out, &value->exact);
        buf_u8(out, '\'');
        break;
    default: out_plain(out, text_of(value), value->text.len); break;
    }
}

void shown_put_json(struct json *j, const char *key, const struct shown *value)
{
    LOCAL_BUF(hex, SHOWN_MAX);
    switch (value->kind) {
    case SHOWN_NUMBER: json_raw(j, key, text_of(value)); break;
    case SHOWN_EITHER:
        json_open(j, key, '{');
        json_raw(j, "signed", text_of(value));
        json_raw(j, "unsigned", value->if_unsigned);
        json_close(j, '}');
        break;
    case SHOWN_BYTES:
        put_hex(&hex, &value->exact);
        json_open(j, key, '{');
        json_str(j, "hex", buf_cstr(&hex));
        json_close(j, '}');
        j->b->err = j->b->err ? j->b->err : hex.err;
        break;
    default: json_text(j, key, text_of(value), value->text.len); break;
    }
}
