/* probe_account.h: the account with which the leader commits probes. It has the hosts and the
 * password of the failover account, so the cluster stores no further secret. Unlike the cluster's
 * other accounts it has no global privilege, so read_only stops it. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_PROBE_ACCOUNT_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_PROBE_ACCOUNT_H

#include "tools/common/procedure/server.h"

/* Returns 'user'@'host' of the probe account that belongs to a failover account. */
char *probe_account_literal(const char *failover_user, const char *host);
/* Only warns if the server has refused a step since `attempt`, because a failover does not depend
 * on probes. */
void probe_account_grant(struct run *r, struct server *s, const char *name, struct attempt attempt);
/* For a failover account that the operator has supplied: copies its password hash where the probe
 * account is missing, through the binlog. `renew`: the password may have changed. */
void probe_account_provide(struct run *r, struct server *source, const char *failover_user,
                           bool renew);

#endif
