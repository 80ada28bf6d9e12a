/* deflated.c: decompresses MariaDB's zlib-compressed events and column values.
 *
 * One byte of flags comes first, then the unpacked length with its most significant byte first,
 * then zlib's data. */
#include "protocol/binlog/deflated.h"

#include "protocol/base/check.h"

#define ZLIB_CONST
#include <zlib.h>

constexpr int METHOD_BITS = 0xf0;
constexpr int METHOD_ZLIB = 0x80;
constexpr int WITHOUT_WRAPPER = 0x08; /* zlib's header and checksum are left out */
constexpr int LENGTH_SIZE_BITS = 0x07;
constexpr int RATIO_MAX = 1032; /* zlib cannot compress better */

int deflated_unpack(struct cur packed, struct buf *out, struct errmsg *em)
{
    uint8_t flags = cur_u8(&packed);
    uint64_t length = 0;
    size_t n;
    for (unsigned i = 0; i < (flags & LENGTH_SIZE_BITS); i++) {
        length = length << 8 | cur_u8(&packed);
    }
    const uint8_t *data = cur_rest(&packed, &n);
    if (!cur_ok(&packed) || (flags & METHOD_BITS) != METHOD_ZLIB || n > UINT32_MAX ||
        length >= UINT32_MAX || length / RATIO_MAX > n) {
        return err_set(em, E_MALFORMED, "compressed data has an invalid header");
    }
    uint8_t none, *to = length ? buf_reserve(out, length) : &none;
    if (!to) {
        return err_set(em, E_TOOBIG, "compressed data is too large: %llu bytes",
                       (unsigned long long)length);
    }
    z_stream z = {.next_in = data, .avail_in = (uInt)n, .next_out = to, .avail_out = (uInt)length};
    CHECK(inflateInit2(&z, flags & WITHOUT_WRAPPER ? -MAX_WBITS : MAX_WBITS) == Z_OK);
    bool is_whole = inflate(&z, Z_FINISH) == Z_STREAM_END && !z.avail_out && !z.avail_in;
    inflateEnd(&z);
    if (!is_whole) {
        return err_set(em, E_MALFORMED, "compressed data is damaged");
    }
    out->len += length;
    return 0;
}
