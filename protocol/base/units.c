/* units.c: reads a number with at most one letter after it, and prints sizes. A size may have its
 * letter in either case. A time must have it in lower case, because "1M" could mean a month. */
#include "protocol/base/units.h"

#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int DIGITS_MAX = 18; /* any such number fits in 63 bits */

/* `factors` has one element for each of the `letters`. */
[[nodiscard]] static bool units_parse(const char *text, const char *letters,
                                      const uint64_t *factors, uint64_t *result)
{
    size_t digits = strspn(text, "0123456789");
    const char *letter = text[digits] ? strchr(letters, text[digits]) : nullptr;
    if (digits == 0 || digits > DIGITS_MAX || text[digits + (letter != nullptr)]) {
        return false;
    }
    uint64_t number = strtoull(text, nullptr, 10), factor = letter ? factors[letter - letters] : 1;
    int64_t product;
    if (ckd_mul(&product, number, factor)) {
        return false;
    }
    *result = (uint64_t)product;
    return true;
}

bool units_parse_number(const char *text, uint64_t *number)
{
    static const uint64_t unused[] = {1};
    return units_parse(text, "", unused, number);
}

bool units_parse_size(const char *text, uint64_t *bytes)
{
    static const uint64_t factors[] = {1ull << 10, 1ull << 20, 1ull << 30, 1ull << 40,
                                       1ull << 10, 1ull << 20, 1ull << 30, 1ull << 40};
    return units_parse(text, "KMGTkmgt", factors, bytes);
}

bool units_parse_duration(const char *text, uint64_t *seconds)
{
    static const uint64_t factors[] = {1, 60, 3600, 86400};
    return units_parse(text, "smhd", factors, seconds);
}

struct size_text units_size_text(uint64_t bytes)
{
    static const char letters[] = "KMGT";
    struct size_text size;
    size_t unit = 0;
    if (bytes < 1024) {
        snprintf(size.text, sizeof size.text, "%u byte%s", (unsigned)bytes, bytes == 1 ? "" : "s");
        return size;
    }
    double amount = (double)bytes / 1024;
    /* Anything from 1023.95 up would be printed as "1024.0". */
    for (; amount >= 1023.95 && letters[unit + 1]; unit++) {
        amount /= 1024;
    }
    snprintf(size.text, sizeof size.text, "%.1f %ciB", amount, letters[unit]);
    return size;
}

struct size_text units_duration_text(uint64_t seconds)
{
    static const struct {
        unsigned seconds;
        const char *name;
    } spans[] = {{86400, "days"}, {3600, "h"}, {60, "min"}, {1, "s"}};
    struct size_text t;
    size_t i = 0;
    while (spans[i].seconds > 1 && seconds < 2 * spans[i].seconds) {
        i++;
    }
    snprintf(t.text, sizeof t.text, "%u %s", (unsigned)(seconds / spans[i].seconds), spans[i].name);
    return t;
}
