/* rng.h: the random numbers of the simulator. One seed gives any number of independent streams. So
 * the numbers that one node gets never depend on what another one draws. Not for secrets. */
#ifndef HOLDFAST_SIM_RNG_H
#define HOLDFAST_SIM_RNG_H

#include "protocol/base/time.h"

#include <stddef.h>
#include <stdint.h>

struct rng {
    uint64_t s[4];
};

void rng_init(struct rng *rng, uint64_t seed, uint64_t stream);
uint64_t rng_next(struct rng *rng);
uint64_t rng_below(struct rng *rng, uint64_t n);               /* 0 to n - 1; n > 0 */
uint64_t rng_between(struct rng *rng, uint64_t a, uint64_t b); /* both ends included */
struct duration rng_duration(struct rng *rng, struct duration a, struct duration b); /* likewise */
struct duration rng_duration_below(struct rng *rng, struct duration limit);
bool rng_chance(struct rng *rng, unsigned percent);
void rng_bytes(struct rng *rng, void *data, size_t n);

#endif
