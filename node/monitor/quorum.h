/* quorum.h: does a majority of the voters answer, and which voters do not?
 *
 * Called on the loop. Nothing is kept between calls. */
#ifndef HOLDFAST_NODE_MONITOR_QUORUM_H
#define HOLDFAST_NODE_MONITOR_QUORUM_H

#include "raft/cluster.h"

#include "protocol/base/env.h"

/* The text while no leader is known: "quorum lost since 03:12:07: 1 of 3 voters answers (node 2:
 * cannot connect; ...)", or that an election is under way. `with_time`: with the
 * time since when. */
void quorum_text(const struct cluster *cluster, struct env *loop, bool with_time, char *text,
                 size_t size);

/* True if this node waits to be added to the cluster. Then `address` gets the address with which to
 * add it; "": unknown. */
bool quorum_own_address_to_add(const struct cluster *cluster, char *address, size_t size);

/* Has the member been unreachable for longer than a restart takes? Also true if it is unreachable
 * and has never reported to this node. */
bool quorum_is_missing(const struct cluster_member_info *member);

/* Does the member answer, although a write to its disk has not returned for seconds? */
bool quorum_disk_hangs(const struct cluster_member_info *member);

/* Has the voter been behind the others for seconds? A commit that needed it would have to wait
 * until it has caught up. Only the leader knows. */
bool quorum_lags(const struct cluster_member_info *member);

/* Have the other voters reached only the leader for seconds, and not each other? They could not
 * elect another one. Only the leader knows. */
bool quorum_depends_on_leader(const struct cluster_member_info *infos, size_t n);

/* True: another voter can log in at the source, and the voter infos[which] cannot. If it became the
 * leader, commits would stop. */
bool quorum_is_shut_out(const struct cluster_member_info *infos, size_t n, size_t which);

/* Has the member's log lost entries that it has not fetched again yet? */
bool quorum_lacks_entries(const struct cluster_member_info *m);
/* Are the reachable voters a majority only with such members? */
bool quorum_is_blocked(const struct cluster_member_info *infos, size_t n);

/* Does a node that this one reaches remember a `source release` without a majority? */
bool quorum_knows_release(struct cluster *cluster);

#endif
