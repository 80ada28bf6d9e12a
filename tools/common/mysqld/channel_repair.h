/* channel_repair.h: repairs the replication channel of a server after a power cut. All functions
 * need server_identify and server_look. Those that change something also need r->held, r->servers
 * and server_claim. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_CHANNEL_REPAIR_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_CHANNEL_REPAIR_H

#include "tools/common/procedure/server.h"

/* Has the applier stopped because it cannot read the relay log? */
bool channel_is_unreadable(const struct server *s);
/* Or because of a schema directory that a crash has left behind? The guard removes that. */
bool channel_has_met_leftover(const struct server *s);
/* Or because a client has held a lock for all of its retries? Then it only has to be started. */
bool channel_has_lost_to_client(const struct server *s);
/* Is the channel damaged, or has a repair deleted it and not created it again? */
bool channel_is_broken(struct run *r, struct server *s);
/* Resets a damaged channel, keeps its delay, and leaves it stopped. Fails if that may destroy the
 * last copy of a transaction. The caller must start the channel by GTID. */
bool channel_reset_if_damaged(struct run *r, struct server *s);

/* Call these before stopping a channel and after starting it again. If this process dies in
 * between, the leader starts the channel. `is_standard`: Holdfast has just created it with
 * its own options. */
bool channel_begin_change(struct run *r, struct server *s);
bool channel_end_change(struct run *r, struct server *s, bool is_standard);
/* Restarts the receiver with these options for its connection, or unchanged if they are NULL.
 * Signals wait until it runs again. */
void channel_restart_receiver(struct run *r, struct server *s, const char *options);

/* For the leader: might channel_repair have something to do? */
bool channel_needs_attention(struct run *r, struct server *s);
/* Makes the channel run again if it is damaged, was left stopped, has lost to a client, or has an
 * outdated password, and returns true. Otherwise it only updates the cluster's notes on the
 * channel. */
bool channel_repair(struct run *r, struct server *s);

/* Replaces the password of the server's account replica_N, on the nodes and in its channel. Fails
 * without a change if the channel uses it and does not run. */
bool channel_rotate_password(struct run *r, struct server *s);

#endif
