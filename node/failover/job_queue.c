/* job_queue.c: chooses the procedure that the leader runs next; see failover.h.
 *
 * Nothing is queued for long: each job follows from the replicated state and from the link. So the
 * next leader finds the same work. Only a requested switchover is lost with its leader.
 *
 * Failure modes: a job that fails is retried, after an increasing delay. If writes are down,
 * another leader gets a try first. A job that is in the way of a failover is killed. */
#include "node/failover/failover_impl.h"
#include "protocol/base/mem.h"
#include "protocol/base/text.h"
#include "protocol/dialect/dialect.h"

#include <stdio.h>
#include <string.h>

enum {
    RUNNER_SILENT_S = 5,  /* a runner that gives no sign of life for this long is gone */
    RETRY_FIRST_MS = 250, /* pause after a job that failed; it doubles with each failure in a row */
    RETRY_DOUBLINGS = 4,
    TURN_S = 10, /* for a job that has begun although a failover is due */
    REOPEN_HANGS_S = 3,
    CUT_OFF_S = 5,
    CHECK_EVERY_S = 5,
    REJOIN_RETRY_S = 1, /* it doubles, too, if the rejoin had run for long: that loads the source */
    REJOIN_DOUBLINGS = 10,
    LONG_REJOIN_S = 15
};

/* ---- the runner of a source change ---- */

void failover_runner_lives(struct failover *f)
{
    f->runner_at = env_now(f->loop);
}

void failover_runner_gives_up(struct failover *f)
{
    f->runner_at = 0;
}

bool failover_runner_is_gone(const struct failover *f)
{
    return !f->runner_at || env_now(f->loop) - f->runner_at >= RUNNER_SILENT_S * ENV_S;
}

/* ---- which job? ---- */

static enum reopening choose_reopening(const struct failover *f, const struct source_status *link)
{
    const struct state_era *era = state_era(failover_state(f));
    bool has_passed_gate = failover_has_account(f) && failover_source_has_started(f);
    if (!era || !link->registered || (link->since_wall == f->link_seen && !has_passed_gate)) {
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
    enum reopening reopening = choose_reopening(f, link);
    bool yields = f->failover_has_failed && (is_unfinished || reopening) && !failover_is_silent(f);
    bool is_due = !yields && failover_is_due(f);
    f->failover_has_failed = false;
    enum failover_job job = decide_job(&(struct job_facts){
        .has_account = failover_has_account(f),
        .has_unfinished_change = is_unfinished,
        .runner_is_gone = is_due || failover_runner_is_gone(f),
        .failover_is_due = is_due,
        .reopening = reopening,
        .requested = env_now(f->loop) < f->switch_at ? JOB_NONE : f->wanted_switch});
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

/* Takes the servers in turn, so that a dead one does not keep the others waiting. */
static enum failover_job choose_rejoin(struct failover *f, char address[MEMBER_ADDRESS_SIZE])
{
    const struct record_server *s, *next = NULL;
    uint32_t after = f->rejoined_last + 1;
    for (size_t at = 0; (s = servers_next(failover_state(f), &at));) {
        if (servers_rejoining(failover_state(f), s) == REJOIN_BY_LEADER &&
            (!next || s->server_id - after < next->server_id - after)) {
            next = s;
        }
    }
    if (!next) {
        return JOB_NONE;
    }
    f->rejoined_last = next->server_id;
    memcpy(address, next->address, MEMBER_ADDRESS_SIZE);
    return JOB_REJOIN;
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
    return lane->next_at && !lane->failures && !check_is_urgent(f);
}

enum failover_job failover_take_job(struct failover *f, enum job_lane which,
                                    char address[MEMBER_ADDRESS_SIZE])
{
    const struct state *state = failover_state(f);
    struct lane *lane = &f->lanes[which];
    struct source_status link;
    bool is_urgent = which == LANE_CHECK && check_is_urgent(f);
    if (lane->running || !cluster_leading(f->cluster) ||
        (which == LANE_SOURCE && (f->wants_handover || cluster_transferring(f->cluster))) ||
        (env_now(f->loop) < lane->next_at && !is_urgent)) {
        return JOB_NONE;
    }
    source_get_status(f->source, &link);
    bool calm = failover_has_account(f) && link.registered && !source_change_unfinished(state) &&
                failover_mode(f) != MODE_COPY;
    /* A check would only hang on such a source, and leave its statement behind. */
    bool is_stalled = stall_is_fault(f->watchdog.stall) && watchdog_down_ms(f);
    if (which == LANE_SOURCE) {
        lane->running = choose_source_job(f, &link);
    } else if (which == LANE_REJOIN && calm) {
        lane->running = choose_rejoin(f, address);
        lane->failures = lane->running ? lane->failures : 0;
    } else if (calm && !is_stalled) {
        f->checked_change = newest_change(f);
        f->wants_check = false;
        lane->running = JOB_CHECK;
    }
    lane->began_at = env_now(f->loop);
    lane->began_change = newest_change(f);
    return lane->running;
}

static bool job_has_replaced_source(const struct failover *f)
{
    return newest_change(f) != f->lanes[LANE_SOURCE].began_change &&
           source_change_is_final(source_change_newest(failover_state(f)));
}

/* A JOB_FAILOVER is in the way only if a source that it has not replaced yet can be opened, or if
 * it has made a new source that needs a failover in turn. */
static bool job_blocks_failover(struct failover *f)
{
    const struct lane *lane = &f->lanes[LANE_SOURCE];
    bool has_had_turn = env_now(f->loop) - lane->began_at >= TURN_S * ENV_S;
    if (!lane->running || !failover_is_due(f)) {
        return false;
    }
    if (lane->running != JOB_FAILOVER) {
        return lane->began_at < f->due_since || has_had_turn;
    }
    return newest_change(f) != lane->began_change
               ? job_has_replaced_source(f)
               : has_had_turn && f->watchdog.stall == STALL_CLOSED;
}

/* A failover job cannot tell a slow candidate from one that only this node cannot reach, and would
 * continue to wait for it. The reports of the other voters show whether they reach it. */
static bool job_is_cut_off(const struct failover *f)
{
    const struct lane *lane = &f->lanes[LANE_SOURCE];
    return lane->running == JOB_FAILOVER && source_change_owns_source(failover_state(f)) &&
           env_now(f->loop) - lane->began_at >= CUT_OFF_S * ENV_S && reach_is_blind(f);
}

/* Is a job still promoting a server that this node can no longer reach, although it is no longer
 * the leader? The job must end: while it runs, the next leader cannot make that server writable. */
static bool job_has_lost_new_source(const struct failover *f)
{
    const struct source_change *change = source_change_unfinished(failover_state(f));
    return f->lanes[LANE_SOURCE].running && !cluster_leading(f->cluster) && change &&
           change->step == SOURCE_CHANGE_FINAL && silence_is_watched(f) &&
           silence_length(f) >= CUT_OFF_S * ENV_S;
}

/* A node that does not lead any more must leave the servers to the new leader. */
bool failover_job_is_obsolete(struct failover *f, enum job_lane which)
{
    const struct lane *lane = &f->lanes[which];
    if (which != LANE_SOURCE) {
        return lane->running && !cluster_leading(f->cluster);
    }
    if (lane->running == JOB_REOPEN &&
        env_now(f->loop) - lane->began_at >= REOPEN_HANGS_S * ENV_S) {
        f->reopen_hung_at = env_now(f->loop);
    }
    return (lane->running == JOB_REOPEN && failover_is_silent(f)) || job_blocks_failover(f) ||
           job_is_cut_off(f) || job_has_lost_new_source(f);
}

/* Returns the pause after this failure, if it doubles each time. */
static uint64_t lane_failed(struct lane *lane, const char *what, const char *result, uint64_t first,
                            unsigned doublings)
{
    uint64_t pause = first << (lane->failures < doublings ? lane->failures : doublings);
    lane->failures++;
    lane->error[0] = 0;
    if (what) {
        LOCAL_STR(error) = mem_printf("the leader cannot %s: %s", what, result);
        text_shorten(lane->error, sizeof lane->error, error);
    }
    return pause;
}

/* A resume or a short rejoin normally fails because a server is down, which status shows anyway. Of
 * a bug, status would show nothing. */
static void job_ended(struct failover *f, enum job_lane which, bool ok, bool is_broken,
                      const char *result)
{
    struct lane *lane = &f->lanes[which];
    uint64_t now = env_now(f->loop);
    enum failover_job job = lane->running;
    lane->running = JOB_NONE;
    lane->next_at = now + (job == JOB_CHECK    ? CHECK_EVERY_S
                           : job == JOB_REJOIN ? REJOIN_RETRY_S
                                               : 0) *
                              ENV_S;
    if (job == JOB_SWITCHOVER || job == JOB_DRY_SWITCHOVER) {
        bool repeats = switchovers_ended(f, ok, newest_change(f) != lane->began_change, result);
        f->switch_at = now + (repeats ? ENV_S : 0);
    } else if (ok) {
        f->checked_at = job == JOB_CHECK ? lane->began_at : f->checked_at;
        lane->failures = 0;
    } else if (job == JOB_CHECK) {
        (void)lane_failed(lane, "check the database servers", result, 0, 0);
    } else if (job != JOB_REJOIN) {
        text_shorten(f->refusal, sizeof f->refusal, job == JOB_FAILOVER ? result : "");
        lane->next_at = now + lane_failed(lane,
                                          job == JOB_REOPEN ? "open the source after its restart"
                                          : job == JOB_RESUME && is_broken
                                              ? "finish or undo the source change"
                                              : NULL,
                                          result, RETRY_FIRST_MS * ENV_MS, RETRY_DOUBLINGS);
        f->link_seen = 0;
        f->failover_has_failed = job == JOB_FAILOVER && newest_change(f) == lane->began_change;
        f->wants_handover = job == JOB_FAILOVER && failover_is_due(f) &&
                            !job_has_replaced_source(f);
    } else if (is_broken || now - lane->began_at >= LONG_REJOIN_S * ENV_S) {
        lane->next_at = now + lane_failed(lane, "make a server a replica again", result,
                                          REJOIN_RETRY_S * ENV_S, REJOIN_DOUBLINGS);
    }
    if (ok && job != JOB_CHECK) { /* status should show at once what the job has changed */
        f->lanes[LANE_CHECK].next_at = 0;
    }
}

void failover_job_ended(struct failover *f, enum job_lane which, bool ok, const char *result)
{
    job_ended(f, which, ok, false, result);
}

void failover_job_broke(struct failover *f, enum job_lane which, const char *result)
{
    job_ended(f, which, false, true, result);
}

uint64_t failover_checked_at(const struct failover *f)
{
    return f->checked_at;
}

void failover_ask_check(struct failover *f)
{
    f->wants_check = true;
}

/* One failure is normal: a source change may begin during a check. */
const char *failover_job_error(const struct failover *f, enum job_lane which)
{
    const struct lane *lane = &f->lanes[which];
    return lane->failures > 1 && lane->error[0] && failover_mode(f) != MODE_COPY ? lane->error
                                                                                 : NULL;
}

void job_queue_leading(struct failover *f)
{
    f->runner_at = env_now(f->loop);
    f->link_seen = 0;
    f->failover_has_failed = f->wants_handover = false;
    for (size_t i = 0; i < JOB_LANES; i++) {
        f->lanes[i].failures = 0;
    }
    switchovers_leading(f);
}
