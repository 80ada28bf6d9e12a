/* latency.c: counts durations in buckets, to estimate the median and the 99th percentile.
 *
 * A duration is first rounded down to units of 128 ns. The first eight buckets are for 0 to 7
 * units. After them, each power of two has eight buckets: 8 to 15 units, 16 to 31, and so on. The
 * last bucket also counts everything longer. */
#include "protocol/base/latency.h"

#include <stddef.h>

/* Durations are counted in units of 2^UNIT_BITS ns. Each power of two has STEPS buckets. */
constexpr int UNIT_BITS = 7;
constexpr int STEP_BITS = 3;
constexpr int STEPS = 1 << STEP_BITS;

static size_t bucket_of(uint64_t ns)
{
    uint64_t v = ns >> UNIT_BITS;
    if (v < STEPS) {
        return (size_t)v;
    }
    unsigned power = 63u - (unsigned)__builtin_clzll(v);
    size_t bucket = ((size_t)(power - STEP_BITS) + 1) * STEPS +
                    ((v >> (power - STEP_BITS)) & (STEPS - 1));
    return bucket < LATENCY_BUCKETS ? bucket : LATENCY_BUCKETS - 1;
}

/* The middle of the bucket, in nanoseconds. */
static uint64_t bucket_middle(size_t bucket)
{
    if (bucket < STEPS) {
        return ((uint64_t)bucket << UNIT_BITS) + (1u << UNIT_BITS) / 2;
    }
    unsigned shift = (unsigned)(bucket / STEPS) - 1 + UNIT_BITS;
    return ((uint64_t)(STEPS + bucket % STEPS) << shift) + (1ull << shift) / 2;
}

void latency_add(struct latency *l, struct duration ns)
{
    l->count++;
    l->sum = time_add(l->sum, ns);
    l->buckets[bucket_of(duration_ns(ns))]++;
}

uint64_t latency_below(const struct latency *l, unsigned power)
{
    uint64_t n = 0;
    size_t end = bucket_of(1ull << (power + UNIT_BITS));
    for (size_t i = 0; i < end; i++) {
        n += l->buckets[i];
    }
    return n;
}

struct duration latency_quantile(const struct latency *l, unsigned per_mille)
{
    uint64_t wanted = (l->count * per_mille + 999) / 1000, seen = 0;
    for (size_t i = 0; i < LATENCY_BUCKETS && l->count; i++) {
        seen += l->buckets[i];
        if (seen >= wanted && seen) {
            return NANOSECONDS(bucket_middle(i));
        }
    }
    return DURATION_ZERO;
}
