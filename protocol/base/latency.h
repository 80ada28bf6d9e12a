/* latency.h: counts durations in buckets, to estimate the median and the 99th percentile. Each
 * power of two has eight buckets, so an estimate differs from the real value by at most a
 * sixteenth, for durations from a microsecond to an hour. Adding a duration costs little more than
 * a shift.
 *
 * The caller owns the struct. Set it to zeros before the first use. Do not share it between
 * threads. */
#ifndef HOLDFAST_BASE_LATENCY_H
#define HOLDFAST_BASE_LATENCY_H

#include "protocol/base/time.h"

#include <stdint.h>

constexpr int LATENCY_BUCKETS = 264;

struct latency {
    uint64_t count;
    struct duration sum;
    uint64_t buckets[LATENCY_BUCKETS];
};

void latency_add(struct latency *latency, struct duration duration);
/* An estimate. Example: for per_mille = 990, 99 % of the durations were at most that long. 0 if
 * nothing was counted. */
struct duration latency_quantile(const struct latency *latency, unsigned per_mille);
/* The exact number of durations that were shorter than 2^power * 128 ns. */
uint64_t latency_below(const struct latency *latency, unsigned power);

#endif
