/* lag.h: how far a replica is behind the end of the log, in bytes and in seconds.
 *
 * The daemon owns it; everything runs on its loop. */
#ifndef HOLDFAST_NODE_MONITOR_LAG_H
#define HOLDFAST_NODE_MONITOR_LAG_H

#include "raft/cluster.h"

struct lag;

struct lag *lag_new(struct env *loop, const struct cluster *cluster);
void lag_free(struct lag *lag); /* call it before the cluster is closed; NULL is fine */

/* The bytes that were committed since this node was started. They are counted once a second. */
uint64_t lag_total(const struct lag *lag);

/* Bytes from this position to the committed end. UINT64_MAX: this node does not have the file. */
uint64_t lag_bytes(const struct state *state, uint64_t era, const char *file, uint64_t position);

/* Returns the lag in seconds of a replica that lacks the last `bytes` bytes of the log. The time
 * before this node was started is unknown and does not count. */
uint64_t lag_seconds(const struct lag *lag, uint64_t bytes);

#endif
