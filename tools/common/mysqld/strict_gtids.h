/* strict_gtids.h: MariaDB's gtid_strict_mode, which the server profile requires.
 *
 * In that mode any errant transaction stops a replica, even FLUSH PRIVILEGES: it takes the sequence
 * number that the source's next transaction has, too. The profile must not make a harmless
 * statement cost a candidate.
 *
 * With parallel appliers that stop is not clean: the transaction is rolled back, but later ones may
 * commit and move the position past it. Such a replica therefore runs without the mode. It still
 * starts with it, so that it does not repeat a statement that it logged before a power cut. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_STRICT_GTIDS_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_STRICT_GTIDS_H

#include "tools/common/procedure/server.h"

/* Switches the mode on if the policy requires that. */
bool strict_gtids_apply(struct run *r, struct server *s, struct policy policy);
/* Does this server have parallel appliers, so that it must not replicate in strict mode? */
bool strict_gtids_are_unsafe(struct run *r, struct server *s);
bool strict_gtids_are_on(struct run *r, struct server *s);
/* Switches the mode off for such a server, which is a replica or about to become one. */
bool strict_gtids_suspend(struct run *r, struct server *s, struct policy policy);
/* Is that due for a running replica? After a crash the mode stays on until the replica has been
 * checked. Needs server_look and run_read_cluster. */
bool strict_gtids_need_suspending(struct run *r, struct server *s, struct policy policy);
/* Has it stopped in a way that may have skipped a transaction? Needs server_look. */
bool strict_gtids_may_have_skipped(struct run *r, struct server *s);
/* Has the applier stopped at a GTID that is out of order? Needs server_look. */
bool strict_gtids_have_stopped(const struct server *s);
/* If so, lets the replica apply that one transaction, after which its binlog is in order again. The
 * caller must have found its errant transactions acceptable. */
bool strict_gtids_pass_errant(struct run *r, struct server *s);
/* The same, but also waits for that transaction to arrive. Until then, a promotion of this server
 * would send its errant transactions to the others. Does nothing on MySQL. */
bool strict_gtids_await_next(struct run *r, struct server *s);

#endif
