/* probe_account.h: the account with which the leader commits probes. It has the hosts and the
 * password of the failover account, so the cluster stores no further secret. Unlike the cluster's
 * other accounts it has no global privilege, so read_only stops it. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_PROBE_ACCOUNT_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_PROBE_ACCOUNT_H

#include "tools/common/procedure/server.h"

/* Both functions only warn if the source refuses, because a failover does not depend on probes. */

/* For a failover account that has just been created with this password and these options. */
void probe_account_create(struct run *r, struct server *source, const char *failover_user,
                          const char *host, const char *password, const char *options);
/* For an existing failover account: copies its password hash where the probe account is missing.
 * `renew`: the password may have changed. */
void probe_account_provide(struct run *r, struct server *source, const char *failover_user,
                           bool renew);

#endif
