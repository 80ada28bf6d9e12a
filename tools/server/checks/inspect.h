/* inspect.h: observes one server with an administrator's account, for the checks of
 * protocol/policy/checks.h. An observation changes neither the server nor the cluster. It needs
 * run_read_cluster. */
#ifndef HOLDFAST_TOOLS_SERVER_CHECKS_INSPECT_H
#define HOLDFAST_TOOLS_SERVER_CHECKS_INSPECT_H

#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/server/checks/check_report.h"
#include "tools/server/checks/variables.h"

struct inspection {
    /* The caller sets these. */
    unsigned as; /* OF_SOURCE, OF_CANDIDATE or OF_OTHER */
    struct policy policy;
    bool planned; /* the account also needs the privileges for a switchover */
    bool allow_errant;
    bool urgent;   /* a failover is waiting for the result */
    bool promotes; /* a source change follows, which creates missing accounts but repairs none */
    bool measures_lag;
    bool advises; /* include the checks that only give advice */
    /* Only the checks with DANGER_ROWS. They need no leader. */
    bool rows_only;
    const struct check_set *only; /* NULL: all checks that apply */
    /* The future source, if the cluster does not follow it yet; otherwise NULL. */
    struct server *source;
    /* If this is NULL or unknown, the check `variables` is left out. */
    const struct global_variables *source_variables;

    struct check_report found;
    uint32_t suspect; /* for missing_rows_store */
};

/* The server must be open (server_open). Fails only if it cannot be asked. */
bool inspect_server(struct run *r, struct server *s, struct inspection *in);
/* Only the settings, for a server that is connected and has no GTIDs. */
bool inspect_settings(struct run *r, struct server *s, struct inspection *in);

/* Warns of what could keep the leader from logging in while commits wait. The server only has to be
 * connected, and run_read_cluster is not needed. */
void inspect_warn_of_lockouts(struct run *r, struct server *s);

enum copy_purpose { FOR_NEW_REPLICA, FOR_BACKUP, AFTER_BACKUP };

/* Fails unless this replica is an exact copy of the source, as far as is known. No waiver of a
 * check applies, because a copy would spread the fault. A backup accepts a waived difference,
 * because all replicas may have it, and there would then be no backups. */
bool inspect_check_copyable(struct run *r, struct server *s, enum copy_purpose purpose);

/* Does the server have more semi-sync replicas than `expected`, apart from the cluster? */
bool inspect_has_semi_sync_replicas(struct run *r, struct server *s, uint64_t expected);
/* Returns the transactions that this server has and the cluster lacks, except those that came from
 * the source; the caller frees them. */
struct gtid_set *inspect_errant(struct run *r, const struct server *s);

#endif
