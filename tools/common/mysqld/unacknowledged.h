/* unacknowledged.h: are the errant transactions of an old source only the commits that were waiting
 * for an ACK when it crashed? Without the gate, its recovery commits them, although no client has
 * seen them succeed. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_UNACKNOWLEDGED_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_UNACKNOWLEDGED_H

#include "tools/common/procedure/server.h"

/* Returns a sentence that says so, with the exceptions that only the operator can rule out. Returns
 * NULL if there is another way in which a client may have been told that one of them committed.
 * Needs server_look, server_identify, r->held, the changes and the known servers. Does not fail the
 * run. */
const char *unacknowledged_explain(struct run *r, struct server *s);

#endif
