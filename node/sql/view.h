/* view.h: a worker's copy of what it must know about this node and the replicated state.
 *
 * A view is immutable and reference-counted. The loop makes a new one when something in it changes,
 * and sends it to the workers. GTID sets and positions are not part of it, because they change with
 * every transaction. A statement that needs them asks the loop (node/admin/control.h). */
#ifndef HOLDFAST_NODE_SQL_VIEW_H
#define HOLDFAST_NODE_SQL_VIEW_H

#include "raft/state/state.h"

#include <stdatomic.h>

struct view {
    _Atomic unsigned refs;
    uint64_t node_id;
    enum flavour flavour; /* of the source of the newest file; NONE: there are no files yet */
    /* For the greeting: the source's version with -holdfast appended. Before the version of a
     * MariaDB 10.x there is also 5.5.5-, as in its own greeting. "8.4.0-holdfast" until a source
     * has been seen. */
    char version[96];
    char server_uuid[UUID_TEXT_SIZE]; /* of this node, not of the cluster */
    uint32_t server_id;               /* of this node, not of the cluster */
    bool gtids_off;                   /* the source seems to be a MySQL server without GTIDs */
    bool names_ignore_case;           /* the source has lower_case_table_names */
    size_t n_users;
    struct user_account *users __attribute__((counted_by(n_users)));
    struct records records; /* for the source's variables, see node/source/source_variables.h */
    /* GTIDs that rewinds have cut from old sources, as text for gtid_find_cut; NULL: none */
    char *cuts;
    struct tls_ctx *tls; /* holds a reference; NULL: TLS is not offered */
    /* holds a reference; NULL: clients cannot send a password over an unencrypted connection */
    struct auth_rsa *rsa;
    struct seal_key seal_key; /* decrypts the stored passwords of accounts */
};

struct view *view_ref(struct view *view);
void view_unref(struct view *view); /* accepts NULL */
/* Is there an account whose client may have to send the password itself, because no usable hash for
 * its login is stored? */
bool view_may_ask_password(const struct view *view);
/* Returns the account that a client logs in to, by its user name and address. NULL: no account
 * matches. */
const struct user_account *view_user(const struct view *view, const char *name,
                                     const char *address);
/* Returns the account 'name'@'host'. NULL: it does not exist. */
const struct user_account *view_account(const struct view *view, const char *name,
                                        const char *host);

/* ---- the account that a client logs in to, by user name and address ---- */

/* An account's host has one of the forms that servers know:
 * - % for all clients
 * - localhost for the local socket and loopback addresses
 * - an address
 * - an address pattern with % and _
 * - a network: 10.1.0.0/16 or 10.1.0.0/255.255.0.0
 *
 * Host names are not resolved, so an account whose host could only be a name is refused. */

/* False: the host has none of these forms. */
bool account_host_ok(const char *host);
bool host_is_numeric(const char *host); /* true for an IPv4 or IPv6 address */

/* Does the host cover this client? `address` is the client's address as text, or "localhost" for a
 * client of the local socket. */
bool account_host_matches(const char *host, const char *address);

/* Several accounts with this name may cover the address. Returns the one with the most specific
 * host: an address or localhost first, then the narrowest network, then the pattern with the
 * longest literal beginning. NULL: no account matches. */
const struct user_account *account_of_client(const struct user_account *users, size_t n,
                                             const char *name, const char *address);

#endif
