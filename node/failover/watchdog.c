/* watchdog.c: watches the outcome: are commits being acknowledged? If one is due and none is, the
 * leader tries another leader, and then replaces the source. The rules are in
 * protocol/policy/watchdog.h.
 *
 * Happy path: the cluster's GTID set grows at least with every probe, and nothing else happens.
 *
 * The evidence is a single time, calm_at: when a commit was last acknowledged, or when there last
 * was a good reason why none was. The followers copy it from the leader's reports, so the next
 * leader goes on counting.
 *
 * Example: large packets from the source are lost. After 7 s n1 hands the leadership to n2, and
 * 5 s later n2 hands it to n3. Each says in its report that it has stepped aside, so n3 has nobody
 * left to try. After failover_stall it promotes a candidate.
 *
 * Failure modes: a leader that has just started counts from zero. */
#include "node/failover/failover_impl.h"

#include "node/monitor/quorum.h"
#include "protocol/base/mutation.h"
#include "protocol/policy/proof.h"
#include "protocol/wire/packet.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    QUIET_S = 4,       /* longer than the interval of the probe; then the sessions are watched */
    LINK_SILENT_S = 2, /* the link has missed four heartbeats */
    STEADY_LINK_S = 3,
    ANSWER_MS = 3000,     /* a source that has sent anything within this time answers */
    BUSY_BYTES = 1 << 16, /* a link that has read this much is making progress */
    EVIDENCE_S = 15,      /* the count starts again after this long without a finding */
    DOUBT_S = 7,          /* after this long without a finding, a failover is not called ready */
    NOTICED_MS = 1500,
    REPORTED_S = 3, /* shorter pauses are not reported */
    REOPEN_S = 8,   /* for so long after a JOB_REOPEN has hung or failed, the source is closed */
    TRANSFER_RETRY_S = 5,
    ASIDE_S = 3600 /* for so long, the lead does not return for speed to a node that gave it up */
};

bool watchdog_probes(const struct failover *f)
{
    return decide_probing(failover_mode(f), setting_text(failover_state(f), SETTING_ID_probe));
}

/* ---- the facts ---- */

static bool cluster_can_ack(const struct voters *voters, const struct source_status *link)
{
    return voters->storing > voters->all / 2 && link->stalled < ENV_S && !link->waits_for_room;
}

static bool source_answers(const struct failover *f, const struct voters *voters)
{
    bool answers = silence_is_watched(f) && silence_length(f) < ANSWER_MS * ENV_MS;
    for (size_t i = 0; i < voters->n; i++) {
        answers |= voters->infos[i].speed.silent_ms < ANSWER_MS;
    }
    return answers && !servers_source_is_unrecovered(failover_state(f));
}

static bool source_awaits_opening(const struct failover *f)
{
    const struct source_change *change = source_change_unfinished(failover_state(f));
    return change ? change->step == SOURCE_CHANGE_FINAL ||
                        (change->step == SOURCE_CHANGE_UNDOING && change->stops_old)
                  : failover_source_has_started(f);
}

/* An operator may have made the source writable manually. */
static bool source_is_closed(const struct failover *f, const struct monitor_report *monitor)
{
    if (!source_awaits_opening(f) || (monitor->checks->n && !monitor->checks->read_only)) {
        return false;
    }
    return source_change_unfinished(failover_state(f)) ||
           (f->reopen_failed_at && env_now(f->loop) - f->reopen_failed_at < REOPEN_S * ENV_S);
}

/* The server's own errors are about the login, except the one that ends a dump. A TLS error may be
 * the cluster's own mistake. */
static bool error_denies_login(uint16_t code)
{
    enum { FIRST_OF_CLIENT = 2000, TLS_FAILED = 2026, LAST_OF_CLIENT = 2999 };
    return code == TLS_FAILED ||
           (code && code != ER_DUMP_FATAL && (code < FIRST_OF_CLIENT || code > LAST_OF_CLIENT));
}

static enum link_state link_state(struct failover *f, const struct source_status *link)
{
    struct watchdog *w = &f->watchdog;
    uint64_t phase_ns = (env_wall(f->loop) - link->since_wall) * 1000;
    bool is_silent = env_now(f->loop) - link->heard_at >= LINK_SILENT_S * ENV_S &&
                     phase_ns >= LINK_SILENT_S * ENV_S;
    w->link_read = link->read < w->link_read ? 0 : w->link_read;
    /* A link that fails again and again reads the same bytes each time. */
    if (link->read - w->link_read >= BUSY_BYTES &&
        (!link->error[0] || phase_ns >= STEADY_LINK_S * ENV_S)) {
        w->link_read = link->read;
        return LINK_BUSY;
    }
    if (link->error[0]) {
        return error_denies_login(link->error_code) || f->cannot_try ? LINK_DENIED : LINK_BROKEN;
    }
    return is_silent ? LINK_BROKEN : link->phase == SOURCE_STREAMING ? LINK_IDLE : LINK_OPENING;
}

static enum stall watchdog_find_stall(struct failover *f, const struct voters *voters)
{
    const struct state *state = failover_state(f);
    struct sessions_seen sessions = sessions_last_seen(f);
    struct source_status link;
    struct monitor_report monitor;
    source_get_status(f->source, &link);
    monitor_get_report(f->monitor, &monitor);
    if (failover_mode(f) == MODE_COPY ||
        (monitor.checks->logs_nothing && source_answers(f, voters)) ||
        !(state->source.running || source_change_owns_source(state))) {
        return STALL_NONE;
    }
    bool awaits_cluster = monitor.waiting_s >= LINK_SILENT_S ||
                          (sessions.state == SESSIONS_COMMIT &&
                           monitor_get_barrier(f->monitor, servers_source_id(state)).holds_commits);
    return decide_stall(
        &(struct stall_facts){.quiet_s = (env_now(f->loop) - f->watchdog.progress_at) / ENV_S,
                              .stalled_s = (env_now(f->loop) - f->watchdog.calm_at) / ENV_S,
                              .is_changing = source_change_owns_source(state),
                              .cluster_can_ack = cluster_can_ack(voters, &link),
                              .awaits_recovery = failover_awaits_recovery(f),
                              .source_answers = source_answers(f, voters),
                              .is_closed = source_is_closed(f, &monitor),
                              .link = link_state(f, &link),
                              .probes = watchdog_probes(f),
                              .sessions = awaits_cluster ? SESSIONS_AWAIT_ACK : sessions.state,
                              .oldest_commit_s = sessions.oldest_commit_s,
                              .oldest_writer_s = sessions.oldest_writer_s,
                              .statements_hang = sessions_hang(f) && monitor.unseen_s >= QUIET_S,
                              .redo_hangs = monitor.disk_hangs_s != 0,
                              .commits_fail = monitor.proof.cannot_write});
}

/* ---- the evidence ---- */

static void watchdog_calm(struct failover *f, enum stall stall)
{
    struct watchdog *w = &f->watchdog;
    w->stall = stall;
    w->calm_at = w->found_at = env_now(f->loop);
    w->well_at = stall == STALL_NONE ? w->calm_at : w->well_at;
    w->confirmed_at = 0;
    w->has_given_up = false;
}

/* New transactions are no progress if their ACKs or their positions do not reach the source. MySQL
 * continues to write its binlog while a group waits. */
static bool watchdog_note_progress(struct failover *f)
{
    struct watchdog *w = &f->watchdog;
    const struct state *state = failover_state(f);
    struct source_status link;
    struct monitor_report monitor;
    source_get_status(f->source, &link);
    monitor_get_report(f->monitor, &monitor);
    if (servers_source_id(state) != w->source_id) {
        w->source_id = servers_source_id(state);
        w->progress_at = env_now(f->loop);
        w->aside_at = 0;
        watchdog_calm(f, STALL_NONE);
    }
    if (!state->executed || (w->executed && gtid_set_equal(w->executed, state->executed))) {
        return false;
    }
    gtid_set_free(w->executed);
    w->executed = gtid_set_copy(state->executed);
    if (monitor.waiting_s >= LINK_SILENT_S || source_change_owns_source(state) ||
        monitor_get_barrier(f->monitor, w->source_id).holds_commits) {
        return false;
    }
    w->progress_at = env_now(f->loop);
    w->spent = 0;
    w->link_read = link.read;
    watchdog_calm(f, STALL_NONE);
    return true;
}

/* During a source change the evidence stays as it is, because the change may be undone. */
static void watchdog_take_finding(struct failover *f, enum stall stall)
{
    struct watchdog *w = &f->watchdog;
    uint64_t now = env_now(f->loop);
    if (w->stall == STALL_CLOSED && stall != STALL_CHANGE && !source_awaits_opening(f)) {
        w->stall = STALL_NONE; /* on an idle source, no commit would show that for seconds */
        w->confirmed_at = 0;
    }
    if (stall == STALL_CONNECTING && stall_is_fault(w->stall)) {
        stall = w->stall; /* the fault lasts until a link shows otherwise */
    } else if (stall == STALL_UNKNOWN && (w->stall == STALL_PATH || w->stall == STALL_HUNG)) {
        w->confirmed_at = 0;
    }
    if (stall == STALL_CHANGE) {
        w->found_at = now;
    } else if (stall_is_fault(stall)) {
        w->stall = stall;
        w->found_at = now;
        w->confirmed_at = w->confirmed_at ? w->confirmed_at : now;
    } else if (stall != STALL_UNKNOWN && stall != STALL_CONNECTING) {
        watchdog_calm(f, stall);
    } else if (now - w->found_at >= EVIDENCE_S * ENV_S) {
        watchdog_calm(f, stall == STALL_UNKNOWN ? STALL_NONE : stall);
        w->has_given_up = true;
    } else if (!stall_is_fault(w->stall)) {
        w->stall = stall == STALL_CONNECTING ? stall : STALL_NONE;
    }
}

/* Converts an age in a report into a time. The leader may not have noticed a commit that this node
 * has only just seen. If its reports still ignore that commit later, this node has seen it late. */
static uint64_t reported_time(const struct watchdog *w, const struct cluster_member_info *m,
                              uint64_t age_ms)
{
    uint64_t earliest = m->at - w->progress_at < NOTICED_MS * ENV_MS ? w->progress_at : 0;
    return age_ms < (m->at - earliest) / ENV_MS ? m->at - age_ms * ENV_MS : earliest;
}

static void watchdog_follow_leader(struct failover *f, const struct voters *voters)
{
    struct watchdog *w = &f->watchdog;
    for (const struct cluster_member_info *m = voters->infos; m < voters->infos + voters->n; m++) {
        if (m->leader && !m->self && m->at > w->progress_at && m->leader_id == m->id) {
            w->calm_at = reported_time(w, m, m->watch.stalled_ms);
            w->well_at = reported_time(w, m, m->watch.down_ms);
            w->stall = m->watch.stall < STALLS ? (enum stall)m->watch.stall : STALL_NONE;
            w->found_at = m->at;
            w->spent = m->watch.spent;
            silence_hear_leader(f, m);
        }
    }
}

void watchdog_leading(struct failover *f)
{
    struct watchdog *w = &f->watchdog;
    w->confirmed_at = 0;
    if (env_now(f->loop) - w->found_at >= EVIDENCE_S * ENV_S) {
        watchdog_calm(f, STALL_NONE);
    }
}

/* ---- another leader ---- */

static struct next_remedy choose_remedy(const struct failover *f, bool has_other_leader,
                                        bool has_candidate);

static bool source_has_to_be_replaced(const struct failover *f)
{
    struct next_remedy next = choose_remedy(f, false, true);
    return failover_is_silent(f) || (next.remedy == REMEDY_FAILOVER && !next.in_ms);
}

/* Has it given up the leadership since the last commit? */
static bool voter_was_tried(const struct failover *f, const struct cluster_member_info *m)
{
    return m->watch.aside_ms &&
           m->age + m->watch.aside_ms * ENV_MS < env_now(f->loop) - f->watchdog.progress_at;
}

static bool voter_can_help(const struct failover *f, const struct cluster_member_info *m,
                           enum handover why)
{
    if (m->self || !m->watch.is_known || m->speed.stalled_ms || m->goal || quorum_lags(m)) {
        return false;
    }
    if (why == HANDOVER_FOR_SOURCE) {
        return m->reach == CLUSTER_REACH_YES && !voter_was_tried(f, m) &&
               (m->watch.reached || !f->reach.reached);
    }
    /* A leader that reaches no candidate cannot fail over, so any other is worth another try. But
     * one that does not reach the source must not lead unless that source has to be replaced. */
    return m->watch.reached && (!f->reach.reached || !voter_was_tried(f, m)) &&
           (m->speed.commit_us || source_has_to_be_replaced(f));
}

static unsigned voter_merit(const struct cluster_member_info *m)
{
    return 4u * (m->watch.reached != 0) + 2u * !m->watch.aside_ms + !m->drain;
}

/* Returns 0 if no other voter can help. */
static uint64_t watchdog_find_successor(const struct failover *f, enum handover why)
{
    struct voters voters;
    const struct cluster_member_info *best = NULL;
    failover_get_voters(f, &voters);
    for (const struct cluster_member_info *m = voters.infos; m < voters.infos + voters.n; m++) {
        if (voter_can_help(f, m, why) && (!best || voter_merit(m) > voter_merit(best))) {
            best = m;
        }
    }
    return best ? best->id : 0;
}

static void reports_were_sent(void *failover)
{
    (void)failover;
}

void watchdog_hand_over(struct failover *f, enum handover why)
{
    static const char *const REASONS[] = {
        [HANDOVER_FOR_SOURCE] = "commits wait, and it may have a better path to the source",
        [HANDOVER_FOR_CANDIDATES] = "it reaches a candidate, and this node does not",
        [HANDOVER_FOR_JOB] = "this node has failed to restore writes"};
    struct watchdog *w = &f->watchdog;
    uint64_t now = env_now(f->loop), to = watchdog_find_successor(f, why);
    if (!to || now < w->transfer_at || f->lanes[LANE_SOURCE].running ||
        cluster_transferring(f->cluster) || MUTATED(HAND_OVER)) {
        return;
    }
    w->transfer_at = now + TRANSFER_RETRY_S * ENV_S;
    if (!cluster_transfer(f->cluster, to)) {
        env_log(f->loop, ENV_WARN, "failover: transferring leadership to node %" PRIu64 ": %s", to,
                REASONS[why]);
        w->aside_at = why != HANDOVER_FOR_CANDIDATES || watchdog_down_ms(f) ? now : w->aside_at;
        cluster_poll(f->cluster, reports_were_sent, f);
    }
}

/* ---- the decision ---- */

static bool watchdog_is_spent(const struct failover *f)
{
    const struct source_change *change = source_change_find(failover_state(f), f->watchdog.spent);
    return change && source_change_is_final(change);
}

void watchdog_spend(struct failover *f, uint64_t change_number)
{
    f->watchdog.spent = change_number;
    cluster_poll(f->cluster, reports_were_sent, f);
}

static struct next_remedy choose_remedy(const struct failover *f, bool has_other_leader,
                                        bool has_candidate)
{
    const struct watchdog *w = &f->watchdog;
    uint64_t now = env_now(f->loop);
    if (!f->ticking || !cluster_leading(f->cluster) || !stall_is_fault(w->stall) ||
        w->source_id != servers_source_id(failover_state(f))) {
        return (struct next_remedy){REMEDY_NONE, 0};
    }
    /* No client writes on a source that is closed, so its load cannot cause flapping. */
    uint64_t factor = w->stall == STALL_CLOSED ? 1 : silence_flap_factor(f);
    return decide_remedy(&(struct remedy_facts){
        .stall = w->stall,
        .stalled_ms = (now - w->calm_at) / ENV_MS,
        .confirmed_ms = w->confirmed_at ? (now - w->confirmed_at) / ENV_MS : 0,
        .has_other_leader = has_other_leader,
        .limit_s = failover_is_automatic(f)
                       ? factor * setting_number(failover_state(f), SETTING_ID_failover_stall)
                       : 0,
        .has_candidate = has_candidate,
        .is_spent = watchdog_is_spent(f)});
}

struct next_remedy watchdog_next_remedy(const struct failover *f)
{
    bool has_other_leader = f->watchdog.stall == STALL_PATH && !f->lanes[LANE_SOURCE].running &&
                            watchdog_find_successor(f, HANDOVER_FOR_SOURCE);
    return choose_remedy(f, has_other_leader, f->reach.reached != 0);
}

bool failover_is_stalled(const struct failover *f)
{
    struct next_remedy next = watchdog_next_remedy(f);
    return next.remedy == REMEDY_FAILOVER && !next.in_ms;
}

static bool writes_seem_down(const struct failover *f)
{
    return f->watchdog.stall != STALL_NONE || source_change_owns_source(failover_state(f));
}

/* On an idle source the last commit is seconds old anyway, so the finding itself has to last. */
uint64_t watchdog_down_ms(const struct failover *f)
{
    const struct watchdog *w = &f->watchdog;
    uint64_t now = env_now(f->loop), ms = (now - w->well_at) / ENV_MS;
    bool lasts = ms >= REPORTED_S * 1000 && now - w->up_at >= NOTICED_MS * ENV_MS;
    return f->ticking && cluster_leading(f->cluster) && writes_seem_down(f) && lasts ? ms : 0;
}

static const char *outage_cause(const struct failover *f, enum source_change_kind kind)
{
    if (kind == SOURCE_CHANGE_SWITCHOVER && f->leave_state == LEAVE_RUNNING) {
        return "the source's service was stopped";
    }
    if (kind != SOURCE_CHANGE_AUTO) {
        return "an operator asked for it";
    }
    if (failover_is_silent(f)) {
        return servers_source_is_unrecovered(failover_state(f)) ? "the source's host crashed"
               : silence_process_has_ended(f)                   ? "the source's process ended"
                                                                : "the source did not answer";
    }
    switch (f->watchdog.stall) {
    case STALL_DISK: return "the source could not write to its disk";
    case STALL_HUNG: return "the source answered no statement";
    case STALL_CLOSED: return "the source could not be made writable";
    default: return "the source's commits were not acknowledged";
    }
}

/* The watchdog counts from the last commit, which on an idle source is seconds before the fault. So
 * the silence decides, unless writes had been down well before it began. */
void watchdog_describe_outage(const struct failover *f, struct source_change *change)
{
    uint64_t down = watchdog_down_ms(f) * ENV_MS;
    if (failover_is_silent(f)) {
        uint64_t silent = silence_length(f);
        if (silence_process_has_ended(f) && env_now(f->loop) - f->closed_at < silent) {
            silent = env_now(f->loop) - f->closed_at;
        }
        down = down > silent + QUIET_S * ENV_S ? down : silent;
    }
    if (change->kind == SOURCE_CHANGE_SWITCHOVER) {
        change->down_since = change->since;
    } else if (down) {
        change->down_since = change->since - down / 1000;
    }
    snprintf(change->cause, sizeof change->cause, "%s", outage_cause(f, change->kind));
}

const char *watchdog_doubt(const struct failover *f)
{
    if (env_now(f->loop) - f->watchdog.found_at >= DOUBT_S * ENV_S || f->watchdog.has_given_up) {
        return "no commit has been acknowledged recently, and the leader cannot see the source's sessions";
    }
    return watchdog_probes(f) && watchdog_is_spent(f)
               ? "no commit has been acknowledged since the last source was replaced"
               : NULL;
}

const char *watchdog_obstacle(const struct failover *f)
{
    return !setting_number(failover_state(f), SETTING_ID_failover_stall) ? "failover_stall is 0"
           : watchdog_is_spent(f)
               ? "the last source was replaced because its commits waited, and no commit has succeeded since"
               : NULL;
}

void failover_get_watch(const struct failover *f, struct cluster_watch *watch)
{
    const struct watchdog *w = &f->watchdog;
    uint64_t now = env_now(f->loop);
    bool is_aside = w->aside_at && now - w->aside_at < ASIDE_S * ENV_S;
    *watch = (struct cluster_watch){.is_known = true};
    if (f->ticking) {
        watch->stalled_ms = (now - w->calm_at) / ENV_MS;
        watch->down_ms = (now - w->well_at) / ENV_MS;
        watch->stall = (uint8_t)w->stall;
        watch->spent = w->spent;
        watch->aside_ms = is_aside ? (now - w->aside_at) / ENV_MS + 1 : 0;
        watch->reached = f->reach.reached;
    }
}

void watchdog_tend(struct failover *f, const struct voters *voters)
{
    struct watchdog *w = &f->watchdog;
    bool has_progress = watchdog_note_progress(f), leads = cluster_leading(f->cluster);
    sessions_tend(f, leads && env_now(f->loop) - w->progress_at >= QUIET_S * ENV_S);
    if (!leads) {
        watchdog_follow_leader(f, voters);
    } else if (!has_progress) {
        watchdog_take_finding(f, watchdog_find_stall(f, voters));
    }
    struct next_remedy next = watchdog_next_remedy(f);
    if (next.remedy == REMEDY_LEADER && !next.in_ms) {
        watchdog_hand_over(f, HANDOVER_FOR_SOURCE);
    } else if (f->wants_handover) {
        watchdog_hand_over(f, HANDOVER_FOR_JOB);
    }
    f->wants_handover = false;
    source_note_hung(f->source,
                     w->stall == STALL_HUNG && env_now(f->loop) - w->found_at < QUIET_S * ENV_S);
    w->up_at = writes_seem_down(f) ? w->up_at : env_now(f->loop);
}
