/* cluster_account.h: the account with which the cluster logs in to a source. The statements that
 * create it are written to the binlog, so a replica that is promoted later has the account too.
 * Each adds its undo. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_CLUSTER_ACCOUNT_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_CLUSTER_ACCOUNT_H

#include "protocol/admin/limits.h"
#include "tools/common/procedure/server.h"

struct cluster_account {
    char user[100];
    bool is_new;       /* the server does not have it yet */
    char password[64]; /* of a new account; the owner wipes it */
};

/* Chooses the account: `used`, the one that the cluster has, if the server has it too; else a new
 * one. Changes nothing. */
bool cluster_account_choose(struct run *r, struct server *s, const char *used,
                            struct cluster_account *a);
/* Creates the account for each host of a node that it does not admit yet. */
bool cluster_account_create(struct run *r, struct server *s, struct cluster_account *a);
/* A node behind NAT connects from an address that no member has. If `error` is the server's refusal
 * of such a login to a new account, creates the account for that address and returns true. */
bool cluster_account_admit_denied(struct run *r, struct server *s, const struct cluster_account *a,
                                  const char *error);
/* Grants the privileges that an existing account lacks. The cluster must follow the server. */
bool cluster_account_complete_grants(struct run *r, struct server *s,
                                     const struct cluster_account *a);

/* ---- also for the failover account ---- */

enum { ACCOUNT_HOST_SIZE = 256 }; /* max bytes of a host name */

struct account_hosts {
    char patterns[ACCOUNT_HOSTS_MAX][ACCOUNT_HOST_SIZE];
    size_t n;
};

/* Fails if there are more than ACCOUNT_HOSTS_MAX. */
bool cluster_account_check_hosts(struct run *r, size_t n);
void cluster_account_add_host(struct run *r, struct account_hosts *hosts, const char *host);
/* Adds the networks from which the members connect to the server; "%" for an unknown name.
 * $HOLDFAST_ACCOUNT_HOST replaces them. */
void cluster_account_find_hosts(struct run *r, struct server *s, struct account_hosts *hosts);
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

/* ---- only for an account with Holdfast's own name, whose password expires ---- */

/* Ends the expiry without a trace in the binlog: an expired account cannot send the ACK for that
 * statement. `hosts` gets the hosts for which it was ended. */
void cluster_account_end_expiry_here(struct run *r, struct server *s,
                                     const struct cluster_account *a, struct account_hosts *hosts);
/* Does the same through the binlog, for the replicas. Commits must be acknowledged by now. */
void cluster_account_end_expiry(struct run *r, struct server *s, const struct account_hosts *hosts);

#endif
