/* server_accounts.h: gives a database server its own accounts for the nodes. A password is made for
 * one server, is never written to a binlog, and is sent to no other address.
 *
 * The source and the candidates get a replication account, a failover account and a probe account.
 * Any other replica gets only a failover account, which can watch and verify. The functions need an
 * operator's login. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_SERVER_ACCOUNTS_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_SERVER_ACCOUNTS_H

#include "tools/common/procedure/credential.h"

enum server_need {
    NEEDS_AS_KNOWN, /* by its role in the cluster; accounts that can do more are kept */
    NEEDS_NO_MORE,  /* the same, but they are replaced */
    NEEDS_TO_LEAD,  /* it is about to become a candidate or the source */
    NEEDS_NOTHING
};

struct accounts_wish {
    enum server_need need;
    /* Create this account, although the cluster's settings do not name Holdfast's own one yet. */
    bool begins[OWN_ACCOUNTS];
    bool renews;    /* replace accounts that work, too */
    bool is_urgent; /* clients wait: only create what is missing */
};

/* Returns true if the run is still without an error. Accounts that cannot be dropped yet cause only
 * a warning, and stay marked in the cluster. */
bool server_accounts_provide(struct run *r, struct server *s, struct accounts_wish wish);
/* The same by the server's role, for a procedure that has another purpose. It only warns. */
void server_accounts_attend(struct run *r, struct server *s);
/* True if a node has joined or moved since the server's accounts were made. */
bool server_accounts_omit_a_node(struct run *r, struct server *s);
/* Appends, as a clause about the server, what is wrong with its accounts. */
bool server_accounts_put_faults(struct run *r, struct server *s, struct buf *faults);
/* Appends those of Holdfast's accounts that belong on the server, each as USER.HOST and a comma. */
bool server_accounts_put_expected(struct run *r, struct server *s, struct buf *names);

/* The name that stands for this cluster's failover accounts; the caller frees it. */
char *server_accounts_failover_name(struct run *r);

/* For a private server with restored data: drops the accounts of the server that the backup is
 * from. Unless `server_id` is 0, creates those of that server, from the hashes that the cluster
 * has. */
bool server_accounts_restore(struct run *r, struct server *s, uint32_t server_id);

#endif
