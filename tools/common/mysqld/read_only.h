/* read_only.h: the steps that stop and allow writes on a server, now and at its next start. They
 * need server_open, and each can be run again. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_READ_ONLY_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_READ_ONLY_H

#include "tools/common/procedure/server.h"

/* The format of a query for the ids of all client sessions. */
#define CLIENT_SESSIONS \
    "SELECT ID FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() " \
    "AND USER <> 'system user' AND COMMAND <> 'Daemon' AND COMMAND NOT LIKE 'Binlog Dump%%'"

/* On MariaDB 12 this sets the level ON, also from a higher one: procedures need table locks. */
bool read_only_set(struct run *r, struct server *s);
/* MariaDB 12: move a read-only server to the level NO_LOCK_NO_ADMIN when a procedure has finished
 * with it, or back to ON. They do nothing on other servers. A failure to raise is only a warning.
 */
bool read_only_can_be_raised(struct run *r, struct server *s);
bool read_only_raise(struct run *r, struct server *s);
bool read_only_lower(struct run *r, struct server *s);
/* Kills the sessions in the column ID, unless they have ended already. After `seconds`, the rest is
 * left alone. The statements are not printed. */
bool read_only_kill(struct run *r, struct server *s, const struct result *ids, double seconds);
/* Ends all client sessions of a MariaDB server in a way that also releases the commits that wait
 * for an ACK. The caller has made sure that only scheduled events are waiting. */
bool read_only_release_commits(struct run *r, struct server *s);
/* Kills some idle clients if the server is close to max_connections. */
bool read_only_free_connections(struct run *r, struct server *s);
/* Kills the clients of a replica if its applier waits for a lock. */
bool read_only_unblock_applier(struct run *r, struct server *s);
/* Kills the sessions of the accounts that have the relay. The nodes close those at a source change,
 * but a hung node would leave its client's lock on the new source. */
bool read_only_end_relays(struct run *r, struct server *s);
/* read_only_set, and what that does not stop: scheduled events and, on MariaDB, administrators. The
 * latter wait for a lock, which lasts until read_only_unlock or the end of the connection. */
bool read_only_stop_all_writes(struct run *r, struct server *s);
/* Kills the client sessions that have been in their present state for at least `seconds`. */
bool read_only_end_sessions(struct run *r, struct server *s, unsigned seconds);
/* Kills all client sessions. No commit may be waiting for an ACK: it would take effect. */
bool read_only_end_clients(struct run *r, struct server *s);
/* Keeps a guard from acting on an outdated answer: see guard_answer_write in tools/ha/gate/guard.c.
 */
bool read_only_end_gate_sessions(struct run *r, struct server *s);
bool read_only_unlock(struct run *r, struct server *s);
/* Makes the next start of a read-only server read-only too, if it has SET PERSIST. */
bool read_only_persist(struct run *r, struct server *s);
/* Lets the server's own configuration decide whether its next start is read-only. */
bool read_only_reset_persisted(struct run *r, struct server *s);
bool read_only_allow_writes(struct run *r, struct server *s);

/* If this server is the source, does the leader make it writable after each start? */
bool read_only_is_opened_by_cluster(struct run *r, const struct server *s);

/* Switches MySQL's super_read_only off, and on again if it was on. read_only stays. The cluster
 * remembers the first step, so another process can take the second. */
bool read_only_admit_administrators(struct run *r, struct server *s);
bool read_only_stop_administrators(struct run *r, struct server *s);

/* Is it offline, so that only administrators can log in? */
bool read_only_is_offline(struct run *r, struct server *s);
/* Takes it offline. MariaDB refuses that if it was started with max_user_connections = 0, as it
 * may have been before it got its gate. That is only a warning. Needs s->server_id. */
bool read_only_take_offline(struct run *r, struct server *s);
bool read_only_admit_clients(struct run *r, struct server *s);
/* Appends the statements that would let the cluster's own account into the server while it is
 * offline; nothing if it gets in. Each has a `separator` before it. */
bool read_only_check_cluster_login(struct run *r, struct server *s, const char *account,
                                   const char *separator, struct buf *remedy);

/* Kills the sessions that the last query has listed. `which` describes them for the output. */
bool read_only_kill_listed(struct run *r, struct server *s, const char *which);

#endif
