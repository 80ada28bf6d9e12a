/* result.c: writes the answers of a server.
 *
 * Happy path: packets are built directly in the wire's output, and the wire numbers them. A result
 * set has a column count, the column definitions, an EOF packet, the rows, and another EOF packet.
 * If both sides have CAP_DEPRECATE_EOF, the first EOF packet is left out, and the last one is an OK
 * packet that begins with fe. Failure modes: only a full output, whose error is sticky in the wire.
 * The wrong number of values in a row is our own mistake and fails a CHECK. Reading is in
 * result_read.c. */
#include "protocol/wire/result.h"

#include "protocol/base/check.h"
#include "protocol/wire/wire.h"

#include <stdio.h>
#include <string.h>

/* ---- single packets ---- */

static int put_ok_kind(struct wire *w, uint32_t caps, uint8_t kind, const struct ok_info *info)
{
    struct buf *b = wire_begin(w);
    buf_u8(b, kind);
    buf_lenenc(b, info->affected);
    buf_lenenc(b, info->insert_id);
    buf_u16(b, info->status);
    buf_u16(b, info->warnings);
    if (info->info && caps & CAP_SESSION_TRACK) {
        buf_lenenc_str(b, info->info);
    } else if (info->info) {
        buf_str(b, info->info);
    }
    return wire_end(w);
}

int put_ok(struct wire *w, uint32_t caps)
{
    return put_ok_kind(w, caps, 0x00, &(struct ok_info){.status = STATUS_AUTOCOMMIT});
}

int put_ok_info(struct wire *w, uint32_t caps, const struct ok_info *info)
{
    return put_ok_kind(w, caps, 0x00, info);
}

/* Finds the length to keep, at most `max` bytes, so that no UTF-8 character is cut. */
static size_t cut_text(const char *text, size_t max)
{
    size_t n = strnlen(text, max + 1);
    if (n <= max) {
        return n;
    }
    n = max;
    while (n > 0 && max - n < 4 && ((unsigned char)text[n] & 0xc0) == 0x80) {
        n--;
    }
    return n;
}

/* The SQL state of an error number. */
static const char *sqlstate_of(unsigned code)
{
    static const struct {
        unsigned code;
        const char *state;
    } table[] = {
#define PACKET_ERROR_ROW(name, number, state) {number, state},
        PACKET_ERRORS(PACKET_ERROR_ROW)
#undef PACKET_ERROR_ROW
    };
    for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
        if (table[i].code == code) {
            return table[i].state;
        }
    }
    return "HY000";
}

int put_err_text(struct wire *w, unsigned code, const char *sqlstate, const char *text)
{
    const char *state = sqlstate ? sqlstate : sqlstate_of(code);
    CHECK(strlen(state) == 5 && code <= UINT16_MAX);
    struct buf *b = wire_begin(w);
    buf_u8(b, 0xff);
    buf_u16(b, (uint16_t)code);
    buf_u8(b, '#');
    buf_str(b, state);
    buf_bytes(b, text, cut_text(text, ERR_TEXT_MAX));
    return wire_end(w);
}

int put_err(struct wire *w, unsigned code, const char *sqlstate, const char *fmt, ...)
{
    /* a few bytes more, so that cut_text can see whether it would cut a character */
    char text[ERR_TEXT_MAX + 8];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    return put_err_text(w, code, sqlstate, text);
}

int put_eof(struct wire *w, uint16_t status, uint16_t warnings)
{
    struct buf *b = wire_begin(w);
    buf_u8(b, 0xfe);
    buf_u16(b, warnings);
    buf_u16(b, status);
    return wire_end(w);
}

/* ---- result sets ---- */

static bool is_text(uint8_t type)
{
    return type == TYPE_VAR_STRING || type == TYPE_STRING || type == TYPE_BLOB ||
           type == TYPE_LONG_BLOB;
}

int put_column(struct wire *w, const struct column *col)
{
    uint16_t charset = is_text(col->type) ? CHARSET_UTF8MB4_GENERAL : CHARSET_BINARY;
    struct buf *b = wire_begin(w);
    buf_lenenc_str(b, "def");
    buf_lenenc_str(b, ""); /* schema */
    buf_lenenc_str(b, col->table ? col->table : "");
    buf_lenenc_str(b, col->table ? col->table : "");
    buf_lenenc_str(b, col->name);
    buf_lenenc_str(b, ""); /* original name of the column */
    buf_lenenc(b, 12);     /* bytes of the fixed fields that follow */
    buf_u16(b, col->charset ? col->charset : charset);
    buf_u32(b, col->length);
    buf_u8(b, col->type);
    buf_u16(b, col->flags);
    buf_u8(b, col->decimals);
    buf_zero(b, 2);
    return wire_end(w);
}

void rowset_begin(struct rowset *rs, struct wire *w, uint32_t caps, const struct column *columns,
                  size_t ncols)
{
    CHECK(ncols > 0 && ncols <= RESULT_COLUMNS_MAX);
    *rs = (struct rowset){.w = w, .caps = caps, .ncols = ncols};
    buf_lenenc(wire_begin(w), ncols);
    wire_end(w);
    for (size_t i = 0; i < ncols; i++) {
        put_column(w, &columns[i]);
    }
    if (!(caps & CAP_DEPRECATE_EOF)) {
        put_eof(w, STATUS_AUTOCOMMIT, 0);
    }
}

static void end_row(struct rowset *rs)
{
    if (rs->in_row) {
        CHECK(rs->at == rs->ncols);
        wire_end(rs->w);
        rs->in_row = false;
        rs->nrows++;
    }
}

void rowset_row(struct rowset *rs)
{
    end_row(rs);
    rs->row = wire_begin(rs->w);
    rs->at = 0;
    rs->in_row = true;
    if (rs->binary) {
        buf_u8(rs->row, 0);
        rs->nulls = rs->row->len;
        buf_zero(rs->row, (rs->ncols + 2 + 7) / 8);
    }
}

/* Returns the buffer for the next value. */
static struct buf *next_value(struct rowset *rs)
{
    CHECK(rs->in_row && rs->at < rs->ncols);
    rs->at++;
    return rs->row;
}

void rowset_null(struct rowset *rs)
{
    struct buf *b = next_value(rs);
    if (!rs->binary) {
        buf_u8(b, 0xfb);
    } else if (!b->err) {
        size_t bit = rs->at - 1 + 2; /* the first two bits of the NULL bitmap are not used */
        b->data[rs->nulls + bit / 8] |= (uint8_t)(1u << bit % 8);
    }
}

void rowset_fixed(struct rowset *rs, uint64_t v, size_t width)
{
    uint8_t bytes[8];
    CHECK(rs->binary && width <= sizeof bytes);
    le_put(bytes, v, width);
    buf_bytes(next_value(rs), bytes, width);
}

void rowset_bytes(struct rowset *rs, const void *data, size_t n)
{
    buf_lenenc_bytes(next_value(rs), data, n);
}

int put_end(struct wire *w, uint32_t caps, uint16_t status, uint16_t warnings)
{
    if (caps & CAP_DEPRECATE_EOF) {
        return put_ok_kind(w, caps, 0xfe,
                           &(struct ok_info){.status = status, .warnings = warnings});
    }
    return put_eof(w, status, warnings);
}

int rowset_end_with(struct rowset *rs, uint16_t status, uint16_t warnings)
{
    end_row(rs);
    return put_end(rs->w, rs->caps, status, warnings);
}
