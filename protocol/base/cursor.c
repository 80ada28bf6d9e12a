/* cursor.c: the checked cursor. All comparisons have the form "wanted > left", never "position +
 * wanted > end", because the sum could overflow. */
#include "protocol/base/cursor.h"

#include "protocol/base/check.h"

#include <string.h>

void cur_fail(struct cur *c)
{
    c->bad = true;
}

uint64_t cur_le(struct cur *c, size_t width)
{
    CHECK(width >= 1 && width <= 8);
    const uint8_t *p = cur_bytes(c, width);
    uint64_t v = 0;
    if (p) {
        for (size_t i = width; i > 0; i--) {
            v = v << 8 | p[i - 1];
        }
    }
    return v;
}

uint32_t cur_u24(struct cur *c)
{
    return (uint32_t)cur_le(c, 3);
}

uint64_t cur_lenenc(struct cur *c)
{
    uint8_t first = cur_u8(c);
    switch (first) {
    case 0xfc: return cur_u16(c);
    case 0xfd: return cur_u24(c);
    case 0xfe: return cur_u64(c);
    case 0xfb:
    case 0xff: c->bad = true; return 0;
    default: return first;
    }
}

uint8_t cur_peek_u8(const struct cur *c)
{
    return cur_left(c) ? *c->p : 0;
}

void cur_copy(struct cur *c, void *to, size_t n)
{
    const uint8_t *p = cur_bytes(c, n);
    if (!p) {
        memset(to, 0, n);
    } else if (n) {
        memcpy(to, p, n);
    }
}

const char *cur_str_nul(struct cur *c, size_t *n)
{
    const uint8_t *nul = c->bad || c->p == c->end ? nullptr
                                                  : memchr(c->p, 0, (size_t)(c->end - c->p));
    *n = 0;
    if (!nul) {
        c->bad = true;
        return nullptr;
    }
    const char *text = (const char *)c->p;
    *n = (size_t)(nul - c->p);
    c->p = nul + 1;
    return text;
}

const uint8_t *cur_lenenc_bytes(struct cur *c, size_t *n)
{
    uint64_t len = cur_lenenc(c);
    const uint8_t *p = cur_bytes(c, len);
    *n = p ? (size_t)len : 0;
    return p;
}

void cur_text(struct cur *c, uint64_t n, char *to, size_t size)
{
    CHECK(size > 0);
    to[0] = 0;
    const uint8_t *p = cur_bytes(c, n);
    if (!p) {
        return;
    }
    if (n >= size || memchr(p, 0, (size_t)n)) {
        c->bad = true;
        return;
    }
    memcpy(to, p, (size_t)n);
    to[n] = 0;
}

void text_copy(char *to, size_t size, const void *text, size_t n, bool ascii)
{
    const uint8_t *from = text;
    size_t len = n < size - 1 ? n : size - 1;
    for (size_t i = 0; i < len; i++) {
        bool keep = from[i] >= ' ' && from[i] != 0x7f && !(ascii && from[i] > 0x7f);
        to[i] = keep ? (char)from[i] : '?';
    }
    to[len] = 0;
}

int hex_digit(uint8_t c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    c |= 0x20; /* lower case */
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

bool hex_read(const char *text, uint8_t *bytes, size_t n)
{
    for (size_t i = 0; i < 2 * n; i++) {
        int digit = hex_digit((uint8_t)text[i]);
        if (digit < 0) {
            return false;
        }
        bytes[i / 2] = (uint8_t)(i % 2 ? bytes[i / 2] | digit : digit << 4);
    }
    return !text[2 * n];
}

void hex_write(char *text, const uint8_t *bytes, size_t n)
{
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < n; i++) {
        text[2 * i] = digits[bytes[i] >> 4];
        text[2 * i + 1] = digits[bytes[i] & 15];
    }
    text[2 * n] = 0;
}
