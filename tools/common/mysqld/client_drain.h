/* client_drain.h: ends the client sessions of a source before a switchover, with as few errors for
 * the clients as possible.
 *
 * A client that is killed during its commit cannot know the outcome. So nothing here kills a
 * session that is committing, nor any session while ACKs are not arriving. A session can still
 * begin to commit between our look and our KILL. That commit waits for its ACK as usual
 * (`kill_session` in the dialect), and the caller takes the source's final position afterwards.
 *
 * The sessions of Holdfast's own accounts, and of the account that runs the procedure, stay. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_CLIENT_DRAIN_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_CLIENT_DRAIN_H

#include "tools/common/procedure/server.h"

/* Kills the statements that have run for this long, and waits for their rollback. The other clients
 * continue to write meanwhile. */
bool client_drain_kill_long(struct run *r, struct server *s, unsigned seconds);
/* Lets requests and transactions finish, and closes each session once it is idle. Returns within a
 * second. Call it when the proxy has been told to hold new connections. */
bool client_drain_await_idle(struct run *r, struct server *s);
/* Makes the source read-only, and kills the sessions that prevent that. */
bool client_drain_stop_writes(struct run *r, struct server *s);
/* Kills the remaining sessions of the read-only server, so that a connection pool does not continue
 * to get errors from it. */
bool client_drain_finish(struct run *r, struct server *s);

#endif
