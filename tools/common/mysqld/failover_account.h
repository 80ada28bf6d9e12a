/* failover_account.h: the account with which the nodes check and change the database servers. The
 * functions need run_read_cluster. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_FAILOVER_ACCOUNT_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_FAILOVER_ACCOUNT_H

#include "tools/common/procedure/server.h"

/* Gives the cluster a failover account, and each known server the accounts that it needs. The
 * `named` servers are about to become candidates. Accounts that work are kept. */
bool failover_account_provide(struct run *r, struct server_list named);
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
void rotate_accounts(struct run *r);
/* A rotation cannot reach a server that was removed. If it comes back, it must get new accounts. */
void credentials_forget_unused(struct run *r);

#endif
