/* test_model.c: explores every reachable state of three database servers.
 *
 * All decisions and transitions are the real ones: protocol/policy, and the order of the steps of a
 * source change. This file models only what carries them out: servers, gates, runners, the leader
 * and the operator. It also knows the truth that the cluster cannot see, such as missing rows.
 *
 * Any server and any runner can crash at any moment. A partition needs no state: every action that
 * involves the network may be postponed indefinitely, a running source may seem silent, and a gate
 * may get no answer. That includes every sequence of partitions, and the loss of the majority.
 *
 * Safety is checked at each step. Afterwards, every state must lead to a healthy one without a
 * further fault. tests/sim/mutations.test shows that each rule is needed.
 *
 * A step of a procedure is atomic here; tests/e2e/failover/test_sweep.py interrupts the statements.
 */
#include "protocol/base/mem.h"
#include "protocol/base/check.h"
#include "protocol/policy/decisions.h"
#include "protocol/policy/verification.h"
#include "raft/state/source_change.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <string.h>

constexpr int N = 3;
constexpr int WORLDS_MAX = 1 << 22;
constexpr int SLOTS = 2 * WORLDS_MAX;

static struct scenario {
    enum mode mode;
    unsigned gates; /* a bit for each server; the first is the source */
    bool has_account, has_timeout, is_async;
    bool has_drift; /* replicas come to differ without a visible cause */
} scenario;

union server {
    struct {
        unsigned state : 4, data : 2, gate : 1, replaced : 1; /* the cluster's record */
        unsigned mismatch : 1;                                /* a pass has recorded a difference */
        unsigned running : 1, crashed : 1, writable : 1, semi_sync : 1;
        unsigned own : 1;     /* it has been a source, and has not replicated since */
        unsigned tail : 1;    /* its binlog has a transaction that waits for an ACK */
        unsigned errant : 1;  /* it has committed a transaction that the cluster lacks */
        unsigned differs : 1; /* its rows do not match its GTIDs */
        unsigned shunned : 1; /* the operator keeps clients away from it */
    };
    uint32_t bits;
};

struct world {
    union server db[N];
    uint8_t step, kind; /* of the source change; SOURCE_CHANGE_DONE: there is none */
    uint16_t has_runner;
};

/* ---- the search ---- */

static struct search {
    struct visit {
        struct world world;
        uint32_t parent;
        bool heals;
        const char *action;
    } *all;
    uint32_t *slots, n, at;
    struct edge {
        uint32_t from, to;
    } *edges; /* the actions that are not faults */
    size_t n_edges, edges_size;
    const char *violation;
    unsigned states_seen;
} search;

static void print_path(uint32_t at)
{
    const struct visit *v = &search.all[at];
    if (at) {
        print_path(v->parent);
    }
    printf("# %-32s %-9s", v->action, SOURCE_CHANGE_STEP_NAMES[v->world.step]);
    for (const union server *s = v->world.db; s < v->world.db + N; s++) {
        printf(" | %s%s%s%s%s%s", SERVER_STATE_NAMES[s->state], s->running ? "" : " down",
               s->writable ? " writable" : "", s->tail ? " tail" : "", s->errant ? " errant" : "",
               s->differs ? " differs" : "");
    }
    printf("\n");
}

static void require(bool holds, const char *rule)
{
    if (!holds && !search.violation) {
        search.violation = rule;
        print_path(search.at);
    }
}

enum action_kind { NORMAL, FAULT };

/* The servers are interchangeable, so they are sorted. */
static void reach(struct world w, enum action_kind kind, const char *action)
{
    uint64_t hash = (uint64_t)w.step << 4 | (uint64_t)w.kind << 1 | w.has_runner;
    for (int i = 0; i < N; i++) {
        for (int k = i + 1; k < N; k++) {
            if (w.db[k].bits < w.db[i].bits) {
                union server smaller = w.db[k];
                w.db[k] = w.db[i];
                w.db[i] = smaller;
            }
        }
        hash = (hash << 19) + w.db[i].bits;
    }
    uint64_t slot = (hash ^ hash >> 29) * UINT64_C(0x9e3779b97f4a7c15) >> 41;
    while (search.slots[slot] &&
           memcmp(&search.all[search.slots[slot] - 1].world, &w, sizeof w) != 0) {
        slot = (slot + 1) % SLOTS;
    }
    if (!search.slots[slot]) {
        CHECK(search.n < WORLDS_MAX);
        search.all[search.n++] = (struct visit){.world = w, .parent = search.at, .action = action};
        search.slots[slot] = search.n;
    }
    if (kind == NORMAL && search.n_edges == search.edges_size) {
        search.edges_size = 2 * search.edges_size + 1024;
        search.edges = mem_grow(search.edges, search.edges_size, sizeof *search.edges);
    }
    if (kind == NORMAL) {
        search.edges[search.n_edges++] = (struct edge){search.at, search.slots[slot] - 1};
    }
}

/* ---- the cluster's record ---- */

static struct server_status status_of(const union server *s)
{
    return (struct server_status){s->state,
                                  s->data,
                                  s->gate ? STARTUP_GATE : STARTUP_PLAIN,
                                  s->replaced,
                                  s->mismatch ? MATCH_DIFFERS : MATCH_UNVERIFIED,
                                  false};
}

static void tell(union server *s, enum server_event event)
{
    struct server_status status = status_of(s);
    require(server_transition(&status, event, 1), "only legal events are reported");
    s->state = status.state & 15;
    s->data = status.data & 3;
    s->replaced = status.replaced_by != 0;
}

static union server *in_state(struct world *w, enum server_state state)
{
    for (int i = 0; i < N; i++) {
        if (w->db[i].state == state) {
            return &w->db[i];
        }
    }
    return nullptr;
}

static union server *source_of(struct world *w)
{
    union server *s = in_state(w, STATE_SOURCE) ? in_state(w, STATE_SOURCE)
                                                : in_state(w, STATE_DEMOTING);
    CHECK(s);
    return s;
}

static bool is_followed(const struct world *w, const union server *s)
{
    return s->state == STATE_SOURCE ||
           (s->state == STATE_DEMOTING && w->step == SOURCE_CHANGE_BEGUN) ||
           (s->state == STATE_PROMOTING && w->step == SOURCE_CHANGE_FOLLOWING);
}

static enum fence fence_of(struct world *w)
{
    return decide_fence(&(struct fence_facts){.mode = scenario.mode,
                                              .waits_for_us = !scenario.is_async,
                                              .waits_forever = !scenario.has_timeout,
                                              .has_account = scenario.has_account,
                                              .startup = status_of(source_of(w)).startup});
}

/* ---- servers and their gates ---- */

static bool has_clients(const union server *s)
{
    return s->running && s->writable && !s->shunned;
}

static void open_source(union server *s)
{
    s->writable = s->semi_sync = s->own = true;
    s->tail = s->errant = s->shunned = false; /* the cluster has read its whole binlog first */
    tell(s, ON_CHECKED);
}

static void stop(struct world w, int i, bool crashes, enum action_kind kind, const char *action)
{
    union server *s = &w.db[i];
    s->running = s->writable = s->semi_sync = false;
    s->crashed = crashes;
    reach(w, kind, action);
}

static void start(struct world w, int i, bool has_majority)
{
    union server *s = &w.db[i];
    struct start how = {.mode = START_CONFIGURED};
    if (s->gate && has_majority && decide_admission(s->state, false)) {
        tell(s, ON_START);
        if (s->crashed) {
            tell(s, ON_CRASH);
        }
    }
    if (s->gate) {
        how = decide_start(&(struct start_facts){
            .has_majority = has_majority,
            .role = decide_role(scenario.mode, status_of(s), scenario.has_account),
            .had_crashed = s->data == DATA_CRASHED,
            .has_waited_long = true,
            .crashed = s->crashed,
            .ends_with_own = s->own,
            .has_channel = !s->own});
    }
    if (how.waits) {
        return;
    }
    if (how.rewinds && s->tail && s->differs) { /* such as a change to a MyISAM table */
        tell(s, ON_START_BLOCKED);
        reach(w, NORMAL, "a rewind is refused");
        return;
    }
    bool commits_tail = s->tail && !how.rewinds;
    require(!commits_tail || !s->gate || s->state == STATE_SOURCE,
            "the gate lets only the source commit an unacknowledged tail");
    s->errant |= commits_tail;
    s->tail = s->crashed = false;
    s->running = true;
    s->writable = how.mode == START_CONFIGURED && s->own;
    s->semi_sync = how.fenced;
    reach(w, has_majority ? NORMAL : FAULT,
          has_majority ? "a server starts" : "a server starts alone");
}

static void explore_server(struct world w, int i)
{
    struct world next = w;
    union server *s = &next.db[i];
    if (!s->running) {
        start(w, i, true);
        start(w, i, false);
        return;
    }
    stop(w, i, true, s->state == STATE_DEPOSED ? NORMAL : FAULT,
         "a server is killed"); /* by its guard */
    if (!s->tail) {
        stop(w, i, false, FAULT, "a server is shut down");
    }
    if (is_followed(&w, s) && (s->tail || s->errant)) {
        s->tail = s->errant = false;
        reach(next, NORMAL, "the cluster acknowledges");
    } else if (has_clients(s)) {
        s->tail |= s->semi_sync;
        s->errant |= !s->semi_sync;
        reach(next, FAULT, "a commit gets no ACK yet");
    } else if (s->state == STATE_REPLICA) {
        if (scenario.has_drift) {
            w.db[i].differs = w.db[i].mismatch = true;
            reach(w, FAULT, "a pass finds an unlogged write");
            return;
        }
        s->differs = true;
        tell(s, ON_SUSPECTED);
        reach(next, FAULT, "a replica skips a row");
    }
}

/* ---- source changes ---- */

static void begin_change(struct world w, int i, enum source_change_kind kind)
{
    union server *old = source_of(&w), *new = &w.db[i];
    struct check_set failed = {.has = {[CHECK_reachable] = !new->running,
                                       [CHECK_errant] = new->errant,
                                       [CHECK_waiting_commits] = new->tail}};
    enum fitness fitness =
        decide_promotion(&(struct policy){.mode = scenario.mode}, status_of(new), &failed).fitness;
    if (fitness == FIT_WITH_LOSS && kind == SOURCE_CHANGE_FAILOVER) {
        new->differs = new->mismatch =
            false; /* --accept-data-loss: its rows count as the right ones */
    } else if (fitness < promotion_needs(kind)) {
        return;
    }
    /* The command tells the operator to do this. */
    old->shunned |= kind == SOURCE_CHANGE_FAILOVER && fence_of(&w) != FENCE_HOLDS;
    tell(old, ON_REPLACING);
    tell(new, ON_CHOSEN);
    w.step = SOURCE_CHANGE_BEGUN;
    w.kind = (uint8_t)kind;
    w.has_runner = true;
    reach(w, FAULT, SOURCE_CHANGE_KIND_NAMES[kind]);
}

static void record_step(struct world w, enum source_change_step step, enum action_kind kind)
{
    require(source_change_step_may_follow(w.step, step), "the steps are in order");
    w.step = (uint8_t)(step == SOURCE_CHANGE_UNDONE ? SOURCE_CHANGE_DONE : step);
    w.has_runner = w.step != SOURCE_CHANGE_DONE;
    w.kind = step >= SOURCE_CHANGE_FINAL ? 0 : w.kind;
    reach(w, kind, "the runner records a step");
}

static void undo_change(struct world w)
{
    tell(in_state(&w, STATE_DEMOTING), ON_UNDONE);
    tell(in_state(&w, STATE_PROMOTING), ON_UNDONE);
    record_step(w, SOURCE_CHANGE_UNDOING, NORMAL);
}

static void run_change(struct world w)
{
    union server *source = source_of(&w), *new = in_state(&w, STATE_PROMOTING);
    bool planned = w.kind == SOURCE_CHANGE_SWITCHOVER;
    if (!new) { /* it is decided, one way or the other */
        if (w.step == SOURCE_CHANGE_WRITABLE) {
            record_step(w, SOURCE_CHANGE_DONE, NORMAL);
        } else if (source->running) {
            open_source(source);
            record_step(
                w, w.step == SOURCE_CHANGE_FINAL ? SOURCE_CHANGE_WRITABLE : SOURCE_CHANGE_UNDONE,
                NORMAL);
        }
        return;
    }
    undo_change(w);
    if (!new->running || (planned && (!source->running || source->tail || source->errant))) {
        return;
    }
    if (w.step == SOURCE_CHANGE_BEGUN) {
        new->writable = false;
        source->writable &= !planned;
        record_step(w, SOURCE_CHANGE_CLOSED, NORMAL);
    } else if (w.step == SOURCE_CHANGE_CLOSED) {
        new->semi_sync = true;
        record_step(w, SOURCE_CHANGE_FOLLOWING, NORMAL);
    } else {
        require(!new->differs && !new->errant, "the new source has exactly the acknowledged rows");
        tell(source, planned ? ON_SWITCHOVER : ON_FAILOVER);
        tell(new, planned ? ON_SWITCHOVER : ON_FAILOVER);
        record_step(w, SOURCE_CHANGE_FINAL, NORMAL);
        source->differs = !planned; /* its crash may have damaged a table */
        record_step(w, SOURCE_CHANGE_FINAL, FAULT);
    }
}

/* Deliberately without the procedure's own check for waiting commits: the decision must suffice. */
static void rejoin(struct world w, int i, bool compares_all)
{
    union server *s = &w.db[i];
    require(!s->tail, "semi-sync is never switched off under a waiting commit");
    bool defers = !compares_all && verification_is_automatic(scenario.mode, 1) &&
                  (s->data == DATA_SUSPECT || s->mismatch);
    if (s->errant || (!defers && (s->differs || (s->data == DATA_SUSPECT && !compares_all)))) {
        tell(s, ON_REFUSED);
    } else {
        s->writable = s->semi_sync = s->own = s->shunned = false;
        tell(s, ON_CHECKED);
        if (!defers) {
            tell(s, ON_COMPARED);
        }
        tell(s, ON_REJOINED);
    }
    reach(w, NORMAL, "a rejoin");
}

/* ---- the leader and the operator ---- */

static void explore_jobs(struct world w, bool seems_silent)
{
    union server *source = source_of(&w), *followed = nullptr;
    bool is_changing = w.step != SOURCE_CHANGE_DONE;
    for (int i = 0; i < N; i++) {
        followed = !seems_silent && w.db[i].running && is_followed(&w, &w.db[i]) ? &w.db[i]
                                                                                 : followed;
    }
    enum failover_blocker blocker =
        decide_failover(&(struct failover_facts){.mode = scenario.mode,
                                                 .source = source->state,
                                                 .fence = fence_of(&w),
                                                 .is_lost = seems_silent,
                                                 .has_candidates = true,
                                                 .has_unfinished_change = is_changing,
                                                 .is_following = w.step != SOURCE_CHANGE_CLOSED});
    enum reopening reopening = followed
                                   ? decide_reopening(scenario.mode, status_of(followed).startup,
                                                      scenario.has_account, true)
                                   : REOPEN_NOTHING;
    enum failover_job job =
        decide_job(&(struct job_facts){.has_account = scenario.has_account,
                                       .has_unfinished_change = is_changing,
                                       .runner_is_gone = !w.has_runner,
                                       .failover_is_due = seems_silent && !blocker,
                                       .reopening = reopening});
    for (int i = 0; job == JOB_FAILOVER && i < N; i++) {
        begin_change(w, i, SOURCE_CHANGE_AUTO);
    }
    if (job == JOB_RESUME) {
        w.has_runner = true;
        reach(w, NORMAL, "the leader resumes");
    } else if (job == JOB_REOPEN && followed) {
        followed->semi_sync = true;
        if (reopening == REOPEN_WRITES) {
            open_source(followed);
        }
        reach(w, NORMAL, "the leader reopens");
    }
}

/* The operator acts only where status asks for it, so the leader's part is tested too. */
static void explore_rejoins(struct world w, int i)
{
    union server *s = &w.db[i];
    enum rejoining_by by = decide_rejoin(scenario.mode, status_of(s), true, scenario.has_account);
    if (by == REJOIN_BY_LEADER && s->running) {
        rejoin(w, i, false);
    }
    bool is_in_doubt = s->state == STATE_REPLICA && (s->data == DATA_SUSPECT || s->mismatch);
    if (is_in_doubt && !s->differs && verification_is_automatic(scenario.mode, 1)) {
        struct verify_facts facts = {.status = status_of(s), .is_candidate = true};
        static const struct verification invalidated;
        if (s->running && decide_verification(&invalidated, &facts) == VERIFY_SUSPECT) {
            tell(s, ON_COMPARED);
            reach(w, NORMAL, "the leader verifies a server");
        }
        return;
    }
    if (by != REJOIN_BY_OPERATOR && !is_in_doubt) {
        return;
    }
    if (s->running && s->tail) {
        stop(w, i, true, NORMAL, "the operator kills a server");
    } else if (s->running) {
        rejoin(w, i, true);
    }
    if (s->state == STATE_BLOCKED || s->state == STATE_REFUSED) {
        tell(s, ON_REFUSED);
        s->tail = s->errant = s->differs = s->crashed = s->writable = s->semi_sync = s->own = false;
        s->mismatch = false;
        s->running = true;
        reach(w, NORMAL, "the operator rebuilds a server");
    }
}

static void explore(struct world w)
{
    union server *source = source_of(&w);
    bool is_changing = w.step != SOURCE_CHANGE_DONE;
    explore_jobs(w, false);
    explore_jobs(w, true);
    for (int i = 0; i < N; i++) {
        explore_server(w, i);
        if (!w.has_runner && source->state == STATE_SOURCE) {
            begin_change(w, i, SOURCE_CHANGE_FAILOVER);
        }
        if (!is_changing && scenario.mode == MODE_MANAGED && source->gate && source->writable) {
            begin_change(w, i, SOURCE_CHANGE_SWITCHOVER);
        }
        if (!is_changing && source->running) {
            explore_rejoins(w, i);
        }
    }
    if (w.has_runner) {
        run_change(w);
        w.has_runner = false;
        reach(w, FAULT, "the runner dies");
    } else if (is_changing && !scenario.has_account) {
        w.has_runner = true;
        reach(w, NORMAL, "the operator resumes");
    }
}

/* ---- what must be true ---- */

static void check_one_source(const struct world *w)
{
    int sources = 0;
    for (const union server *s = w->db; s < w->db + N; s++) {
        bool is_source = s->state == STATE_SOURCE || s->state == STATE_DEMOTING;
        bool commits_return = has_clients(s) && (is_followed(w, s) || !s->semi_sync ||
                                                 scenario.has_timeout || scenario.is_async);
        require(is_source || !commits_return, "commits return only on the source");
        sources += is_source;
        search.states_seen |= 1u << s->state;
    }
    require(sources == 1, "there is exactly one source");
}

static bool is_healthy(const struct world *w)
{
    bool healthy = w->step == SOURCE_CHANGE_DONE;
    for (const union server *s = w->db; s < w->db + N; s++) {
        healthy &= s->running && s->data == DATA_TRUSTED && !s->differs && !s->errant &&
                   (s->state == STATE_SOURCE ? has_clients(s) && s->semi_sync
                                             : s->state == STATE_REPLICA);
    }
    return healthy;
}

static void check_every_state_heals(void)
{
    for (bool grows = true; grows;) {
        grows = false;
        for (const struct edge *e = search.edges; e < search.edges + search.n_edges; e++) {
            if (search.all[e->to].heals && !search.all[e->from].heals) {
                grows = search.all[e->from].heals = true;
            }
        }
    }
    for (search.at = 0; search.at < search.n; search.at++) {
        require(search.all[search.at].heals, "every state has a way out");
    }
}

/* `unreachable`: a bit for each server state that must not occur. All others must. */
static void explore_all(struct scenario chosen, unsigned unreachable)
{
    struct world first = {.step = SOURCE_CHANGE_DONE};
    scenario = chosen;
    search = (struct search){.all = mem_array(WORLDS_MAX, sizeof *search.all),
                             .slots = mem_array(SLOTS, sizeof *search.slots)};
    for (int i = 0; i < N; i++) {
        first.db[i].bits = 0;
        first.db[i].running = true;
        first.db[i].gate = scenario.gates >> i & 1;
    }
    first.db[0].state = STATE_SOURCE;
    open_source(&first.db[0]);
    reach(first, NORMAL, "the beginning");
    for (; search.at < search.n && !search.violation; search.at++) {
        struct visit *v = &search.all[search.at];
        v->heals = is_healthy(&v->world);
        check_one_source(&v->world);
        explore(v->world);
    }
    if (!search.violation) {
        check_every_state_heals();
    }
    printf("# %u states\n", search.n);
    mem_free(search.all);
    mem_free(search.slots);
    mem_free(search.edges);
    UNIT_STR(search.violation ? search.violation : "", "");
    UNIT_UINT(search.states_seen, ((1u << SERVER_STATES) - 1) & ~unreachable);
}

#define NO(state) (1u << STATE_##state)

static void managed_mode(void)
{
    explore_all((struct scenario){MODE_MANAGED, .gates = 7, .has_account = true}, NO(DETACHED));
}

static void replicas_drift(void)
{
    explore_all((struct scenario){MODE_MANAGED, .gates = 7, .has_account = true, .has_drift = true},
                NO(DETACHED));
}

static void a_managed_source_has_no_gate(void)
{
    explore_all((struct scenario){MODE_MANAGED, .gates = 6, .has_account = true}, 0);
}

static void a_managed_source_has_a_timeout(void)
{
    explore_all(
        (struct scenario){MODE_MANAGED, .gates = 7, .has_account = true, .has_timeout = true},
        NO(DETACHED));
}

static void a_managed_source_does_not_wait(void)
{
    explore_all((struct scenario){MODE_MANAGED, .gates = 7, .has_account = true, .is_async = true},
                NO(DETACHED));
}

static void protected_mode(void)
{
    explore_all((struct scenario){.mode = MODE_PROTECTED},
                NO(DEMOTED) | NO(DEPOSED) | NO(REJOINING) | NO(BLOCKED));
}

static void protected_with_remaining_gates(void)
{
    explore_all((struct scenario){MODE_PROTECTED, .gates = 3, .has_account = true}, NO(DEMOTED));
}

UNIT_MAIN("model", UNIT_TEST(managed_mode), UNIT_TEST(replicas_drift),
          UNIT_TEST(a_managed_source_has_no_gate), UNIT_TEST(a_managed_source_has_a_timeout),
          UNIT_TEST(a_managed_source_does_not_wait), UNIT_TEST(protected_mode),
          UNIT_TEST(protected_with_remaining_gates))
