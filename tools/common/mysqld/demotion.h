/* demotion.h: keeps clients away from an old source.
 *
 * read_only is not enough. It does not stop an XA transaction that is open or prepared, nor, on
 * MariaDB, an administrator's routine. So a demotion ends every client session. In managed mode the
 * server also stays offline until the failover hook has moved the clients, and its prepared XA
 * transactions have been resolved through replication.
 *
 * Meanwhile it replicates and is a candidate, so a broken hook does not prevent the next failover.
 * The mark demotion_pending tells any leader that it has to open the server later. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_DEMOTION_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_DEMOTION_H

#include "tools/common/procedure/server.h"

/* Ends the client sessions of a read-only server, after closing it if necessary. */
bool demotion_end_sessions(struct run *r, struct server *s);
/* Returns what the server has to stay offline for, as a clause after "until". NULL: nothing. */
const char *demotion_obstacle(struct run *r, struct server *s);
/* Opens a replica to clients, unless it is an old source that has an obstacle. It waits up to
 * `seconds` for the end of that. Returns true if the server is open. */
bool demotion_finish(struct run *r, struct server *s, double seconds);
/* A transaction manager prepares and commits all the time, so only what stays prepared counts. */
bool demotion_has_prepared_xa(struct run *r, struct server *s);

#endif
