/* pull_sim.h: makes the files that `holdfast archive pull` would put into a node's cache
 * (storage/cache.h), from the history of a simulated source. */
#ifndef HOLDFAST_SIM_PULL_SIM_H
#define HOLDFAST_SIM_PULL_SIM_H

#include "storage/cache.h"
#include "tests/sim/history.h"

/* Appends block `block` of the requested file, or its index, with the checksum. */
void pull_sim_block(struct history *h, const struct cache_request *request, uint32_t block,
                    struct buf *out);

#endif
