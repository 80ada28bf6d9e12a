/* host_password.h: the password of a gate or a backup host on the nodes, after a rotation.
 *
 * The host generates each new password itself, so that none is ever sent to it. The file with its
 * first password may be read-only. Later ones are therefore kept beside its list of nodes, the file
 * of ssl-ca. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_HOST_PASSWORD_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_HOST_PASSWORD_H

#include "tools/common/client/node.h"

#define HOST_PASSWORD_ENDING ".password" /* follows the account in the name of the file */

struct host_passwords {
    char newest[PASSWORD_SIZE]; /* "": there has been no rotation */
    /* The one before it, while it is unknown whether the cluster has got the newest; or "". */
    char previous[PASSWORD_SIZE];
};

struct host_passwords host_password_read(const struct node *node);
/* Like conn_open, but tries the stored passwords before opts->password, which it then points to the
 * one that has worked. */
[[nodiscard]] int host_password_log_in(const struct host_passwords *stored, struct conn_opts *opts,
                                       struct conn **conn, bool *refused, struct errmsg *em);
/* Replaces the password if the cluster asks for that, or finishes an interrupted attempt. Returns 1
 * if it has, 0 if there is nothing to do, and an error code otherwise. */
[[nodiscard]] int host_password_renew(struct node *node, struct errmsg *em);

#endif
