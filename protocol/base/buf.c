/* buf.c: the bounded buffer. It grows by doubling, and never beyond its maximum. See buf.h for the
 * sticky error. */
#include "protocol/base/buf.h"

#include "protocol/base/check.h"
#include "protocol/base/err.h"

#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int BUF_FIRST = 256;      /* capacity after a small first append, in bytes */
constexpr int BUF_LARGE = 32 << 10; /* buf_trim keeps up to this capacity */

void buf_init(struct buf *b, size_t max)
{
    *b = (struct buf){.max = max};
}

void buf_free(struct buf *b)
{
    free(b->data);
    buf_init(b, b->max);
}

void buf_wipe(struct buf *b)
{
    if (b->data) {
        explicit_bzero(b->data, b->cap);
    }
    buf_free(b);
}

void buf_trim(struct buf *b)
{
    if (!b->len && !b->err && !b->secret && b->cap > BUF_LARGE) {
        buf_free(b);
    }
}

void buf_reset(struct buf *b)
{
    b->len = 0;
    b->err = 0;
}

void buf_move(struct buf *to, struct buf *from)
{
    size_t max = from->max;
    free(to->data);
    *to = *from;
    buf_init(from, max);
}

/* It is not inlined, so that the usual case below needs no stack frame. */
__attribute__((noinline)) static uint8_t *buf_make_room(struct buf *b, size_t n)
{
    if (b->err) {
        return nullptr;
    }
    size_t need;
    /* SIZE_MAX would leave no room for the NUL below. */
    if (ckd_add(&need, b->len, n) || need > b->max || need == SIZE_MAX) {
        b->err = E_TOOBIG;
        return nullptr;
    }
    if (need > b->cap || !b->data) {
        size_t cap = b->cap ? b->cap : BUF_FIRST;
        while (cap < need) {
            cap = cap > SIZE_MAX / 2 ? need : cap * 2;
        }
        if (cap > b->max) {
            cap = b->max;
        }
        /* one byte more, for the NUL of buf_cstr */
        uint8_t *data = b->secret ? malloc(cap + 1) : realloc(b->data, cap + 1);
        if (!data) {
            b->err = E_NOMEM;
            return nullptr;
        }
        if (b->secret && b->data) { /* realloc would leave a copy in freed memory */
            memcpy(data, b->data, b->len);
            explicit_bzero(b->data, b->cap);
            free(b->data);
        }
        b->data = data;
        b->cap = cap;
    }
    return b->data + b->len;
}

uint8_t *buf_reserve(struct buf *b, size_t n)
{
    bool fits = b->data && !b->err && b->cap <= b->max && n <= b->cap - b->len;
    return fits ? b->data + b->len : buf_make_room(b, n);
}

uint8_t *buf_extend(struct buf *b, size_t n)
{
    uint8_t *p = buf_reserve(b, n);
    if (p) {
        b->len += n;
    }
    return p;
}

void buf_bytes(struct buf *b, const void *data, size_t n)
{
    uint8_t *p = buf_extend(b, n);
    if (p && n) {
        memcpy(p, data, n);
    }
}

void buf_zero(struct buf *b, size_t n)
{
    uint8_t *p = buf_extend(b, n);
    if (p) {
        memset(p, 0, n);
    }
}

void buf_str(struct buf *b, const char *s)
{
    buf_bytes(b, s, strlen(s));
}

void buf_str_nul(struct buf *b, const char *s)
{
    buf_bytes(b, s, strlen(s) + 1);
}

void buf_vprintf(struct buf *b, const char *fmt, va_list ap)
{
    va_list again;
    va_copy(again, ap);
    int n = vsnprintf(nullptr, 0, fmt, again);
    va_end(again);
    if (n < 0) {
        b->err = E_INVALID;
        return;
    }
    /* buf_reserve always leaves room for the NUL of vsnprintf */
    uint8_t *p = buf_extend(b, (size_t)n);
    if (p) {
        vsnprintf((char *)p, (size_t)n + 1, fmt, ap);
    }
}

void buf_printf(struct buf *b, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    buf_vprintf(b, fmt, ap);
    va_end(ap);
}

uint8_t *le_put(uint8_t *to, uint64_t v, size_t width)
{
    for (size_t i = 0; i < width; i++) {
        *to++ = (uint8_t)(v >> (8 * i));
    }
    return to;
}

static void append_le(struct buf *b, uint64_t v, size_t width)
{
    uint8_t *p = buf_extend(b, width);
    if (p) {
        le_put(p, v, width);
    }
}

/* Defines one of the functions buf_u8 to buf_u64. */
#define BUF_INTEGER(name, type, width) \
    void name(struct buf *b, type v) \
    { \
        append_le(b, v, width); \
    }
BUF_INTEGER(buf_u8, uint8_t, 1)
BUF_INTEGER(buf_u16, uint16_t, 2)
BUF_INTEGER(buf_u24, uint32_t, 3)
BUF_INTEGER(buf_u32, uint32_t, 4)
BUF_INTEGER(buf_u48, uint64_t, 6)
BUF_INTEGER(buf_u64, uint64_t, 8)

void buf_lenenc(struct buf *b, uint64_t v)
{
    if (v < 251) {
        buf_u8(b, (uint8_t)v);
    } else if (v <= UINT16_MAX) {
        buf_u8(b, 0xfc);
        buf_u16(b, (uint16_t)v);
    } else if (v <= 0xffffff) {
        buf_u8(b, 0xfd);
        buf_u24(b, (uint32_t)v);
    } else {
        buf_u8(b, 0xfe);
        buf_u64(b, v);
    }
}

void buf_lenenc_bytes(struct buf *b, const void *data, size_t n)
{
    buf_lenenc(b, n);
    buf_bytes(b, data, n);
}

void buf_lenenc_str(struct buf *b, const char *s)
{
    buf_lenenc_bytes(b, s, strlen(s));
}

static void overwrite_le(struct buf *b, size_t at, uint64_t v, size_t width)
{
    if (b->err) {
        return;
    }
    if (at > b->len || width > b->len - at) {
        b->err = E_INVALID;
        return;
    }
    le_put(b->data + at, v, width);
}

void buf_put_u8(struct buf *b, size_t at, uint8_t v)
{
    overwrite_le(b, at, v, 1);
}

void buf_put_u32(struct buf *b, size_t at, uint32_t v)
{
    overwrite_le(b, at, v, 4);
}

void buf_put_u64(struct buf *b, size_t at, uint64_t v)
{
    overwrite_le(b, at, v, 8);
}

void buf_consume(struct buf *b, size_t n)
{
    CHECK(n <= b->len);
    if (n) {
        memmove(b->data, b->data + n, b->len - n);
        b->len -= n;
    }
}

const char *buf_cstr(struct buf *b)
{
    if (!b->data || b->err) {
        return "";
    }
    b->data[b->len] = 0;
    return (const char *)b->data;
}
