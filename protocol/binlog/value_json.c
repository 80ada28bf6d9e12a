/* value_json.c: prints MySQL's binary JSON as the server does; see value.h.
 *
 * A document is a type and a value. An array or an object has the number of its members, its size,
 * a table with the offsets of its keys, and a table with the type and the offset of each value. A
 * small value is in that table, in place of its offset.
 *
 * Failure modes: hostile offsets could lead to the same bytes repeatedly, and make a small document
 * print forever. In a real document no byte is used twice, so the bytes that were used are counted,
 * and may not exceed its size. */
#include "protocol/binlog/value_impl.h"

#include "protocol/wire/packet.h"

#include <openssl/evp.h>
#include <string.h>

enum json_type : uint8_t {
    JSON_SMALL_OBJECT,
    JSON_LARGE_OBJECT,
    JSON_SMALL_ARRAY,
    JSON_LARGE_ARRAY,
    JSON_LITERAL,
    JSON_INT16,
    JSON_UINT16,
    JSON_INT32,
    JSON_UINT32,
    JSON_INT64,
    JSON_UINT64,
    JSON_DOUBLE,
    JSON_STRING,
    JSON_OPAQUE = 15 /* a value of an SQL type */
};

constexpr int DEPTH_MAX = 128; /* arrays and objects within each other; the server allows 100 */
constexpr int BASE64_LINE_BYTES = 57; /* they become 76 characters */

struct document {
    struct buf *out;
    size_t unused; /* bytes */
    unsigned depth;
    bool is_old_text;   /* MySQL 5.7 prints 1.0 as 1, and does not escape 0x1f or the line breaks of
                           base64 */
    bool has_sql_types; /* or a double */
};

[[nodiscard]] static bool use_bytes(struct document *d, uint64_t n)
{
    if (n > d->unused) {
        return false;
    }
    d->unused -= n;
    return true;
}

/* Reads bytes whose length has seven bits in each byte, the lowest first. */
static struct cur read_counted(struct cur *c)
{
    uint64_t n = 0;
    uint8_t byte = 0x80;
    for (unsigned shift = 0; byte & 0x80 && shift < 35; shift += 7) {
        byte = cur_u8(c);
        n |= (uint64_t)(byte & 0x7f) << shift;
    }
    return cur_sub(c, byte & 0x80 ? UINT64_MAX : n);
}

[[nodiscard]] static bool put_quoted(struct document *d, struct cur text)
{
    static const char special[] = "\"\\\b\f\n\r\t", letters[] = "\"\\bfnrt";
    size_t n, plain = 0;
    const uint8_t *p = cur_rest(&text, &n);
    if (!cur_ok(&text) || !use_bytes(d, n)) {
        return false;
    }
    buf_u8(d->out, '"');
    for (size_t i = 0; i < n; i++) {
        if (p[i] >= (d->is_old_text ? 0x1f : 0x20) && p[i] != '"' && p[i] != '\\') {
            continue;
        }
        const char *known = memchr(special, p[i], sizeof special - 1);
        buf_bytes(d->out, p + plain, i - plain);
        buf_printf(d->out, known ? "\\%c" : "\\u%04x", known ? letters[known - special] : p[i]);
        plain = i + 1;
    }
    buf_bytes(d->out, p + plain, n - plain);
    buf_u8(d->out, '"');
    return true;
}

[[nodiscard]] static bool put_double(const struct document *d, struct cur *c)
{
    struct buf *out = d->out;
    size_t at = out->len;
    bool is_valid = value_put_shortest(out, c, false);
    while (at < out->len && out->data[at] != '.' && out->data[at] != 'e') {
        at++;
    }
    buf_str(out, at == out->len && !d->is_old_text ? ".0" : "");
    return is_valid;
}

[[nodiscard]] static bool put_json_time(struct buf *out, uint8_t type, struct cur *c)
{
    uint64_t time = cur_u64(c);
    bool is_negative = time >> 63;
    time = is_negative ? ~time + 1 : time;
    buf_str(out, is_negative ? "\"-" : "\"");
    bool is_valid = value_put_packed_time(out, type, time >> 24, time & 0xffffff, 6);
    buf_u8(out, '"');
    return is_valid;
}

static void put_base64(const struct document *d, uint8_t type, struct cur *c)
{
    struct buf *out = d->out;
    buf_printf(out, "\"base64:type%u:", type);
    while (cur_left(c)) {
        uint8_t line[BASE64_LINE_BYTES / 3 * 4 + 1];
        size_t n = cur_left(c) < BASE64_LINE_BYTES ? cur_left(c) : BASE64_LINE_BYTES;
        buf_bytes(out, line, (size_t)EVP_EncodeBlock(line, cur_bytes(c, n), (int)n));
        buf_str(out, !cur_left(c) ? "" : d->is_old_text ? "\n" : "\\n");
    }
    buf_u8(out, '"');
}

[[nodiscard]] static bool put_opaque(struct document *d, struct cur *c)
{
    uint8_t type = cur_u8(c);
    struct cur value = read_counted(c);
    bool is_valid = use_bytes(d, cur_left(&value));
    if (is_valid && type == TYPE_NEWDECIMAL) {
        uint8_t digits = cur_u8(&value), scale = cur_u8(&value);
        is_valid = value_put_decimal(d->out, &value, digits, scale);
    } else if (is_valid && (type == TYPE_DATE || type == TYPE_TIME)) {
        is_valid = put_json_time(d->out, type, &value);
    } else if (is_valid && (type == TYPE_DATETIME || type == TYPE_TIMESTAMP)) {
        is_valid = put_json_time(d->out, TYPE_DATETIME, &value);
    } else if (is_valid) {
        put_base64(d, type, &value);
    }
    return is_valid && cur_done(&value);
}

[[nodiscard]] static bool put_json_value(struct document *d, uint8_t type, struct cur c);

static struct cur at_offset(struct cur container, uint64_t offset)
{
    cur_skip(&container, offset);
    return container;
}

[[nodiscard]] static bool put_container(struct document *d, uint8_t type, struct cur c)
{
    bool is_object = type == JSON_SMALL_OBJECT || type == JSON_LARGE_OBJECT;
    size_t width = type == JSON_LARGE_OBJECT || type == JSON_LARGE_ARRAY ? 4 : 2;
    struct cur head = c;
    uint64_t n = cur_le(&head, width);
    struct cur whole = cur_sub(&c, cur_le(&head, width)), tables = at_offset(whole, 2 * width);
    struct cur keys = cur_sub(&tables, is_object ? n * (width + 2) : 0);
    struct cur values = cur_sub(&tables, n * (1 + width));
    bool is_valid = ++d->depth <= DEPTH_MAX && cur_ok(&tables) &&
                    use_bytes(d, cur_left(&keys) + cur_left(&values));
    buf_u8(d->out, is_object ? '{' : '[');
    for (uint64_t i = 0; is_valid && i < n; i++) {
        buf_str(d->out, i ? ", " : "");
        if (is_object) {
            struct cur key = at_offset(whole, cur_le(&keys, width));
            is_valid = put_quoted(d, cur_sub(&key, cur_u16(&keys)));
            buf_str(d->out, ": ");
        }
        uint8_t member = cur_u8(&values);
        struct cur entry = cur_sub(&values, width);
        bool is_in_table = member >= JSON_LITERAL &&
                           member <= (width == 4 ? JSON_UINT32 : JSON_UINT16);
        is_valid = is_valid &&
                   put_json_value(d, member,
                                  is_in_table ? entry : at_offset(whole, cur_le(&entry, width)));
    }
    buf_u8(d->out, is_object ? '}' : ']');
    d->depth--;
    return is_valid;
}

static bool put_json_value(struct document *d, uint8_t type, struct cur c)
{
    static const char *const literals[] = {"null", "true", "false"};
    d->has_sql_types = d->has_sql_types || type == JSON_DOUBLE || type == JSON_OPAQUE;
    switch (type) {
    case JSON_SMALL_OBJECT:
    case JSON_LARGE_OBJECT:
    case JSON_SMALL_ARRAY:
    case JSON_LARGE_ARRAY: return put_container(d, type, c);
    case JSON_LITERAL: {
        uint8_t which = cur_u8(&c);
        buf_str(d->out, which < 3 ? literals[which] : "");
        return which < 3 && cur_ok(&c);
    }
    case JSON_INT16: value_put_signed(d->out, cur_u16(&c), 2); return cur_ok(&c);
    case JSON_INT32: value_put_signed(d->out, cur_u32(&c), 4); return cur_ok(&c);
    case JSON_INT64: value_put_signed(d->out, cur_u64(&c), 8); return cur_ok(&c);
    case JSON_UINT16: value_put_unsigned(d->out, cur_u16(&c)); return cur_ok(&c);
    case JSON_UINT32: value_put_unsigned(d->out, cur_u32(&c)); return cur_ok(&c);
    case JSON_UINT64: value_put_unsigned(d->out, cur_u64(&c)); return cur_ok(&c);
    case JSON_DOUBLE: return put_double(d, &c) && cur_ok(&c);
    case JSON_STRING: return put_quoted(d, read_counted(&c));
    case JSON_OPAQUE: return put_opaque(d, &c);
    default: return false;
    }
}

[[nodiscard]] static bool put_document(struct document *d, struct cur *c)
{
    d->unused = cur_left(c);
    if (!d->unused) { /* a column that is NOT NULL, and was given no value */
        buf_str(d->out, "null");
        return true;
    }
    uint8_t type = cur_u8(c);
    return put_json_value(d, type, cur_sub(c, cur_left(c)));
}

bool value_put_json(struct buf *out, struct cur *c, bool is_old_text)
{
    return put_document(&(struct document){.out = out, .is_old_text = is_old_text}, c);
}

bool value_json_survives_text(const struct cell *cell)
{
    LOCAL_BUF(nowhere, 0);
    struct document d = {.out = &nowhere};
    struct cur c = cur_of(cell->value.data, cell->value.len);
    return put_document(&d, &c) && !d.has_sql_types;
}

bool value_next_json_diff(struct cur *diffs, struct json_diff *diff)
{
    if (!cur_left(diffs)) {
        return false;
    }
    uint8_t operation = cur_u8(diffs);
    *diff = (struct json_diff){.operation = operation, .value.state = CELL_ABSENT};
    diff->path.data = cur_lenenc_bytes(diffs, &diff->path.len);
    if (operation > JSON_DIFF_REMOVE) {
        cur_fail(diffs);
    } else if (operation != JSON_DIFF_REMOVE) {
        diff->value.state = CELL_VALUE;
        diff->value.value.data = cur_lenenc_bytes(diffs, &diff->value.value.len);
    }
    return cur_ok(diffs);
}
