/* rng.c: xoshiro256** (Blackman, Vigna), initialized by splitmix64. */
#include "tests/sim/rng.h"

#include <string.h>

static uint64_t splitmix(uint64_t *x)
{
    uint64_t z = (*x += 0x9e3779b97f4a7c15ull);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ull;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebull;
    return z ^ (z >> 31);
}

void rng_init(struct rng *rng, uint64_t seed, uint64_t stream)
{
    uint64_t x = seed;
    uint64_t mixed = splitmix(&x) ^ (stream * 0xd1342543de82ef95ull);
    for (int i = 0; i < 4; i++) {
        rng->s[i] = splitmix(&mixed);
    }
}

static uint64_t rotl(uint64_t x, int k)
{
    return (x << k) | (x >> (64 - k));
}

uint64_t rng_next(struct rng *rng)
{
    uint64_t *s = rng->s;
    uint64_t result = rotl(s[1] * 5, 7) * 9, t = s[1] << 17;
    s[2] ^= s[0];
    s[3] ^= s[1];
    s[1] ^= s[2];
    s[0] ^= s[3];
    s[2] ^= t;
    s[3] = rotl(s[3], 45);
    return result;
}

uint64_t rng_below(struct rng *rng, uint64_t n)
{
    return rng_next(rng) % n; /* slightly biased, which does not matter in a test */
}

uint64_t rng_between(struct rng *rng, uint64_t a, uint64_t b)
{
    return a + rng_below(rng, b - a + 1);
}

struct duration rng_duration(struct rng *rng, struct duration a, struct duration b)
{
    return NANOSECONDS(rng_between(rng, duration_ns(a), duration_ns(b)));
}

struct duration rng_duration_below(struct rng *rng, struct duration limit)
{
    return NANOSECONDS(rng_below(rng, duration_ns(limit)));
}

bool rng_chance(struct rng *rng, unsigned percent)
{
    return rng_below(rng, 100) < percent;
}

void rng_bytes(struct rng *rng, void *data, size_t n)
{
    uint8_t *p = data;
    while (n > 0) {
        uint64_t v = rng_next(rng);
        size_t k = n < sizeof v ? n : sizeof v;
        memcpy(p, &v, k);
        p += k;
        n -= k;
    }
}
