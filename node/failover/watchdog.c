/* watchdog.c: the leader's loop. At each tick it collects one observation, has
 * protocol/policy/watchdog.h decide, and transfers the leadership if that is the remedy. The job
 * queue starts a failover that is due.
 *
 * Happy path: the cluster's GTID set grows at least with every probe, and nothing else happens.
 *
 * The evidence of a stall is a single time, calm_at: when a commit last finished promptly, or when
 * there last was a good reason why none did. The followers copy it from the leader's reports, so
 * the next leader continues to count.
 *
 * Example: large packets from the source are lost. After 7 s n1 hands the leadership to n2, and
 * 5 s later n2 hands it to n3. Each says in its report that it has stepped aside, so n3 has nobody
 * left to try. After failover_stall it promotes a candidate.
 *
 * Failure modes: a leader that has just started counts from zero. */
#include "node/failover/failover_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mutation.h"
#include "protocol/policy/proof.h"
#include "protocol/wire/packet.h"
#include "node/monitor/quorum.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* a link or a commit that waits this long is not merely under way */
constexpr struct duration WAITS_TIME = SECONDS(2);
/* the same for a statement, for any bytes, and for a finding */
constexpr struct duration ANSWER_TIME = SECONDS(3);
constexpr int BUSY_BYTES = 1 << 16; /* a link that has read this much is making progress */
/* the count starts again after this long without a finding */
constexpr struct duration EVIDENCE_TIME = SECONDS(15);
/* after this long without a finding, a failover is not called ready */
constexpr struct duration DOUBT_TIME = SECONDS(7);
constexpr struct duration NOTICED_TIME = MILLISECONDS(1500);
/* for a new link to log in, and to get a transaction or a heartbeat */
constexpr struct duration RELINK_TIME = MILLISECONDS(700);
constexpr int STEADY_COMMITS = 3; /* one slow group can arrive in pieces */
constexpr struct duration TRANSFER_RETRY_TIME = SECONDS(5);
/* for so long, the lead does not return for speed to a node that gave it up */
constexpr struct duration ASIDE_TIME = SECONDS(3600);

/* The members' reports have these numbers, so they must not change. */
constexpr int REPORTED_LARGE = 8;
constexpr int REPORTED_HUNG = 12;
static const uint8_t REPORTED[CAUSES] = {[CAUSE_ENDED] = 6,
                                         [CAUSE_SILENT] = 6,
                                         [CAUSE_PATH] = 9,
                                         [CAUSE_VOLUME] = 10,
                                         [CAUSE_HUNG] = 11};

/* The record of a source change stores this cause, and it is found again by the whole text. */
#define WEAK_VOLUME "a volume of the source was slow or full"

static struct duration time_since(const struct failover *f, struct instant time)
{
    return duration_whole_ms(env_since(f->loop, time));
}

static bool watchdog_probes(const struct failover *f)
{
    return decide_probing(failover_mode(f), setting_text(failover_state(f), SETTING_ID_probe));
}

/* ---- the observers ---- */

/* The server's own errors are about the login, except the one that ends a dump. */
static bool error_denies_login(uint16_t code)
{
    constexpr int FIRST_OF_CLIENT = 2000;
    constexpr int TLS_FAILED = 2026;
    constexpr int LAST_OF_CLIENT = 2999;
    return code == TLS_FAILED ||
           (code && code != ER_DUMP_FATAL && (code < FIRST_OF_CLIENT || code > LAST_OF_CLIENT));
}

static bool source_answers(const struct failover *f, const struct voters *voters,
                           enum link_state link)
{
    bool answers = silence_is_watched(f) ? time_lt(silence_length(f), ANSWER_TIME)
                                         : link == LINK_DENIED || link == LINK_FULL;
    for (size_t i = 0; i < voters->n; i++) {
        answers |= voters->infos[i].speed.silent_ms < duration_ms(ANSWER_TIME);
    }
    return answers && !servers_source_is_unrecovered(failover_state(f));
}

/* An operator may have made the source writable manually. */
static bool source_is_unwritable(const struct failover *f, const struct monitor_report *monitor)
{
    const struct source_change *change = source_change_unfinished(failover_state(f));
    if (monitor->checks->n && !monitor->checks->read_only) {
        return false;
    }
    return change ? change->step == SOURCE_CHANGE_FINAL ||
                        (change->step == SOURCE_CHANGE_UNDOING && change->stops_old)
                  : failover_source_has_started(f) && job_queue_cannot_reopen(f);
}

static bool awaits_guard(const struct failover *f)
{
    struct barrier_report barrier = monitor_get_barrier(f->monitor, f->watchdog.source_id);
    return barrier.holds_commits && !barrier.guard.is_known;
}

static enum link_state link_state(struct failover *f, const struct source_status *link)
{
    struct watchdog *w = &f->watchdog;
    struct duration in_phase = time_diff(env_wall(f->loop), link->since_wall);
    bool is_silent = time_ge(env_since(f->loop, link->heard_at), WAITS_TIME) &&
                     time_ge(in_phase, WAITS_TIME);
    w->link_read = link->read < w->link_read ? 0 : w->link_read;
    /* A link that fails again and again reads the same bytes each time. */
    if (link->read - w->link_read >= BUSY_BYTES &&
        (!link->error[0] || time_ge(in_phase, ANSWER_TIME))) {
        w->link_read = link->read;
        w->busy_at = env_now(f->loop);
    }
    /* Arriving bytes are no progress while the source's guard is missing: MySQL still writes new
     * transactions to its binlog, but the barrier holds all their commits. */
    if (time_gt(w->busy_at, w->progress_at) && time_lt(time_since(f, w->busy_at), NOTICED_TIME) &&
        !awaits_guard(f)) {
        return LINK_BUSY;
    }
    if (link->error[0]) {
        return link->error_code == ER_CON_COUNT       ? LINK_FULL
               : error_denies_login(link->error_code) ? LINK_DENIED
                                                      : LINK_BROKEN;
    }
    return is_silent ? LINK_BROKEN : link->phase == SOURCE_STREAMING ? LINK_IDLE : LINK_OPENING;
}

static bool lacks_all_guards(const struct failover *f)
{
    return awaits_guard(f) && !reach_hears_guard(f);
}

static struct duration guarded_for(const struct failover *f)
{
    return time_is_set(f->watchdog.guardless_at) ? time_since(f, f->watchdog.guardless_at)
                                                 : DURATION_MAX;
}

/* This node has to hear the source, and the ping has to hang too: its answer is small, so it gets
 * through where a process list is lost. A thread pool answers nothing either while a large commit
 * holds up its threads. */
static bool statements_hang(const struct failover *f, const struct monitor_report *monitor,
                            enum link_state link)
{
    bool is_heard = link == LINK_IDLE ||
                    (silence_is_watched(f) && time_lt(silence_length(f), ANSWER_TIME));
    return is_heard && time_ge(monitor->sessions.unanswered_for, ANSWER_TIME) &&
           time_gt(monitor->unseen_for, ANSWER_TIME) &&
           time_ge(time_since(f, f->answered_at), ANSWER_TIME) &&
           !servers_source_has_thread_pool(failover_state(f));
}

static void observe_source(struct failover *f, const struct voters *voters,
                           const struct monitor_report *monitor, struct observation *o)
{
    const struct state *state = failover_state(f);
    const struct sessions_report *sessions = &monitor->sessions;
    struct barrier_report barrier = monitor_get_barrier(f->monitor, servers_source_id(state));
    struct source_status link;
    source_get_status(f->source, &link);
    /* The process list also shows the probe of an earlier leader, or that ours has been lost. */
    struct duration commit_time = sessions->is_known ? sessions->probe_commit_time
                                                     : duration_whole_s(monitor->proof.commit_time);
    o->can_store = o->has_new_commit || (voters->storing > voters->all / 2 &&
                                         time_lt(link.stalled, SECONDS(1)) && !link.waits_for_room);
    o->link = link_state(f, &link);
    o->answers = o->has_new_commit || source_answers(f, voters, o->link);
    o->expects_commits = failover_mode(f) != MODE_COPY && state->source.running &&
                         !(monitor->checks->logs_nothing && o->answers);
    o->probe_time = time_max(commit_time, monitor->proof.latency);
    o->client_quiet_for = time_max(time_since(f, link.data_at), o->quiet_for);
    o->is_steady = f->watchdog.close_commits >= STEADY_COMMITS ||
                   (monitor->proof.has_proof && time_le(monitor->proof.age, ANSWER_TIME));
    o->guard = barrier.guard;
    o->cannot_write = monitor->proof.cannot_write;
    o->redo_hangs = watchdog_probes(f) && time_is_set(monitor->disk_hangs_for);
    o->commits_wait =
        time_ge(monitor->waiting_for, WAITS_TIME) || sessions->awaits_ack ||
        (barrier.holds_commits &&
         (barrier.guard.is_known || time_ge(commit_time, WAITS_TIME) || o->link == LINK_DENIED));
    o->lacks_all_guards = lacks_all_guards(f);
    o->is_unwritable = source_is_unwritable(f, monitor);
    o->statements_hang = statements_hang(f, monitor, o->link);
    o->probe_hangs = time_ge(commit_time, ANSWER_TIME);
    o->large_commit_may_last = time_lt(env_now(f->loop), link.large_until) ||
                               (time_lt(env_now(f->loop), f->watchdog.large_until) &&
                                !monitor->proof.has_proof);
    o->commit_blocks_dump = state->executed && gtid_set_flavour(state->executed) == FLAVOUR_MARIADB;
    o->lacks_facts = watchdog_probes(f) && (!sessions->is_known || awaits_guard(f));
}

static bool watchdog_is_spent(const struct failover *f)
{
    const struct source_change *change = source_change_find(failover_state(f), f->watchdog.spent);
    return change && source_change_is_final(change);
}

static void observe_prospects(const struct failover *f, struct observation *o)
{
    o->stall_limit = setting_duration(failover_state(f), SETTING_ID_failover_stall);
    o->flap_factor = silence_flap_factor(f);
    o->is_spent = watchdog_is_spent(f);
    o->replaced_weak_source = failover_count_recent(f, WEAK_VOLUME);
    o->has_candidate = f->reach.tried != 0;
    o->has_healthy_candidate = reach_has_healthy_candidate(f);
    o->is_blind = reach_is_blind(f);
}

static unsigned voter_merit(const struct cluster_member_info *m)
{
    return 4u * (m->watch.reached != 0) + 2u * !m->watch.aside_ms + !m->drain;
}

/* Finds the voters that could take over the leadership. They are visited from the worst to the
 * best, so the best one overwrites the others. A voter that led while no guard reached the cluster
 * could not have released a commit, so it may lead again once the guards are back. */
static void observe_successors(const struct failover *f, const struct voters *voters,
                               struct observation *o)
{
    constexpr int MERITS = 8;
    /* If the source were gone, the other voters would have said so by now. */
    struct duration threshold = setting_duration(failover_state(f), SETTING_ID_failover_after);
    bool is_deaf = failover_is_silent(f) &&
                   time_ge(silence_length(f), time_add(threshold, NOTICED_TIME));
    struct duration tries_time = o->lacks_all_guards || time_lt(o->stalled_for, o->guarded_for)
                                     ? o->stalled_for
                                     : o->guarded_for;
    for (size_t i = 0; i < MERITS * voters->n; i++) {
        const struct cluster_member_info *m = &voters->infos[i % voters->n];
        struct duration aside_for = m->watch.aside_ms ? time_add(duration_whole_ms(m->age),
                                                                 MILLISECONDS(m->watch.aside_ms))
                                                      : DURATION_MAX;
        if (voter_merit(m) != i / voters->n || m->self || !m->watch.is_known ||
            m->speed.stalled_ms || m->goal || quorum_lags(m)) {
            continue;
        }
        if (is_deaf && (m->reach == CLUSTER_REACH_YES || m->reach == CLUSTER_REACH_NO)) {
            o->hears_source = m->id;
        }
        if (m->reach == CLUSTER_REACH_YES && time_ge(aside_for, tries_time)) {
            o->reaches_source = m->id;
        }
        /* A leader that reaches no candidate cannot fail over, so any other is worth another try.
         */
        if (m->watch.reached && (time_ge(aside_for, o->quiet_for) || !f->reach.reached)) {
            o->reaches_candidate = m->id;
            o->reaches_both = m->speed.commit_us && !m->watch.aside_ms ? m->id : o->reaches_both;
        }
    }
}

/* Adds the facts that must not be as old as the last tick. */
struct decision watchdog_decide(const struct failover *f)
{
    const struct watchdog *w = &f->watchdog;
    struct observation o = w->seen;
    if (!f->ticking || !cluster_leading(f->cluster)) {
        return (struct decision){.cause = CAUSE_NONE};
    }
    if (w->source_id != servers_source_id(failover_state(f))) {
        o = (struct observation){.flap_factor = 1}; /* it was about the last source */
    }
    o.is_changing = source_change_owns_source(failover_state(f));
    o.awaits_recovery = failover_awaits_recovery(f);
    o.is_automatic = failover_is_automatic(f);
    o.is_gone = failover_is_silent(f) && silence_has_majority(f);
    o.has_ended = silence_process_has_ended(f) || servers_source_is_unrecovered(failover_state(f));
    o.silence_left = duration_whole_ms(silence_remaining(f));
    o.last_cause = w->cause;
    o.stalled_for = time_since(f, w->calm_at);
    o.guarded_for = guarded_for(f);
    o.confirmed_for = time_is_set(w->confirmed_at) ? time_since(f, w->confirmed_at) : DURATION_ZERO;
    o.job_has_failed = f->wants_handover;
    if (f->lanes[LANE_SOURCE].running) {
        o.reaches_source = o.reaches_candidate = o.reaches_both = o.hears_source = 0;
    }
    return decide_remedy(&o);
}

/* ---- the evidence ---- */

static void watchdog_calm(struct failover *f, bool writes_are_down)
{
    struct watchdog *w = &f->watchdog;
    w->cause = CAUSE_NONE;
    w->calm_at = env_now(f->loop);
    w->well_at = writes_are_down ? w->well_at : w->calm_at;
    w->confirmed_at = INSTANT_NONE;
}

/* New transactions are no progress if their ACKs or their positions do not reach the source. MySQL
 * continues to write its binlog while a group waits. */
static bool watchdog_note_commit(struct failover *f, const struct monitor_report *monitor)
{
    struct watchdog *w = &f->watchdog;
    const struct state *state = failover_state(f);
    struct source_status link;
    if (servers_source_id(state) != w->source_id) {
        w->source_id = servers_source_id(state);
        w->progress_at = w->found_at = env_now(f->loop);
        w->aside_at = w->large_until = INSTANT_NONE;
        watchdog_calm(f, false);
    }
    if (!state->executed || (w->executed && gtid_set_equal(w->executed, state->executed))) {
        return false;
    }
    gtid_set_free(w->executed);
    w->executed = gtid_set_copy(state->executed);
    if (time_ge(monitor->waiting_for, WAITS_TIME) || source_change_owns_source(state) ||
        monitor_get_barrier(f->monitor, w->source_id).holds_commits) {
        return false;
    }
    source_get_status(f->source, &link);
    w->close_commits = time_lt(time_since(f, w->progress_at), NOTICED_TIME) ? w->close_commits + 1
                                                                            : 0;
    w->progress_at = env_now(f->loop);
    w->spent = 0;
    w->link_read = link.read;
    return true;
}

static void watchdog_remember(struct failover *f, const struct decision *d)
{
    struct watchdog *w = &f->watchdog;
    struct instant now = env_now(f->loop);
    bool is_changing = source_change_owns_source(failover_state(f));
    /* The evidence of a stall does not expire while the link is connecting and commits wait. On a
     * slow source, connecting takes so long that each new leader would start counting again. */
    bool has_expired = time_ge(time_diff(now, w->found_at), EVIDENCE_TIME) &&
                       !(w->seen.link == LINK_OPENING && w->seen.commits_wait);
    if (d->is_known && d->cause >= CAUSE_VOLUME) {
        w->confirmed_at = time_is_set(w->confirmed_at) ? w->confirmed_at : now;
    } else if (!is_changing && (d->is_known || has_expired)) {
        watchdog_calm(f, d->reason != nullptr);
    } else if (!is_changing) {
        w->confirmed_at = INSTANT_NONE;
    }
    w->cause = d->is_known ? d->cause : w->cause;
    w->is_large = d->is_large && w->seen.large_commit_may_last;
    w->guardless_at = d->awaits_guards ? now : w->guardless_at;
    w->found_at = d->is_known || is_changing ? now : w->found_at;
    w->up_at = d->reason ? w->up_at : now;
    CHECK(time_le(w->well_at, w->calm_at));
}

/* Converts an age in a report into a time. The leader may not have noticed a commit that this node
 * has only just seen. If its reports still ignore that commit later, it has found it too slow. */
static struct instant reported_time(const struct watchdog *w, const struct cluster_member_info *m,
                                    struct duration age)
{
    bool may_be_unnoticed = time_lt(time_diff(m->at, w->progress_at), NOTICED_TIME) &&
                            m->watch.stall != REPORTED[CAUSE_VOLUME];
    struct instant earliest = may_be_unnoticed ? w->progress_at : INSTANT_NONE;
    return time_lt(age, duration_whole_ms(time_diff(m->at, earliest))) ? time_sub(m->at, age)
                                                                       : earliest;
}

static void watchdog_follow_leader(struct failover *f, const struct cluster_member_info *leader)
{
    struct watchdog *w = &f->watchdog;
    struct instant well_at = reported_time(w, leader, MILLISECONDS(leader->watch.down_ms));
    w->calm_at = reported_time(w, leader, MILLISECONDS(leader->watch.stalled_ms));
    w->well_at = time_min(well_at, w->calm_at);
    w->is_hung = leader->watch.stall == REPORTED_HUNG;
    w->cause = w->is_hung ? CAUSE_HUNG : CAUSE_NONE;
    for (enum cause cause = CAUSE_SILENT; cause < CAUSES; cause++) {
        w->cause = REPORTED[cause] == leader->watch.stall ? cause : w->cause;
    }
    if (leader->watch.stall == REPORTED_LARGE) { /* the report does not say how large */
        w->large_until = time_add(leader->at, time_since(f, w->well_at));
    }
    w->found_at = leader->at;
    w->spent = leader->watch.spent;
    silence_hear_leader(f, leader);
}

void watchdog_leading(struct failover *f)
{
    struct watchdog *w = &f->watchdog;
    w->confirmed_at = INSTANT_NONE;
    w->seen = (struct observation){.flap_factor = 1};
    if (time_ge(env_since(f->loop, w->found_at), EVIDENCE_TIME)) {
        w->found_at = env_now(f->loop);
        watchdog_calm(f, false);
    }
}

void failover_get_watch(const struct failover *f, struct cluster_watch *watch)
{
    const struct watchdog *w = &f->watchdog;
    bool is_aside = time_is_set(w->aside_at) && time_lt(time_since(f, w->aside_at), ASIDE_TIME);
    *watch = (struct cluster_watch){.is_known = true};
    if (f->ticking) {
        watch->stalled_ms = duration_ms(time_since(f, w->calm_at));
        watch->down_ms = duration_ms(time_since(f, w->well_at));
        watch->stall = w->is_large  ? REPORTED_LARGE
                       : w->is_hung ? REPORTED_HUNG
                                    : REPORTED[w->cause];
        watch->spent = w->spent;
        watch->aside_ms = duration_ms(
            is_aside ? time_add(time_since(f, w->aside_at), MILLISECONDS(1)) : DURATION_ZERO);
        watch->reached = f->reach.reached;
    }
}

/* ---- the outage ---- */

/* On an idle source the last commit is seconds old anyway, so the finding itself has to last. */
struct duration watchdog_down_time(const struct failover *f)
{
    const struct watchdog *w = &f->watchdog;
    struct duration duration = time_since(f, w->well_at);
    bool lasts = time_ge(duration, ANSWER_TIME) && time_ge(time_since(f, w->up_at), NOTICED_TIME);
    return duration_whole_ms(lasts && watchdog_decide(f).reason ? duration : DURATION_ZERO);
}

const char *watchdog_doubt(const struct failover *f)
{
    if (time_ge(time_since(f, f->watchdog.found_at), DOUBT_TIME)) {
        return "no commit has been acknowledged recently, and the leader cannot see the source's sessions";
    }
    if (f->watchdog.seen.probe_hangs) {
        return "the probe has not returned";
    }
    bool is_unproved = watchdog_is_spent(f) ||
                       time_gt(f->watchdog.down_at, f->watchdog.progress_at);
    return watchdog_probes(f) && is_unproved
               ? "no commit has been acknowledged since writes were down"
               : nullptr;
}

static void reports_were_sent(void *)
{
}

static const char *past_cause(const struct failover *f, enum source_change_kind kind,
                              const struct decision *d)
{
    static const char *const TEXTS[CAUSES] = {
        [CAUSE_ENDED] = "the source's process ended",
        [CAUSE_SILENT] = "the source did not answer",
        [CAUSE_VOLUME] = "the source could not write to its disk",
        [CAUSE_PATH] = "the source's commits were not acknowledged",
        [CAUSE_HUNG] = "the source hung, or could not be made writable"};
    if (kind != SOURCE_CHANGE_AUTO) {
        return kind == SOURCE_CHANGE_SWITCHOVER && f->leave_state == LEAVE_RUNNING
                   ? "the source's service was stopped"
                   : "an operator asked for it";
    }
    CHECK(decision_is_failover(*d));
    return servers_source_is_unrecovered(failover_state(f)) ? "the source's host crashed"
           : d->needs_healthy_candidate                     ? WEAK_VOLUME
                                                            : TEXTS[d->cause];
}

/* If a new link works, the stall has to be confirmed anew: the other observers notice later. */
bool watchdog_renew(struct failover *f, const struct decision *d)
{
    struct source_status link;
    if (MUTATED(RENEWAL)) {
        return true;
    }
    if (d->cause != CAUSE_PATH) {
        return silence_renew(f);
    }
    if (time_ge(time_since(f, f->renewed_at), ANSWER_TIME)) {
        if (f->watchdog.seen.link < LINK_DENIED) {
            return true;
        }
        f->renewed_at = env_now(f->loop);
        source_try_again(f->source);
    }
    source_get_status(f->source, &link);
    if (!link.error[0]) {
        f->watchdog.confirmed_at = INSTANT_NONE;
        return false;
    }
    return time_ge(time_since(f, f->renewed_at), RELINK_TIME);
}

/* The watchdog counts from the last commit, which on an idle source is seconds before the fault. So
 * the silence decides, unless writes had been down well before it began. */
void watchdog_begin_change(struct failover *f, const struct decision *d,
                           struct source_change *change)
{
    struct duration down = watchdog_down_time(f);
    if (change->kind == SOURCE_CHANGE_AUTO && d->cause >= CAUSE_VOLUME) {
        f->watchdog.spent = change->number;
        cluster_poll(f->cluster, reports_were_sent, f);
    }
    if (failover_is_silent(f)) {
        struct duration silent = silence_length(f);
        if (silence_process_has_ended(f) && time_lt(env_since(f->loop, f->closed_at), silent)) {
            silent = env_since(f->loop, f->closed_at);
        }
        down = time_gt(down, time_add(silent, time_add(ANSWER_TIME, SECONDS(1)))) ? down : silent;
    }
    if (change->kind == SOURCE_CHANGE_SWITCHOVER) {
        change->down_since = change->since;
    } else if (time_is_set(down)) {
        change->down_since = time_sub(change->since, down);
    }
    snprintf(change->cause, sizeof change->cause, "%s", past_cause(f, change->kind, d));
}

/* ---- the loop ---- */

bool watchdog_hands_over(const struct failover *f, struct decision d)
{
    return d.remedy == REMEDY_LEADER && !time_is_set(d.due_in) &&
           time_ge(env_now(f->loop), f->watchdog.transfer_at);
}

static void watchdog_hand_over(struct failover *f, const struct decision *d)
{
    struct watchdog *w = &f->watchdog;
    struct instant now = env_now(f->loop);
    CHECK(d->successor != cluster_id(f->cluster) && !f->lanes[LANE_SOURCE].running);
    w->transfer_at = time_add(now, TRANSFER_RETRY_TIME);
    if (!cluster_transfer(f->cluster, d->successor)) {
        env_log(f->loop, ENV_WARN, "failover: transferring leadership to node %" PRIu64 ": %s",
                d->successor, d->explanation);
        w->aside_at = d->reason ? now : w->aside_at;
        cluster_poll(f->cluster, reports_were_sent, f);
    }
}

void watchdog_tend(struct failover *f, const struct voters *voters)
{
    struct watchdog *w = &f->watchdog;
    struct monitor_report monitor;
    monitor_get_report(f->monitor, &monitor);
    bool has_new_commit = watchdog_note_commit(f, &monitor);
    if (!cluster_leading(f->cluster)) {
        if (has_new_commit && w->cause != CAUSE_VOLUME) {
            w->found_at = env_now(f->loop);
            watchdog_calm(f, false);
        }
        for (const struct cluster_member_info *m = voters->infos; m < voters->infos + voters->n;
             m++) {
            if (m->leader && !m->self && time_gt(m->at, w->progress_at) && m->leader_id == m->id) {
                watchdog_follow_leader(f, m);
            }
        }
        w->up_at = w->cause ? w->up_at : env_now(f->loop);
        if (w->cause == CAUSE_PATH && lacks_all_guards(f)) {
            w->guardless_at = env_now(f->loop);
        }
    } else {
        w->seen = (struct observation){.has_new_commit = has_new_commit,
                                       .quiet_for = time_since(f, w->progress_at),
                                       .stalled_for = time_since(f, w->calm_at),
                                       .guarded_for = guarded_for(f)};
        observe_source(f, voters, &monitor, &w->seen);
        observe_prospects(f, &w->seen);
        observe_successors(f, voters, &w->seen);
        struct decision d = watchdog_decide(f);
        watchdog_remember(f, &d);
        /* A statement that has timed out is no answer either. */
        w->is_hung = w->seen.statements_hang ||
                     (w->is_hung && w->seen.answers && w->seen.lacks_facts &&
                      time_ge(time_since(f, f->answered_at), ANSWER_TIME));
        if (watchdog_hands_over(f, d) && !cluster_transferring(f->cluster)) {
            watchdog_hand_over(f, &d);
        }
    }
    w->down_at = time_is_set(watchdog_down_time(f)) ? env_now(f->loop) : w->down_at;
    f->wants_handover = false;
    w->is_hung &= !has_new_commit && time_lt(time_since(f, w->found_at), EVIDENCE_TIME);
    source_note_hung(f->source, w->is_hung);
}
