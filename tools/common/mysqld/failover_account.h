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
/* Appends a line "PRIVILEGE, ... ON OBJECT" for each object on which the account of this command
 * needs more, WITH GRANT OPTION, to create the failover account. False: it needs nothing. */
bool failover_account_put_ungrantable(struct run *r, struct server *s, struct buf *lines);
/* Says how to remove the account, for a command after which the cluster does not need it. */
void failover_account_say_left(struct run *r);

/* Creates the failover account of a protected source if there is none, so that the nodes can watch
 * the replicas. A failure is only a warning. */
void failover_account_offer(struct run *r);

/* What `source repair` does about the failover account. */
enum account_choice {
    ACCOUNT_KEEP, /* repairs it if there is one */
    ACCOUNT_CREATE,
    ACCOUNT_EXISTING, /* stores the account of --db-user */
    ACCOUNT_REMOVE
};

/* Creates the missing accounts for the nodes on each known server, and drops those that they have
 * replaced. The servers must use GTIDs only if the cluster has a failover account, or gets one. */
void failover_account_repair(struct run *r, enum account_choice choice);
void failover_account_remove(struct run *r);
void rotate_accounts(struct run *r); /* needs server_prepare_login */
/* A rotation cannot reach a server that was removed. If it comes back, it must get new accounts. */
void credentials_forget_unused(struct run *r);

#endif
