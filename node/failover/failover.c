/* failover.c: decides whether a replica may be promoted automatically, and says why not; see
 * failover.h.
 *
 * Happy path: the source is unreachable from the leader and a majority of the voters, and it cannot
 * commit if it is only cut off. The procedure then looks at the candidates as they are at that
 * moment.
 *
 * Failure mode: the source comes back meanwhile. The procedure's first log entry is refused then,
 * because failover_is_due is asked again for it. */
#include "node/failover/failover_impl.h"

#include "node/source/client.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

enum {
    TICK_MS = 500,
    HURRIED_TICK_MS = 20, /* while the source may have just died */
    IMMINENT_S = 3        /* the gate holds a crashed source back for this long, for a failover */
};

bool failover_is_automatic(const struct failover *f)
{
    return !strcmp(setting_text(failover_state(f), SETTING_ID_failover), "auto");
}

struct server_status failover_source_status(const struct failover *f)
{
    return servers_status(failover_state(f), servers_source_id(failover_state(f)));
}

struct record_server failover_source(const struct failover *f)
{
    return servers_get(failover_state(f), servers_source_id(failover_state(f)));
}

/* ---- obstacles ---- */

static bool failover_has_candidates(const struct failover *f)
{
    const struct record_server *s;
    for (size_t at = 0; (s = servers_next(failover_state(f), &at));) {
        if (s->candidate && s->server_id != servers_source_id(failover_state(f))) {
            return true;
        }
    }
    return false;
}

/* A finding about gtid_strict_mode is stale within seconds, because the next check sets it. */
bool failover_find_profile_fault(const struct state *state, struct failed_check *failed)
{
    struct policy policy = state_policy(state);
    for (size_t at = 0; servers_next_failed(state, &at, failed);) {
        if (failed->server.server_id == servers_source_id(state) &&
            policy_excludes(&policy, failed->row->id) &&
            failed->row->id != CHECK_gtid_strict_mode) {
            return true;
        }
    }
    return false;
}

#define MANAGE_COMMAND "holdfast source manage --db-user USER"
#define PROTECT_COMMAND "holdfast source protect HOST --db-user USER"
#define CORRECT_ACTION \
    "If the source is lost, an operator has to run holdfast failover. Otherwise see what has to be corrected"

/* clang-format off */
static const struct failover_obstacle OBSTACLES[] = {
    [BLOCKER_MODE] = {"the cluster is not in managed mode", "Enter that mode", MANAGE_COMMAND},
    [BLOCKER_NO_CANDIDATE] = {"there is no candidate", "Name a replica that may take over", "holdfast replica set HOST --candidate --db-user USER"},
    [BLOCKER_CHANGE] = {"a source change is in progress", "Wait. To see its progress", "holdfast history"},
    [BLOCKER_NOT_FOLLOWING] = {"the cluster does not follow a source", "Protect the source", PROTECT_COMMAND},
    [BLOCKER_ADDRESS_LIST] = {"the cluster does not follow exactly one address", "Protect the source under one address", PROTECT_COMMAND},
    [BLOCKER_GATE] = {NULL, "Install the gate; this prints the command for the database hosts", MANAGE_COMMAND},
    [BLOCKER_FENCE] = {NULL, CORRECT_ACTION, "holdfast check --db-user USER"},
    [BLOCKER_PROFILE] = {NULL, CORRECT_ACTION, "holdfast check --db-user USER"},
};
/* clang-format on */

/* Returns what forbids even an attempt. */
static struct failover_obstacle failover_obstacle(struct failover *f)
{
    const struct state *state = failover_state(f);
    const char *fence_fault;
    struct failed_check fault;
    bool is_outside_profile = failover_find_profile_fault(state, &fault);
    enum failover_blocker blocker = decide_failover(
        &(struct failover_facts){.mode = failover_mode(f),
                                 .source = failover_source_status(f).state,
                                 .fence = failover_fence(f, &fence_fault),
                                 .is_lost = failover_is_silent(f) || failover_is_stalled(f),
                                 .is_outside_profile = is_outside_profile,
                                 .has_candidates = failover_has_candidates(f),
                                 .has_unfinished_change = source_change_unfinished(state),
                                 .is_following = state->source.running,
                                 .has_address_list = strchr(state->source.host, ',')});
    struct failover_obstacle obstacle = OBSTACLES[blocker];
    if (blocker == BLOCKER_FENCE) {
        obstacle.text = fence_fault;
    } else if (blocker == BLOCKER_PROFILE || blocker == BLOCKER_GATE) {
        snprintf(f->obstacle, sizeof f->obstacle, "the source %s is outside the server profile: %s",
                 failover_source(f).address,
                 blocker == BLOCKER_PROFILE && is_outside_profile ? failed_check_text(&fault).text
                                                                  : NO_GATE_FINDING);
        obstacle.text = f->obstacle;
    }
    CHECK(!obstacle.text == (blocker == BLOCKER_NONE));
    return obstacle;
}

struct failover_obstacle failover_unready(struct failover *f)
{
    const struct state *state = failover_state(f);
    struct failover_obstacle obstacle = failover_obstacle(f);
    const struct record_server *s;
    if (obstacle.text) {
        return obstacle;
    }
    if (failover_job_error(f, LANE_CHECK)) { /* the stored checks may be stale */
        return (struct failover_obstacle){failover_job_error(f, LANE_CHECK), FAILOVER_JOB_ACTION,
                                          NULL};
    }
    for (size_t at = 0; (s = servers_next(state, &at));) {
        if (s->candidate && s->server_id != servers_source_id(state)) {
            if (servers_fitness(state, s->server_id) == FIT_NOW) {
                return obstacle;
            }
            snprintf(f->obstacle, sizeof f->obstacle, "no candidate is ready; %s: %s", s->address,
                     servers_unfitness_text(state, s->server_id).text);
        }
    }
    return (struct failover_obstacle){f->obstacle, "See why each candidate is not ready",
                                      "holdfast check --db-user USER"};
}

/* ---- the decision ---- */

/* A new wait, or a new leader, begins with a fresh record. */
static struct recovery *failover_recovery(struct failover *f)
{
    uint64_t until = failover_source(f).recovery_until, term = cluster_term(f->cluster);
    if (f->recovery.until != until || f->recovery.term != term) {
        f->recovery = (struct recovery){until, term, failover_source(f).starts, env_now(f->loop)};
    }
    return &f->recovery;
}

void failover_hear_guard(struct failover *f)
{
    failover_recovery(f)->heard_at = env_now(f->loop);
}

bool failover_awaits_recovery(struct failover *f)
{
    enum {
        GUARD_SILENT_S = 15, /* the guard asks twice a second once the server has opened its data */
        RESTARTS_MAX = 1     /* within one wait; more are a crash loop */
    };
    const struct recovery *r = failover_recovery(f);
    return env_wall(f->loop) < r->until && !servers_source_is_unrecovered(failover_state(f)) &&
           env_now(f->loop) - r->heard_at < GUARD_SILENT_S * ENV_S &&
           failover_source(f).starts - r->starts <= RESTARTS_MAX;
}

/* As far as this node can tell without the other members. */
static bool failover_is_necessary(struct failover *f)
{
    bool necessary = cluster_leading(f->cluster) &&
                     (failover_is_silent(f) || failover_is_stalled(f)) &&
                     !failover_awaits_recovery(f) && !failover_obstacle(f).text;
    f->due_since = !necessary ? 0 : f->due_since ? f->due_since : env_now(f->loop);
    return necessary;
}

bool failover_is_due(struct failover *f)
{
    return failover_is_necessary(f) && (failover_is_stalled(f) || silence_has_majority(f));
}

bool failover_is_imminent(struct failover *f)
{
    return failover_is_necessary(f) && !f->refusal[0] &&
           env_now(f->loop) - f->due_since < IMMINENT_S * ENV_S;
}

void failover_get_report(struct failover *f, struct failover_report *report)
{
    bool stalled = failover_is_stalled(f), lost = stalled || failover_is_silent(f);
    struct failover_obstacle obstacle = lost ? failover_obstacle(f) : failover_unready(f);
    const char *reason = "";
    *report = (struct failover_report){.drill = f->drill_state, .drill_result = f->drill_result};
    if (!failover_is_automatic(f)) {
        report->state = FAILOVER_OFF;
    } else if (!cluster_leading(f->cluster)) {
        report->state = FAILOVER_UNKNOWN;
    } else if (failover_awaits_recovery(f)) {
        report->state = FAILOVER_WAITING;
        reason = "the source is starting, and has recovery_wait seconds for that";
    } else if (obstacle.text) {
        report->state = FAILOVER_NOT_POSSIBLE;
        reason = obstacle.text;
        report->action = obstacle.action;
        report->command = obstacle.command;
    } else if (!lost && silence_is_prolonged(f)) {
        report->state = FAILOVER_WAITING;
        reason =
            "the source does not answer; after a recent failover (failover_pause), that must last six times failover_after";
    } else if (!lost) {
        report->state = FAILOVER_READY;
    } else if (!stalled && !silence_has_majority(f)) {
        report->state = FAILOVER_WAITING;
        reason = "the source does not answer the leader, but may answer other members";
    } else if (f->refusal[0]) {
        report->state = FAILOVER_NOT_POSSIBLE;
        reason = f->refusal;
        report->action = "The source is gone. Correct the candidate, or promote another replica";
        report->command = "holdfast failover HOST --db-user USER";
    } else {
        report->state = FAILOVER_PROMOTING;
        reason = !stalled               ? "the source does not answer a majority"
                 : job_queue_stuck_s(f) ? "the new source cannot be made writable"
                                        : "the source cannot write to its disk";
    }
    snprintf(report->reason, sizeof report->reason, "%s", reason);
}

void failover_log_decision(void *failover)
{
    struct failover *f = failover;
    struct failover_report r;
    char text[sizeof f->logged];
    if (!f->ticking || !failover_is_automatic(f)) {
        return;
    }
    failover_get_report(f, &r);
    snprintf(text, sizeof text, "%s%s%s", FAILOVER_STATE_NAMES[r.state], r.reason[0] ? ": " : "",
             r.reason);
    if (strcmp(text, f->logged) != 0) {
        env_log(f->loop,
                failover_is_silent(f) || failover_mode(f) != MODE_MANAGED ? ENV_WARN : ENV_INFO,
                "failover: %s", text);
        memcpy(f->logged, text, sizeof text);
    }
}

static void failover_ticked(struct env_timer *timer)
{
    struct failover *f = CONTAINER_OF(timer, struct failover, tick);
    bool hurry = silence_is_watched(f) && silence_ping(f);
    env_timer_start(timer, (hurry ? HURRIED_TICK_MS : TICK_MS) * ENV_MS);
    if (!cluster_leading(f->cluster)) {
        return;
    }
    released_store(f);
    fence_renew(f);
    (void)failover_is_necessary(f); /* notes since when */
    if (failover_is_silent(f)) {    /* do not wait for the members' next regular reports */
        cluster_poll(f->cluster, failover_log_decision, f);
    } else {
        if (!failover_is_stalled(f)) {
            f->refusal[0] = 0;
        }
        failover_log_decision(f);
    }
}

/* ---- start, stop and settings ---- */

void failover_settings_changed(struct failover *f)
{
    silence_settings_changed(f);
    released_forget_if_stored(f);
    bool wanted = failover_mode(f) != MODE_COPY || silence_is_watched(f);
    if (wanted && !f->ticking) {
        env_timer_start(&f->tick, 0);
    } else if (!wanted) {
        env_timer_stop(&f->tick);
    }
    f->ticking = wanted;
}

void failover_leading(struct failover *f)
{
    f->heard_at = env_now(f->loop);
    f->fence_seen = 0;
    f->refusal[0] = 0;
    job_queue_leading(f);
}

static bool failover_answer_link(const void *failover)
{
    return failover_holds_all_commits(failover);
}

struct failover *failover_new(struct env *loop, struct cluster *cluster, struct source *source,
                              struct monitor *monitor)
{
    struct failover *f = MEM_NEW(struct failover, .loop = loop, .cluster = cluster,
                                 .source = source, .monitor = monitor);
    env_timer_open(loop, &f->tick, failover_ticked);
    source_set_fence(source, failover_answer_link, f);
    failover_settings_changed(f);
    return f;
}

void failover_stop(struct failover *f)
{
    f->ticking = false;
    source_set_fence(f->source, NULL, NULL);
    env_timer_close(&f->tick);
    client_end(&f->ping);
}
