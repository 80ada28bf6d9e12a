/* failover_account.h: the account with which the nodes check and change the database servers. The
 * functions need run_look. */
#ifndef HOLDFAST_TOOLS_OPS_FAILOVER_ACCOUNT_H
#define HOLDFAST_TOOLS_OPS_FAILOVER_ACCOUNT_H

#include "tools/ops/server.h"

/* The name of an account that Holdfast has made begins with this. A number may follow. */
#define FAILOVER_USER "holdfast_failover"

/* Gives the cluster an account that works on the source, on the candidates and on the `named`
 * servers. An account that does so already is kept, unless `renew` is true. */
bool failover_account_provide(struct run *r, struct server_list named, bool renew);
/* Appends, as a clause about the server, what the cluster's present account lacks there. */
bool failover_account_put_faults(struct run *r, struct server *s, struct buf *faults);
/* Says how to remove the account, for a command after which the cluster does not need it. */
void failover_account_say_left(struct run *r);

#endif
