/* appliers.c: notices that a server's parallel appliers are stalled, and reads their error. */
#include "tools/common/mysqld/appliers.h"

#include <stdlib.h>

bool appliers_are_stalled(struct run *r, struct server *s, struct applier_stall *stall)
{
    uint64_t gtids = strtoull(
        server_value(
            r, s,
            "SELECT CRC32(@@GLOBAL.gtid_executed) + 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for preceding transaction%%' LIMIT 1"),
        nullptr, 10);
    if (!gtids || gtids != stall->gtids) {
        *stall = (struct applier_stall){gtids, clock_seconds()};
    }
    if (clock_seconds() < stall->since + APPLIER_STALL_S) {
        return false;
    }
    stall->since = clock_seconds();
    return true;
}

const char *appliers_read_error(struct run *r, struct server *s)
{
    struct attempt attempt = run_attempt(r);
    const char *why =
        !s->dialect.has_worker_status
            ? ""
            : server_value(
                  r, s,
                  "SELECT MAX(LAST_ERROR_MESSAGE) FROM performance_schema.replication_applier_status_by_worker");
    run_recover(r, attempt, nullptr);
    if (why[0]) {
        server_set_apply_error(s, why);
    }
    return s->stop_error;
}
