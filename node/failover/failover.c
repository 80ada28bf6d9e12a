/* failover.c: decides whether a replica may be promoted automatically, and says why not; see
 * failover.h.
 *
 * Happy path: the watchdog finds one of its five causes, and the source cannot commit without the
 * cluster. The procedure then looks at the candidates as they are at that moment.
 *
 * Failure mode: the source comes back meanwhile. The procedure's first log entry is refused then,
 * because failover_is_due is asked again for it. */
#include "node/failover/failover_impl.h"

#include "node/admin/handler.h"
#include "node/monitor/quorum.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr struct duration TICK_TIME = MILLISECONDS(500);
/* while the source may have just died */
constexpr struct duration HURRIED_TICK_TIME = MILLISECONDS(20);
/* a member's report that is older than this is ignored */
constexpr struct duration REPORT_AGE_MAX = SECONDS(3);
constexpr struct duration SHOWN_LAG = SECONDS(3);
/* between two attempts to end an expired pause */
constexpr struct duration PAUSE_RETRY_TIME = SECONDS(5);
/* the gate holds a crashed source back for this long, for a failover */
constexpr struct duration IMMINENT_TIME = SECONDS(3);

bool failover_is_automatic(const struct failover *f)
{
    return !strcmp(setting_text(failover_state(f), SETTING_ID_failover), "auto") &&
           !setting_number(failover_state(f), SETTING_ID_paused_until);
}

size_t failover_count_recent(const struct failover *f, const char *cause)
{
    const struct state *state = failover_state(f);
    struct duration pause = setting_duration(state, SETTING_ID_failover_pause);
    size_t recent = 0;
    for (size_t i = 0; i < state->n_source_changes; i++) {
        const struct source_change *h = &state->source_changes[i];
        recent += h->kind == SOURCE_CHANGE_AUTO && source_change_is_final(h) &&
                  time_lt(env_wall(f->loop), time_add(h->since, pause)) &&
                  (!cause || !strcmp(h->cause, cause));
    }
    return recent;
}

/* As far as this node can tell without the other members. */
static bool source_is_lost(const struct failover *f)
{
    return failover_is_silent(f) || decision_is_failover(watchdog_decide(f));
}

struct server_status failover_source_status(const struct failover *f)
{
    return servers_status(failover_state(f), servers_source_id(failover_state(f)));
}

struct record_server failover_source(const struct failover *f)
{
    return servers_get(failover_state(f), servers_source_id(failover_state(f)));
}

bool failover_source_has_started(const struct failover *f)
{
    struct record_server source = failover_source(f);
    return source.starts && !source.checked_start;
}

void failover_get_voters(const struct failover *f, struct voters *voters)
{
    size_t n = cluster_infos(f->cluster, voters->infos, CLUSTER_MEMBERS_MAX);
    voters->n = voters->all = voters->storing = 0;
    for (size_t i = 0; i < n; i++) {
        const struct cluster_member_info *m = &voters->infos[i];
        voters->all += m->role == CLUSTER_VOTER;
        if (m->role == CLUSTER_VOTER && m->up && m->reported && time_lt(m->age, REPORT_AGE_MAX)) {
            voters->storing += !quorum_disk_hangs(m);
            memmove(&voters->infos[voters->n++], m, sizeof *m);
        }
    }
}

/* ---- obstacles ---- */

bool failover_has_candidates(const struct failover *f)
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
    "If the source is lost, an operator has to run holdfast failover. Otherwise remove the reported cause, and protect the source again"

/* clang-format off */
static const struct failover_obstacle OBSTACLES[] = {
    [BLOCKER_MODE] = {"the cluster is not in managed mode", "Enter that mode", MANAGE_COMMAND},
    [BLOCKER_NO_CANDIDATE] = {"there is no candidate", "Name a replica that may take over", "holdfast replica set HOST --candidate --db-user USER"},
    [BLOCKER_CHANGE] = {"a source change is in progress", "Wait. To see its progress", "holdfast history"},
    [BLOCKER_NOT_FOLLOWING] = {"the cluster does not follow a source", "Protect the source", PROTECT_COMMAND},
    [BLOCKER_ADDRESS_LIST] = {"the cluster does not follow exactly one address", "Protect the source under one address", PROTECT_COMMAND},
    [BLOCKER_GATE] = {nullptr, "Install the gate; this prints the command for the database hosts", MANAGE_COMMAND},
    [BLOCKER_FENCE] = {nullptr, CORRECT_ACTION, PROTECT_COMMAND},
    [BLOCKER_PROFILE] = {nullptr, "", nullptr}, /* the action is the remedy of the check */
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
                                 .is_lost = source_is_lost(f),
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
    if (blocker == BLOCKER_PROFILE && is_outside_profile) {
        obstacle.action = fault.row->remedy;
    }
    CHECK(!obstacle.text == (blocker == BLOCKER_NONE));
    return obstacle;
}

static struct failover_obstacle failover_unfit(struct failover *f, const struct record_server *s)
{
    snprintf(f->obstacle, sizeof f->obstacle, "no candidate is ready; %s: %s", s->address,
             servers_unfitness_text(failover_state(f), s->server_id).text);
    return (struct failover_obstacle){
        f->obstacle,
        "A server that is rejoining needs nothing. Otherwise remove the reported cause, or name another candidate",
        "holdfast replica set HOST --candidate --db-user USER"};
}

/* Returns what is missing from the proof that a failover would succeed now. */
static struct failover_obstacle failover_unproved(struct failover *f, struct best_candidate *best)
{
    struct failover_obstacle obstacle = failover_obstacle(f);
    struct voters voters;
    if (obstacle.text) {
        return obstacle;
    }
    struct job_trouble check;
    if (job_find_trouble(f->control->job_health, JOB_KIND_CHECK, &check)) {
        snprintf(f->obstacle, sizeof f->obstacle, "the leader cannot %s: %s", check.purpose,
                 check.error);
        return (struct failover_obstacle){f->obstacle, check.action, nullptr};
    }
    failover_get_voters(f, &voters);
    *best = reach_find_best(f, &voters);
    if (best->proof == PROOF_UNFIT) {
        return failover_unfit(f, best->server);
    }
    if (voters.storing <= voters.all / 2 || !fence_has_recent_entry(f)) {
        return (struct failover_obstacle){"the cluster cannot store a source change",
                                          "See which members are down or have a hung disk",
                                          "holdfast member list"};
    }
    if (best->proof == PROOF_UNREACHED) {
        snprintf(f->obstacle, sizeof f->obstacle,
                 "no candidate is ready; %s: no majority of the nodes has just reached it",
                 best->server->address);
        return (struct failover_obstacle){
            f->obstacle, "Check the server, and the network from each node to it. To see its state",
            "holdfast server list"};
    }
    return obstacle;
}

struct failover_obstacle failover_unready(struct failover *f)
{
    struct best_candidate best;
    struct failover_obstacle obstacle = failover_unproved(f, &best);
    if (!obstacle.text && servers_fitness(failover_state(f), best.server->server_id) != FIT_NOW) {
        return failover_unfit(f, best.server);
    }
    return obstacle;
}

/* ---- the decision ---- */

/* A new wait, or a new leader, begins with a fresh record. */
static struct recovery failover_recovery(const struct failover *f)
{
    struct wall_time until = failover_source(f).recovery_until;
    uint64_t term = cluster_term(f->cluster);
    return time_eq(f->recovery.until, until) && f->recovery.term == term
               ? f->recovery
               : (struct recovery){until, term, failover_source(f).starts, env_now(f->loop)};
}

void failover_hear_guard(struct failover *f)
{
    f->recovery = failover_recovery(f);
    f->recovery.heard_at = env_now(f->loop);
}

bool failover_awaits_recovery(const struct failover *f)
{
    /* the guard asks twice a second once the server has opened its data */
    constexpr struct duration GUARD_SILENT_TIME = SECONDS(15);
    constexpr int RESTARTS_MAX = 1; /* within one wait; more are a crash loop */
    struct recovery r = failover_recovery(f);
    return time_lt(env_wall(f->loop), r.until) &&
           !servers_source_is_unrecovered(failover_state(f)) &&
           time_lt(env_since(f->loop, r.heard_at), GUARD_SILENT_TIME) &&
           failover_source(f).starts - r.starts <= RESTARTS_MAX;
}

static bool failover_is_necessary(struct failover *f)
{
    bool necessary = cluster_leading(f->cluster) && source_is_lost(f) &&
                     !failover_awaits_recovery(f) && !failover_obstacle(f).text;
    f->due_since = !necessary                  ? INSTANT_NONE
                   : time_is_set(f->due_since) ? f->due_since
                                               : env_now(f->loop);
    return necessary;
}

bool failover_is_due(struct failover *f)
{
    return failover_is_necessary(f) && decision_is_failover(watchdog_decide(f));
}

bool failover_is_imminent(struct failover *f)
{
    return failover_is_necessary(f) && !f->refusal[0] &&
           time_lt(env_since(f->loop, f->due_since), IMMINENT_TIME);
}

/* ---- the report ---- */

static void report_state(struct failover_report *report, enum failover_state state,
                         const char *reason)
{
    report->state = state;
    snprintf(report->reason, sizeof report->reason, "%s", reason);
}

static void report_obstacle(struct failover_report *report, struct failover_obstacle obstacle)
{
    report_state(report, FAILOVER_NOT_POSSIBLE, obstacle.text);
    report->action = obstacle.action;
    report->command = obstacle.command;
}

/* A source change that is under way is no obstacle that anybody has to remove. */
static void report_on_change(const struct failover *f, struct failover_report *report)
{
    bool is_planned = source_change_newest(failover_state(f))->kind == SOURCE_CHANGE_SWITCHOVER;
    report_state(report, is_planned ? FAILOVER_WAITING : FAILOVER_PROMOTING, REASON_CHANGE);
}

static void report_on_lost_source(struct failover *f, struct failover_report *report)
{
    struct failover_obstacle obstacle = failover_obstacle(f);
    if (obstacle.text) {
        report_obstacle(report, obstacle);
    } else if (!decision_is_failover(watchdog_decide(f)) && !silence_has_majority(f)) {
        report_state(report, FAILOVER_WAITING,
                     "the source does not answer the leader, but may answer other members");
    } else if (f->refusal[0]) {
        report_obstacle(report,
                        (struct failover_obstacle){
                            f->refusal,
                            "The source is gone. Correct the candidate, or promote another replica",
                            "holdfast failover HOST --db-user USER"});
    } else {
        report_state(report, FAILOVER_PROMOTING,
                     report->outage.reason ? report->outage.reason : "");
    }
}

static void report_on_living_source(struct failover *f, struct failover_report *report)
{
    struct best_candidate best;
    struct failover_obstacle obstacle = failover_unproved(f, &best);
    struct decision d = watchdog_decide(f);
    if (obstacle.text) {
        report_obstacle(report, obstacle);
    } else if (report->outage.seconds && d.remedy == REMEDY_NONE && d.explanation) {
        report_obstacle(report, (struct failover_obstacle){
                                    d.explanation, "If another server would do better, promote it",
                                    "holdfast failover HOST --force --db-user USER"});
    } else if (report->outage.seconds) {
        report_state(report, FAILOVER_WAITING, d.reason);
        report->is_flapping = d.remedy == REMEDY_FAILOVER && silence_flap_factor(f) > 1;
    } else if (watchdog_doubt(f)) {
        report_state(report, FAILOVER_WAITING, watchdog_doubt(f));
    } else if (best.proof == PROOF_STUCK) {
        report->state = FAILOVER_WAITING;
        snprintf(
            report->reason, sizeof report->reason,
            "%s lags and makes no progress; a failover would wait for it, and fail if its applier cannot continue",
            best.server->address);
    } else {
        report->state = FAILOVER_READY;
        if (time_ge(best.lag, SHOWN_LAG)) {
            snprintf(report->reason, sizeof report->reason,
                     "expect a delay of about %" PRIu64 " s, because %s lags", duration_s(best.lag),
                     best.server->address);
        }
    }
}

static void report_on_pause(const struct failover *f, uint64_t until,
                            struct failover_report *report)
{
    uint64_t now = wall_time_s(env_wall(f->loop));
    char time[SQL_TIME_SIZE];
    sql_time_text(wall_time_from_s(until), time);
    report->state = FAILOVER_PAUSED;
    snprintf(report->reason, sizeof report->reason, "%" PRIu64 " min left, until %s",
             until > now ? (until - now + 59) / 60 : 0, time);
}

void failover_get_report(struct failover *f, struct failover_report *report)
{
    struct decision d = watchdog_decide(f);
    *report = (struct failover_report){
        .outage = {duration_s(watchdog_down_time(f)), d.cause, d.reason, d.remedy, d.due_in},
        .drill = f->drill_state,
        .drill_result = f->drill_result,
        .hold = switchovers_hold_state(f)};
    uint64_t paused_until = setting_number(failover_state(f), SETTING_ID_paused_until);
    if (paused_until && !strcmp(setting_text(failover_state(f), SETTING_ID_failover), "auto")) {
        report_on_pause(f, paused_until, report);
    } else if (!failover_is_automatic(f)) {
        report->state = FAILOVER_OFF;
    } else if (!cluster_leading(f->cluster)) {
        report->state = FAILOVER_UNKNOWN;
    } else if (failover_awaits_recovery(f)) {
        report_state(report, FAILOVER_WAITING,
                     "the source is starting, and has recovery_wait seconds for that");
    } else if (source_change_unfinished(failover_state(f)) && !failover_runner_is_gone(f) &&
               failover_obstacle(f).text == OBSTACLES[BLOCKER_CHANGE].text) {
        report_on_change(f, report);
    } else if (source_is_lost(f)) {
        report_on_lost_source(f, report);
    } else {
        report_on_living_source(f, report);
    }
    if (d.remedy == REMEDY_FAILOVER && failover_obstacle(f).text &&
        !source_change_unfinished(failover_state(f))) {
        report->outage.remedy = REMEDY_NONE;
    }
}

void failover_log_decision(void *failover)
{
    struct failover *f = failover;
    struct failover_report r;
    char text[sizeof f->logged];
    /* A source change logs its own steps. */
    if (!f->ticking || !failover_is_automatic(f) ||
        (source_change_unfinished(failover_state(f)) && !failover_runner_is_gone(f))) {
        return;
    }
    failover_get_report(f, &r);
    /* A candidate's lag changes all the time. */
    bool shows_reason = r.reason[0] && r.state != FAILOVER_READY;
    snprintf(text, sizeof text, "%s%s%s%s", FAILOVER_STATE_NAMES[r.state], shows_reason ? ": " : "",
             shows_reason ? r.reason : "", r.is_flapping ? "; " FAILOVER_FLAP_DELAY : "");
    if (strcmp(text, f->logged) != 0) {
        env_log(f->loop,
                failover_is_silent(f) || r.outage.seconds || failover_mode(f) != MODE_MANAGED
                    ? ENV_WARN
                    : ENV_INFO,
                "failover: %s", text);
        memcpy(f->logged, text, sizeof text);
    }
}

/* The other voters fall silent within a moment of this node, so the leader asks them often. */
static struct duration failover_next_tick(const struct failover *f)
{
    struct duration remaining = silence_is_watched(f) ? silence_remaining(f) : DURATION_MAX;
    if (time_is_set(remaining)) {
        return time_lt(remaining, TICK_TIME) ? time_add(remaining, MILLISECONDS(1)) : TICK_TIME;
    }
    bool is_fresh = time_is_set(f->due_since) &&
                    time_lt(env_since(f->loop, f->due_since), SECONDS(1));
    return is_fresh ? HURRIED_TICK_TIME : TICK_TIME;
}

/* A log entry ends the pause, so that the members agree on it whatever their clocks say. */
static void failover_end_expired_pause(struct failover *f)
{
    uint64_t until = setting_number(failover_state(f), SETTING_ID_paused_until);
    LOCAL_BUF(entry, ENTRY_MAX);
    if (until && wall_time_s(env_wall(f->loop)) >= until &&
        time_ge(env_now(f->loop), f->end_pause_at)) {
        env_log(f->loop, ENV_INFO, "failover: the pause has expired");
        entry_put_setting(&entry, SETTINGS_TABLE[SETTING_ID_paused_until].name, "");
        cluster_propose(f->cluster, &entry, nullptr, nullptr);
        f->end_pause_at = env_after(f->loop, PAUSE_RETRY_TIME);
    }
}

static void failover_ticked(struct env_timer *timer)
{
    struct failover *f = CONTAINER_OF(timer, struct failover, tick);
    bool hurry = silence_is_watched(f) && silence_ping(f);
    struct voters voters;
    f->recovery = failover_recovery(f);
    failover_get_voters(f, &voters);
    reach_tend(f, &voters);
    watchdog_tend(f, &voters);
    fallback_tend(f);
    (void)failover_is_necessary(f); /* notes since when */
    env_timer_start(timer, hurry ? HURRIED_TICK_TIME : failover_next_tick(f));
    if (!cluster_leading(f->cluster)) {
        return;
    }
    released_store(f);
    failover_end_expired_pause(f);
    fence_renew(f);
    if (failover_is_silent(f)) { /* do not wait for the members' next regular reports */
        cluster_poll(f->cluster, failover_log_decision, f);
    } else {
        if (!decision_is_failover(watchdog_decide(f))) {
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
    bool wanted = failover_mode(f) != MODE_COPY || silence_is_watched(f) ||
                  state_acknowledging(failover_state(f)) == ACKNOWLEDGE_WHILE_AWAITED;
    if (wanted && !f->ticking) {
        f->watchdog.source_id = 0; /* so it counts from now */
        env_timer_start(&f->tick, DURATION_ZERO);
    } else if (!wanted) {
        env_timer_stop(&f->tick);
        source_note_hung(f->source, false);
    }
    f->ticking = wanted;
}

void failover_leading(struct failover *f)
{
    silence_leading(f);
    watchdog_leading(f);
    f->index_at = env_now(f->loop);
    f->fence_seen = 0;
    f->refusal[0] = 0;
    job_queue_leading(f);
    if (f->ticking) { /* a failover may be due already */
        env_timer_start(&f->tick, DURATION_ZERO);
    }
}

static bool failover_answer_link(const void *failover)
{
    return failover_holds_all_commits(failover);
}

struct failover *failover_new(struct control *control)
{
    struct failover *f = MEM_NEW(struct failover, .control = control, .loop = control->loop,
                                 .cluster = control->cluster, .source = control->source,
                                 .monitor = control->monitor);
    env_timer_open(f->loop, &f->tick, failover_ticked);
    silence_open(f);
    source_set_fence(f->source, failover_answer_link, f);
    failover_settings_changed(f);
    return f;
}

void failover_stop(struct failover *f)
{
    f->ticking = false;
    source_set_fence(f->source, nullptr, nullptr);
    env_timer_close(&f->tick);
    silence_stop(f);
    gtid_set_free(f->watchdog.executed);
    f->watchdog.executed = nullptr;
    gtid_set_free(f->fallback.suspected_at);
    f->fallback.suspected_at = nullptr;
}
