/* crc.c: both checksums are computed by ISA-L, which uses special instructions of the processor.
 * CRC32C is defined with all bits inverted at the start and at the end. ISA-L leaves that to the
 * caller, so crc32c_of does it. */
#include "protocol/base/crc.h"

#include <isa-l/crc.h>

/* max bytes of one call of crc32_iscsi, which takes the length as int */
constexpr int PART = 1 << 30;

uint32_t crc32_of(uint32_t seed, const void *data, size_t n)
{
    return crc32_gzip_refl(seed, data, n);
}

uint32_t crc32c_of(uint32_t seed, const void *data, size_t n)
{
    uint8_t *p = (uint8_t *)(uintptr_t)data; /* ISA-L takes a non-const pointer, but only reads */
    uint32_t crc = ~seed;
    for (; n > PART; n -= PART, p += PART) {
        crc = crc32_iscsi(p, PART, crc);
    }
    return ~crc32_iscsi(p, (int)n, crc);
}
