/* cluster_account.h: steps for accounts that the operator has given to the cluster, and for others
 * that reach the replicas through the binlog. Each step registers a statement that undoes it. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_CLUSTER_ACCOUNT_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_CLUSTER_ACCOUNT_H

#include "tools/common/procedure/server.h"

/* Grants the privileges that the replication account lacks. The cluster must follow the server. */
bool cluster_account_complete_grants(struct run *r, struct server *s);

/* Creates 'user'@'host' so that the password is not in the binlog. `verb` is CREATE USER, with or
 * without IF NOT EXISTS. The password must be from password_make. */
void cluster_account_create_user(struct run *r, struct server *s, const char *verb,
                                 const char *name, const char *password, const char *options);
/* Appends the part of SHOW CREATE USER after the name: the hash of the password, and the account's
 * options. */
void cluster_account_put_options(struct run *r, struct server *s, const char *user,
                                 const char *host, struct buf *sql);
/* Fails if CREATE USER would wait for an ACK that nobody sends. */
bool cluster_account_check_commits_return(struct run *r, struct server *s);

#endif
