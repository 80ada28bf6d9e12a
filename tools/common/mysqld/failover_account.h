/* failover_account.h: the account with which the nodes check and change the database servers. The
 * functions need run_read_cluster. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_FAILOVER_ACCOUNT_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_FAILOVER_ACCOUNT_H

#include "tools/common/procedure/server.h"

/* Returns the n-th name for this cluster's account: holdfast_failover_1f0c9a2e, then the same with
 * _2, _3 and so on. The digits are from the cluster's id. A replica with several sources gets the
 * accounts of several clusters, and would stop at a name that it has already. */
char *failover_account_name(struct run *r, unsigned long n);
/* Gives the cluster an account that works on the source, on the candidates and on the `named`
 * servers. An account that does so already is kept, unless `renew` is true. */
bool failover_account_provide(struct run *r, struct server_list named, bool renew);
/* Appends, as a clause about the server, what the cluster's present account lacks there. */
bool failover_account_put_faults(struct run *r, struct server *s, struct buf *faults);
/* Says how to remove the account, for a command after which the cluster does not need it. */
void failover_account_say_left(struct run *r);

struct account_options {
    bool renew;    /* replace the failover account, even if it works */
    bool existing; /* store the account of --db-user */
    bool remove;
};

void set_failover_account(struct run *r, const struct account_options *options);

#endif
