/* writes.c: the rules for the verdict on writes; see writes.h.
 *
 * That the source counts commits does not prove that they return: MySQL continues to log new
 * transactions while earlier ones wait in a later stage. So the count never outweighs a wait that
 * was measured, but only one that is inferred from the list of sessions. */
#include "node/monitor/writes.h"

#include "protocol/base/check.h"

#include <inttypes.h>
#include <stdio.h>

constexpr int SLOW_S = 2;       /* a commit that takes this long is slow */
constexpr int STILL_SLOW_S = 1; /* the same, once writes are reported as slow */
constexpr int STALLED_S = 6;    /* writes are down if a commit takes this long */
constexpr int QUIET_S = 4;      /* longer than the interval of the probe */
constexpr int PROMPT_S = 4;     /* so many seconds of prompt commits end an episode of slow ones */
constexpr int ROUTINE_S = 8;    /* an election or a switchover has ended by then */
constexpr int CONFIRMED_S = 12; /* long enough for any symptom to enter the verdict */
constexpr int LARGE_S = 5;      /* a statement that ran this long before its commit may be large */
constexpr int OVERLOAD_STATEMENTS = 32;
/* a long query, a FLUSH TABLES that waits for it, and a write */
constexpr int HIDDEN_STATEMENTS = 3;

/* The first symptom that is established gives the verdict. */
static const struct symptom_row {
    enum writes_state state;
    enum writes_cause cause; /* WRITES_none: the explanation of the history */
    uint64_t onset_s;        /* it is established when it has been seen for this long */
    uint64_t linger_s;       /* its episode ends when it has been absent for this long */
} SYMPTOM_ROWS[SYMPTOMS] = {
    [SYMPTOM_SILENT] = {WRITES_DOWN, WRITES_source_lost, 3, 2},
    [SYMPTOM_READ_ONLY] = {WRITES_DOWN, WRITES_read_only, 4, 2},
    [SYMPTOM_LOCKED] = {WRITES_DOWN, WRITES_global_lock, 3, 4},
    [SYMPTOM_STALLED] = {WRITES_DOWN, WRITES_none, 1, 30},
    [SYMPTOM_FULL] = {WRITES_DOWN, WRITES_connections, 4, 5},
    [SYMPTOM_VOLUME] = {WRITES_SLOW, WRITES_volume, 4, 4},
    [SYMPTOM_SLOW] = {WRITES_SLOW, WRITES_none, 4, 15},
    [SYMPTOM_TABLE_LOCKED] = {WRITES_SLOW, WRITES_table_lock, 5, 4},
    [SYMPTOM_HIDDEN] = {WRITES_UNKNOWN, WRITES_hidden, 3, 4},
};

static const struct {
    const char *code, *reason;
} CAUSE_ROWS[] = {
#define CAUSE_ROW(code, reason) {#code, reason},
    WRITES_CAUSES(CAUSE_ROW)
#undef CAUSE_ROW
};

static uint64_t longer(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static bool is_established(const struct writes_history *h, enum symptom symptom)
{
    return h->episodes[symptom].seen >= SYMPTOM_ROWS[symptom].onset_s;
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
    } else if (e->seen && ++e->absent < SYMPTOM_ROWS[symptom].linger_s) {
        e->age++;
    } else {
        *e = (struct episode){};
    }
}

/* For how long a commit has been waiting, by the measure that shows most. */
static uint64_t longest_commit_s(const struct source_activity *a)
{
    /* A single session may be rolling back, which holds up no other one. */
    bool has_committed_since = !a->quiet_s || a->quiet_s < a->sessions.commit_s / 2;
    bool holds_up_others = a->sessions.old_committers > 1 || (!a->probes && !has_committed_since);
    /* A procedure that commits in a loop looks like one long commit. But while commits really wait,
     * each new one that is counted joins them. */
    holds_up_others &= a->new_commits <= 2 * a->sessions.committers;
    uint64_t seconds = longer(a->probe_s, holds_up_others ? a->sessions.commit_s : 0);
    return longer(longer(seconds, a->ack_s), longer(a->redo_s, a->binlog_s));
}

static enum writes_cause explain_slowness(const struct writes_history *h,
                                          const struct source_activity *a)
{
    /* Later in an episode, an old statement has probably been waiting for a row lock. */
    bool ran_long = !is_established(h, SYMPTOM_SLOW) && a->sessions.commit_s &&
                    a->sessions.statement_s >= a->sessions.commit_s + LARGE_S;
    return a->redo_s >= SLOW_S                 ? WRITES_disk
           : a->sends_large || ran_long        ? WRITES_large_transaction
           : a->ack_s >= SLOW_S                ? WRITES_cluster
           : a->running >= OVERLOAD_STATEMENTS ? WRITES_overload
                                               : WRITES_unexplained;
}

static void note_slowness(struct writes_history *h, const struct source_activity *a,
                          bool has_outage)
{
    /* A late answer says nothing about the length of commits. */
    uint64_t seconds = longer(longest_commit_s(a), a->answer_s >= SLOW_S ? SLOW_S : 0);
    seconds = a->is_silent ? 0 : seconds;
    bool is_slow = seconds >= (is_established(h, SYMPTOM_SLOW) ? STILL_SLOW_S : SLOW_S);
    enum writes_cause explanation = explain_slowness(h, a);
    bool is_new = is_slow && (!h->explanation || explanation < h->explanation);
    h->explanation = is_new ? explanation : h->explanation;
    /* A commit needs a sync of the binlog too, which cannot be seen. */
    note_symptom(h, SYMPTOM_SLOW, is_slow ? longer(seconds, 2 * a->redo_s) : 0,
                 is_new && a->sessions.commit_s ? &a->sessions.committer : nullptr);
    /* An outage that each slow commit interrupts must not alternate with "slow". */
    bool is_stalled = seconds >= STALLED_S || (has_outage && is_established(h, SYMPTOM_SLOW));
    note_symptom(h, SYMPTOM_STALLED, is_stalled, nullptr);
    if (h->episodes[SYMPTOM_SLOW].absent >= STALLED_S) {
        h->episodes[SYMPTOM_STALLED] = (struct episode){};
    }
    bool commits = a->is_sampled && a->quiet_s < (a->probes ? QUIET_S : 1);
    h->prompt = commits && !is_slow && !a->has_slow_probe ? h->prompt + 1 : 0;
    if (h->prompt >= PROMPT_S || !h->episodes[SYMPTOM_SLOW].seen) {
        h->episodes[SYMPTOM_SLOW] = h->episodes[SYMPTOM_STALLED] = (struct episode){};
        h->explanation = WRITES_none;
    }
}

void writes_note(struct writes_history *h, const struct writes_facts *f)
{
    const struct source_activity *a = &f->source;
    if (!f->is_leader || !f->is_followed || f->is_changing) {
        *h = (struct writes_history){};
        return;
    }
    h->has_outage = f->outage_s && (h->has_outage || !f->is_routine);
    /* Some locks stop only some statements. Then the others commit. */
    bool is_quiet = a->is_sampled && a->quiet_s >= QUIET_S;
    bool is_locked = a->is_locked || (a->sessions.global_waiters && is_quiet);
    bool is_blind = !a->probes && !a->sessions.sees_others;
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
    note_slowness(h, a, f->outage_s != 0);

    bool has_symptom = false;
    for (enum symptom s = 0; s < SYMPTOMS; s++) {
        has_symptom |= h->episodes[s].seen && !h->episodes[s].absent;
    }
    /* A symptom that is not established yet takes back no earlier "yes", but gives no first one. */
    if (a->is_sampled && (a->quiet_s < QUIET_S || a->is_unlocked) &&
        (h->confirmed || !has_symptom)) {
        h->confirmed = CONFIRMED_S;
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
    return f->leaderless_s >= ROUTINE_S ? verdict_of(WRITES_DOWN, WRITES_no_leader, f->leaderless_s)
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
    if (f->outage_s && (!f->is_routine || h->has_outage || f->outage_s >= ROUTINE_S)) {
        struct writes_verdict v = verdict_of(
            WRITES_DOWN, f->source.is_silent ? WRITES_source_lost : WRITES_outage, f->outage_s);
        snprintf(v.reason, sizeof v.reason, "%s", f->outage_reason);
        return v;
    }
    if (f->outage_s || f->is_changing) {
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
    bool is_confirmed = h->confirmed && !f->source.is_unheard;
    return is_confirmed ? verdict_of(WRITES_YES, WRITES_none, 0)
                        : verdict_of(WRITES_UNKNOWN, WRITES_unobserved, 0);
}
