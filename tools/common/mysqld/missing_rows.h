/* missing_rows.h: detects replicas whose data may differ from the source's although their GTIDs
 * match.
 *
 * The causes:
 * - a replication filter, or a setting such as replica_skip_errors
 * - an account that is limited to some tables
 * - events that were skipped because they had the server's own server_id (own_server_id.h)
 * - parallel appliers that strict mode has stopped (strict_gtids.h)
 * - replication through another replica, which may have any of these faults
 * - commits of a source that had turned its binlog off
 * - a backup that was restored while newer binlog files stayed in place
 *
 * Removing the cause does not repair the data. So the server is marked `filtered` until all its
 * tables have been compared, or it has been rebuilt. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_MISSING_ROWS_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_MISSING_ROWS_H

#include "protocol/policy/findings.h"
#include "tools/common/procedure/known_servers.h"

enum missing_rows {
    MISSING_ROWS_NOTHING,
    MISSING_ROWS_UNKNOWN, /* it reads from an unknown server, which may be a former source */
    MISSING_ROWS_MARKED
};

/* Checks an open server, and changes nothing. Needs run_read_cluster. *suspect is its server_id if
 * a mark has to be stored, and otherwise 0. */
enum missing_rows missing_rows_observe(struct run *r, struct server *s, uint32_t *suspect);
/* Stores the mark at once, because the cause may be gone at the next check. */
bool missing_rows_store(struct run *r, uint32_t suspect);
/* Both of the above. */
enum missing_rows missing_rows_check(struct run *r, struct server *s);
/* The same, for a caller that is about to give the server another source. Nobody could see the
 * doubt afterwards, so MISSING_ROWS_UNKNOWN marks it too. Returns whether it is marked. */
bool missing_rows_check_before_move(struct run *r, struct server *s);
/* Call it when an old source becomes a replica. If that server does not log what it replicates,
 * this marks the known servers that read from it. A later check might not see the cause any more.
 */
void missing_rows_mark_replicas_of(struct run *r, struct server *old);
/* MariaDB: has the source logged old GTIDs again, and no new one since? */
bool missing_rows_gtids_went_back(struct run *r, const struct server *s);
/* Returns the GTIDs that a MySQL source counts as executed although it never logged them, as after
 * the import of a dump. The caller frees the set. */
struct gtid_set *missing_rows_imported(struct run *r);
/* Does the server lack imported GTIDs? Then appends them. */
bool missing_rows_put_imported(struct run *r, const struct server *s, struct buf *gtids);
/* Has the server itself a filter, or a setting that skips changes, at present? */
bool missing_rows_has_cause(struct run *r, struct server *s);
/* The same, but also true if it reads through a limited account, or through another replica. */
bool missing_rows_may_recur(struct run *r, struct server *s);
/* Is the source to which the server has last connected a node of this cluster? */
bool missing_rows_reads_from_node(struct run *r, const struct server *s);

/* Has the server, or its source, the mark of missing_rows.h? Then it must be neither a candidate
 * nor a donor, and nothing is restored to it. */
bool missing_rows_is_marked(struct run *r, const struct server *s);
/* Has it replication filters that would apply to a new channel? */
bool missing_rows_has_global_filters(struct run *r, struct server *s);
/* Has it crashed since it was last checked? A start that no gate has told of may have been a crash.
 */
bool missing_rows_may_have_crashed(struct run *r, struct server *s);
/* Would a crash put this server in doubt, unless it syncs every commit? */
bool missing_rows_needs_syncs(struct run *r, const struct server *s);
/* May a crash have cost this server rows, although its GTIDs are complete? */
bool missing_rows_may_lack_rows(struct run *r, struct server *s);

/* Stores the start and the durability of a replica that is not a candidate, because an operator may
 * still promote it. A restart stays in doubt until a rejoin or a failover judges it. */
void missing_rows_note_start(struct run *r, struct server *s);

#endif
