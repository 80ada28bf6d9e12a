/* failover.c: see failover.h.
 *
 * Happy path: with failover=auto each node asks the source a short question twice a second. A node
 * that hears nothing for failover_after seconds says so in its report to the other members. If the
 * leader and a majority of the voters say so, a replica is promoted.
 *
 * Failure modes:
 * - The source answers with an error, such as "too many connections" or "access denied". It is
 *   alive, so any byte from it counts as an answer.
 * - This node cannot even try, because the source's name is unknown or a TLS file is missing. That
 *   says nothing about the source, and does not count as silence.
 * - The leader changes. The new leader counts the silence from zero. */
#include "node/monitor/failover.h"

#include "node/source/client.h"
#include "raft/state/settings.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    TICK_MS = 500,
    ANSWER_S = 10,           /* time limit of the query that tests whether the source answers */
    REPORT_AGE_MAX_S = 3,    /* a member's report that is older than this is ignored */
    RUNNER_SILENT_S = 5,     /* a runner that gives no sign of life for this long is gone */
    JOB_RETRY_S = 3,         /* pause after a job that failed */
    ATTEMPT_PAUSE_S = 30,    /* pause after a failover that was undone */
    INSPECT_S = 20,          /* time between two checks of the candidates (JOB_INSPECT) */
    FENCE_RENEW_S = 3600,    /* the fence record (failover.h) is written at least this often */
    NEVER_GIVES_UP = 4294967 /* seconds; the longest semi-sync timeout that MySQL accepts */
};

struct failover {
    struct env *loop;
    struct cluster *cluster;
    struct source *source;
    struct monitor *monitor;
    struct env_timer tick;
    bool has_account, ticking, proposing;

    struct client *probe; /* the connection that tests whether the source answers */
    struct env_addr address;
    /* when the source last answered, and when `probe` was opened, ns */
    uint64_t heard_at, opened_at;
    /* when the source was last seen to wait for our ACKs, seconds since 1970 */
    uint64_t fence_seen;

    uint64_t runner_at; /* when the handover's runner last gave a sign of life, ns */
    enum failover_job running, drill;
    uint64_t retry_at, inspect_at;
    char finding[512]; /* the problem that the last JOB_INSPECT has found */
    /* source_status.since_wall when JOB_RESUME was last started to check for a restart of the
     * source. A different value means that the link has reconnected, so the source may have
     * restarted. */
    uint64_t link_seen;
    char refusal[512]; /* why the last JOB_PROMOTE failed */
    char obstacle[400], logged[1200];
    enum drill_state drill_state;
    char drill_result[512];
};

static bool setting_is(const struct failover *f, enum setting_id id, const char *value)
{
    return !strcmp(setting_text(cluster_state(f->cluster), id), value);
}

/* ---- the fence record ---- */

static struct record_fence fence_read(const struct failover *f)
{
    return records_get(&cluster_state(f->cluster)->records, RECORD_FENCE)->fence;
}

/* Fills in r->timeout, r->unprotected and r->why from the monitor's checks of the source. False:
 * the monitor does not know enough yet. */
static bool fence_from_checks(const struct monitor_report *report, struct record_fence *r)
{
    bool known = report->checks->n && report->counters.known;
    enum check_state worst = CHECK_OK;
    for (size_t i = 0; i < report->checks->n; i++) {
        const struct check_result *c = &report->checks->results[i];
        bool disk = !strcmp(c->name, "sync_binlog") ||
                    !strcmp(c->name, "innodb_flush_log_at_trx_commit");
        if (!strcmp(c->name, "timeout")) {
            r->timeout = strtoull(c->value, NULL, 10) / 1000;
        }
        if (c->state > worst && (disk || c->state == CHECK_CRITICAL)) {
            worst = c->state;
            snprintf(r->why, sizeof r->why, "its %.40s was %.60s", c->name, c->value);
        }
        known = known && (c->state != CHECK_UNKNOWN || !strcmp(c->name, "filters"));
    }
    r->unprotected = worst == CHECK_CRITICAL;
    if (report->counters.known && !report->counters.on) {
        r->unprotected = true;
        snprintf(r->why, sizeof r->why, "its semi-sync status was OFF");
    }
    return known || r->unprotected;
}

static void fence_stored(void *arg, int status)
{
    struct failover *f = arg;
    (void)status; /* after a failure the next tick tries again */
    f->proposing = false;
}

static void fence_renew(struct failover *f)
{
    const struct state *state = cluster_state(f->cluster);
    struct record_fence old = fence_read(f), now = {0};
    uint64_t wall_s = env_wall(f->loop) / 1000000;
    struct source_status link;
    struct monitor_report report;
    source_get_status(f->source, &link);
    monitor_get_report(f->monitor, &report);
    if (link.phase != SOURCE_STREAMING || link.catching_up || !state_era(state) ||
        handover_owns_source(state) || f->proposing || !fence_from_checks(&report, &now)) {
        return;
    }
    /* Use the time when the source last sent something, not the present time: the monitor's
     * counters stay valid for some seconds after the source has fallen silent. */
    f->fence_seen = wall_s - (env_now(f->loop) - link.heard_at) / ENV_S - 1;
    if (old.era == state_era(state)->id && !strcmp(old.cluster, cluster_name(f->cluster)) &&
        old.timeout == now.timeout && old.unprotected == now.unprotected &&
        !strcmp(old.why, now.why) && wall_s < old.seen + FENCE_RENEW_S) {
        return;
    }
    now.era = state_era(state)->id;
    now.seen = f->fence_seen;
    snprintf(now.cluster, sizeof now.cluster, "%s", cluster_name(f->cluster));
    f->proposing = true;
    cluster_propose_record(f->cluster, &(struct record){.kind = RECORD_FENCE, .fence = now},
                           fence_stored, f);
}

/* Returns the fence record, which says whether the source could commit without our ACK. The source
 * also counts as unprotected if the record is missing or outdated, or if something else shows that
 * commits may have been unprotected. */
static struct record_fence fence_judge(const struct failover *f)
{
    const struct state *state = cluster_state(f->cluster);
    const struct era_end *earlier = handover_earlier_end(state);
    struct record_fence r = fence_read(f);
    bool current = state_era(state) &&
                   (r.era == state_era(state)->id || (earlier && r.era == earlier->era));
    const char *why =
        !setting_is(f, SETTING_ID_protect, "on") ? "holdfast source protect was not in effect"
        : !current                               ? "its settings had not been checked"
        : strcmp(r.cluster, cluster_name(f->cluster)) != 0
            ? "the cluster went through --force-new-cluster, and may lack acknowledged commits"
        : state_alarm_open(state, ALARM_LOSS_WINDOW)  ? "a loss window was open"
        : state_alarm_open(state, ALARM_OTHER_CLIENT) ? "it had another semi-sync replica"
                                                      : NULL;
    if (why) {
        r.unprotected = true;
        snprintf(r.why, sizeof r.why, "%s", why);
    }
    return r;
}

const char *failover_fence_fault(struct failover *f)
{
    struct record_fence fence = fence_judge(f);
    if (fence.unprotected) {
        snprintf(f->obstacle, sizeof f->obstacle, "the source was not protected when last seen: %s",
                 fence.why);
        return f->obstacle;
    }
    return fence.timeout < NEVER_GIVES_UP
               ? "the source's semi-sync timeout is not endless, so two sources could commit"
               : NULL;
}

void failover_judge_end(const struct failover *f, struct era_end *end)
{
    struct record_fence r = fence_judge(f);
    snprintf(end->cluster, sizeof end->cluster, "%s", cluster_name(f->cluster));
    snprintf(end->doubt, sizeof end->doubt, "%s", r.why);
    end->fenced_until = (f->fence_seen > r.seen ? f->fence_seen : r.seen) + r.timeout;
}

/* ---- does the source answer? ---- */

static uint64_t failover_after_ns(const struct failover *f)
{
    return setting_number(cluster_state(f->cluster), SETTING_ID_failover_after) * ENV_S;
}

static bool probe_is_wanted(const struct failover *f)
{
    return setting_is(f, SETTING_ID_failover, "auto") && cluster_state(f->cluster)->source.running;
}

/* When did this node last hear from the source, on any connection? */
static uint64_t probe_heard_at(const struct failover *f)
{
    struct source_status link;
    source_get_status(f->source, &link);
    uint64_t at = f->probe ? client_heard_at(f->probe) : 0;
    at = at > link.heard_at ? at : link.heard_at;
    return at > f->heard_at ? at : f->heard_at;
}

bool failover_is_silent(const struct failover *f)
{
    return f->ticking && probe_is_wanted(f) &&
           env_now(f->loop) - probe_heard_at(f) >= failover_after_ns(f);
}

static void probe_close(struct failover *f)
{
    f->heard_at = probe_heard_at(f);
    client_free(&f->probe);
}

static void probe_logged_in(void *owner)
{
    (void)owner; /* the next tick sends the query */
}

static void probe_answered(void *owner, int status, const struct result *result)
{
    /* only the time of the answer matters: see client_heard_at */
    (void)owner, (void)status, (void)result;
}

static void probe_failed(void *owner, uint16_t code, const char *why)
{
    struct failover *f = owner;
    (void)code, (void)why; /* the link to the source reports the same error */
    if (!client_has_tried(f->probe)) {
        f->heard_at = env_now(f->loop);
    }
    probe_close(f);
}

static void probe_source(struct failover *f)
{
    static const struct client_handler handler = {.ready = probe_logged_in, .failed = probe_failed};
    uint64_t now = env_now(f->loop), quiet_ns = failover_after_ns(f) / 3;
    bool quiet = now - probe_heard_at(f) >= quiet_ns, old = now - f->opened_at >= quiet_ns;
    /* A single connection may hang although the source is alive. So try a new connection before
     * failover_after is over. */
    if (f->probe && quiet && old && !failover_is_silent(f)) {
        probe_close(f);
    }
    if (f->probe && client_idle(f->probe)) {
        client_query(f->probe, "SELECT @@GLOBAL.server_id", ANSWER_S * ENV_S, probe_answered);
    } else if (!f->probe && (quiet || old)) {
        f->opened_at = now;
        f->probe = client_open(f->loop, &cluster_state(f->cluster)->source,
                               cluster_seal_key(f->cluster), &f->address, &handler, f);
    }
}

/* Counts the voters whose recent report about the source equals `reach`. */
static size_t count_voters_that(const struct failover *f, enum cluster_reach reach)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(f->cluster, infos, CLUSTER_MEMBERS_MAX), count = 0;
    for (size_t i = 0; i < n; i++) {
        const struct cluster_member_info *m = &infos[i];
        count += m->role == CLUSTER_VOTER && m->up && m->reported &&
                 m->age < REPORT_AGE_MAX_S * ENV_S && m->reach == reach;
    }
    return count;
}

/* True if the source is silent for a majority of the voters, and no voter reaches it. If a voter
 * does reach it, that voter becomes the leader instead: see source_ready.c. */
static bool majority_hears_nothing(const struct failover *f)
{
    return count_voters_that(f, CLUSTER_REACH_SILENT) > cluster_voters(f->cluster) / 2 &&
           !count_voters_that(f, CLUSTER_REACH_YES);
}

/* ---- the decision ---- */

struct failover_obstacle failover_obstacle(struct failover *f)
{
    const struct state *state = cluster_state(f->cluster);
    if (!f->has_account) {
        return (struct failover_obstacle){
            "the leader has no [failover] user in its configuration",
            "Set [failover] user and password_file on every node, and restart one at a time", NULL};
    }
    if (setting_is(f, SETTING_ID_candidates, "") ||
        !setting_is(f, SETTING_ID_start_read_only, "on")) {
        return (struct failover_obstacle){
            "the servers are not prepared", "Name the replicas that may take over",
            "holdfast source prepare --auto HOST... --target-user USER"};
    }
    if (handover_unfinished(state)) {
        return (struct failover_obstacle){"a source change is in progress",
                                          "Wait. To see how far it is", "holdfast source changes"};
    }
    if (!state->source.running || strchr(state->source.host, ',')) {
        return (struct failover_obstacle){"the cluster does not follow exactly one address",
                                          "Protect the source under one address",
                                          "holdfast source protect HOST --target-user USER"};
    }
    return (struct failover_obstacle){
        failover_fence_fault(f),
        "If the source is alive, protect it without a timeout. If it is gone, only a person can "
        "promote a replica",
        "holdfast source protect HOST --target-user USER"};
}

static struct failover_obstacle failover_obstacle_or_pause(struct failover *f)
{
    const struct state *state = cluster_state(f->cluster);
    uint64_t pause = setting_number(state, SETTING_ID_failover_pause) * 1000000;
    for (size_t i = state->n_handovers; !handover_unfinished(state) && i--;) {
        const struct handover *h = &state->handovers[i];
        uint64_t wait = handover_is_final(h) ? pause : ATTEMPT_PAUSE_S * 1000000;
        if (h->kind != HANDOVER_AUTO || env_wall(f->loop) >= h->since + wait) {
            continue;
        }
        if (handover_is_final(h)) {
            return (struct failover_obstacle){
                "the last failover was less than failover_pause seconds ago",
                "Wait, or shorten the pause", "holdfast setting set failover_pause=SECONDS"};
        }
        return (struct failover_obstacle){"an attempt has just failed",
                                          "Read in the leader's log why. It tries again soon",
                                          NULL};
    }
    return failover_obstacle(f);
}

bool failover_is_due(struct failover *f)
{
    return cluster_leading(f->cluster) && failover_is_silent(f) && majority_hears_nothing(f) &&
           !failover_obstacle_or_pause(f).text;
}

void failover_get_report(struct failover *f, struct failover_report *report)
{
    struct failover_obstacle obstacle = failover_obstacle_or_pause(f);
    const char *reason = "";
    *report = (struct failover_report){
        .finding = f->finding, .drill = f->drill_state, .drill_result = f->drill_result};
    if (!setting_is(f, SETTING_ID_failover, "auto")) {
        report->state = FAILOVER_OFF;
    } else if (!cluster_leading(f->cluster)) {
        report->state = FAILOVER_UNKNOWN;
    } else if (obstacle.text) {
        report->state = FAILOVER_NOT_POSSIBLE;
        reason = obstacle.text;
        report->action = obstacle.action;
        report->command = obstacle.command;
    } else if (!failover_is_silent(f)) {
        report->state = FAILOVER_READY;
    } else if (!majority_hears_nothing(f)) {
        report->state = FAILOVER_WAITING;
        reason = "the source does not answer the leader, but may answer other members";
    } else if (f->refusal[0]) {
        report->state = FAILOVER_NOT_POSSIBLE;
        reason = f->refusal;
        report->action = "The source is gone. Correct the candidate, or promote another replica";
        report->command = "holdfast source promote HOST --target-user USER";
    } else {
        report->state = FAILOVER_PROMOTING;
        reason = "the source does not answer a majority";
    }
    snprintf(report->reason, sizeof report->reason, "%s", reason);
}

static void failover_log_decision(void *arg)
{
    struct failover *f = arg;
    struct failover_report r;
    char text[sizeof f->logged];
    if (!f->ticking || !setting_is(f, SETTING_ID_failover, "auto")) {
        return;
    }
    failover_get_report(f, &r);
    snprintf(text, sizeof text, "%s%s%s%s%s", FAILOVER_STATE_NAMES[r.state],
             r.reason[0] ? ": " : "", r.reason, r.finding[0] ? "; " : "", r.finding);
    if (strcmp(text, f->logged) != 0) {
        env_log(f->loop, failover_is_silent(f) ? ENV_WARN : ENV_INFO, "failover: %s", text);
        memcpy(f->logged, text, sizeof text);
    }
}

static void failover_ticked(struct env_timer *timer)
{
    struct failover *f = CONTAINER_OF(timer, struct failover, tick);
    env_timer_start(timer, TICK_MS * ENV_MS);
    if (probe_is_wanted(f)) {
        probe_source(f);
    }
    if (!cluster_leading(f->cluster)) {
        return;
    }
    fence_renew(f);
    if (failover_is_silent(f)) { /* do not wait for the members' next regular reports */
        cluster_poll(f->cluster, failover_log_decision, f);
    } else {
        f->refusal[0] = 0;
        failover_log_decision(f);
    }
}

/* ---- jobs ---- */

void failover_runner_lives(struct failover *f)
{
    f->runner_at = env_now(f->loop);
}

bool failover_runner_is_gone(const struct failover *f)
{
    return env_now(f->loop) - f->runner_at >= RUNNER_SILENT_S * ENV_S;
}

enum failover_job failover_take_job(struct failover *f)
{
    struct source_status link;
    if (f->running || !cluster_leading(f->cluster) || env_now(f->loop) < f->retry_at) {
        return JOB_NONE;
    }
    source_get_status(f->source, &link);
    if (f->drill) {
        f->running = f->drill;
    } else if (handover_unfinished(cluster_state(f->cluster))) {
        /* A person may take over the handover when its runner has been silent for RUNNER_SILENT_S.
         * The node waits one second longer. Otherwise a job that fails again and again would always
         * come before the person. */
        bool gone = env_now(f->loop) - f->runner_at >= (RUNNER_SILENT_S + 1) * ENV_S;
        f->running = gone ? JOB_RESUME : JOB_NONE;
    } else if (failover_is_due(f)) {
        failover_log_decision(f);
        f->running = JOB_PROMOTE;
    } else if (setting_is(f, SETTING_ID_start_read_only, "on") && link.registered &&
               link.since_wall != f->link_seen) {
        f->link_seen = link.since_wall;
        f->running = JOB_RESUME;
    } else if (probe_is_wanted(f) && link.registered && env_now(f->loop) >= f->inspect_at) {
        f->running = JOB_INSPECT;
    }
    return f->running;
}

void failover_job_ended(struct failover *f, bool ok, const char *result)
{
    if (f->running == f->drill) {
        f->drill_state = ok ? DRILL_PASSED : DRILL_FAILED;
        snprintf(f->drill_result, sizeof f->drill_result, "%s", result);
        f->drill = JOB_NONE;
    } else if (f->running == JOB_INSPECT) {
        snprintf(f->finding, sizeof f->finding, "%s", ok ? "" : result);
        f->inspect_at = env_now(f->loop) + INSPECT_S * ENV_S;
    } else if (!ok) {
        snprintf(f->refusal, sizeof f->refusal, "%s", f->running == JOB_PROMOTE ? result : "");
        f->retry_at = env_now(f->loop) + JOB_RETRY_S * ENV_S;
        f->link_seen = 0;
    }
    f->running = JOB_NONE;
}

bool failover_ask_drill(struct failover *f, bool dry)
{
    if (f->drill) {
        return false;
    }
    f->drill = dry ? JOB_DRY_DRILL : JOB_DRILL;
    f->drill_state = DRILL_RUNNING;
    f->drill_result[0] = 0;
    return true;
}

/* ---- start, stop and settings ---- */

void failover_settings_changed(struct failover *f)
{
    struct env_addr address = {0};
    bool wanted = setting_is(f, SETTING_ID_protect, "on") || probe_is_wanted(f);
    if (probe_is_wanted(f)) {
        (void)source_candidate(&cluster_state(f->cluster)->source, 0, &address);
    }
    if (address.port != f->address.port || strcmp(address.host, f->address.host) != 0) {
        probe_close(f);
        f->address = address;
        f->finding[0] = 0;
        f->heard_at = env_now(f->loop);
    }
    if (wanted && !f->ticking) {
        env_timer_start(&f->tick, 0);
    } else if (!wanted) {
        env_timer_stop(&f->tick);
    }
    f->ticking = wanted;
}

void failover_leading(struct failover *f)
{
    f->heard_at = f->runner_at = env_now(f->loop);
    f->fence_seen = 0;
    /* Drop a drill (a rehearsal of a failover) that was requested but has not started. Otherwise it
     * would start unexpectedly when this node leads again. */
    if (f->drill != f->running) {
        f->drill = JOB_NONE;
        f->drill_state = DRILL_NONE;
    }
}

struct failover *failover_new(struct env *loop, struct cluster *cluster, struct source *source,
                              struct monitor *monitor, bool has_account)
{
    struct failover *f = MEM_NEW(struct failover, .loop = loop, .cluster = cluster,
                                 .source = source, .monitor = monitor, .has_account = has_account);
    env_timer_open(loop, &f->tick, failover_ticked);
    failover_settings_changed(f);
    return f;
}

void failover_stop(struct failover *f)
{
    f->ticking = false;
    env_timer_close(&f->tick);
    client_end(&f->probe);
}
