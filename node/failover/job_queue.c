/* job_queue.c: chooses the procedure that the leader runs next; see failover.h.
 *
 * Nothing is queued for long: each job follows from the replicated state and from the link. So the
 * next leader finds the same work. Only a requested switchover is lost with its leader.
 *
 * A job that concerns the source holds a lease, which only progress renews. When the lease ends,
 * the job is killed. The next one starts afresh, or takes up the source change that was left.
 *
 * Failure modes: a job that fails is retried, after a pause (node/child/job_health.h). If writes
 * are down, another leader gets a try first. */
#include "node/failover/failover_impl.h"
#include "node/replicas/roster.h"
#include "protocol/base/check.h"
#include "protocol/base/mutation.h"
#include "protocol/base/text.h"
#include "protocol/dialect/dialect.h"

#include <stdio.h>
#include <string.h>

/* a runner that gives no sign of life for this long is gone */
constexpr struct duration RUNNER_SILENT_TIME = SECONDS(5);
constexpr struct duration LEASE_TIME = SECONDS(10);
constexpr int LEASE_DOUBLINGS = 6;
constexpr struct duration CHECK_EVERY = SECONDS(5);
constexpr struct duration REJOIN_EVERY = SECONDS(1); /* while the server is down */
/* after this time, a rejoin no longer keeps the next one waiting */
constexpr struct duration REJOIN_ALONE_TIME = SECONDS(3);

/* A requested switchover has no kind: its result goes to whoever has requested it. */
static enum job_kind kind_of(enum failover_job job)
{
    switch (job) {
    case JOB_FAILOVER: return JOB_KIND_FAILOVER;
    case JOB_RESUME: return JOB_KIND_RESUME;
    case JOB_REOPEN: return JOB_KIND_REOPEN;
    case JOB_CHECK: return JOB_KIND_CHECK;
    case JOB_REJOIN: return JOB_KIND_REJOIN;
    default: return JOB_KINDS;
    }
}

/* ---- the runner of a source change ---- */

void failover_runner_lives(struct failover *f)
{
    f->runner_at = env_now(f->loop);
}

void failover_runner_gives_up(struct failover *f)
{
    f->runner_at = INSTANT_NONE;
}

bool failover_runner_is_gone(const struct failover *f)
{
    return !time_is_set(f->runner_at) ||
           time_ge(env_since(f->loop, f->runner_at), RUNNER_SILENT_TIME);
}

/* ---- which job? ---- */

static enum reopening choose_reopening(const struct failover *f, const struct source_status *link)
{
    const struct state_era *era = state_era(failover_state(f));
    bool has_passed_gate = failover_has_account(f) && failover_source_has_started(f);
    if (!era || !link->registered ||
        (time_eq(link->since_wall, f->link_seen) && !has_passed_gate)) {
        return REOPEN_NOTHING;
    }
    struct dialect dialect = dialect_parse(era->origin.flavour, era->origin.version);
    return decide_reopening(failover_mode(f), failover_source_status(f).startup,
                            failover_has_account(f), dialect.starts_without_semi_sync);
}

/* A failover that keeps failing takes turns with the job that would open the present source. A
 * runner whose source has to be replaced is not waited for. */
static enum failover_job choose_source_job(struct failover *f, const struct source_status *link)
{
    bool is_unfinished = source_change_unfinished(failover_state(f));
    struct job_health *health = f->control->job_health;
    enum reopening reopening = choose_reopening(f, link);
    if (!job_is_due(health, JOB_KIND_REOPEN, 0, reopening)) {
        reopening = REOPEN_NOTHING;
    }
    bool yields = f->failover_has_failed && (is_unfinished || reopening) && !failover_is_silent(f);
    bool is_due = !yields && failover_is_due(f);
    f->failover_has_failed = false;
    if (!is_unfinished) {
        job_forget(health, JOB_KIND_RESUME, 0);
    }
    if (!is_due && !yields) {
        job_forget(health, JOB_KIND_FAILOVER, 0);
    }
    enum failover_job job = decide_job(&(struct job_facts){
        .has_account = failover_has_account(f),
        .has_unfinished_change = is_unfinished,
        .runner_is_gone = is_due || failover_runner_is_gone(f),
        .failover_is_due = is_due,
        .reopening = reopening,
        .requested = time_lt(env_now(f->loop), f->switch_at) ? JOB_NONE : f->wanted_switch});
    if (job == JOB_FAILOVER) {
        failover_log_decision(f);
        if (f->wanted_switch) { /* it must not move the role away from the new source */
            switchovers_cancel(f, "the source was lost before the switchover began");
        }
    } else if (job == JOB_REOPEN) {
        f->link_seen = link->since_wall;
    }
    return job;
}

/* Rejoins usually follow each other, which spares the source. But a server may need hours to apply
 * its backlog, and the other crashed candidates cannot be promoted until they have rejoined. */
static bool rejoin_lane_is_next(const struct failover *f, const struct lane *lane)
{
    struct instant now = env_now(f->loop);
    for (const struct lane *other = &f->lanes[LANE_REJOIN]; other < f->lanes + JOB_LANES; other++) {
        if (other->running ? time_lt(time_diff(now, other->began_at), REJOIN_ALONE_TIME)
                           : other < lane || time_lt(now, other->next_at)) {
            return false;
        }
    }
    return true;
}

static bool rejoin_is_running(const struct failover *f, uint32_t server_id)
{
    for (const struct lane *lane = &f->lanes[LANE_REJOIN]; lane < f->lanes + JOB_LANES; lane++) {
        if (lane->running && lane->server_id == server_id) {
            return true;
        }
    }
    return false;
}

/* Takes the servers in turn, so that a dead one does not keep the others waiting. The failures of a
 * server that is down do not count: status shows that anyway, and it must rejoin as soon as it is
 * back. */
static enum failover_job choose_rejoin(struct failover *f, struct lane *lane,
                                       char address[MEMBER_ADDRESS_SIZE])
{
    struct job_health *health = f->control->job_health;
    const struct record_server *s, *next = nullptr;
    uint32_t after = f->last_rejoin_id + 1;
    for (size_t at = 0; (s = servers_next(failover_state(f), &at));) {
        if (rejoin_is_running(f, s->server_id)) {
            continue;
        }
        bool is_wanted = servers_rejoining(failover_state(f), s) == REJOIN_BY_LEADER;
        if (is_wanted &&
            roster_sighting(f->control, s->server_id)->state == REPLICATION_UNREACHABLE) {
            job_forget(health, JOB_KIND_REJOIN, s->server_id);
        }
        if (job_is_due(health, JOB_KIND_REJOIN, s->server_id, is_wanted) &&
            (!next || s->server_id - after < next->server_id - after)) {
            next = s;
        }
    }
    if (!next) {
        return JOB_NONE;
    }
    lane->server_id = f->last_rejoin_id = next->server_id;
    memcpy(address, next->address, MEMBER_ADDRESS_SIZE);
    return JOB_REJOIN;
}

static struct record_server lane_server(const struct failover *f, const struct lane *lane)
{
    return lane->server_id ? servers_get(failover_state(f), lane->server_id) : failover_source(f);
}

static uint64_t newest_change(const struct failover *f)
{
    const struct state *state = failover_state(f);
    return state->n_source_changes ? source_change_newest(state)->number : 0;
}

static bool check_is_urgent(const struct failover *f)
{
    return newest_change(f) != f->checked_change || f->wants_check;
}

bool failover_check_is_routine(const struct failover *f)
{
    const struct lane *lane = &f->lanes[LANE_CHECK];
    return time_is_set(lane->next_at) &&
           !job_has_failed(f->control->job_health, JOB_KIND_CHECK, 0) && !check_is_urgent(f);
}

enum failover_job failover_take_job(struct failover *f, enum job_lane which,
                                    char address[MEMBER_ADDRESS_SIZE])
{
    const struct state *state = failover_state(f);
    struct lane *lane = &f->lanes[which];
    struct source_status link;
    bool is_urgent = which == LANE_CHECK && check_is_urgent(f);
    if (lane->running || !cluster_leading(f->cluster) ||
        (which == LANE_SOURCE &&
         (cluster_transferring(f->cluster) || watchdog_hands_over(f, watchdog_decide(f)))) ||
        (which >= LANE_REJOIN && !rejoin_lane_is_next(f, lane)) ||
        (time_lt(env_now(f->loop), lane->next_at) && !is_urgent)) {
        return JOB_NONE;
    }
    source_get_status(f->source, &link);
    bool has_account = failover_has_account(f) && failover_mode(f) != MODE_COPY;
    bool calm = has_account && link.registered && !source_change_unfinished(state);
    if (!has_account && which != LANE_SOURCE) {
        job_forget_kind(f->control->job_health,
                        which == LANE_CHECK ? JOB_KIND_CHECK : JOB_KIND_REJOIN);
    }
    if (which == LANE_SOURCE) {
        lane->running = choose_source_job(f, &link);
    } else if (which >= LANE_REJOIN && calm) {
        lane->running = choose_rejoin(f, lane, address);
    } else if (calm && !watchdog_source_hangs(f)) {
        f->checked_change = newest_change(f);
        f->wants_check = false;
        lane->running = JOB_CHECK;
    }
    lane->began_at = env_now(f->loop);
    lane->began_change = newest_change(f);
    if (which == LANE_SOURCE && lane->running) {
        f->lease = (struct job_lease){lane->began_at, .expiries = f->lease.expiries};
    }
    if (kind_of(lane->running) != JOB_KINDS) {
        lane->began_starts = lane_server(f, lane).starts;
        job_began(f->control->job_health, kind_of(lane->running), lane->server_id);
    }
    return lane->running;
}

static bool job_has_replaced_source(const struct failover *f)
{
    return newest_change(f) != f->lanes[LANE_SOURCE].began_change &&
           source_change_is_final(source_change_newest(failover_state(f)));
}

/* ---- the lease ---- */

/* The job looks at the candidates only once. If one has caught up and is not being promoted, it was
 * away then, and a new job would do better. */
void job_queue_note_catching_up(struct failover *f)
{
    if (f->lanes[LANE_SOURCE].running == JOB_FAILOVER && !reach_has_current_candidate(f)) {
        f->lease.renewed_at = env_now(f->loop);
    }
}

/* A recorded step is progress, and so is a large transaction on its way. A switchover has the
 * deadlines that the operator has chosen, and a change that keeps no client waiting may take its
 * time. But only the leader can tell that, and only while the runner gives signs of life. */
static bool job_makes_progress(struct failover *f)
{
    const struct state *state = failover_state(f);
    const struct source_change *change = source_change_newest(state);
    if (change && (change->number != f->lease.change || change->step != f->lease.step)) {
        f->lease.change = change->number;
        f->lease.step = change->step;
        return true;
    }
    struct decision d = watchdog_decide(f);
    if (!source_change_unfinished(state)) {
        return d.is_large || (cluster_leading(f->cluster) && !d.reason &&
                              kind_of(f->lanes[LANE_SOURCE].running) == JOB_KINDS);
    }
    return cluster_leading(f->cluster) && time_lt(env_since(f->loop, f->runner_at), SECONDS(2)) &&
           (d.is_large || !d.reason || source_change_switchover(state));
}

/* The lease was granted for a source that had not been lost. A failover is about that loss itself,
 * until it has made a new source. */
static bool lease_is_void(struct failover *f)
{
    const struct lane *lane = &f->lanes[LANE_SOURCE];
    return failover_is_due(f) && time_lt(lane->began_at, f->due_since) &&
           (lane->running != JOB_FAILOVER || job_has_replaced_source(f));
}

/* A node that does not lead any more must leave the servers to the new leader. */
bool failover_job_is_obsolete(struct failover *f, enum job_lane which)
{
    struct job_lease *lease = &f->lease;
    struct instant now = env_now(f->loop);
    CHECK(f->lanes[which].running);
    if (which != LANE_SOURCE) {
        return !cluster_leading(f->cluster);
    }
    lease->renewed_at = job_makes_progress(f) ? now : lease->renewed_at;
    if (!lease->ending && lease_is_void(f)) {
        lease->ending = "the source was lost meanwhile";
    } else if (!lease->ending &&
               time_ge(time_diff(now, lease->renewed_at),
                       duration_mul(LEASE_TIME, 1ull << lease->expiries)) &&
               !MUTATED(LEASE)) {
        lease->ending = "the attempt has stopped making progress";
        lease->expiries += lease->expiries < LEASE_DOUBLINGS;
        env_log(f->loop, ENV_WARN, "failover: killing the job: %s", lease->ending);
    }
    return lease->ending != nullptr;
}

bool job_queue_cannot_reopen(const struct failover *f)
{
    const struct lane *lane = &f->lanes[LANE_SOURCE];
    return job_has_failed(f->control->job_health, JOB_KIND_REOPEN, 0) ||
           (lane->running == JOB_REOPEN &&
            time_ge(env_since(f->loop, f->lease.renewed_at), RUNNER_SILENT_TIME));
}

/* ---- the end of a job ---- */

/* Would a job that has reported success be chosen again at once, for the same reason? */
static bool job_made_no_progress(const struct failover *f, const struct lane *lane)
{
    struct record_server s = lane_server(f, lane);
    return s.starts == lane->began_starts && newest_change(f) == lane->began_change &&
           (lane->running == JOB_REJOIN
                ? servers_rejoining(failover_state(f), &s) == REJOIN_BY_LEADER
                : lane->running == JOB_REOPEN && failover_has_account(f) &&
                      failover_source_has_started(f));
}

void failover_job_ended(struct failover *f, enum job_lane which, bool ok, const char *result)
{
    struct job_health *health = f->control->job_health;
    struct lane *lane = &f->lanes[which];
    struct instant now = env_now(f->loop);
    enum failover_job job = lane->running;
    bool is_futile = ok && job_made_no_progress(f, lane);
    CHECK(job != JOB_NONE);
    if (which == LANE_SOURCE && f->lease.ending && !ok) {
        result = f->lease.ending;
        failover_runner_gives_up(f);
    }
    lane->running = JOB_NONE;
    lane->next_at = time_add(now, job == JOB_CHECK    ? CHECK_EVERY
                                  : job == JOB_REJOIN ? REJOIN_EVERY
                                                      : DURATION_ZERO);
    if (kind_of(job) == JOB_KINDS) {
        bool repeats = switchovers_ended(f, ok, newest_change(f) != lane->began_change, result);
        f->switch_at = time_add(now, repeats ? SECONDS(1) : DURATION_ZERO);
    } else if (is_futile) {
        job_failed(health, kind_of(job), lane->server_id,
                   "the program ends without an error, but its work remains to be done");
    } else if (ok) {
        f->checked_at = job == JOB_CHECK ? lane->began_at : f->checked_at;
        job_forget(health, kind_of(job), lane->server_id);
    } else if (which != LANE_SOURCE) {
        job_failed(health, kind_of(job), lane->server_id, result);
    } else {
        text_shorten(f->refusal, sizeof f->refusal, job == JOB_FAILOVER ? result : "");
        lane->next_at = time_add(now, job_failed(health, kind_of(job), 0, result));
        f->link_seen = WALL_TIME_NONE;
        f->failover_has_failed = job == JOB_FAILOVER && newest_change(f) == lane->began_change;
        f->wants_handover = job == JOB_FAILOVER && !job_has_replaced_source(f);
    }
    if (ok && which == LANE_SOURCE) { /* after this progress, the other jobs begin afresh */
        f->lease.expiries = 0;
        for (enum job_kind kind = JOB_KIND_FAILOVER; kind <= JOB_KIND_REOPEN; kind++) {
            if (kind != kind_of(job)) {
                job_forget_kind(health, kind);
            }
        }
    }
    if (ok && job != JOB_CHECK) { /* status should show at once what the job has changed */
        f->lanes[LANE_CHECK].next_at = INSTANT_NONE;
    }
}

struct instant failover_checked_at(const struct failover *f)
{
    return f->checked_at;
}

void failover_ask_check(struct failover *f)
{
    f->wants_check = true;
}

bool failover_checks_fail(const struct failover *f)
{
    struct job_trouble trouble;
    return job_find_trouble(f->control->job_health, JOB_KIND_CHECK, &trouble);
}

void job_queue_leading(struct failover *f)
{
    f->runner_at = env_now(f->loop);
    f->link_seen = WALL_TIME_NONE;
    f->lease.expiries = 0;
    f->failover_has_failed = f->wants_handover = false;
    for (enum job_kind kind = 0; job_is_of_leader(kind); kind++) {
        job_forget_kind(f->control->job_health, kind);
    }
    switchovers_leading(f);
}
