/* appliers.c: raises the number of a candidate's appliers, and notices when they are stalled.
 *
 * Failure modes: a channel that is stopped, or busy with a long transaction, is left for a later
 * attempt. If this process dies while the channel is stopped, the leader starts it. */
#include "tools/db/appliers.h"

#include "protocol/base/mem.h"
#include "tools/db/channel_repair.h"
#include "tools/db/replication.h"
#include "tools/db/strict_gtids.h"
#include "tools/run/known_servers.h"

#include <stdlib.h>
#include <unistd.h>

enum { APPLIERS = 16, PROGRESS_US = 100000, CONNECT_S = 5 };

#define TRACKING "binlog_transaction_dependency_tracking"

/* The origin of a variable is expensive to read, so it is read only if `test` is true. */
static bool appliers_may_set(struct run *r, struct server *s, const char *name, const char *test)
{
    return value_is_yes(server_value(r, s, "SELECT %s", test)) &&
           server_value(r, s, "%s UPPER('%s')", s->dialect.select_unset_variable, name)[0];
}

/* MariaDB's appliers keep the order only within a GTID domain. */
static bool appliers_keep_order(const struct run *r, const struct server *s,
                                const struct policy *policy)
{
    struct gtid gtid;
    bool is_newest;
    unsigned domains = 0;
    if (!s->dialect.has_gtid_domains) {
        return true;
    }
    for (size_t at = 0; r->held && gtid_set_next(r->held, &at, &gtid, &is_newest);) {
        domains += is_newest;
    }
    return domains == 1 && policy_excludes(policy, CHECK_one_domain) &&
           policy_excludes(policy, CHECK_gtid_domain);
}

/* See strict_gtids.h. With a waiver, the mode is the operator's choice. */
static bool appliers_may_leave_strict_mode(struct run *r, const struct server *s,
                                           const struct policy *policy)
{
    return policy_excludes(policy, CHECK_gtid_strict_mode) &&
           (!s->channels ||
            (s->running && known_server_find(r, s->server_id).status.data != DATA_CRASHED));
}

static bool appliers_must_leave_strict_mode(struct run *r, struct server *s,
                                            const struct policy *policy)
{
    return s->channels && appliers_may_leave_strict_mode(r, s, policy) &&
           strict_gtids_are_on(r, s) && strict_gtids_are_unsafe(r, s);
}

static bool appliers_are_too_few(struct run *r, struct server *s, const struct policy *policy)
{
    bool may_restart = s->running && s->by_gtid && !s->has_until && !s->has_named_channel &&
                       !s->delay;
    return s->dialect.applier_threads && (!s->channels || may_restart) &&
           appliers_keep_order(r, s, policy) &&
           appliers_may_set(r, s, s->dialect.applier_threads, s->dialect.lacks_appliers_test) &&
           (appliers_may_leave_strict_mode(r, s, policy) || !strict_gtids_are_on(r, s));
}

/* A source that does not sync has tiny commit groups, which would leave one applier all the work.
 */
static bool appliers_need_writesets(struct run *r, struct server *s)
{
    return s->dialect.tracks_only_commit_groups &&
           appliers_may_set(
               r, s, TRACKING,
               "@@" TRACKING
               " = 'COMMIT_ORDER' AND @@GLOBAL.transaction_write_set_extraction <> 'OFF'");
}

static bool appliers_are_managed(const struct policy *policy)
{
    return policy->mode == MODE_MANAGED && !policy->is_upgrading;
}

bool appliers_need_tuning(struct run *r, struct server *s, struct policy policy)
{
    return appliers_are_managed(&policy) &&
           (appliers_are_too_few(r, s, &policy) || appliers_need_writesets(r, s) ||
            appliers_must_leave_strict_mode(r, s, &policy));
}

/* STOP REPLICA would wait for a long transaction, or roll it back. */
static bool appliers_can_stop_quickly(struct run *r, struct server *s)
{
    LOCAL_GTIDS(unapplied) = replica_unapplied(s);
    LOCAL_GTIDS(before) = gtid_set_copy(s->has);
    if (gtid_set_is_empty(unapplied)) {
        return true;
    }
    usleep(PROGRESS_US);
    return server_look(r, s) && s->running && !gtid_set_equal(before, s->has);
}

void appliers_tune(struct run *r, struct server *s, struct policy policy)
{
    if (!run_ok(r) || !appliers_are_managed(&policy)) {
        return;
    }
    struct attempt attempt = run_attempt(r);
    if (appliers_need_writesets(r, s)) {
        server_change(r, s, "SET GLOBAL " TRACKING " = WRITESET");
    }
    if (server_look(r, s) && appliers_must_leave_strict_mode(r, s, &policy)) {
        strict_gtids_suspend(r, s, policy);
    }
    if (run_ok(r) && appliers_are_too_few(r, s, &policy)) {
        bool sets_mode = s->dialect.applies_optimistically &&
                         appliers_may_set(r, s, "slave_parallel_mode", "1");
        LOCAL_STR(sql) = mem_printf(
            "SET GLOBAL %s = %d%s%s", s->dialect.applier_threads, APPLIERS,
            sets_mode ? ", GLOBAL slave_parallel_mode = conservative" : "",
            s->channels && strict_gtids_are_on(r, s) ? ", GLOBAL gtid_strict_mode = OFF" : "");
        if (!s->channels) {
            server_change(r, s, "%s", sql);
        } else if (appliers_can_stop_quickly(r, s) && run_read_status_and_gtids(r)) {
            channel_restart_applier(r, s, sql);
            replica_await_running(r, s, CONNECT_S);
        }
    }
    run_recover(r, attempt, "cannot enable parallel appliers");
}

bool appliers_are_stalled(struct run *r, struct server *s, struct applier_stall *stall)
{
    uint64_t gtids = strtoull(
        server_value(
            r, s,
            "SELECT CRC32(@@GLOBAL.gtid_executed) + 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for preceding transaction%%' LIMIT 1"),
        NULL, 10);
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
    run_recover(r, attempt, NULL);
    if (why[0]) {
        server_set_apply_error(s, why);
    }
    return s->stop_error;
}
