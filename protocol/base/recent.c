/* recent.c: keeps the last few measurements of a duration, so that outliers can be ignored. */
#include "protocol/base/recent.h"

#include <stddef.h>

static size_t recent_size(const struct recent *r)
{
    return r->count < RECENT_MAX ? (size_t)r->count : RECENT_MAX;
}

/* The value that would be at this place if the values were sorted. */
static struct duration recent_at_rank(const struct recent *r, size_t rank)
{
    struct duration sorted[RECENT_MAX] = {};
    for (size_t i = 0; i < recent_size(r); i++) {
        size_t at = i;
        for (; at && time_gt(sorted[at - 1], r->values[i]); at--) {
            sorted[at] = sorted[at - 1];
        }
        sorted[at] = r->values[i];
    }
    return sorted[rank];
}

void recent_add(struct recent *r, struct duration value)
{
    r->values[r->count++ % RECENT_MAX] = value;
}

struct duration recent_last(const struct recent *r)
{
    return r->count ? r->values[(r->count - 1) % RECENT_MAX] : DURATION_ZERO;
}

struct duration recent_least(const struct recent *r)
{
    return recent_at_rank(r, 0);
}

struct duration recent_median(const struct recent *r)
{
    return recent_at_rank(r, r->count ? (recent_size(r) - 1) / 2 : 0);
}
