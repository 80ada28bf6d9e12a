/* recent.c: keeps the last few measurements of a duration, so that outliers can be ignored. */
#include "protocol/base/recent.h"

#include <stddef.h>

static size_t recent_size(const struct recent *r)
{
    return r->count < RECENT_MAX ? (size_t)r->count : RECENT_MAX;
}

/* The value that would be at this place if the values were sorted. */
static uint64_t recent_at_rank(const struct recent *r, size_t rank)
{
    uint64_t sorted[RECENT_MAX] = {};
    for (size_t i = 0; i < recent_size(r); i++) {
        size_t at = i;
        for (; at && sorted[at - 1] > r->values[i]; at--) {
            sorted[at] = sorted[at - 1];
        }
        sorted[at] = r->values[i];
    }
    return sorted[rank];
}

void recent_add(struct recent *r, uint64_t value)
{
    r->values[r->count++ % RECENT_MAX] = value;
}

uint64_t recent_last(const struct recent *r)
{
    return r->count ? r->values[(r->count - 1) % RECENT_MAX] : 0;
}

uint64_t recent_least(const struct recent *r)
{
    return recent_at_rank(r, 0);
}

uint64_t recent_median(const struct recent *r)
{
    return recent_at_rank(r, r->count ? (recent_size(r) - 1) / 2 : 0);
}
