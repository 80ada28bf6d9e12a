/* strict_gtids.c: sets gtid_strict_mode, and restarts a replica that it has stopped needlessly. */
#include "tools/common/mysqld/strict_gtids.h"

#include "tools/common/mysqld/replication.h"
#include "tools/common/procedure/known_servers.h"

constexpr int ER_GTID_STRICT_OUT_OF_ORDER = 1950;
constexpr int ER_PRIOR_COMMIT_FAILED = 1964;
constexpr int PASS_S = 5;
constexpr int NEXT_S = 60;

bool strict_gtids_apply(struct run *r, struct server *s, struct policy policy)
{
    if (s->dialect.has_gtid_domains && policy_excludes(&policy, CHECK_gtid_strict_mode) &&
        !strict_gtids_are_on(r, s)) {
        server_change(r, s, "SET GLOBAL gtid_strict_mode = ON");
    }
    return run_ok(r);
}

bool strict_gtids_are_on(struct run *r, struct server *s)
{
    return s->dialect.has_gtid_domains &&
           value_is_yes(server_value(r, s, "SELECT @@GLOBAL.gtid_strict_mode"));
}

bool strict_gtids_are_unsafe(struct run *r, struct server *s)
{
    return s->dialect.has_gtid_domains &&
           value_is_yes(server_value(r, s, "SELECT @@GLOBAL.slave_parallel_threads > 0"));
}

bool strict_gtids_suspend(struct run *r, struct server *s, struct policy policy)
{
    if (policy_excludes(&policy, CHECK_gtid_strict_mode) && strict_gtids_are_on(r, s) &&
        strict_gtids_are_unsafe(r, s)) {
        server_change(r, s, "SET GLOBAL gtid_strict_mode = OFF");
    }
    return run_ok(r);
}

bool strict_gtids_need_suspending(struct run *r, struct server *s, struct policy policy)
{
    return policy_excludes(&policy, CHECK_gtid_strict_mode) && s->running &&
           known_server_find(r, s->server_id).status.data != DATA_CRASHED &&
           strict_gtids_are_on(r, s) && strict_gtids_are_unsafe(r, s);
}

bool strict_gtids_may_have_skipped(struct run *r, struct server *s)
{
    return (strict_gtids_have_stopped(s) ||
            (s->apply_failed && s->sql_errno == ER_PRIOR_COMMIT_FAILED &&
             strict_gtids_are_on(r, s))) &&
           strict_gtids_are_unsafe(r, s);
}

bool strict_gtids_have_stopped(const struct server *s)
{
    return s->apply_failed && s->sql_errno == ER_GTID_STRICT_OUT_OF_ORDER;
}

/* Otherwise the source's own GTIDs have gone back, which strict mode exists to catch. */
static bool strict_gtids_end_with_errant(const struct run *r, const struct server *s)
{
    struct gtid gtid;
    bool newest;
    for (size_t at = 0; gtid_set_next(s->has, &at, &gtid, &newest);) {
        if (newest && gtid.server == s->server_id && !gtid_set_contains(r->held, &gtid)) {
            return true;
        }
    }
    return false;
}

bool strict_gtids_pass_errant(struct run *r, struct server *s)
{
    struct waiting w = run_begin_wait(r, PASS_S);
    if (!run_ok(r) || !strict_gtids_have_stopped(s) || !strict_gtids_end_with_errant(r, s)) {
        return run_ok(r);
    }
    server_change(r, s, "SET GLOBAL gtid_strict_mode = OFF");
    replica_start(r, s);
    while (!r->options.dry_run && server_look(r, s) && s->applies &&
           strict_gtids_end_with_errant(r, s)) {
        run_wait(r, &w, "%s has not applied its next transaction", s->name);
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    server_change(r, s, "SET GLOBAL gtid_strict_mode = ON");
    run_cleanup_end(r, &cleanup);
    return run_ok(r);
}

bool strict_gtids_await_next(struct run *r, struct server *s)
{
    struct waiting w = run_begin_wait(r, NEXT_S);
    while (s->dialect.has_gtid_domains && server_look(r, s) && strict_gtids_pass_errant(r, s) &&
           strict_gtids_end_with_errant(r, s)) {
        if (s->apply_failed) {
            return run_fail(r, ERROR_replication_stopped, "replication on %s has stopped: %s",
                            s->name, s->stop_error);
        }
        run_wait(
            r, &w,
            "%s has replicated nothing since its errant transactions. Commit any transaction on the source, in the same GTID domain",
            s->name);
    }
    return run_ok(r);
}
