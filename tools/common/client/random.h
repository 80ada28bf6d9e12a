/* random.h: random numbers for secrets. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_RANDOM_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_RANDOM_H

#include "protocol/base/cursor.h"
#include "tools/common/client/report.h"

#include <sys/random.h>

constexpr int RANDOM_BYTES_MAX = 32;

/* Writes n random bytes as hexadecimal digits, and a NUL. Returns an enum outcome. */
[[nodiscard]] static inline int random_hex(char *text, size_t n)
{
    uint8_t bytes[RANDOM_BYTES_MAX];
    if (n > sizeof bytes || getrandom(bytes, n, 0) != (ssize_t)n) {
        return report_error(ERROR_system_error, "no random numbers are available");
    }
    hex_write(text, bytes, n);
    return OUTCOME_OK;
}

#endif
