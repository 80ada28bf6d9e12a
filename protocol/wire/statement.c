/* statement.c: the packets of prepared statements (COM_STMT_PREPARE, COM_STMT_EXECUTE).
 *
 * COM_STMT_EXECUTE has an id, flags and the number 1. If both sides have query attributes, the
 * number of parameters follows; it includes the attributes, which come after the parameters and are
 * not used. Then come a bitmap of the NULL values, the types (unless they are the same as last
 * time) and the values. */
#include "protocol/wire/statement.h"

#include "protocol/wire/command.h"
#include "protocol/wire/result.h"
#include "protocol/wire/wire.h"

#include <math.h>
#include <string.h>

/* FLAG_HAS_COUNT: the number of parameters is sent even if the statement has none */
constexpr int FLAG_HAS_COUNT = 8;
constexpr int PARAMETERS_MAX = 65535;

int statement_id(const struct packet *p, uint32_t *id, struct errmsg *em)
{
    struct cur c = packet_body(p);
    *id = cur_u32(&c);
    return cur_ok(&c) ? 0 : command_malformed(em, "prepared statement");
}

/* ---- reading ---- */

/* Reads one value of the type value->type. */
static void read_value(struct cur *c, struct statement_value *value)
{
    switch (value->type & 0xff) {
    case TYPE_NULL: value->n = 0; break;
    case TYPE_TINY: value->n = 1; break;
    case TYPE_SHORT:
    case TYPE_YEAR: value->n = 2; break;
    case TYPE_LONG:
    case TYPE_INT24:
    case TYPE_FLOAT: value->n = 4; break;
    case TYPE_LONGLONG:
    case TYPE_DOUBLE: value->n = 8; break;
    case TYPE_DATE:
    case TYPE_DATETIME:
    case TYPE_TIMESTAMP:
    case TYPE_TIME: value->n = cur_u8(c); break;
    default: /* texts, and types that are sent like texts */
        value->data = cur_lenenc_bytes(c, &value->n);
        return;
    }
    value->data = cur_bytes(c, value->n);
}

/* Reads a type. If both sides have query attributes, a name follows it. */
static uint16_t read_type(struct cur *c, uint32_t caps)
{
    size_t n;
    uint16_t type = cur_u16(c);
    if (caps & CAP_QUERY_ATTRIBUTES) {
        (void)cur_lenenc_bytes(c, &n);
    }
    return type;
}

void statement_read_values(struct cur *c, uint32_t caps, struct statement_value *values, size_t n,
                           uint64_t count)
{
    const uint8_t *nulls = cur_bytes(c, (count + 7) / 8);
    bool typed = cur_u8(c) == 1;
    struct cur types = *c; /* the types of the attributes, after those of the parameters */
    for (uint64_t i = 0; typed && i < count && cur_ok(c); i++) {
        uint16_t type = read_type(c, caps);
        if (i < n) {
            values[i].type = type;
            types = *c;
        }
    }
    for (uint64_t i = 0; i < count && cur_ok(c); i++) {
        struct statement_value attribute = {}, *value = i < n ? &values[i] : &attribute;
        if (i >= n) {
            attribute.type = typed ? read_type(&types, caps) : TYPE_NULL;
        }
        value->is_null = nulls[i / 8] >> (i % 8) & 1;
        if (!value->is_null && !value->is_given) {
            read_value(c, value);
        }
    }
}

int statement_values(const struct packet *p, uint32_t caps, struct statement_value *values,
                     size_t n, struct errmsg *em)
{
    struct cur c = packet_body(p);
    cur_skip(&c, 4);
    unsigned flags = cur_u8(&c);
    cur_skip(&c, 4); /* iteration count, always 1 */
    uint64_t count = n;
    if (caps & CAP_QUERY_ATTRIBUTES && (n || flags & FLAG_HAS_COUNT)) {
        count = cur_lenenc(&c);
    }
    if (count < n || count > PARAMETERS_MAX) {
        cur_fail(&c);
    }
    if (count && cur_ok(&c)) {
        statement_read_values(&c, caps, values, n, count);
    }
    return cur_done(&c) ? 0 : command_malformed(em, "COM_STMT_EXECUTE");
}

int statement_long_data(const struct packet *p, uint16_t *parameter, const uint8_t **data,
                        size_t *n, struct errmsg *em)
{
    struct cur c = packet_body(p);
    cur_skip(&c, 4);
    *parameter = cur_u16(&c);
    *data = cur_rest(&c, n);
    return cur_ok(&c) ? 0 : command_malformed(em, "COM_STMT_SEND_LONG_DATA");
}

/* ---- as text ---- */

static void put_quoted_text(struct buf *b, const uint8_t *data, size_t n)
{
    buf_u8(b, '\'');
    for (size_t i = 0; i < n; i++) {
        if (data[i] == '\'' || data[i] == '\\') {
            buf_u8(b, data[i]);
        }
        buf_u8(b, data[i]);
    }
    buf_u8(b, '\'');
}

void statement_quote(struct buf *b, const char *text)
{
    put_quoted_text(b, (const uint8_t *)text, strlen(text));
}

static void put_integer(struct buf *b, const struct statement_value *v)
{
    struct cur c = cur_of(v->data, v->n);
    uint64_t n = cur_le(&c, v->n);
    uint64_t sign = (uint64_t)1 << (v->n * 8 - 1);
    if (v->type & TYPE_UNSIGNED || !(n & sign)) {
        buf_printf(b, "%llu", (unsigned long long)n);
    } else {
        buf_printf(b, "-%llu", (unsigned long long)(sign - (n & (sign - 1))));
    }
}

/* Prints the number as a quoted text, because our SQL does not know exponents such as 1e20. */
static void put_real(struct buf *b, const struct statement_value *v)
{
    float single;
    double value;
    if (v->n == sizeof single) {
        memcpy(&single, v->data, sizeof single);
        buf_printf(b, "'%.9g'", (double)single);
    } else {
        memcpy(&value, v->data, sizeof value);
        buf_printf(b, "'%.17g'", value);
    }
}

/* Reads a part of a date or time. Parts that are 0 may be missing at the end. */
static unsigned long next_part(struct cur *c, size_t width)
{
    return cur_left(c) ? (unsigned long)cur_le(c, width) : 0;
}

/* Writes a date or time as text. A date is year:2 month day [hour minute second [microseconds:4]];
 * a time is sign days:4 hour minute second [microseconds:4]. */
static void put_time(struct buf *b, const struct statement_value *v)
{
    struct cur c = cur_of(v->data, v->n);
    unsigned type = v->type & 0xff;
    unsigned long hours = 0;
    buf_str(b, "'");
    if (type == TYPE_TIME) {
        buf_str(b, next_part(&c, 1) ? "-" : "");
        hours = next_part(&c, 4) * 24;
    } else {
        unsigned long year = next_part(&c, 2), month = next_part(&c, 1);
        buf_printf(b, "%04lu-%02lu-%02lu", year, month, next_part(&c, 1));
    }
    if (cur_left(&c) || type != TYPE_DATE) {
        hours += next_part(&c, 1);
        unsigned long minutes = next_part(&c, 1);
        buf_printf(b, "%s%02lu:%02lu:%02lu", type == TYPE_TIME ? "" : " ", hours, minutes,
                   next_part(&c, 1));
    }
    if (cur_left(&c)) {
        buf_printf(b, ".%06lu", next_part(&c, 4));
    }
    buf_str(b, "'");
}

void statement_value_put(struct buf *b, const struct statement_value *v)
{
    if (v->is_null) {
        buf_str(b, "NULL");
        return;
    }
    if (v->is_given) { /* a value from COM_STMT_SEND_LONG_DATA has any length, whatever its type */
        put_quoted_text(b, v->data, v->n);
        return;
    }
    switch (v->type & 0xff) {
    case TYPE_NULL: buf_str(b, "NULL"); break;
    case TYPE_TINY:
    case TYPE_SHORT:
    case TYPE_YEAR:
    case TYPE_LONG:
    case TYPE_INT24:
    case TYPE_LONGLONG: put_integer(b, v); break;
    case TYPE_FLOAT:
    case TYPE_DOUBLE: put_real(b, v); break;
    case TYPE_DATE:
    case TYPE_DATETIME:
    case TYPE_TIMESTAMP:
    case TYPE_TIME: put_time(b, v); break;
    default: put_quoted_text(b, v->data, v->n); break;
    }
}

/* ---- the answer ---- */

int put_prepared(struct wire *w, uint32_t caps, uint32_t id, size_t n)
{
    static const struct column parameter = COLUMN_TEXT("?", 0);
    struct buf *b = wire_begin(w);
    buf_u8(b, 0);
    buf_u32(b, id);
    buf_u16(b, 0); /* number of columns */
    buf_u16(b, (uint16_t)n);
    buf_zero(b, 3); /* filler, warnings */
    int rv = wire_end(w);
    for (size_t i = 0; i < n; i++) {
        rv = put_column(w, &parameter);
    }
    return n && !(caps & CAP_DEPRECATE_EOF) ? put_eof(w, STATUS_AUTOCOMMIT, 0) : rv;
}
