/* mode.h: the mode of the cluster. */
#ifndef HOLDFAST_RAFT_STATE_MODE_H
#define HOLDFAST_RAFT_STATE_MODE_H

#include "protocol/policy/policy.h"
#include "raft/state/settings.h"

enum mode state_mode(const struct state *s);
struct policy state_policy(const struct state *s);
/* The operator's choice for copy mode. It is OFF until a source has been set. */
enum acknowledging state_acknowledging(const struct state *s);
/* Does the cluster send ACKs to its source? In copy mode it normally does not: a source needs only
 * one ACK, so it would no longer wait for a semi-sync replica that the operator has set up. */
bool state_acknowledges(const struct state *s);

/* Judges the source by the transactions in its current binlog file. */
struct managed_obstacle state_managed_obstacle(const struct state *s);
/* Judges the source by the transactions that have followed `before`, which may be NULL. */
struct managed_obstacle state_managed_obstacle_since(const struct state *s,
                                                     const struct gtid_set *before);

#endif
