/* fence.c: keeps the fence record, the source's last answers to the checks of its settings. After
 * the source is lost, the record says whether it could commit without the cluster, and whether it
 * may be rewound. See failover.h. With a proven barrier, nothing that concerns semi-sync counts.
 *
 * Failure modes: the record is missing, or is about another source or cluster. Then the source
 * counts as unprotected. */
#include "node/failover/failover_impl.h"

#include "node/monitor/loss.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* the record is written at least this often */
constexpr struct duration RENEW_TIME = SECONDS(3600);
/* and after this long without any entry, as proof that a failover could be stored */
constexpr struct duration IDLE_TIME = SECONDS(5);
/* seconds; the longest semi-sync timeout that MySQL documents */
constexpr int NEVER_GIVES_UP = 4294967;

static struct record_fence fence_read(const struct failover *f)
{
    return records_get(&failover_state(f)->records, RECORD_FENCE)->fence;
}

/* ---- writing ---- */

/* Keeps the first reason. */
static void fence_note(char *reason, size_t size, bool applies, const struct check_result *c)
{
    if (applies && !reason[0]) {
        snprintf(reason, size, "its %.40s was %.60s", c->name, c->value);
    }
}

/* False: a check that matters has no result. */
static bool fence_from_checks(const struct setting_checks *checks, bool has_barrier,
                              struct record_fence *r)
{
    const unsigned failover = DANGER_TWO_SOURCES | DANGER_FAILOVER;
    bool known = setting_checks_timeout(checks, &r->timeout) || has_barrier;
    r->timeout = has_barrier && r->timeout < NEVER_GIVES_UP ? NEVER_GIVES_UP : r->timeout;
    for (size_t i = 0; i < checks->n; i++) {
        const struct check_result *c = &checks->results[i];
        const struct check_row *row = &CHECK_ROWS[c->id];
        if (has_barrier && check_is_for_semi_sync(c->id)) {
            continue;
        }
        known = known && !check_is_missing(c, failover | DANGER_REWIND);
        if (c->state > GRADE_OK || c->is_waived) { /* a waiver does not make a rewind safe */
            fence_note(r->no_failover, sizeof r->no_failover,
                       check_has(row, failover, CHECK_BLOCKS), c);
            fence_note(r->no_rewind, sizeof r->no_rewind,
                       check_has(row, DANGER_REWIND, CHECK_BLOCKS), c);
            fence_note(r->rewind_risk, sizeof r->rewind_risk, row->dangers & DANGER_REWIND, c);
        }
    }
    if (checks->counters.known && !checks->counters.on && !has_barrier) {
        snprintf(r->no_failover, sizeof r->no_failover, "its semi-sync status was OFF");
        memcpy(r->no_rewind, r->no_failover, sizeof r->no_rewind);
    }
    return known;
}

static void fence_stored(void *arg, int status)
{
    struct failover *f = arg;
    (void)status; /* after a failure the next tick tries again */
    f->proposing = false;
}

void fence_propose(struct failover *f, struct record *record)
{
    f->proposing = true;
    cluster_propose_record(f->cluster, record, fence_stored, f);
}

static struct record_fence fence_current(const struct failover *f);

bool fence_has_recent_entry(const struct failover *f)
{
    return failover_state(f)->index != f->index ||
           time_lt(env_since(f->loop, f->index_at), duration_mul(IDLE_TIME, 2));
}

static void fence_repeat_if_idle(struct failover *f)
{
    if (failover_state(f)->index != f->index) {
        f->index = failover_state(f)->index;
        f->index_at = env_now(f->loop);
    } else if (time_ge(env_since(f->loop, f->index_at), IDLE_TIME) && !f->proposing &&
               failover_is_automatic(f) && failover_mode(f) == MODE_MANAGED && fence_read(f).era) {
        fence_propose(f, &(struct record){.kind = RECORD_FENCE, .fence = fence_read(f)});
    }
}

void fence_renew(struct failover *f)
{
    const struct state *state = failover_state(f);
    struct record_fence old = fence_read(f), now = {};
    uint64_t wall_s = wall_time_s(env_wall(f->loop));
    struct source_status link;
    struct monitor_report report;
    source_get_status(f->source, &link);
    monitor_get_report(f->monitor, &report);
    fence_repeat_if_idle(f);
    if (link.phase != SOURCE_STREAMING || link.catching_up || !state_era(state) ||
        source_change_owns_source(state) || f->proposing || !report.checks->n) {
        return;
    }
    /* The record also vouches that a commit without an ACK would be noticed. */
    bool has_barrier = servers_source_has_barrier(state);
    bool known = fence_from_checks(report.checks, has_barrier, &now) &&
                 (report.counts_losses || has_barrier);
    /* A source that has just restarted read-only commits nothing, whatever its other settings are.
     * A procedure corrects them before it makes the source writable. */
    if (report.checks->read_only &&
        (now.no_failover[0] || now.no_rewind[0] || now.timeout < old.timeout)) {
        return;
    }
    /* An incomplete check can only make the record worse. */
    if (!known && !now.no_failover[0] && !now.no_rewind[0] &&
        !(now.timeout && now.timeout < fence_current(f).timeout)) {
        return;
    }
    /* Use the time when the source last sent something, not the present time: the results of the
     * checks stay valid for some seconds after the source has fallen silent. */
    f->fence_seen = wall_s - duration_s(env_since(f->loop, link.heard_at)) - 1;
    if (old.era == state_era(state)->id && !strcmp(old.cluster, cluster_name(f->cluster)) &&
        old.timeout == now.timeout && !strcmp(old.no_failover, now.no_failover) &&
        !strcmp(old.no_rewind, now.no_rewind) && !strcmp(old.rewind_risk, now.rewind_risk) &&
        wall_s < old.seen + duration_s(RENEW_TIME)) {
        return;
    }
    now.era = state_era(state)->id;
    now.seen = f->fence_seen;
    snprintf(now.cluster, sizeof now.cluster, "%s", cluster_name(f->cluster));
    fence_propose(f, &(struct record){.kind = RECORD_FENCE, .fence = now});
}

/* ---- reading ---- */

/* Returns the record of the present source; its era is 0 if there is none.
 *
 * A new source may die before its first check. The runner of its source change has checked and
 * protected it while it was read-only, so it counts as protected since then. */
static struct record_fence fence_current(const struct failover *f)
{
    const struct state *state = failover_state(f);
    struct record_fence r = fence_read(f);
    uint32_t source_id = servers_source_id(state);
    struct duration give_up_time = setting_duration(state, SETTING_ID_give_up_after);
    uint64_t checked_era = r.era;
    bool is_of_source = state_era(state) && r.era == state_era(state)->id;
    /* After a source change that was undone, the same source has a later era. */
    for (size_t i = state->n_source_changes; !is_of_source && i--;) {
        const struct source_change *h = &state->source_changes[i];
        if (source_change_is_final(h)) {
            if (h->to_id != source_id || checked_era > h->end.era) {
                break;
            }
            r = (struct record_fence){
                .era = h->end.era + 1,
                .seen = wall_time_s(h->since),
                .timeout = time_is_set(give_up_time) ? duration_s(give_up_time) : NEVER_GIVES_UP};
            memcpy(r.cluster, h->end.cluster, sizeof r.cluster);
            return r;
        }
        is_of_source = h->end.era && h->end.era == checked_era && h->from_id == source_id;
    }
    return is_of_source ? r : (struct record_fence){};
}

/* The names of a server's files differ only in a number, which may gain a digit.
 *
 * MariaDB begins a new file before the commit that has filled the old one waits. The end is in the
 * new file from then on, so only the counters show whether that commit still waits. */
static bool end_is_beyond(const struct committed_end *end, const char *file, uint64_t offset)
{
    size_t n = strlen(end->file), held = strlen(file);
    int order = n == held ? strcmp(end->file, file) : n > held ? 1 : -1;
    return order > 0 ? !end->waiting || end->confirmed != end->first_confirmed
                     : !order && end->offset > offset;
}

bool fence_was_passed(const struct failover *f)
{
    const struct state *state = failover_state(f);
    const struct source_change *change = source_change_newest(state);
    const struct era_end *closed = source_change_owns_source(state) && change->end.era
                                       ? &change->end
                                       : source_change_earlier_end(state);
    if (time_le(f->committed_end.asked_at, f->watchdog.progress_at) || !state_file(state) ||
        servers_source_has_barrier(state)) {
        return false;
    }
    char address[SOURCE_ADDRESS_SIZE];
    env_addr_format(&f->address, address, sizeof address);
    struct loss counted = loss_stored(&state->records, address);
    if (counted.protected_once && f->committed_end.no_tx > counted.no_tx) {
        return true;
    }
    return closed ? end_is_beyond(&f->committed_end, closed->file, closed->offset)
                  : end_is_beyond(&f->committed_end, state_file(state)->name, state->boundary);
}

/* Returns the record, with the reasons added that are not settings of the source. */
static struct record_fence fence_judge(const struct failover *f)
{
    const struct state *state = failover_state(f);
    struct record_fence r = fence_current(f);
    bool is_lifted = servers_barrier(state, servers_source_id(state)).state == BARRIER_LIFTED;
    const char *why =
        failover_mode(f) == MODE_COPY ? "holdfast source protect was not in effect"
        : released_is_known(f)        ? RELEASED_FINDING
        : is_lifted                   ? "an override or a release had lifted its barrier"
        : !r.era                      ? "its settings had not been checked"
        : strcmp(r.cluster, cluster_name(f->cluster)) != 0
            ? "the cluster went through --force-new-cluster, and may be missing acknowledged "
              "commits"
        : state_alarm_open(state, ALARM_LOSS_WINDOW)  ? "a loss window was open"
        : servers_source_has_barrier(state)           ? nullptr
        : monitor_get_proof(f->monitor).returns_early ? "a probe had returned before its ACK"
        : fence_was_passed(f) ? "it had confirmed a commit that the cluster is missing"
        : state_alarm_open(state, ALARM_OTHER_CLIENT) ? "it had another semi-sync replica"
                                                      : nullptr;
    if (why) {
        snprintf(r.no_failover, sizeof r.no_failover, "%s", why);
        snprintf(r.no_rewind, sizeof r.no_rewind, "%s", why);
    }
    return r;
}

/* Could another server have acknowledged the source's commits? */
static bool fence_find_other_acks(const struct state *state, struct failed_check *failed)
{
    for (size_t at = 0; servers_next_failed(state, &at, failed);) {
        if (failed->row->id == CHECK_semi_sync_replica) {
            return true;
        }
    }
    return false;
}

enum fence failover_fence(struct failover *f, const char **reason)
{
    struct record_fence last = fence_judge(f);
    struct failed_check other;
    bool has_other = !servers_source_has_barrier(failover_state(f)) &&
                     fence_find_other_acks(failover_state(f), &other);
    enum fence fence =
        decide_fence(&(struct fence_facts){.mode = failover_mode(f),
                                           .waits_for_us = !last.no_failover[0] && !has_other,
                                           .waits_forever = last.timeout >= NEVER_GIVES_UP,
                                           .has_account = failover_has_account(f),
                                           .startup = failover_source_status(f).startup});
    *reason = f->obstacle;
    if (fence != FENCE_NONE) {
        *reason = fence == FENCE_HOLDS
                      ? ""
                      : "the source has no gate, so it may accept writes again if it restarts";
    } else if (last.no_failover[0]) {
        snprintf(f->obstacle, sizeof f->obstacle, "the source was not protected when last seen: %s",
                 last.no_failover);
    } else if (has_other) {
        snprintf(f->obstacle, sizeof f->obstacle, "two sources could commit, because of %s: %s",
                 other.server.address, failed_check_text(&other).text);
    } else {
        *reason = "the source's semi-sync timeout is not infinite, so two sources could commit";
    }
    return fence;
}

void failover_judge_end(const struct failover *f, struct era_end *end)
{
    struct record_fence r = fence_judge(f);
    snprintf(end->cluster, sizeof end->cluster, "%s", cluster_name(f->cluster));
    snprintf(end->doubt, sizeof end->doubt, "%s", r.no_rewind);
    end->fenced_until = (f->fence_seen > r.seen ? f->fence_seen : r.seen) + r.timeout;
}

bool failover_holds_all_commits(const struct failover *f)
{
    struct era_end end;
    failover_judge_end(f, &end);
    return !end.doubt[0] && wall_time_s(env_wall(f->loop)) < end.fenced_until;
}

const char *failover_rewind_risk(struct failover *f)
{
    struct record_fence r = fence_judge(f);
    snprintf(f->obstacle, sizeof f->obstacle, "%s", r.no_rewind[0] ? r.no_rewind : r.rewind_risk);
    return f->obstacle;
}
