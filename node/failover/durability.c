/* durability.c: collects the facts by which the leader lets the source commit without syncs.
 *
 * The cluster stores only failed checks, so a missing finding proves nothing. The source is
 * therefore relaxed only after a check of all servers that began when nothing else prevented it. A
 * new leader continues its predecessor's decision. */
#include "node/failover/durability.h"

#include "node/failover/failover.h"
#include "node/failover/failover_impl.h"
#include "node/failover/handlers.h"
#include "raft/state/servers.h"

#include <stdio.h>

constexpr struct duration HOLD_TIME = SECONDS(5);
constexpr int SCAN_PAUSES = 100; /* the scan of the source's tables takes at most 1% of the time */

/* clang-format off */
static const char *const SYNC_REASON_TEXTS[SYNC_REASONS] = {
    [SYNCS_NOT_NEEDED] = "",
    [SYNCS_BY_SETTING] = "durability=server is set",
    [SYNCS_UNSUPPORTED] = (DURABILITY_UNSUPPORTED "; use durability=server"),
    [SYNCS_NOT_MANAGED] = "durability=cluster needs managed mode; run holdfast source manage",
    [SYNCS_CHANGING] = "the source is about to be replaced, stopped or released",
    [SYNCS_NOT_OPEN] = "the source is not open for writes",
    [SYNCS_UNPROTECTED] = "commits are not protected",
    [SYNCS_NOT_FENCED] = "the cluster cannot prove that it holds every commit",
    [SYNCS_NO_RECOVERY] = "the source fails a check",
    [SYNCS_OUTSIDE_PROFILE] = "the source is outside the server profile, so no candidate would take over",
    [SYNCS_NO_CANDIDATE] = "no candidate is healthy and durable",
    [SYNCS_NO_GUARD] = "the source's guard is not reporting",
    [SYNCS_UNCHECKED] = "the leader cannot check the servers",
    [SYNCS_SETTLING] = "the leader is checking the requirements",
};
/* clang-format on */

/* ---- the facts ---- */

[[nodiscard]] static bool durability_find_failed(const struct state *state, enum check_id check,
                                                 struct failed_check *failed)
{
    for (size_t at = 0; servers_next_failed(state, &at, failed);) {
        if (failed->server.server_id == servers_source_id(state) && failed->row->id == check) {
            return true;
        }
    }
    return false;
}

[[nodiscard]] static bool durability_find_recovery_fault(const struct state *state,
                                                         struct failed_check *failed)
{
    return durability_find_failed(state, CHECK_recovery, failed) ||
           durability_find_failed(state, CHECK_innodb_only, failed);
}

static struct finding_text durability_recovery_fault(const struct state *state)
{
    struct failed_check failed;
    return durability_find_recovery_fault(state, &failed) ? failed_check_text(&failed)
                                                          : (struct finding_text){""};
}

bool durability_recovers_from_log(const struct control *control)
{
    const struct state_era *era = state_era(cluster_state(control->cluster));
    return era && dialect_parse(era->origin.flavour, era->origin.version).recovers_from_log;
}

static enum standby durability_best_standby(const struct state *state)
{
    struct policy policy = state_policy(state);
    enum standby best = STANDBY_NONE;
    const struct record_server *s;
    for (size_t at = 0; best != STANDBY_READY && (s = servers_next(state, &at));) {
        struct check_set set = {};
        struct failed_check failed;
        if (!s->candidate || !s->address[0]) {
            continue;
        }
        for (size_t k = 0; servers_next_failed(state, &k, &failed);) {
            set.has[failed.row->id] |= failed.server.server_id == s->server_id;
        }
        enum standby standby = decide_standby(&policy, servers_status(state, s->server_id), &set);
        best = standby > best ? standby : best;
    }
    return best;
}

/* Counts only the time for which this node has led. */
static struct duration durability_since(const struct control *control, struct instant at)
{
    struct instant followed_at = control->failover->durability.followed_at;
    return duration_whole_s(env_since(control->loop, time_max(at, followed_at)));
}

static struct durability_facts durability_collect(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    const struct durability_watch *w = &control->failover->durability;
    uint32_t id = servers_source_id(state);
    struct instant now = env_now(control->loop),
                   checked_at = failover_checked_at(control->failover);
    struct wall_time since;
    struct policy policy = state_policy(state);
    struct durability_facts f = {.is_enabled = policy.relaxes_source,
                                 .is_supported = durability_recovers_from_log(control),
                                 .mode = policy.mode,
                                 .state = servers_durability(state, id).state};
    struct monitor_report report;
    char reason[80];
    if (!f.is_enabled || !cluster_leading(control->cluster)) {
        return f;
    }
    monitor_get_report(control->monitor, &report);
    f.is_changing = source_change_unfinished(state) ||
                    (id == w->held_server && time_lt(now, w->held_until)) ||
                    failover_leave_state(control->failover, id) == LEAVE_RUNNING;
    f.is_open = servers_role(state, id) == SERVER_SOURCE && servers_get(state, id).checked_start &&
                !report.checks->read_only;
    f.is_protected = monitor_verdict(control->monitor, reason, sizeof reason, &since);
    const char *fault;
    f.holds_all_commits = failover_holds_all_commits(control->failover) &&
                          failover_fence(control->failover, &fault) != FENCE_NONE;
    struct failed_check failed;
    f.fails_recovery_check = durability_find_recovery_fault(state, &failed);
    f.is_outside_profile = failover_find_profile_fault(state, &failed);
    f.standby = durability_best_standby(state);
    f.has_unknown_checks = durability_find_failed(state, CHECK_reachable, &failed) ||
                           failover_checks_fail(control->failover);
    f.is_rechecked = !time_is_set(w->disturbed_at) || time_gt(checked_at, w->disturbed_at);
    f.leading_for = durability_since(control, INSTANT_NONE);
    f.unready_for = durability_since(control, w->ready_at);
    bool has_gate = servers_has_gate(state, id) &&
                    !durability_find_failed(state, CHECK_gate, &failed);
    f.unguarded_for = has_gate ? durability_since(control, w->guarded_at) : DURATION_MAX;
    f.unchecked_for = durability_since(control, checked_at);
    f.calm_for = duration_whole_s(time_diff(now, w->disturbed_at));
    return f;
}

/* ---- the decision ---- */

static enum sync_reason durability_decide(const struct control *control)
{
    struct durability_facts facts = durability_collect(control);
    return decide_durability(&facts);
}

void durability_tend(struct control *control)
{
    struct durability_watch *w = &control->failover->durability;
    struct instant now = env_now(control->loop);
    struct durability_facts f = durability_collect(control);
    enum sync_reason reason = decide_durability(&f);
    if (!cluster_leading(control->cluster)) {
        w->followed_at = w->obeyed_at = now;
        w->disturbed_at = f.state == SYNC_RELAXED ? INSTANT_NONE : now;
        w->reason = SYNCS_BY_SETTING;
        return;
    }
    if (reason != w->reason) {
        env_log(control->loop, ENV_INFO, "durability: the source %s%s",
                reason ? "has to sync: " : "may stop syncing", SYNC_REASON_TEXTS[reason]);
        if (reason == SYNCS_SETTLING || w->reason == SYNCS_BY_SETTING) {
            failover_ask_check(control->failover);
            w->next_scan_at = INSTANT_NONE;
        }
    }
    w->reason = reason;
    w->disabled_at = f.is_enabled ? w->disabled_at : now;
    w->ready_at = f.standby == STANDBY_READY ? now : w->ready_at;
    w->disturbed_at = reason && reason != SYNCS_SETTLING ? now : w->disturbed_at;
    w->obeyed_at = reason && f.state == SYNC_RELAXED ? w->obeyed_at : now;
}

bool durability_may_relax(const struct control *control, uint32_t server_id)
{
    return server_id == servers_source_id(cluster_state(control->cluster)) &&
           durability_decide(control) == SYNCS_NOT_NEEDED;
}

const char *durability_refusal(struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    if (state_era(state) && !durability_recovers_from_log(control)) {
        return SYNC_REASON_TEXTS[SYNCS_UNSUPPORTED];
    }
    if (state_mode(state) != MODE_MANAGED) {
        return SYNC_REASON_TEXTS[SYNCS_NOT_MANAGED];
    }
    durability_tend(control); /* the setting may have been off for less than one tick */
    return nullptr;
}

struct durability_report durability_get_report(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    struct record_durability record = servers_durability(state, servers_source_id(state));
    enum sync_reason reason = durability_decide(control);
    struct durability_report report = {.state = record.state,
                                       .obeyed_at = control->failover->durability.obeyed_at,
                                       .way_back = reason == SYNCS_BY_SETTING ? ""
                                                   : durability_recovers_from_log(control)
                                                       ? "recovery"
                                                       : "rebuild"};
    const char *text = SYNC_REASON_TEXTS[reason], *detail = "";
    struct finding_text fault;
    if (!cluster_leading(control->cluster) || record.state == SYNC_UNRECOVERED ||
        (reason == SYNCS_BY_SETTING && record.state == SYNC_DURABLE)) {
        return report;
    }
    if (!reason && record.state == SYNC_DURABLE) {
        text = "the source's guard has not relaxed it";
        detail = record.note;
    } else if (reason == SYNCS_NO_RECOVERY) {
        fault = durability_recovery_fault(state);
        detail = fault.text;
    } else if (reason == SYNCS_NOT_FENCED) {
        detail = failover_rewind_risk(control->failover);
    }
    snprintf(report.reason, sizeof report.reason, "%s%s%s", text, detail[0] ? ": " : "", detail);
    return report;
}

/* ---- statements ---- */

void sql_show_durability(struct sql_call *call)
{
    const struct control *control = call->control;
    const struct state *state = cluster_state(control->cluster);
    struct durability_report report = durability_get_report(control);
    bool is_checked = time_gt(failover_checked_at(control->failover),
                              control->failover->durability.disabled_at);
    bool is_checking = !is_checked && durability_decide(control) >= SYNCS_NO_RECOVERY;
    struct table *table = table_for(ANSWER_DURABILITY);
    TABLE_ROW(table, setting_text(state, SETTING_ID_durability), SYNC_STATE_NAMES[report.state],
              report.way_back, is_checking ? "yes" : "no",
              is_checked ? durability_recovery_fault(state).text : "",
              time_ge(env_now(control->loop), control->failover->durability.next_scan_at) ? "yes"
                                                                                          : "no");
    reply_rows(call->reply, table);
}

/* Runs in the queue of changes, so that the answer includes a relaxation that was already admitted.
 */
static bool durability_build_hold(struct control *control, const void *, struct reply *reply,
                                  struct buf *)
{
    const struct state *state = cluster_state(control->cluster);
    struct durability_watch *w = &control->failover->durability;
    struct table *table = table_for(ANSWER_HOLD);
    w->held_server = servers_source_id(state);
    w->held_until = env_after(control->loop, HOLD_TIME);
    TABLE_ROW(table, SYNC_STATE_NAMES[servers_durability(state, w->held_server).state]);
    reply_rows(reply, table);
    return false;
}

void sql_alter_durability(struct sql_call *call)
{
    uint64_t ms = 0;
    if (sql_take_word(call, "HOLD")) {
        if (sql_expect_end(call)) {
            sql_propose(call, durability_build_hold, "", 1);
        }
    } else if (sql_need_word(call, "SCANNED") && sql_read_number(call, &ms) &&
               sql_expect_end(call)) {
        call->control->failover->durability.next_scan_at =
            env_after(call->control->loop, MILLISECONDS(ms * SCAN_PAUSES));
        reply_ok(call->reply);
    }
}
