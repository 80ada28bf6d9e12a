/* buf.h: a byte buffer that grows up to a given maximum.
 *
 * Errors are sticky. If an append would exceed the maximum (E_TOOBIG) or runs out of memory
 * (E_NOMEM), it sets `err`, and later appends do nothing. So a message can be built without
 * checking each field; one check at the end is enough. Integers are little endian, as in MySQL's
 * protocol and in all of our files. The caller owns the struct and uses it on one thread at a
 * time. */
#ifndef HOLDFAST_BUF_H
#define HOLDFAST_BUF_H

#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

struct buf {
    uint8_t *data;
    size_t len;
    size_t cap;
    size_t max;
    int err;
    bool secret; /* holds a secret: when the buffer grows, its old memory is wiped */
};

/* A range of bytes. The span does not own them. */
struct span {
    const uint8_t *data;
    size_t len;
};
constexpr int SPANS_MAX = 128; /* the largest number of spans in one write to a stream */

void buf_init(struct buf *b, size_t max);
void buf_free(struct buf *b); /* afterwards the buffer is as after buf_init */
/* Declares a buffer that is freed at the end of its block, however the block is left. */
#define LOCAL_BUF(name, max_) __attribute__((cleanup(buf_free))) struct buf name = {.max = (max_)}
/* Overwrites the content, which may be a secret such as a password, and then frees it. */
void buf_wipe(struct buf *b);
/* As LOCAL_BUF, but the end of the block calls buf_wipe. */
#define LOCAL_SECRET(name, max_) \
    __attribute__((cleanup(buf_wipe))) struct buf name = {.max = (max_), .secret = true}
void buf_trim(struct buf *b);  /* frees the memory of a buffer that is large and empty */
void buf_reset(struct buf *b); /* empties the buffer and clears err; keeps the memory */
/* Frees the old content of `to` and moves that of `from` there, with its maximum and its error.
 * Afterwards `from` is empty and has its old maximum. */
void buf_move(struct buf *to, struct buf *from);

/* Makes room for n more bytes and returns the place to write them to. Does not change len: the
 * caller adds the number of bytes that it has written. On error returns NULL and sets err. */
uint8_t *buf_reserve(struct buf *b, size_t n);

/* Adds n bytes to the content and returns a pointer to them, because the caller must fill them in.
 * Returns NULL on error. */
uint8_t *buf_extend(struct buf *b, size_t n);

void buf_bytes(struct buf *b, const void *data, size_t n);
void buf_zero(struct buf *b, size_t n);
void buf_str(struct buf *b, const char *s);     /* without the NUL */
void buf_str_nul(struct buf *b, const char *s); /* with the NUL */
void buf_printf(struct buf *b, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void buf_vprintf(struct buf *b, const char *fmt, va_list ap) __attribute__((format(printf, 2, 0)));
/* In a function whose last parameters are (fmt, ...): appends the formatted text. */
#define BUF_FORMAT(b, fmt) \
    do { \
        va_list ap_; \
        va_start(ap_, fmt); \
        buf_vprintf(b, fmt, ap_); \
        va_end(ap_); \
    } while (0)
void buf_u8(struct buf *b, uint8_t v);
void buf_u16(struct buf *b, uint16_t v);
void buf_u24(struct buf *b, uint32_t v);
void buf_u32(struct buf *b, uint32_t v);
void buf_u48(struct buf *b, uint64_t v);
void buf_u64(struct buf *b, uint64_t v);
/* MySQL's length-encoded integer */
void buf_lenenc(struct buf *b, uint64_t v);
void buf_lenenc_bytes(struct buf *b, const void *data, size_t n); /* a length-encoded string */
void buf_lenenc_str(struct buf *b, const char *s);

/* Overwrites the integer at offset `at`. If the content ends before the end of that integer, err
 * becomes E_INVALID. */
void buf_put_u8(struct buf *b, size_t at, uint8_t v);
void buf_put_u32(struct buf *b, size_t at, uint32_t v);
void buf_put_u64(struct buf *b, size_t at, uint64_t v);

/* Writes an integer of `width` bytes (1 to 8) to memory. Returns the place after it. */
uint8_t *le_put(uint8_t *to, uint64_t v, size_t width);

/* Removes the first n bytes (n <= len). */
void buf_consume(struct buf *b, size_t n);

/* The content as a C string; "" if the buffer is empty or has an error. The NUL does not count in
 * len. */
const char *buf_cstr(struct buf *b);

#endif
