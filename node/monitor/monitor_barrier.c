/* monitor_barrier.c: the leader keeps the record of each server's barrier. The rules are in
 * protocol/policy/barrier.h, and the guards get their orders from these records.
 *
 * Happy path: a guard reports that the source has the library. The leader stores "armed", and the
 * guard arms it. The next probe returns only after its withheld position, so the leader stores
 * "proven".
 *
 * This file is the only writer of the records, and proposes one change at a time. A procedure that
 * needs a change repeats its wish until the change has happened.
 *
 * Failure mode: the leader changes. The next one gets the same reports, and the same wish. */
#include "node/monitor/monitor_impl.h"

#include "node/source/feeds.h"
#include "raft/core/message.h"
#include "raft/state/servers.h"

#include <inttypes.h>

/* a wish lapses unless it is repeated within this time */
constexpr struct duration WISH_TIME = MILLISECONDS(500);
/* the leader changes barriers at most this often, unless it is urgent */
constexpr struct duration CALM_TIME = MILLISECONDS(200);
/* a guard that has died is back within this time */
constexpr struct duration RESTART_TIME = SECONDS(1);
/* a group that has waited this long is not merely under way */
constexpr struct duration HELD_TIME = MILLISECONDS(1000);

static struct feeds *monitor_feeds(const struct monitor *m)
{
    return source_feeds(m->source);
}

static enum barrier_wish barrier_find_wish(const struct monitor *m, uint32_t server_id)
{
    for (const struct wish *w = m->barrier.wishes; w < m->barrier.wishes + WISHES_MAX; w++) {
        if (w->server_id == server_id && time_lt(env_now(m->loop), w->until)) {
            return w->wish;
        }
    }
    return WISH_NOTHING;
}

static struct barrier_facts barrier_collect(const struct monitor *m, uint32_t server_id)
{
    const struct state *state = cluster_state(m->cluster);
    struct server_status status = servers_status(state, server_id);
    struct source_status link = monitor_link(m);
    const struct monitor_barrier *b = &m->barrier;
    bool is_checked = link.phase == SOURCE_STREAMING && time_eq(m->link_since, link.since_wall) &&
                      !m->checking && m->last.n;
    bool is_writable = status.state == STATE_SOURCE && is_checked && !m->last.read_only;
    bool lacks_guard = time_is_set(b->guardless_since) &&
                       time_gt(m->answered_at, time_add(b->guardless_since, RESTART_TIME));
    bool has_proof = b->tested_server == server_id &&
                     b->tested_order == servers_barrier(state, server_id).order;
    return (struct barrier_facts){.is_managed = state_mode(state) == MODE_MANAGED,
                                  .has_gate = status.startup == STARTUP_GATE,
                                  .server = status.state,
                                  .is_followed = feeds_followed(monitor_feeds(m)) == server_id,
                                  .is_writable = is_writable,
                                  .seems_overridden = is_writable && lacks_guard &&
                                                      m->counters.known && !m->counters.on,
                                  .wish = barrier_find_wish(m, server_id),
                                  .proof = !has_proof      ? PROOF_NONE
                                           : b->has_passed ? PROOF_PASSED
                                                           : PROOF_FAILED,
                                  .guard = feeds_report(monitor_feeds(m), server_id)};
}

/* ---- the records ---- */

static void barrier_stored(void *arg, int status)
{
    struct monitor *m = arg;
    (void)status; /* after a failure the same change is decided again */
    m->proposals--;
    m->barrier.is_proposing = false;
    feeds_record_changed(monitor_feeds(m));
}

static void barrier_tend_server(struct monitor *m, uint32_t server_id)
{
    struct barrier_facts facts = barrier_collect(m, server_id);
    struct barrier now = servers_barrier(cluster_state(m->cluster), server_id);
    struct barrier next = decide_barrier(now, &facts);
    if (next.state == now.state && next.order == now.order) {
        return;
    }
    /* A replica's guard can report news without end. That must neither fill the journal, nor keep
     * the new source of a failover from getting its order. */
    bool is_urgent = facts.is_followed || facts.server == STATE_SOURCE ||
                     facts.server == STATE_PROMOTING || facts.server == STATE_DEMOTING ||
                     facts.wish == WISH_ARM || facts.wish == WISH_DISARM;
    if (!is_urgent && time_lt(env_now(m->loop), m->barrier.calm_until)) {
        return;
    }
    if (!is_urgent) {
        m->barrier.calm_until = env_after(m->loop, CALM_TIME);
    }
    env_log(m->loop, next.state >= BARRIER_LIFTED ? ENV_WARN : ENV_INFO,
            "barrier: server_id=%" PRIu32 " state=%s order=%" PRIu32, server_id,
            BARRIER_STATE_NAMES[next.state], next.order);
    m->barrier.is_proposing = true;
    m->proposals++;
    cluster_propose_record(m->cluster,
                           &(struct record){.kind = RECORD_BARRIER, .barrier = {server_id, next}},
                           barrier_stored, m);
}

static void barrier_note_unproven(struct monitor *m)
{
    const struct state *state = cluster_state(m->cluster);
    uint32_t id = feeds_followed(monitor_feeds(m));
    if (!id || state_mode(state) != MODE_MANAGED || !servers_has_gate(state, id) ||
        monitor_has_proven_barrier(m)) {
        m->barrier.unproven_since = INSTANT_NONE;
    } else if (!time_is_set(m->barrier.unproven_since)) {
        m->barrier.unproven_since = env_now(m->loop);
    }
}

static void barrier_note_guardless(struct monitor *m)
{
    if (feeds_report(monitor_feeds(m), servers_source_id(cluster_state(m->cluster))).is_known) {
        m->barrier.guardless_since = INSTANT_NONE;
    } else if (!time_is_set(m->barrier.guardless_since)) {
        m->barrier.guardless_since = env_now(m->loop);
    }
}

void monitor_tend_barriers(void *monitor)
{
    struct monitor *m = monitor;
    const struct record_server *s;
    barrier_note_unproven(m);
    barrier_note_guardless(m);
    if (!m->leading || m->stopped) {
        return;
    }
    for (size_t at = 0;
         !m->barrier.is_proposing && (s = servers_next(cluster_state(m->cluster), &at));) {
        barrier_tend_server(m, s->server_id);
    }
}

/* ---- the proof ---- */

bool monitor_has_proven_barrier(const struct monitor *m)
{
    return servers_source_has_barrier(cluster_state(m->cluster));
}

bool monitor_awaits_proof(const struct monitor *m)
{
    const struct state *state = cluster_state(m->cluster);
    return servers_barrier(state, servers_source_id(state)).state == BARRIER_ARMED &&
           monitor_get_proof(m).is_enabled;
}

/* Without a guard, a barrier that is really armed lets no probe return. So the test then shows
 * whether the server has been restarted or opened behind the cluster's back. */
bool monitor_begin_barrier_test(struct monitor *m)
{
    uint32_t id = feeds_followed(monitor_feeds(m));
    struct barrier b = servers_barrier(cluster_state(m->cluster), id);
    struct guard_report guard = feeds_report(monitor_feeds(m), id);
    bool tests = guard.is_known ? barrier_is_confirmed(b, &guard) : barrier_may_be_armed(b);
    m->barrier.testing_server = tests ? id : 0;
    m->barrier.testing_order = b.order;
    return tests;
}

bool monitor_end_barrier_test(struct monitor *m, bool has_passed)
{
    struct monitor_barrier *b = &m->barrier;
    if (!b->testing_server) {
        return false;
    }
    b->tested_server = b->testing_server;
    b->tested_order = b->testing_order;
    b->has_passed = has_passed;
    monitor_tend_barriers(m);
    return true;
}

/* ---- for others ---- */

struct barrier_report monitor_get_barrier(const struct monitor *m, uint32_t server_id)
{
    struct barrier_facts facts = barrier_collect(m, server_id);
    struct barrier b = servers_barrier(cluster_state(m->cluster), server_id);
    bool may_hold = barrier_may_be_armed(b) || b.state == BARRIER_DISARMING;
    struct instant since = monitor_has_proven_barrier(m) ? INSTANT_NONE : m->barrier.unproven_since;
    return (struct barrier_report){
        .state = b.state,
        .guard = facts.guard,
        .holds_commits = facts.guard.is_known ? facts.guard.held_ms >= duration_ms(HELD_TIME)
                                              : may_hold,
        .is_settled = barrier_is_settled(b, &facts),
        .unproven_for = time_is_set(since) ? duration_whole_s(env_since(m->loop, since))
                                           : DURATION_ZERO};
}

struct barrier_report monitor_wish_for_barrier(struct monitor *m, uint32_t server_id,
                                               enum barrier_wish wish)
{
    struct wish *slot = m->barrier.wishes;
    for (struct wish *w = slot; w < m->barrier.wishes + WISHES_MAX; w++) {
        if (w->server_id == server_id ||
            (slot->server_id != server_id && time_lt(w->until, slot->until))) {
            slot = w;
        }
    }
    *slot = (struct wish){server_id, wish, env_after(m->loop, WISH_TIME)};
    monitor_tend_barriers(m);
    struct barrier_report report = monitor_get_barrier(m, server_id);
    if (report.is_settled) {
        slot->until = INSTANT_NONE; /* it must not undo what the next command does */
    }
    return report;
}

uint32_t monitor_find_outdated_guard(const struct monitor *m)
{
    return feeds_find_outdated(monitor_feeds(m));
}
