/* monitor_alarms.c: raises and clears two replicated alarms, from the samples of the source's
 * counters: commits have returned without our ACK (a loss window, see loss.h), and another
 * semi-sync replica may acknowledge in our place.
 *
 * Failure mode: a proposal is lost. The next sample, or the next leader, finds the same facts. */
#include "node/monitor/monitor_impl.h"

#include "protocol/admin/columns.h"
#include "raft/state/mode.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Number of equal samples after which an alarm about other semi-sync clients begins or ends.
 * One is not enough: the source also counts connections that died a moment ago. */
constexpr int SUSTAINED = 5;
constexpr int KEPT_INTERVALS = 4096; /* a GTID set with more intervals is not copied every second */

#define MSG_UNLOGGED \
    "the source has committed without a binlog, so no replica, node or archive has these transactions"

/* Stores the source's semi-sync counters in the replicated state, for the next leader. Does so when
 * the source is first protected, and whenever its count of commits without an ACK has changed. */
static void replicate_counters(struct monitor *m)
{
    struct loss before = loss_stored(&cluster_state(m->cluster)->records, m->address);
    if (!m->loss.protected_once || (before.protected_once && before.no_tx == m->loss.no_tx)) {
        return;
    }
    struct record counters = loss_record(&m->loss, m->address);
    monitor_propose_record(m, &counters);
}

/* ---- loss windows ---- */

/* Prints what we hold: GTIDs, or file and position if there are none. */
static void print_held(const struct monitor *m, const struct gtid_set *set, char *text, size_t size)
{
    const struct state *state = cluster_state(m->cluster);
    const struct state_file *file = state_file(state);
    if (set && !gtid_set_is_empty(set)) {
        loss_print_held(text, size, set, state_era(state) ? state_era(state)->origin.uuid : "");
    } else if (file) {
        snprintf(text, size, "%s:%llu", file->name, (unsigned long long)state->boundary);
    }
}

/* Proposes that an alarm begins or ends now. `held`: what we hold at that time. */
static void monitor_propose_alarm(struct monitor *m, enum alarm_verb verb, struct alarm *alarm,
                                  const struct gtid_set *held)
{
    LOCAL_BUF(b, ENTRY_MAX);
    if (verb == ALARM_BEGIN) {
        alarm->since = time_is_set(alarm->since) ? alarm->since : env_wall(m->loop);
        snprintf(alarm->source, sizeof alarm->source, "%s", m->address);
        if (!alarm->from[0]) {
            print_held(m, held, alarm->from, sizeof alarm->from);
        }
    } else {
        alarm->until = env_wall(m->loop);
        print_held(m, held, alarm->to, sizeof alarm->to);
    }
    entry_put_alarm(&b, &(struct entry_alarm){.verb = verb, .alarm = *alarm});
    monitor_propose(m, &b);
    env_log(m->loop, ENV_WARN, "alarm: kind=%s %s source=%s from=%s to=%s: %s",
            alarm_kind_text(alarm->kind), verb == ALARM_BEGIN ? "begins" : "ends", alarm->source,
            alarm->from, alarm->to, alarm->text);
}

/* The GTIDs that we held when the source may have begun to commit without us. If the source was
 * restarted, the link found its semi-sync off when it connected, and remembers what we held
 * then. */
static const struct gtid_set *gtids_before_window(const struct monitor *m)
{
    const struct gtid_set *held;
    bool known = source_maybe_unprotected(m->source, &held) && held;
    return known && (!m->stopped_here || !m->held) ? held : m->held;
}

static void begin_loss_window(struct monitor *m)
{
    const struct gtid_set *before = gtids_before_window(m);
    struct alarm a = {.kind = ALARM_LOSS_WINDOW};
    /* A count would be out of date within a second. */
    snprintf(a.text, sizeof a.text, "%s",
             m->loss.lost
                 ? "transactions have committed without protection"
                 : "transactions are committing without protection: the source's semi-sync is OFF");
    monitor_propose_alarm(m, ALARM_BEGIN, &a,
                          before ? before : cluster_state(m->cluster)->executed);
}

void monitor_begin_probe_window(struct monitor *m)
{
    const struct state *state = cluster_state(m->cluster);
    const struct monitor_probe *p = &m->probe;
    if (m->proposals || !monitor_returns_early(m) || monitor_has_proven_barrier(m) ||
        !m->address[0] || state_alarm_open(state, ALARM_LOSS_WINDOW)) {
        return;
    }
    struct alarm a = {.kind = ALARM_LOSS_WINDOW, .since = p->proved_wall};
    snprintf(a.text, sizeof a.text,
             "transactions are committing without protection: a probe returned before its ACK%s",
             time_is_set(p->proved_at)
                 ? ""
                 : "; this leader has seen no good probe, so the window may have begun earlier");
    m->loss.lost = 0;
    monitor_propose_alarm(m, ALARM_BEGIN, &a, p->proved_held ? p->proved_held : state->executed);
}

static bool window_is_unlogged(const struct alarm *window)
{
    return !strcmp(window->from, ALARM_UNLOGGED);
}

static void end_loss_window(struct monitor *m, const struct alarm *open)
{
    struct alarm a = *open;
    const struct gtid_set *end = m->window_target ? m->window_target
                                                  : cluster_state(m->cluster)->executed;
    if (!window_is_unlogged(open)) {
        loss_text(a.text, sizeof a.text, a.from, end, m->loss.lost);
    }
    monitor_propose_alarm(m, ALARM_END, &a, end);
}

/* The window ends when the GTIDs agree again, but only a comparison of the rows can show that a
 * replica is complete. */
void monitor_note_unlogged_commits(struct monitor *m)
{
    const struct state *state = cluster_state(m->cluster);
    const struct alarm *open = state_alarm_open(state, ALARM_LOSS_WINDOW);
    const struct record_server *s;
    if (!m->leading || !m->last.logs_nothing || m->proposals || state_mode(state) == MODE_COPY ||
        !m->loss.protected_once || source_change_unfinished(state)) {
        return;
    }
    /* Marking a suspect replica again discards its unfinished pass. */
    bool begins = !open || !window_is_unlogged(open);
    for (size_t at = 0; (s = servers_next(state, &at));) {
        LOCAL_BUF(entry, ENTRY_MAX);
        if (s->server_id != servers_source_id(state) &&
            (begins || servers_status(state, s->server_id).data != DATA_SUSPECT) &&
            servers_put_entry(state, &(struct entry_server){1u << ON_SUSPECTED, *s}, &entry)) {
            monitor_propose(m, &entry);
        }
    }
    if (begins) {
        struct alarm a = {.kind = ALARM_LOSS_WINDOW,
                          .since = open ? open->since : WALL_TIME_NONE,
                          .from = ALARM_UNLOGGED,
                          .text = MSG_UNLOGGED};
        if (open) { /* the probe has noticed it first */
            struct alarm first = *open;
            monitor_propose_alarm(m, ALARM_END, &first, state->executed);
        }
        monitor_propose_alarm(m, ALARM_BEGIN, &a, state->executed);
    }
}

void monitor_remember_held(struct monitor *m)
{
    const struct gtid_set *now = cluster_state(m->cluster)->executed;
    gtid_set_free(m->held);
    m->held = now && gtid_set_intervals(now) <= KEPT_INTERVALS ? gtid_set_copy(now) : nullptr;
}

void monitor_end_stale_window(struct monitor *m)
{
    struct source_status link;
    const struct alarm *open = state_alarm_open(cluster_state(m->cluster), ALARM_LOSS_WINDOW);
    if (!open || m->proposals || !m->leading) {
        return;
    }
    if (!monitor_find_source(m, &link) ||
        (link.phase == SOURCE_STREAMING && strcmp(open->source, link.address) != 0)) {
        struct alarm a = *open;
        if (!window_is_unlogged(open)) {
            snprintf(a.text, sizeof a.text,
                     "it was still open when the cluster left %.200s for another source",
                     open->source);
        }
        monitor_propose_alarm(m, ALARM_END, &a, cluster_state(m->cluster)->executed);
    }
}

/* ---- samples ---- */

static void watch_other_clients(struct monitor *m, uint64_t ours)
{
    if (source_is_new(m->source)) {
        return;
    }
    const struct alarm *open = state_alarm_open(cluster_state(m->cluster), ALARM_OTHER_CLIENT);
    uint64_t others = m->counters.clients > ours ? m->counters.clients - ours : 0;
    uint64_t wanted = m->last.n ? m->last.acks_wanted : 1;
    bool bad = others && wanted <= others && !monitor_has_proven_barrier(m);
    if ((bad && !m->others_for) || (!bad && !m->alone_for)) {
        m->check_at = INSTANT_NONE; /* repeat the check, so that it says the same as the alarm */
    }
    m->others_for = bad ? m->others_for + 1 : 0;
    m->alone_for = bad ? 0 : m->alone_for + 1;
    if (m->proposals || (bad ? !!open : !open)) {
        return;
    }
    const struct gtid_set *held = cluster_state(m->cluster)->executed;
    struct alarm a = {.kind = ALARM_OTHER_CLIENT};
    if (bad && m->others_for >= SUSTAINED) {
        snprintf(a.text, sizeof a.text,
                 "%" PRIu64 " other semi-sync replica%s may send ACKs in place of the cluster",
                 others, others == 1 ? "" : "s");
        monitor_propose_alarm(m, ALARM_BEGIN, &a, held);
    } else if (!bad && m->alone_for >= SUSTAINED) {
        a = *open;
        monitor_propose_alarm(m, ALARM_END, &a, held);
        if (m->moving_in) {
            LOCAL_BUF(b, ENTRY_MAX);
            entry_put_alarm(&b, &(struct entry_alarm){.verb = ALARM_ACKNOWLEDGE, .alarm = a});
            monitor_propose(m, &b);
            m->moving_in = false;
        }
    }
}

/* A source often has semi-sync replicas before Holdfast comes, and the operator moves them below
 * the nodes afterwards. No promise was broken then, so that alarm needs no acknowledgement. Call
 * this before the counters are stored. */
static void note_moving_in(struct monitor *m, bool ours)
{
    const struct state *state = cluster_state(m->cluster);
    if (ours && m->counters.clients == 1 && !state_alarm_open(state, ALARM_OTHER_CLIENT)) {
        m->moving_in = false;
    } else if (!records_get(&state->records, RECORD_COUNTERS)->counters.source[0]) {
        m->moving_in = true;
    }
}

void monitor_forget_window_target(struct monitor *m)
{
    gtid_set_free(m->window_target);
    m->window_target = nullptr;
}

static void note_all_protected(struct monitor *m)
{
    monitor_remember_held(m);
    monitor_forget_window_target(m);
    source_set_protected(m->source);
    m->stopped_here = false;
}

/* Have we received a transaction that the source committed while its semi-sync was off? */
static bool received_unprotected(const struct monitor *m)
{
    const struct gtid_set *now = cluster_state(m->cluster)->executed, *held;
    bool unprotected = source_maybe_unprotected(m->source, &held);
    held = gtids_before_window(m);
    return unprotected && now && held && !gtid_set_subset(now, held);
}

/* A cluster that sends no ACKs promises nothing, so it has no alarms about them. It also forgets
 * the counters, so that a later protection does not take the time in between for a loss window. */
static void forget_protection(struct monitor *m, const struct alarm *window)
{
    const struct records *records = &cluster_state(m->cluster)->records;
    if (!m->proposals && window) {
        end_loss_window(m, window);
    }
    if (!m->proposals && records_get(records, RECORD_COUNTERS)->counters.source[0]) {
        monitor_propose_record(m, &(struct record){.kind = RECORD_COUNTERS});
    }
    m->loss = (struct loss){};
    watch_other_clients(m, m->counters.clients);
}

void monitor_take_sample(struct monitor *m, bool caught_up)
{
    const struct alarm *open = state_alarm_open(cluster_state(m->cluster), ALARM_LOSS_WINDOW);
    if (!state_acknowledges(cluster_state(m->cluster))) {
        forget_protection(m, open);
        return;
    }
    const struct gtid_set *held;
    struct source_status link = monitor_link(m);
    struct wall_time now = env_wall(m->loop);
    struct loss_sample s = {
        .counters = m->counters,
        .unprotected = received_unprotected(m),
        .streaming = link.phase == SOURCE_STREAMING && !link.catching_up,
        .streaming_for = duration_whole_s(time_diff_or_zero(now, link.since_wall)),
        .expected = state_mode(cluster_state(m->cluster)) != MODE_COPY,
        .read_only = m->last.read_only,
        .has_barrier = monitor_has_proven_barrier(m),
        .awaits_proof = monitor_awaits_proof(m),
        .open = open != nullptr,
        .caught_up = caught_up && !monitor_returns_early(m) && !m->last.logs_nothing};
    /* Skip the sample while a proposed entry may still open or close a loss window. Never skip the
     * first one: later counters are compared with it, so a commit without an ACK could be missed.
     */
    if (m->proposals && (m->loss.protected_once || open)) {
        return;
    }
    if (m->counters.known && m->off_seen == m->counters.on) {
        m->off_seen = !m->counters.on;
        m->check_at = INSTANT_NONE;
    }
    uint64_t lost = m->loss.lost;
    enum loss_step step = loss_take(&m->loss, &s);
    bool is_protected = s.has_barrier || (m->counters.known && m->counters.on && s.streaming &&
                                          (caught_up || s.unprotected));
    if ((!m->counters.on && !s.has_barrier) || m->loss.lost != lost || monitor_returns_early(m)) {
        /* the source may have committed more without our ACK: ask for its GTIDs again */
        monitor_forget_window_target(m);
    }
    switch (step) {
    case LOSS_UNDECIDED: break;
    case LOSS_BEGIN: begin_loss_window(m); break;
    case LOSS_END:
        end_loss_window(m, open);
        note_all_protected(m);
        break;
    case LOSS_NONE:
        if (!open &&
            (is_protected || (m->counters.on && !source_maybe_unprotected(m->source, &held)))) {
            note_all_protected(m);
        }
        break;
    }
    note_moving_in(m, s.streaming);
    replicate_counters(m);
    if (m->counters.known) {
        watch_other_clients(m, s.streaming ? 1 + m->old_dumps : 0);
    }
}
