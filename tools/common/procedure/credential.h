/* credential.h: reads which accounts a database server has for the nodes. struct record_credential
 * in raft/state/records.h explains the fields. */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_CREDENTIAL_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_CREDENTIAL_H

#include "protocol/admin/own_accounts.h"
#include "tools/common/procedure/server.h"

struct credential {
    bool exists;
    bool may_be_source; /* the server is the source or a candidate */
    bool is_limited, has_old_accounts;
    bool shares; /* it has no credential, and the nodes use an account that all servers share */
    char users[OWN_ACCOUNTS][OWN_USER_SIZE]; /* "": there is no such account */
    char hosts[ACCOUNT_HOSTS_SIZE];
};

/* Asks the node, without a majority. Returns false, without a failure of the run, if the node does
 * not tell. `password` gets that of the account `which`, if it is not NULL and the node shows it.
 */
bool credential_try(struct run *r, const char *address, struct credential *c,
                    enum own_account which, char password[PASSWORD_SIZE]);
bool credential_read(struct run *r, const char *address, struct credential *c);

/* The name of the replication account in the cluster's settings. */
char *credential_configured_user(struct run *r);
/* The name with which the nodes would read the binlog of this server. The caller frees both. */
char *credential_replication_user(struct run *r, const struct server *s);

#endif
