/* verifier.c: chooses the replicas that the leader verifies next, and finds the problems that
 * follow from the results. */
#include "node/failover/verifier.h"

#include "node/admin/handler.h"
#include "node/failover/failover.h"
#include "node/failover/failover_impl.h"
#include "node/failover/handlers.h"
#include "node/replicas/roster.h"
#include "node/source/source.h"
#include "protocol/base/units.h"
#include "raft/core/message.h"
#include "raft/state/settings.h"
#include "raft/state/verifications.h"

#include <stdio.h>
#include <string.h>

/* a new source has a cold cache, so routine passes wait this long */
constexpr struct duration SETTLE_TIME = SECONDS(60);
constexpr struct duration GAP = SECONDS(86400);

static bool verifier_is_on(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    return servers_account(state) &&
           verification_is_automatic(state_mode(state),
                                     setting_number(state, SETTING_ID_verify_rate));
}

/* During a loss window the source may change rows without logging them, behind a pass. */
static bool verifier_may_run(const struct control *control)
{
    struct source_status link;
    source_get_status(control->source, &link);
    return cluster_leading(control->cluster) && verifier_is_on(control) && link.registered &&
           !source_change_unfinished(cluster_state(control->cluster)) &&
           !state_alarm_open(cluster_state(control->cluster), ALARM_LOSS_WINDOW) &&
           !failover_is_imminent(control->failover) && !watchdog_source_hangs(control->failover);
}

/* A stopped replica has a problem of its own, and a delayed one cannot be compared. */
static enum verify_need verifier_need(const struct control *control, const struct record_server *s,
                                      uint64_t interval)
{
    const struct state *state = cluster_state(control->cluster);
    const struct sighting *seen = roster_sighting(control, s->server_id);
    if (seen->state != REPLICATION_RUNS || seen->delay || s->unfinished & UNFINISHED_BUILD) {
        return VERIFY_NOTHING;
    }
    return decide_verification(verifications_get(state, s->server_id),
                               &(struct verify_facts){.status = servers_status(state, s->server_id),
                                                      .is_candidate = s->candidate,
                                                      .now = wall_time_s(env_wall(control->loop)),
                                                      .interval = interval});
}

/* Returns whether the turn has a replica that begins a full pass. */
static bool verifier_fill_turn(struct control *control, enum verify_need least, uint64_t interval,
                               const char *addresses[VERIFIER_REPLICAS_MAX])
{
    struct verifier *v = &control->failover->verifier;
    const struct state *state = cluster_state(control->cluster);
    const struct record_server *s;
    bool begins_pass = false;
    v->n = 0;
    for (size_t at = 0; v->n < VERIFIER_REPLICAS_MAX && (s = roster_next_replica(control, &at));) {
        enum verify_need need = verifier_need(control, s, interval);
        if (job_is_due(control->job_health, JOB_KIND_VERIFY, s->server_id, need) && need >= least) {
            begins_pass |= need != VERIFY_DIFFERENCES &&
                           !job_has_failed(control->job_health, JOB_KIND_VERIFY, s->server_id) &&
                           !verifications_get(state, s->server_id)->passes[LEADER_FULL].number;
            addresses[v->n] = s->address;
            v->turn[v->n++] = (struct verifier_replica){.server_id = s->server_id};
        }
    }
    return begins_pass;
}

size_t verifier_take(struct control *control, const char *addresses[VERIFIER_REPLICAS_MAX])
{
    struct verifier *v = &control->failover->verifier;
    struct instant now = env_now(control->loop);
    if (!verifier_is_on(control)) {
        job_forget_kind(control->job_health, JOB_KIND_VERIFY);
    }
    if (!verifier_may_run(control)) {
        v->calm_since = INSTANT_NONE;
        return 0;
    }
    v->calm_since = time_is_set(v->calm_since) ? v->calm_since : now;
    if (time_lt(now, v->look_at)) {
        return 0;
    }
    v->look_at = time_add(now, SECONDS(1));
    struct duration calm_for = duration_whole_s(time_diff(now, v->calm_since)),
                    interval = setting_duration(cluster_state(control->cluster),
                                                SETTING_ID_verify_interval);
    enum verify_need least = time_ge(calm_for, SETTLE_TIME) || time_ge(calm_for, interval)
                                 ? VERIFY_AGAIN
                                 : VERIFY_DIFFERENCES;
    /* Replicas that will soon be due begin with this one, so that the source is read once. That
     * costs even a new source nothing. */
    if (verifier_fill_turn(control, least, duration_s(interval), addresses)) {
        (void)verifier_fill_turn(control, VERIFY_AGAIN, duration_s(interval) / 2, addresses);
    }
    return v->n;
}

bool verifier_must_stop(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    const struct verifier *v = &control->failover->verifier;
    for (const struct verifier_replica *r = v->turn; r < v->turn + v->n; r++) {
        if (!r->has_failed && (!servers_get(state, r->server_id).address[0] ||
                               servers_status(state, r->server_id).state != STATE_REPLICA)) {
            return true;
        }
    }
    return !verifier_may_run(control);
}

void verifier_log_passes(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    const struct verifier *v = &control->failover->verifier;
    for (const struct verifier_replica *r = v->turn; r < v->turn + v->n; r++) {
        enum server_match match = servers_status(state, r->server_id).match;
        if (!r->has_failed && !verifications_get(state, r->server_id)->passes[LEADER_FULL].number) {
            env_log(control->loop, match == MATCH_DIFFERS ? ENV_WARN : ENV_INFO,
                    "verify: a pass has ended server=%s result=%s",
                    servers_get(state, r->server_id).address, SERVER_MATCH_NAMES[match]);
        }
    }
}

void sql_report_verification(struct sql_call *call)
{
    struct control *control = call->control;
    struct verifier *v = &control->failover->verifier;
    const char *address = sql_take_string(call);
    const char *error = address && sql_take_word(call, "FAILED") ? sql_take_string(call) : nullptr;
    if (!sql_expect_end(call)) {
        return;
    }
    if (!error) {
        sql_fail(call, ERROR_invalid_argument, "expected an address, FAILED and an error");
        return;
    }
    for (struct verifier_replica *r = v->turn; r < v->turn + v->n; r++) {
        if (!r->has_failed &&
            !strcmp(servers_get(cluster_state(control->cluster), r->server_id).address, address)) {
            r->has_failed = true;
            job_failed(control->job_health, JOB_KIND_VERIFY, r->server_id, error);
        }
    }
    reply_ok(call->reply);
}

void verifier_ended(struct control *control, bool ok, const char *error)
{
    struct verifier *v = &control->failover->verifier;
    for (const struct verifier_replica *r = v->turn; r < v->turn + v->n; r++) {
        if (!r->has_failed && ok) {
            job_forget(control->job_health, JOB_KIND_VERIFY, r->server_id);
        } else if (!r->has_failed) {
            job_failed(control->job_health, JOB_KIND_VERIFY, r->server_id, error);
        }
    }
    v->n = 0;
}

/* ---- problems ---- */

static void verifier_find_stall(const struct control *control, const struct record_server *s,
                                const struct verification *v, struct problem_list *list)
{
    const struct stored_pass *pass = &v->passes[LEADER_FULL];
    uint64_t now = wall_time_s(env_wall(control->loop));
    if (!verifier_is_on(control)) {
        return;
    }
    /* One gap may be due to DDL, and another one to a difference, which has its own problem. */
    if (v->gap[0] && !v->objects.n && now > v->covered_at + duration_s(GAP) &&
        !state_policy(cluster_state(control->cluster)).waived.has[CHECK_large_non_innodb]) {
        problem_advise(problem_add(list, PROBLEM_verification_stalled, s->address,
                                   "%s cannot be fully verified: %s", s->address, v->gap),
                       "Remove the cause. To see the details", "holdfast verify %s --db-user USER",
                       s->address);
    } else if (verification_is_too_slow(v, now) && verifier_need(control, s, 0)) {
        problem_advise(
            problem_add(
                list, PROBLEM_verification_stalled, s->address,
                "the verification of %s has reached %u%% in %s, so it will take more than %d days",
                s->address, pass->percent, units_duration_text(now - pass->began_at).text,
                VERIFY_SLOWEST_DAYS),
            "If the replica often lags or stops, correct that. Otherwise raise the rate",
            "holdfast setting set verify_rate=PERCENT");
    }
}

void verifier_find_problems(const struct control *control, struct problem_list *list)
{
    const struct state *state = cluster_state(control->cluster);
    const struct record_server *s;
    for (size_t at = 0; (s = roster_next_replica(control, &at));) {
        const struct verification *v = verifications_get(state, s->server_id);
        LOCAL_BUF(differing, 1024);
        verification_put_objects(v, MATCH_DIFFERS, &differing);
        if (differing.len) {
            /* A refused server does not replicate, so holdfast verify cannot compare it. */
            bool is_refused = servers_status(state, s->server_id).state == STATE_REFUSED;
            problem_advise(
                problem_add(list, PROBLEM_replica_differs, s->address,
                            "%s differs from the source in %s", s->address, buf_cstr(&differing)),
                "Keep both servers until you know which is correct. To see both versions",
                "holdfast %s %s --db-user USER", is_refused ? "replica rejoin" : "verify",
                s->address);
        }
        verifier_find_stall(control, s, v, list);
    }
}
