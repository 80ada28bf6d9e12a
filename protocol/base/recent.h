/* recent.h: the last few measurements of a duration, so that a single outlier cannot affect a
 * decision.
 *
 * The caller owns the struct. Set it to zeros before the first use. */
#ifndef HOLDFAST_BASE_RECENT_H
#define HOLDFAST_BASE_RECENT_H

#include "protocol/base/time.h"

#include <stdint.h>

constexpr int RECENT_MAX = 5;

struct recent {
    struct duration values[RECENT_MAX];
    uint64_t count; /* of all measurements so far */
};

void recent_add(struct recent *recent, struct duration value);
/* These return 0 if nothing was measured. */
struct duration recent_last(const struct recent *recent);
struct duration recent_least(const struct recent *recent);
struct duration recent_median(const struct recent *recent);

#endif
