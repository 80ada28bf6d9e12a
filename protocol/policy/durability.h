/* durability.h: the rules of durability=cluster, with which only the nodes sync a commit.
 * docs/durability.md describes them for operators. */
#ifndef HOLDFAST_PROTOCOL_POLICY_DURABILITY_H
#define HOLDFAST_PROTOCOL_POLICY_DURABILITY_H

#include <stdbool.h>

/* What a server's disk is known to hold. Only its gate reports a change.
 *
 *     durable -> relaxed   before the server stops syncing
 *     relaxed -> durable   after it syncs again, and its file systems have been synced
 *     relaxed -> lost      its machine has crashed, so its data and GTIDs are not trusted
 *     lost    -> durable   it was recovered or rebuilt */
enum sync_state { SYNC_DURABLE, SYNC_RELAXED, SYNC_LOST, SYNC_STATES };
extern const char *const SYNC_STATE_NAMES[SYNC_STATES];

bool sync_state_may_follow(enum sync_state state, enum sync_state next);

#endif
