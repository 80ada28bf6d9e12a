/* writes.c: the rules for the verdict on writes; see writes.h.
 *
 * That the source counts commits does not prove that they return: MySQL continues to log new
 * transactions while earlier ones wait in a later stage. So the count never outweighs a wait that
 * was measured, but only one that is inferred from the list of sessions. */
#include "node/monitor/writes.h"

#include "protocol/base/check.h"

#include <inttypes.h>
#include <stdio.h>

constexpr struct duration SLOW_TIME = SECONDS(2); /* a commit that takes this long is slow */
/* the same, once writes are reported as slow */
constexpr struct duration STILL_SLOW_TIME = SECONDS(1);
/* writes are down if a commit takes this long */
constexpr struct duration STALLED_TIME = SECONDS(6);
constexpr struct duration QUIET_TIME = SECONDS(4); /* longer than the interval of the probe */
/* prompt commits for this long end an episode of slow ones */
constexpr struct duration PROMPT_TIME = SECONDS(4);
/* an election or a switchover has ended by then */
constexpr struct duration ROUTINE_TIME = SECONDS(8);
/* long enough for any symptom to enter the verdict */
constexpr struct duration CONFIRMED_TIME = SECONDS(12);
/* a statement that ran this long before its commit may be large */
constexpr struct duration LARGE_TIME = SECONDS(5);
constexpr int OVERLOAD_STATEMENTS = 32;
/* a long query, a FLUSH TABLES that waits for it, and a write */
constexpr int HIDDEN_STATEMENTS = 3;

/* The first symptom that is established gives the verdict. */
static const struct symptom_row {
    enum writes_state state;
    enum writes_cause cause;     /* WRITES_none: the explanation of the history */
    struct duration onset_time;  /* it is established when it has been seen for this long */
    struct duration linger_time; /* its episode ends when it has been absent for this long */
} SYMPTOM_ROWS[SYMPTOMS] = {
    [SYMPTOM_SILENT] = {WRITES_DOWN, WRITES_source_lost, SECONDS(3), SECONDS(2)},
    [SYMPTOM_READ_ONLY] = {WRITES_DOWN, WRITES_read_only, SECONDS(4), SECONDS(2)},
    [SYMPTOM_LOCKED] = {WRITES_DOWN, WRITES_global_lock, SECONDS(3), SECONDS(4)},
    [SYMPTOM_STALLED] = {WRITES_DOWN, WRITES_none, SECONDS(1), SECONDS(30)},
    [SYMPTOM_FULL] = {WRITES_DOWN, WRITES_connections, SECONDS(4), SECONDS(5)},
    [SYMPTOM_VOLUME] = {WRITES_SLOW, WRITES_volume, SECONDS(4), SECONDS(4)},
    [SYMPTOM_SLOW] = {WRITES_SLOW, WRITES_none, SECONDS(4), SECONDS(15)},
    [SYMPTOM_TABLE_LOCKED] = {WRITES_SLOW, WRITES_table_lock, SECONDS(5), SECONDS(4)},
    [SYMPTOM_HIDDEN] = {WRITES_UNKNOWN, WRITES_hidden, SECONDS(3), SECONDS(4)},
};

static const struct {
    const char *code, *reason;
} CAUSE_ROWS[] = {
#define CAUSE_ROW(code, reason) {#code, reason},
    WRITES_CAUSES(CAUSE_ROW)
#undef CAUSE_ROW
};

static bool is_established(const struct writes_history *h, enum symptom symptom)
{
    return time_ge(SECONDS(h->episodes[symptom].seen), SYMPTOM_ROWS[symptom].onset_time);
}

/* ---- each second ---- */

/* `seconds`: for how long the symptom has lasted now; 0: it is absent. */
static void note_symptom(struct writes_history *h, enum symptom symptom, uint64_t seconds,
                         const struct blocker *blocker)
{
    struct episode *e = &h->episodes[symptom];
    if (seconds) {
        e->seen += e->seen && !e->absent ? 1 : seconds;
        e->age = e->age ? e->age + 1 : seconds;
        e->absent = 0;
        e->blocker = blocker && blocker->user[0] ? *blocker : e->blocker;
    } else if (e->seen && time_lt(SECONDS(++e->absent), SYMPTOM_ROWS[symptom].linger_time)) {
        e->age++;
    } else {
        *e = (struct episode){};
    }
}

/* For how long a commit has been waiting, by the measure that shows most. */
static struct duration longest_commit(const struct source_activity *a)
{
    /* A single session may be rolling back, which holds up no other one. */
    bool has_committed_since = !time_is_set(a->quiet_for) ||
                               time_lt(a->quiet_for,
                                       SECONDS(duration_s(a->sessions.commit_time) / 2));
    bool holds_up_others = a->sessions.old_committers > 1 || (!a->probes && !has_committed_since);
    /* A procedure that commits in a loop looks like one long commit. But while commits really wait,
     * each new one that is counted joins them. */
    holds_up_others &= a->new_commits <= 2 * a->sessions.committers;
    struct duration duration = time_max(a->probe_time,
                                        holds_up_others ? a->sessions.commit_time : DURATION_ZERO);
    return time_max(time_max(duration, a->ack_time), time_max(a->redo_time, a->binlog_time));
}

static enum writes_cause explain_slowness(const struct writes_history *h,
                                          const struct source_activity *a)
{
    /* Later in an episode, an old statement has probably been waiting for a row lock. */
    bool ran_long = !is_established(h, SYMPTOM_SLOW) && time_is_set(a->sessions.commit_time) &&
                    time_ge(a->sessions.statement_time,
                            time_add(a->sessions.commit_time, LARGE_TIME));
    return time_ge(a->redo_time, SLOW_TIME)    ? WRITES_disk
           : a->sends_large || ran_long        ? WRITES_large_transaction
           : time_ge(a->ack_time, SLOW_TIME)   ? WRITES_cluster
           : a->running >= OVERLOAD_STATEMENTS ? WRITES_overload
                                               : WRITES_unexplained;
}

static void note_slowness(struct writes_history *h, const struct source_activity *a,
                          bool has_outage)
{
    /* A late answer says nothing about the length of commits. */
    struct duration duration =
        time_max(longest_commit(a), time_ge(a->answer_time, SLOW_TIME) ? SLOW_TIME : DURATION_ZERO);
    duration = a->is_silent ? DURATION_ZERO : duration;
    bool is_slow = time_ge(duration, is_established(h, SYMPTOM_SLOW) ? STILL_SLOW_TIME : SLOW_TIME);
    enum writes_cause explanation = explain_slowness(h, a);
    bool is_new = is_slow && (!h->explanation || explanation < h->explanation);
    h->explanation = is_new ? explanation : h->explanation;
    /* A commit needs a sync of the binlog too, which cannot be seen. */
    note_symptom(
        h, SYMPTOM_SLOW,
        duration_s(is_slow ? time_max(duration, duration_mul(a->redo_time, 2)) : DURATION_ZERO),
        is_new && time_is_set(a->sessions.commit_time) ? &a->sessions.committer : nullptr);
    /* An outage that each slow commit interrupts must not alternate with "slow". */
    bool is_stalled = time_ge(duration, STALLED_TIME) ||
                      (has_outage && is_established(h, SYMPTOM_SLOW));
    note_symptom(h, SYMPTOM_STALLED, is_stalled, nullptr);
    if (h->episodes[SYMPTOM_SLOW].absent >= duration_s(STALLED_TIME)) {
        h->episodes[SYMPTOM_STALLED] = (struct episode){};
    }
    bool commits = a->is_sampled && time_lt(a->quiet_for, a->probes ? QUIET_TIME : SECONDS(1));
    h->prompt = commits && !is_slow && !a->has_slow_probe ? h->prompt + 1 : 0;
    if (h->prompt >= duration_s(PROMPT_TIME) || !h->episodes[SYMPTOM_SLOW].seen) {
        h->episodes[SYMPTOM_SLOW] = h->episodes[SYMPTOM_STALLED] = (struct episode){};
        h->explanation = WRITES_none;
    }
}

void writes_note(struct writes_history *h, const struct writes_facts *f)
{
    const struct source_activity *a = &f->source;
    if (!f->is_leader || !f->is_followed || f->is_changing) {
        bool is_unwatched = f->is_followed && !f->is_changing;
        *h = (struct writes_history){.returning = is_unwatched ? duration_s(CONFIRMED_TIME) : 0};
        return;
    }
    h->has_outage = time_is_set(f->outage_time) && (h->has_outage || !f->is_routine);
    /* Some locks stop only some statements. Then the others commit. */
    bool is_quiet = a->is_sampled && time_ge(a->quiet_for, QUIET_TIME);
    bool is_locked = a->is_locked || (a->sessions.global_waiters && is_quiet);
    bool is_blind = !a->probes && !a->sessions.sees_others;
    if (!a->is_sampled && (h->confirmed || h->returning)) { /* not so for a new source */
        h->returning = duration_s(CONFIRMED_TIME);
    } else if (h->returning) {
        h->returning--;
    }
    note_symptom(h, SYMPTOM_SILENT, a->is_silent, nullptr);
    note_symptom(h, SYMPTOM_READ_ONLY, a->is_read_only && !f->waives_read_only, nullptr);
    note_symptom(h, SYMPTOM_LOCKED, is_locked, &a->sessions.holder);
    note_symptom(h, SYMPTOM_FULL, a->is_full, &a->sessions.busiest);
    note_symptom(h, SYMPTOM_VOLUME, f->has_broken_volume, nullptr);
    note_symptom(h, SYMPTOM_TABLE_LOCKED, a->sessions.table_waiters != 0, nullptr);
    if (!is_established(h, SYMPTOM_TABLE_LOCKED) && h->episodes[SYMPTOM_TABLE_LOCKED].absent > 1) {
        h->episodes[SYMPTOM_TABLE_LOCKED] = (struct episode){}; /* short locks are common */
    }
    bool tries_to_write = a->new_writes || a->sessions.old_writers ||
                          (is_blind && a->running >= HIDDEN_STATEMENTS);
    note_symptom(h, SYMPTOM_HIDDEN, is_quiet && !is_locked && tries_to_write, nullptr);
    note_slowness(h, a, time_is_set(f->outage_time));

    bool has_symptom = false;
    for (enum symptom s = 0; s < SYMPTOMS; s++) {
        has_symptom |= h->episodes[s].seen && !h->episodes[s].absent;
    }
    /* A symptom that is not established yet takes back no earlier "yes", but gives no first one. */
    if (a->is_sampled && (time_lt(a->quiet_for, QUIET_TIME) || a->is_unlocked) &&
        (h->confirmed || !has_symptom)) {
        h->confirmed = duration_s(CONFIRMED_TIME);
    } else if (time_ge(a->sample_age, CONFIRMED_TIME) || is_established(h, SYMPTOM_SILENT)) {
        h->confirmed = 0;
    } else if (h->confirmed) {
        h->confirmed--;
    }
}

/* ---- the verdict ---- */

static struct writes_verdict verdict_of(enum writes_state state, enum writes_cause cause,
                                        uint64_t seconds)
{
    struct writes_verdict v = {.state = state,
                               .cause = cause,
                               .code = cause ? CAUSE_ROWS[cause].code : "",
                               .seconds = state == WRITES_UNKNOWN ? 0 : seconds};
    CHECK((state == WRITES_YES) == (cause == WRITES_none));
    snprintf(v.reason, sizeof v.reason, "%s", CAUSE_ROWS[cause].reason);
    return v;
}

static void verdict_name_blocker(struct writes_verdict *v, const struct blocker *b)
{
    const char *reason = CAUSE_ROWS[v->cause].reason;
    v->blocker = *b;
    if (b->id) {
        snprintf(v->reason, sizeof v->reason, "%s, %s session %" PRIu64 " of %s", reason,
                 b->is_guess ? "perhaps from" : "from", b->id, b->user);
    } else if (b->user[0]) {
        snprintf(v->reason, sizeof v->reason, "%s, and %s has the most", reason, b->user);
    }
}

static struct writes_verdict judge_symptom(const struct writes_history *h, enum symptom symptom)
{
    const struct symptom_row *row = &SYMPTOM_ROWS[symptom];
    const struct episode *e = &h->episodes[row->cause ? symptom : SYMPTOM_SLOW];
    struct writes_verdict v = verdict_of(row->state, row->cause ? row->cause : h->explanation,
                                         e->age);
    if (row->cause || v.cause == WRITES_large_transaction) {
        verdict_name_blocker(&v, &e->blocker);
    }
    return v;
}

static struct writes_verdict judge_without_leading(const struct writes_facts *f)
{
    if (f->is_released) {
        return verdict_of(WRITES_UNKNOWN, WRITES_released, 0);
    }
    if (f->has_leader || !f->needs_acks) {
        return verdict_of(WRITES_UNKNOWN, WRITES_not_leader, 0);
    }
    return time_ge(f->leaderless_for, ROUTINE_TIME)
               ? verdict_of(WRITES_DOWN, WRITES_no_leader, duration_s(f->leaderless_for))
               : verdict_of(WRITES_UNKNOWN, WRITES_changing, 0);
}

struct writes_verdict writes_judge(const struct writes_history *h, const struct writes_facts *f)
{
    if (!f->is_followed && !f->is_changing) {
        return verdict_of(WRITES_UNKNOWN, WRITES_not_followed, 0);
    }
    if (!f->is_leader) {
        return judge_without_leading(f);
    }
    if (time_is_set(f->outage_time) &&
        (!f->is_routine || h->has_outage || time_ge(f->outage_time, ROUTINE_TIME))) {
        struct writes_verdict v =
            verdict_of(WRITES_DOWN, f->source.is_silent ? WRITES_source_lost : WRITES_outage,
                       duration_s(f->outage_time));
        snprintf(v.reason, sizeof v.reason, "%s", f->outage_reason);
        return v;
    }
    if (time_is_set(f->outage_time) || f->is_changing) {
        return verdict_of(WRITES_UNKNOWN, WRITES_changing, 0);
    }
    for (enum symptom s = 0; s < SYMPTOMS; s++) {
        if (is_established(h, s)) {
            return judge_symptom(h, s);
        }
    }
    if (f->source.is_read_only && f->waives_read_only) {
        return verdict_of(WRITES_UNKNOWN, WRITES_waived, 0);
    }
    /* If the source comes back read-only, that is no short pause, but the same outage. */
    if (f->source.is_read_only && h->returning) {
        return judge_symptom(h, SYMPTOM_READ_ONLY);
    }
    bool is_confirmed = h->confirmed && !f->source.is_unheard;
    return is_confirmed ? verdict_of(WRITES_YES, WRITES_none, 0)
                        : verdict_of(WRITES_UNKNOWN, WRITES_unobserved, 0);
}
