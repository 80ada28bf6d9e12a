/* fallback.c: the leader returns from managed to protected mode if the source cannot be managed.
 * After a return to copy mode, it ends the ACKs once the source has stopped waiting for them.
 *
 * Happy path: one log entry stores the reason for status, and the next one sets the mode. No server
 * is changed. The gates stay, and the leader still opens the source after each start.
 * The reason is removed when the cluster is managed again, or when an operator sets failover=off,
 * as `holdfast source unmanage` does.
 *
 * Failure modes: while the source is lost or is being changed, nothing happens, so a failover that
 * is due still takes place. If the leader dies between the two entries, the next one decides anew.
 */
#include "node/failover/failover_impl.h"

#include "node/accounts/accounts.h"
#include "protocol/base/mem.h"

#include <string.h>

/* The reason is stored like a setting, but is not one that an operator can list or change. */
#define REASON "fallback_reason"

const char *failover_fallback_reason(const struct failover *f)
{
    const char *reason = state_setting(failover_state(f), REASON);
    return reason ? reason : "";
}

void failover_accept_fallback(struct failover *f)
{
    f->fallback.is_accepted = true;
}

/* Sequence numbers alone would mistake one imported transaction with a high number, or a domain
 * that has ended earlier in this file, for a domain in use. So the leader has to see the domains
 * advance once more. */
static void fallback_watch(struct failover *f)
{
    const struct state *state = failover_state(f);
    f->fallback.is_accepted &= failover_mode(f) != MODE_MANAGED && failover_fallback_reason(f)[0];
    if (!cluster_leading(f->cluster) || failover_mode(f) != MODE_MANAGED ||
        !state_managed_obstacle(state).text[0]) {
        gtid_set_free(f->fallback.suspected_at);
        f->fallback.suspected_at = nullptr;
    } else if (!f->fallback.suspected_at) {
        f->fallback.suspected_at = gtid_set_copy(state->executed);
    }
}

static bool fallback_put_end_of_acks(const struct failover *f, struct buf *entry)
{
    const struct state *state = failover_state(f);
    struct monitor_report report;
    monitor_get_report(f->monitor, &report);
    if (failover_mode(f) == MODE_COPY && state_acknowledging(state) == ACKNOWLEDGE_WHILE_AWAITED &&
        report.counters.known && !report.counters.on) {
        struct source_settings settings = state->source;
        settings.acknowledge = ACKNOWLEDGE_OFF;
        passwords_put_source(f->control, &settings, entry);
        explicit_bzero(&settings, sizeof settings);
    }
    return entry->len > 0;
}

/* Returns false if there is nothing to change. */
static bool fallback_put_entry(const struct failover *f, struct buf *entry)
{
    const struct state *state = failover_state(f);
    struct source_status link;
    if (!cluster_leading(f->cluster) || source_change_unfinished(state)) {
        return false;
    }
    if (failover_mode(f) != MODE_MANAGED && !f->fallback.is_accepted) {
        return fallback_put_end_of_acks(f, entry);
    }
    struct managed_obstacle obstacle = {""};
    if (failover_mode(f) == MODE_MANAGED) {
        obstacle = state_managed_obstacle_since(state, f->fallback.suspected_at);
    }
    source_get_status(f->source, &link);
    if (strcmp(obstacle.text, failover_fallback_reason(f)) != 0) {
        entry_put_setting(entry, REASON, obstacle.text);
    } else if (obstacle.text[0] && link.phase == SOURCE_STREAMING) {
        entry_put_setting(entry, SETTINGS_TABLE[SETTING_ID_mode].name, MODE_NAMES[MODE_PROTECTED]);
    }
    return entry->len > 0;
}

/* Runs in the queue of changes, so that it follows neither the beginning of a source change nor a
 * mode that an operator has just set. */
static bool fallback_build(struct control *control, const void *, struct reply *reply,
                           struct buf *entry)
{
    reply_ok(reply);
    return fallback_put_entry(control->failover, entry);
}

static void fallback_done(struct sql_request *request)
{
    struct failover *f = request->control->failover;
    const char *reason = request->control->closing || failover_mode(f) != MODE_PROTECTED
                             ? ""
                             : failover_fallback_reason(f);
    if (reason[0]) {
        env_log(f->loop, ENV_WARN, "failover: falling back to protected mode: the source %s",
                reason);
    }
    f->fallback.is_queued = false;
    reply_free(&request->reply);
    mem_free(request);
}

void fallback_tend(struct failover *f)
{
    LOCAL_SECRET(entry, ENTRY_MAX);
    fallback_watch(f);
    if (!f->fallback.is_queued && !f->control->closing && fallback_put_entry(f, &entry)) {
        f->fallback.is_queued = true;
        control_change(f->control,
                       MEM_NEW(struct sql_request, .control = f->control, .worker = f->loop,
                               .done = fallback_done),
                       fallback_build, "", 1);
    }
}
