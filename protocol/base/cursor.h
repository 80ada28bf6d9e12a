/* cursor.h: reads fields from bytes that came from a peer or a file, and never past their end.
 *
 * The error is sticky. A read past the end sets `bad` and returns zeros or an empty range, and so
 * do all later reads. So a parser reads its fields without checking each of them, and asks once at
 * the end: cur_ok (nothing was missing) or cur_done (nothing was missing, and nothing is left). The
 * cursor does not own the bytes. */
#ifndef HOLDFAST_CURSOR_H
#define HOLDFAST_CURSOR_H

#include <stddef.h>
#include <stdint.h>

/* These read a little-endian integer. The caller has checked that all its bytes exist. */
static inline uint16_t le_u16(const uint8_t *p)
{
    return (uint16_t)(p[0] | p[1] << 8);
}

static inline uint32_t le_u32(const uint8_t *p)
{
    return p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24;
}

static inline uint64_t le_u64(const uint8_t *p)
{
    return le_u32(p) | (uint64_t)le_u32(p + 4) << 32;
}

struct cur {
    const uint8_t *p;
    const uint8_t *end;
    bool bad;
};

static inline struct cur cur_of(const void *data, size_t n)
{
    static const uint8_t nothing[1];
    const uint8_t *p = data ? data : nothing;
    return (struct cur){.p = p, .end = p + (data ? n : 0)};
}

static inline size_t cur_left(const struct cur *c)
{
    return c->bad ? 0 : (size_t)(c->end - c->p);
}

static inline bool cur_ok(const struct cur *c)
{
    return !c->bad;
}

static inline bool cur_done(const struct cur *c)
{
    return !c->bad && c->p == c->end;
}

void cur_fail(struct cur *c); /* sets `bad`, for a caller that has read an invalid value */

/* Returns a pointer to the next n bytes. Returns NULL if there are fewer, or if the cursor was bad
 * already, but never just because n is 0. */
static inline const uint8_t *cur_bytes(struct cur *c, uint64_t n)
{
    if (c->bad || n > (uint64_t)(c->end - c->p)) {
        c->bad = true;
        return nullptr;
    }
    const uint8_t *p = c->p;
    c->p += n;
    return p;
}

static inline uint8_t cur_u8(struct cur *c)
{
    const uint8_t *p = cur_bytes(c, 1);
    return p ? *p : 0;
}

static inline uint16_t cur_u16(struct cur *c)
{
    const uint8_t *p = cur_bytes(c, 2);
    return p ? le_u16(p) : 0;
}

static inline uint32_t cur_u32(struct cur *c)
{
    const uint8_t *p = cur_bytes(c, 4);
    return p ? le_u32(p) : 0;
}

static inline uint64_t cur_u64(struct cur *c)
{
    const uint8_t *p = cur_bytes(c, 8);
    return p ? le_u64(p) : 0;
}

uint32_t cur_u24(struct cur *c);
uint64_t cur_le(struct cur *c, size_t width); /* `width` is 1 to 8 bytes */
/* Reads a length-encoded integer. The code for SQL NULL (0xfb) makes the cursor bad. */
uint64_t cur_lenenc(struct cur *c);
/* Returns the next byte without skipping it. At the end, returns 0 and does not set `bad`. */
uint8_t cur_peek_u8(const struct cur *c);

static inline void cur_skip(struct cur *c, uint64_t n)
{
    (void)cur_bytes(c, n);
}

void cur_copy(struct cur *c, void *to, size_t n); /* writes zeros if fewer bytes are left */

/* Returns all bytes that are left, and skips them. */
static inline const uint8_t *cur_rest(struct cur *c, size_t *n)
{
    *n = cur_left(c);
    return cur_bytes(c, *n);
}

/* Skips n bytes and returns a cursor over them. If there are fewer, both cursors are bad. */
static inline struct cur cur_sub(struct cur *c, uint64_t n)
{
    const uint8_t *p = cur_bytes(c, n);
    struct cur sub = cur_of(p, p ? (size_t)n : 0);
    sub.bad = !p;
    return sub;
}

/* Reads text up to a NUL and skips the NUL. *n is the length without the NUL. Without a NUL the
 * cursor becomes bad. */
const char *cur_str_nul(struct cur *c, size_t *n);

/* A length-encoded string. */
const uint8_t *cur_lenenc_bytes(struct cur *c, size_t *n);

/* Copies n bytes of text into a C string of `size` bytes. The cursor becomes bad if the text does
 * not fit or contains a NUL. */
void cur_text(struct cur *c, uint64_t n, char *to, size_t size);

/* Copies a text from a peer as a C string, as far as it fits. Question marks replace control
 * characters, which must not appear in a log or an error text; with `ascii`, also all characters
 * that are not ASCII. */
void text_copy(char *to, size_t size, const void *text, size_t n, bool ascii);

/* The value of a hexadecimal digit in upper or lower case; -1 if it is something else. */
int hex_digit(uint8_t c);
/* False: the text is not exactly 2 * n hexadecimal digits. */
[[nodiscard]] bool hex_read(const char *text, uint8_t *bytes, size_t n);
void hex_write(char *text, const uint8_t *bytes, size_t n); /* 2 * n digits and a NUL */

#endif
