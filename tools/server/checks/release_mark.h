/* release_mark.h: the marks that `holdfast source release` leaves if no majority can be told.
 *
 * The cluster then still believes that the source cannot commit without it. Example: n2 and n3 are
 * down, and db1 is released through n1. Clients commit, and db1 crashes. n2 and n3 return. Without
 * a mark they would promote db2, which is missing those commits, and the gate would cut them from
 * db1.
 *
 * So the release leaves a mark wherever the next majority, or a rewind, looks:
 * - on the node that it uses, which tells the next leader (node/failover/released.c);
 * - on each known replica that may be promoted: the account RELEASED_USER, created with sql_log_bin
 * = 0;
 * - on the source: the same account. Its CREATE USER is in the binlog, where rewind.c finds it.
 *
 * Each mark becomes the check `released`. One is enough: there is no automatic failover,
 * `failover` asks, and a rewind is refused. `source protect` drops the account on the source.
 * That is replicated, so a candidate loses its mark only when it has all that was committed before.
 *
 * A failover may be running elsewhere at the same time. It looks for the mark once more before its
 * last step, and the release looks at the candidates after it has marked them. So one of the two
 * notices the other.
 *
 * Failure mode: a mark cannot be made. That is a warning, because commits have to continue. */
#ifndef HOLDFAST_TOOLS_SERVER_CHECKS_RELEASE_MARK_H
#define HOLDFAST_TOOLS_SERVER_CHECKS_RELEASE_MARK_H

#include "tools/common/procedure/server.h"

#define RELEASED_USER "holdfast_released"
/* how the mark begins in a binlog */
#define RELEASED_STATEMENT "CREATE USER IF NOT EXISTS '" RELEASED_USER "'@"

/* Marks the node and the replicas. Call it before semi-sync is switched off. Appends the
 * addresses of the replicas that have got no mark. Fails if a replica seems to have been
 * promoted. */
void release_mark_others(struct run *r, const struct server *source, struct buf *unmarked);
/* Call it after semi-sync is switched off: the mark is a commit. */
void release_mark_source(struct run *r, struct server *source);
bool release_mark_is_on(struct run *r, struct server *s);
/* Call it when the source is protected again, and the cluster has caught up. */
void release_mark_remove(struct run *r, struct server *source);

#endif
