/* own_server_id.h: does a MariaDB server lack transactions that have its own server_id? A replica
 * skips these without an error, and its position moves past them.
 *
 * Example: db1 is the source for 0-1-51 to 0-1-90. Later it is restored from a snapshot that ends
 * at 0-2-50. It replicates up to 0-2-200, and is missing the rows of 40 transactions. The only
 * trace is that its gtid_binlog_state is missing 0-1-90.
 *
 * A server that was loaded from a backup at 0-2-120 looks the same, and is missing nothing. Only a
 * comparison of the tables can tell the two apart.
 *
 * MySQL skips them too, but its gtid_executed keeps the gap, so it never counts as caught up.
 *
 * All functions need server_identify, server_look, r->held and known_servers_read. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_OWN_SERVER_ID_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_OWN_SERVER_ID_H

#include "protocol/policy/findings.h"
#include "tools/common/procedure/server.h"

enum own_id_gap {
    OWN_ID_COMPLETE,
    OWN_ID_MAY_HAVE_SKIPPED, /* its position is past them, and its binlog never had them */
    OWN_ID_WOULD_SKIP        /* its position is before the last of them */
};

/* Reads the server's id and the known servers, for a command that needs them for nothing else. It
 * works without a leader. */
bool own_id_prepare(struct run *r, struct server *s);

#define OWN_ID_MAY_HAVE_SKIPPED_TEXT \
    "may have skipped transactions that have its own server_id, because its binlog never had them"

enum own_id_gap own_id_find_gap(struct run *r, struct server *s);
/* Refuses a server that would skip such transactions. */
bool own_id_check_may_replicate(struct run *r, struct server *s);
/* Also refuses one that may have skipped them. */
bool own_id_check_complete(struct run *r, struct server *s);
/* Stores that the server has these transactions. Call it when all its tables equal the source's. */
void own_id_accept(struct run *r, struct server *s);

#endif
