/* capacity.h: measures how much binlog the source writes (protocol/policy/binlog_rate.h). Defaults
 * and warnings follow that rate. Nothing is purged or stopped because of it.
 *
 * The leader stores the history in the replicated state, so it survives restarts and elections.
 * Everything runs on the loop. */
#ifndef HOLDFAST_NODE_RETENTION_CAPACITY_H
#define HOLDFAST_NODE_RETENTION_CAPACITY_H

#include "protocol/policy/binlog_rate.h"

struct control;

void capacity_renew(struct control *control); /* call it every second */

/* All rates are 0 until the first MiB is written. */
struct binlog_rate capacity_rate(const struct control *control, unsigned hours);
/* The most that the source is expected to write in this time, by the peak of the last weeks. */
uint64_t capacity_peak_bytes(const struct control *control, uint64_t seconds);

#endif
