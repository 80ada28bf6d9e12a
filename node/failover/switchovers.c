/* switchovers.c: the switchovers that the leader runs on request, with the failover account: for an
 * operator, for a drill, and before the source is shut down.
 *
 * Happy path: job_queue.c starts the job, and the requester polls for the result.
 *
 * Failure modes: a request is not replicated, so it is lost with its leader. A source that is about
 * to be shut down continues to serve its clients. So its request is repeated for a while if no
 * candidate is ready, for example because the only one is restarting, too. */
#include "node/failover/failover_impl.h"

#include "protocol/base/text.h"

#include <stdio.h>

/* systemd normally allows 90 s for the whole stop */
constexpr struct duration LEAVE_RETRY_TIME = SECONDS(45);

bool failover_ask_switchover(struct failover *f, const struct switchover_request *request)
{
    if (f->wanted_switch) {
        return false;
    }
    f->wanted_switch = request->is_dry_run ? JOB_DRY_SWITCHOVER : JOB_SWITCHOVER;
    f->switchover = *request;
    f->drill_state = DRILL_RUNNING;
    f->drill_result[0] = 0;
    return true;
}

const struct switchover_request *failover_switchover(const struct failover *f)
{
    return &f->switchover;
}

static void switchovers_request_leave(struct failover *f)
{
    f->wanted_switch = JOB_SWITCHOVER;
    f->switchover = (struct switchover_request){.kills = true, .is_confirmed = true};
}

void failover_ask_leave(struct failover *f, uint32_t server_id)
{
    if (servers_role(failover_state(f), server_id) != SERVER_SOURCE) {
        return;
    }
    bool switches = failover_mode(f) == MODE_MANAGED && failover_is_automatic(f);
    f->leaving = server_id;
    f->leaving_since = env_now(f->loop);
    f->leave_state = switches ? LEAVE_RUNNING : LEAVE_NONE;
    if (switches && !f->wanted_switch) { /* otherwise switchovers_ended makes the request */
        switchovers_request_leave(f);
    }
}

enum leave_state failover_leave_state(const struct failover *f, uint32_t server_id)
{
    return server_id == f->leaving ? f->leave_state : LEAVE_NONE;
}

/* An attempt that has begun a source change has disturbed the clients, and is not repeated. */
static bool switchovers_leave_continues(const struct failover *f, bool has_begun_change)
{
    bool was_for_leave = f->drill_state != DRILL_RUNNING;
    return !(was_for_leave && has_begun_change) && failover_is_automatic(f) &&
           failover_has_candidates(f) && !failover_is_silent(f) &&
           !time_is_set(watchdog_down_time(f)) &&
           time_lt(env_since(f->loop, f->leaving_since), LEAVE_RETRY_TIME);
}

bool switchovers_ended(struct failover *f, bool ok, bool has_begun_change, const char *result)
{
    f->wanted_switch = JOB_NONE;
    if (f->leave_state == LEAVE_RUNNING && servers_source_id(failover_state(f)) != f->leaving) {
        f->leave_state = LEAVE_DONE;
    } else if (f->leave_state == LEAVE_RUNNING &&
               switchovers_leave_continues(f, has_begun_change)) {
        switchovers_request_leave(f);
    } else if (f->leave_state == LEAVE_RUNNING) {
        f->leave_state = LEAVE_FAILED;
    }
    if (f->drill_state == DRILL_RUNNING) {
        f->drill_state = ok ? DRILL_PASSED : DRILL_FAILED;
        text_shorten(f->drill_result, sizeof f->drill_result, result);
    }
    return f->wanted_switch;
}

void switchovers_cancel(struct failover *f, const char *why)
{
    if (f->leave_state == LEAVE_RUNNING) {
        f->leave_state = LEAVE_FAILED;
    }
    (void)switchovers_ended(f, false, false, why);
}

/* Drops a switchover that was requested but has not started. Otherwise it would start unexpectedly
 * when this node leads again. */
void switchovers_leading(struct failover *f)
{
    if (f->wanted_switch != f->lanes[LANE_SOURCE].running) {
        f->wanted_switch = JOB_NONE;
        f->drill_state = DRILL_NONE;
        f->leave_state = LEAVE_NONE;
    }
}

void failover_note_hold(struct failover *f, uint64_t change_number, bool ok)
{
    f->held_change = change_number;
    f->hold_state = ok ? DRILL_PASSED : DRILL_FAILED;
}

enum drill_state switchovers_hold_state(const struct failover *f)
{
    const struct source_change *change = source_change_switchover(failover_state(f));
    return !change || !f->control->config->switchover_command[0] ? DRILL_NONE
           : change->number == f->held_change                    ? f->hold_state
                                                                 : DRILL_RUNNING;
}
