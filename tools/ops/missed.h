/* missed.h: detects replicas whose data may differ from the source's although their GTIDs match.
 *
 * The causes, on the replica itself or on a server upstream of it:
 * - a replication filter, or a setting such as replica_skip_errors
 * - an account that is limited to some tables
 * - events that were skipped because they had the server's own server_id (own_id.h)
 * - an upstream server that leaves changes out of its binlog
 * - a backup that was restored while newer binlog files stayed in place
 *
 * Removing the cause does not repair the data. So the server is marked `filtered` until all its
 * tables have been compared, or it has been rebuilt. */
#ifndef HOLDFAST_TOOLS_OPS_MISSED_H
#define HOLDFAST_TOOLS_OPS_MISSED_H

#include "tools/ops/known_servers.h"

enum missed {
    MISSED_NOTHING,
    MISSED_UNKNOWN, /* a server above it is not known to the cluster, and cannot be checked */
    MISSED_MARKED
};

/* Checks an open server, and logs in to the known or named servers above it, up to a node or the
 * source. Marks each one that may have missed changes. Needs run_read_cluster. */
enum missed missed_check(struct run *r, struct server *s);
/* The same, for a caller that is about to give the server another source. Nobody could see the
 * doubt afterwards, so MISSED_UNKNOWN marks it too. Returns whether it is marked. */
bool missed_check_before_move(struct run *r, struct server *s);
/* Call it when an old source becomes a replica. If that server does not log what it replicates,
 * this marks the known servers that read from it. A later check might not see the cause any more.
 */
void missed_mark_replicas_of(struct run *r, struct server *old);
/* For a failover by hand, also without a leader. Returns why the server may lack rows, judged by
 * the cluster's record of it and by its present settings; NULL: no reason was found. Needs the
 * status and server_look_at_replication. */
const char *missed_find_doubt(struct run *r, struct server *s);
/* The same for a command that only reports. If a query fails, the run goes on with a warning, and
 * the unfinished check is returned as the reason. */
const char *missed_find_doubt_or_warn(struct run *r, struct server *s);
/* MariaDB: has the source logged old GTIDs again, and no new one since? Needs the status. */
bool missed_gtids_went_back(struct run *r, const struct server *s);
#define MISSED_GTIDS_WENT_BACK \
    "the source's GTIDs have gone back, as in the replay of a binlog or by DELETE_DOMAIN_ID, so they do not show what a replica lacks"
/* MySQL: the GTIDs that a source has got without logging them. The caller frees the set. Needs the
 * status. */
struct gtid_set *missed_imported(struct run *r);
/* Does the server lack imported GTIDs? Then appends a phrase about that to `finding`. */
bool missed_put_imported(struct run *r, const struct server *s, struct buf *finding);
/* Has the server itself a filter, or a setting that skips changes, at present? */
bool missed_has_cause(struct run *r, struct server *s);
/* Is the source to which the server has last connected a node of this cluster? */
bool missed_reads_from_node(struct run *r, const struct server *s);

/* Has the server, or its source, the mark of missed.h? Then it must be neither a candidate nor a
 * donor, and nothing is restored to it. The cluster does not see who reads from such a server, so
 * this also stores that. */
bool missed_is_marked(struct run *r, const struct server *s);
#define KNOWN_SERVER_FILTERED \
    "it may lack changes, because it or a server above it has replicated only some tables, was set to skip changes or not to log them, or may have skipped those with its own server_id, or have come from a backup"
/* Has it replication filters that would apply to a new channel? */
bool missed_has_global_filters(struct run *r, struct server *s);
/* Has it crashed since it was last checked? A start that no gate has told of may have been a crash.
 */
bool missed_may_have_crashed(struct run *r, struct server *s);
/* May a crash have cost this MySQL server rows, although its GTIDs are complete? */
bool missed_may_lack_rows(struct run *r, struct server *s);

#endif
