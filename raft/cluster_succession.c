/* cluster_succession.c: when the leader transfers leadership to another voter automatically, and to
 * which.
 *
 * It does so for four reasons:
 * - Its disk hangs: a majority without it has stored an entry, and its own write does not return.
 *   If all disks stall, or too few other voters are left, another leader would not help.
 * - It has lost the source: another voter has had answers for a second in which this node had none.
 *   If the source is dead or stalls, no node has answers, and leadership stays.
 * - It is drained, because its machine is about to go down. A drained voter is the last choice for
 *   the two reasons above, and is never chosen for the others.
 * - Commits would clearly be faster with another voter (raft/cluster_cost.c). That covers a slow
 *   disk, a distant leader, and a source that has moved to another site.
 *
 * Only the last reason could make leadership flap. So the difference must persist, and a smaller
 * difference must persist longer. And a node that received leadership keeps it for a time, which
 * doubles whenever the node gives up leadership for this reason.
 *
 * The watchdog transfers leadership, too (node/failover/watchdog.c). Speed does not undo that.
 *
 * Failure: the other voter does not take over. This node then remains the leader, and retries. */
#include "raft/cluster_impl.h"

#include "protocol/base/mutation.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <string.h>

constexpr struct duration LOOK_TIME = MILLISECONDS(100);
/* the leader's write is this much later than those of a majority */
constexpr struct duration HUNG_TIME = MILLISECONDS(500);
/* after this silence of the source, ask the others for new reports */
constexpr struct duration SOURCE_SUSPECT_TIME = MILLISECONDS(900);
constexpr struct duration SOURCE_LOST_TIME = SECONDS(1);
/* a voter whose watchdog has handed over leaves this long for a failover */
constexpr struct duration ASIDE_TIME = MILLISECONDS(15000);
/* after this silence, the reports of each second are enough */
constexpr struct duration SOURCE_ASK_TIME = MILLISECONDS(3000);
/* Another voter has to be faster for this many ms, divided by its advantage in ms: 3 s for an
 * advantage of 33 ms. */
constexpr int PROOF = 100 * 1000;
constexpr struct duration PROOF_MIN = MILLISECONDS(1500);
constexpr struct duration HOLD_FIRST_TIME = SECONDS(5);
constexpr int HOLD_DOUBLINGS = 6; /* up to 320 s */
/* the doublings are forgotten after this long without a move */
constexpr struct duration HOLD_FORGET_TIME = SECONDS(900);
/* a voter has caught up if it has what the log had one or two such times ago */
constexpr struct duration CAUGHT_UP_TIME = MILLISECONDS(500);
/* The next leader reads an unfinished transaction again from its start. So do not move the lead
 * for speed in the middle of one that has this many bytes already. */
constexpr int LARGE_TRANSACTION = 16 << 20;
/* For the same reason the leader waits a second longer for its disk for each 16 MiB of that
 * transaction. Otherwise a disk that is merely busy with it might make it start over for ever.
 */
constexpr struct duration HUNG_EXTRA_MAX = SECONDS(30);
constexpr struct duration HUNG_EXTRA_FOR_POOL_TIME = SECONDS(10);

struct succession {
    struct cluster *cluster;
    struct env_timer timer;
    /* Since when some voter is clearly faster than this node, and by how much it was then. An
     * advantage of 0: none is. */
    struct instant faster_since;
    uint64_t advantage_us;
    unsigned moves; /* how often this node has given the lead away lately, without an emergency */
    struct instant moved_at;
    struct instant stopped_at; /* when the cluster last followed no source */
    /* ---- the rest is valid while this node leads in `term` ---- */
    uint64_t term;
    struct instant hold_from; /* 0: this node was elected, and may give the lead away at once */
    bool drain_holds;         /* the hold also applies although this node is drained */
    /* the other voters reach this node, but not each other; 0: they do */
    struct instant only_link_since;
    /* the end of the log at `marked_at`, and at the mark before that */
    struct instant marked_at;
    uint64_t last_mark, caught_up_index;
    struct instant overtaken_since; /* a majority has more than this node's disk */
    uint64_t overtaken_at_index;
    struct {
        uint64_t id;
        struct instant since;
    } behind[CLUSTER_MEMBERS_MAX]; /* the voters that have not caught up */
    bool source_was_lost;          /* at the last look */
    bool polling;
};

static uint64_t unfinished_bytes(const struct cluster *c)
{
    const struct state_file *file = state_file(c->state);
    return file ? file->size - c->state->boundary : 0;
}

/* Under load, the commits that wait for the next leader fill such a source's thread pool, so that
 * this leader cannot begin to read. The source then seems dead. */
static bool source_has_thread_pool(const struct cluster *c)
{
    return servers_source_has_thread_pool(c->state);
}

/* ---- the successor ---- */

struct successor {
    uint64_t id, matched;
    bool fit; /* it has caught up, and its disk has not stalled */
    bool drained;
    bool is_avoided; /* see is_worse_for_service */
    const struct cluster_speed *speed;
};

/* Commits have recently waited under that voter, or it could not promote a candidate. */
static bool is_worse_for_service(const struct cluster_watch *other, const struct cluster_watch *own)
{
    return other->is_known && (other->aside_ms || (own->reached && !other->reached));
}

/* Fills in the next reachable voter from place *at on. False: there is none. Voters that are to be
 * removed or demoted do not count. */
[[nodiscard]] static bool successor_next(const struct cluster *c, unsigned *at,
                                         struct successor *out)
{
    static const struct cluster_speed unknown = {};
    const struct raft_configuration *members = core_members(c->core);
    while (*at < members->n) {
        const struct raft_server *s = &members->servers[(*at)++];
        const struct member_plan *p = state_members_plan(&c->state->members, s->id);
        if (s->role == RAFT_VOTER && s->id != c->id && cluster_is_up(c, s->id) &&
            (!p || p->goal == MEMBER_VOTER)) {
            const struct cluster_speed *speed = cluster_speed_of(c, s->id);
            *out = (struct successor){.id = s->id,
                                      .matched = rio_matched(c->rio, s->id, s->address),
                                      .drained = cluster_drain_of(c, s->id),
                                      .speed = speed ? speed : &unknown};
            out->fit = out->matched && out->matched >= c->succession->caught_up_index &&
                       !out->speed->stalled_ms;
            const struct cluster_member_info *report = cluster_report_of(c, s->id);
            struct cluster_watch own = cluster_own_watch(c);
            out->is_avoided = report && is_worse_for_service(&report->watch, &own);
            return true;
        }
    }
    return false;
}

static bool successor_is_better(const struct successor *a, const struct successor *b)
{
    uint64_t cost_a = a->speed->commit_us, cost_b = b->speed->commit_us;
    if (a->fit != b->fit) {
        return a->fit;
    }
    if (!cost_a != !cost_b) {
        return cost_a != 0;
    }
    if (a->is_avoided != b->is_avoided) {
        return b->is_avoided;
    }
    if (a->drained != b->drained) {
        return b->drained;
    }
    return cluster_is_clearly_faster(cost_a, cost_b) ||
           (!cluster_is_clearly_faster(cost_b, cost_a) && a->matched > b->matched);
}

typedef bool successor_filter(const struct cluster *c, const struct successor *s,
                              const struct cluster_speed *own);

/* The best of the voters that pass the filter (NULL: all do). Its id is 0 if none does. */
static struct successor successor_best(const struct cluster *c, successor_filter *filter,
                                       const struct cluster_speed *own)
{
    struct successor best = {}, s;
    for (unsigned at = 0; successor_next(c, &at, &s);) {
        if ((!filter || filter(c, &s, own)) && (!best.id || successor_is_better(&s, &best))) {
            best = s;
        }
    }
    return best;
}

uint64_t cluster_best_successor(const struct cluster *c)
{
    return successor_best(c, nullptr, nullptr).id;
}

static void succession_on_polled(void *arg)
{
    struct succession *n = arg;
    n->polling = false;
}

static void succession_ask_for_reports(struct cluster *c)
{
    if (!c->succession->polling) {
        c->succession->polling = true;
        cluster_poll(c, succession_on_polled, c->succession);
    }
}

/* ---- the leader's disk hangs ---- */

static bool has_overtaken(const struct cluster *c, const struct successor *s,
                          const struct cluster_speed *)
{
    return s->matched > core_stored(c->core);
}

/* A write may wait behind a snapshot, which needs several. If all disks are slow, that alone would
 * make each leader in turn give up. */
static struct duration hung_limit(const struct cluster *c, const struct successor *to)
{
    constexpr int WRITES_OF_A_SNAPSHOT = 8;
    struct duration extra =
        time_add(time_add(SECONDS(unfinished_bytes(c) / LARGE_TRANSACTION),
                          MICROSECONDS(WRITES_OF_A_SNAPSHOT * cluster_disk_us(to->speed))),
                 source_has_thread_pool(c) ? HUNG_EXTRA_FOR_POOL_TIME : DURATION_ZERO);
    return time_add(HUNG_TIME, time_min(extra, HUNG_EXTRA_MAX));
}

/* The time counts from the moment at which the others had the entry. A stall of storage that all
 * nodes share ends a little later for one of them, and that must not move the lead. */
static bool leave_if_disk_hangs(struct cluster *c)
{
    struct succession *n = c->succession;
    struct successor s;
    struct instant now = env_now(c->loop);
    size_t ahead = 0;
    for (unsigned at = 0; successor_next(c, &at, &s);) {
        ahead += has_overtaken(c, &s, nullptr);
    }
    if (ahead <= cluster_voters(c) / 2) {
        n->overtaken_since = INSTANT_NONE;
    } else if (!time_is_set(n->overtaken_since) || n->overtaken_at_index != core_stored(c->core)) {
        n->overtaken_since = now;
        n->overtaken_at_index = core_stored(c->core);
    }
    struct successor best = successor_best(c, has_overtaken, nullptr);
    if (!time_is_set(n->overtaken_since) ||
        time_lt(time_diff(now, n->overtaken_since), hung_limit(c, &best))) {
        return false;
    }
    uint64_t to = best.id;
    env_log(c->loop, ENV_WARN,
            "raft: transferring leadership to node %" PRIu64
            ": a write to this node's disk has not returned for %" PRIu64 " ms",
            to, duration_ms(rio_write_age(c->rio)));
    return !cluster_begin_transfer(c, to);
}

/* ---- the leader has lost the source ---- */

static bool hears_source_alone(const struct cluster *c, const struct successor *s,
                               const struct cluster_speed *own)
{
    if (!s->fit || s->speed->heard_ms < duration_ms(SOURCE_LOST_TIME) ||
        own->silent_ms < s->speed->silent_ms) {
        return false;
    }
    const struct cluster_member_info *report = cluster_report_of(c, s->id);
    if (report->watch.aside_ms && report->watch.aside_ms < duration_ms(ASIDE_TIME)) {
        return false;
    }
    struct duration report_age = duration_whole_ms(env_since(c->loop, report->at));
    return time_ge(MILLISECONDS(own->silent_ms - s->speed->silent_ms),
                   time_add(report_age, SOURCE_LOST_TIME));
}

/* After `holdfast source stop` this node has no contact with the source, while the last reports of
 * the others still say that they have. */
static bool leave_if_source_is_lost(struct cluster *c, const struct cluster_speed *own)
{
    struct succession *n = c->succession;
    if (time_lt(env_since(c->loop, n->stopped_at), SOURCE_LOST_TIME)) {
        n->source_was_lost = false;
        return false;
    }
    if (own->silent_ms >= duration_ms(SOURCE_SUSPECT_TIME) &&
        own->silent_ms < duration_ms(SOURCE_ASK_TIME)) {
        succession_ask_for_reports(c);
    }
    uint64_t to = successor_best(c, hears_source_alone, own).id;
    /* Twice in a row: if this process was suspended, the source's bytes may wait to be read. */
    bool lost = to && n->source_was_lost;
    n->source_was_lost = to != 0;
    if (lost) {
        env_log(c->loop, ENV_WARN,
                "raft: transferring leadership to node %" PRIu64
                ": it reaches the source, and this node does not",
                to);
    }
    return lost && !cluster_begin_transfer(c, to);
}

/* ---- another voter is faster ---- */

static bool costs_less(const struct cluster_speed *other, const struct cluster_speed *own)
{
    return other->commit_us && cluster_is_clearly_faster(other->commit_us, own->commit_us);
}

static bool is_faster(const struct cluster *, const struct successor *s,
                      const struct cluster_speed *own)
{
    return !s->drained && !s->is_avoided && costs_less(s->speed, own);
}

static bool moves_for_speed(const struct cluster *c)
{
    return !strcmp(setting_text(c->state, SETTING_ID_fastest_leader), "on") &&
           !source_has_thread_pool(c);
}

const struct cluster_member_info *cluster_faster_leader(const struct cluster *c,
                                                        const struct cluster_member_info *infos,
                                                        size_t n)
{
    const struct cluster_member_info *leader = nullptr, *best = nullptr;
    for (size_t i = 0; i < n; i++) {
        leader = infos[i].leader ? &infos[i] : leader;
    }
    for (size_t i = 0; i < n && leader && moves_for_speed(c); i++) {
        if (infos[i].up && !infos[i].drain && costs_less(&infos[i].speed, &leader->speed) &&
            !is_worse_for_service(&infos[i].watch, &leader->watch) &&
            (!best || infos[i].speed.commit_us < best->speed.commit_us)) {
            best = &infos[i];
        }
    }
    return best;
}

static bool hold_lasts(const struct cluster *c)
{
    const struct succession *n = c->succession;
    struct duration hold = duration_mul(HOLD_FIRST_TIME, 1ull << n->moves);
    return time_is_set(n->hold_from) && time_lt(env_since(c->loop, n->hold_from), hold) &&
           !MUTATED(HOLD);
}

static bool move_would_disturb(const struct cluster *c)
{
    return unfinished_bytes(c) >= LARGE_TRANSACTION || source_change_unfinished(c->state);
}

static void succession_note_move(struct cluster *c)
{
    struct succession *n = c->succession;
    n->moves += time_is_set(n->hold_from) &&
                n->moves < HOLD_DOUBLINGS; /* an elected leader is not flapping */
    n->moved_at = n->hold_from =
        env_now(c->loop); /* if the transfer fails, the next one waits too */
}

static void leave_if_slower(struct cluster *c, const struct successor *to,
                            const struct cluster_speed *own)
{
    struct succession *n = c->succession;
    struct instant now = env_now(c->loop);
    uint64_t lasts_ms = duration_ms(time_diff(now, n->faster_since));
    uint64_t advantage_ms = (own->commit_us - to->speed->commit_us) / 1000;
    if (!to->fit || lasts_ms < duration_ms(PROOF_MIN) || lasts_ms * advantage_ms < PROOF ||
        hold_lasts(c) || move_would_disturb(c) || !moves_for_speed(c)) {
        return;
    }
    /* If all disks get slow at once, this node knows it of its own first. So only a report counts
     * that is much newer than the difference. */
    if (time_lt(cluster_report_of(c, to->id)->at, time_add(n->faster_since, PROOF_MIN))) {
        succession_ask_for_reports(c);
        return;
    }
    env_log(c->loop, ENV_WARN,
            "raft: transferring leadership to node %" PRIu64
            ": commits are faster there commit_us=%" PRIu64 " own_commit_us=%" PRIu64
            " own_disk_us=%" PRIu64 " own_source_us=%" PRIu64,
            to->id, to->speed->commit_us, own->commit_us, own->disk_us, own->source_us);
    succession_note_move(c);
    (void)cluster_begin_transfer(c, to->id);
}

/* ---- this node is drained ---- */

/* A voter that does not reach the source would stop commits, unless they have stopped already. */
static bool can_relieve(const struct cluster *, const struct successor *s,
                        const struct cluster_speed *own)
{
    return s->fit && !s->drained &&
           (s->speed->commit_us || own->silent_ms >= duration_ms(SOURCE_ASK_TIME));
}

/* A node that was drained already when it was handed the lead keeps it for the hold.
 *
 * Example: n1 is drained, and n2's disk hangs again and again. n2 hands the lead to n1. If n1 gave
 * it back at once, commits would wait for n2's disk each time. */
static bool leave_if_drained(struct cluster *c, const struct cluster_speed *own)
{
    struct succession *n = c->succession;
    if (!cluster_drain_of(c, c->id) || !c->leading || move_would_disturb(c) ||
        (n->drain_holds && hold_lasts(c))) {
        return false;
    }
    uint64_t to = successor_best(c, can_relieve, own).id;
    if (!to) {
        return false;
    }
    env_log(c->loop, ENV_INFO,
            "raft: transferring leadership to node %" PRIu64 ": this node is drained", to);
    n->drain_holds = true;
    succession_note_move(c);
    return !cluster_begin_transfer(c, to);
}

/* ---- the timer ---- */

static struct instant succession_behind_since(const struct succession *n, uint64_t id)
{
    for (size_t i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        if (n->behind[i].id == id) {
            return n->behind[i].since;
        }
    }
    return INSTANT_NONE;
}

struct duration cluster_behind_for(const struct cluster *c, uint64_t id)
{
    struct instant since = c->leading ? succession_behind_since(c->succession, id) : INSTANT_NONE;
    return time_is_set(since) ? env_since(c->loop, since) : DURATION_ZERO;
}

static void succession_note_behind(struct cluster *c)
{
    struct succession *n = c->succession, before = *n;
    struct successor s;
    size_t count = 0;
    memset(n->behind, 0, sizeof n->behind);
    for (unsigned at = 0; count < CLUSTER_MEMBERS_MAX && successor_next(c, &at, &s);) {
        /* An entry that is not committed yet does not count: all voters may lack it. */
        if (s.matched < n->caught_up_index && s.matched < core_commit(c->core)) {
            struct instant since = succession_behind_since(&before, s.id);
            n->behind[count].id = s.id;
            n->behind[count++].since = time_is_set(since) ? since : env_now(c->loop);
        }
    }
}

struct duration cluster_only_link_for(const struct cluster *c)
{
    struct instant since = c->leading ? c->succession->only_link_since : INSTANT_NONE;
    return time_is_set(since) ? env_since(c->loop, since) : DURATION_ZERO;
}

static void succession_note_links(struct cluster *c)
{
    struct succession *n = c->succession;
    struct successor s;
    bool is_only_link = cluster_stays_a_majority(c, c->id);
    for (unsigned at = 0; successor_next(c, &at, &s);) {
        const struct cluster_member_info *report = cluster_report_of(c, s.id);
        is_only_link = is_only_link && !(report && report->does_without_us);
    }
    if (!is_only_link || !time_is_set(n->only_link_since)) {
        n->only_link_since = is_only_link ? env_now(c->loop) : INSTANT_NONE;
    }
}

static void succession_note_term(struct cluster *c)
{
    struct succession *n = c->succession;
    struct instant now = env_now(c->loop);
    uint64_t term = core_term(c->core);
    if (n->term != term) {
        n->term = term;
        n->hold_from = rio_handed_term(c->rio) == term ? now : INSTANT_NONE;
        n->last_mark = n->caught_up_index = core_commit(c->core);
        n->drain_holds = cluster_drain_of(c, c->id);
        n->overtaken_since = n->only_link_since = INSTANT_NONE;
        n->source_was_lost = false;
        memset(n->behind, 0, sizeof n->behind);
    }
    if (time_ge(time_diff(now, n->marked_at), CAUGHT_UP_TIME)) {
        n->marked_at = now;
        n->caught_up_index = n->last_mark;
        n->last_mark = core_last(c->core);
    }
}

/* A difference that jumps has a new cause, which other nodes may not have reported yet. So it has
 * to last anew. */
static void succession_note_advantage(struct cluster *c, uint64_t us)
{
    struct succession *n = c->succession;
    if (!us || us > 2 * n->advantage_us) {
        n->advantage_us = us;
        n->faster_since = env_now(c->loop);
    }
}

static void succession_look(struct env_timer *timer)
{
    struct succession *n = CONTAINER_OF(timer, struct succession, timer);
    struct cluster *c = n->cluster;
    struct cluster_speed own;
    struct instant now = env_now(c->loop);
    env_timer_start(timer, LOOK_TIME);
    if (!c->started || c->closing) {
        return;
    }
    if (!c->state->has_source || !c->state->source.running) {
        n->stopped_at = now;
    }
    cluster_cost_look(c);
    cluster_load_look(c);
    cluster_own_speed(c, &own);
    cluster_election_set_timeout(c, &own);
    if (core_leads(c->core)) {
        succession_note_term(c);
        succession_note_behind(c);
        succession_note_links(c);
    }
    /* A follower compares too, so that it need not wait if it is elected by bad luck. */
    struct successor faster = successor_best(c, is_faster, &own);
    succession_note_advantage(c, faster.id ? own.commit_us - faster.speed->commit_us : 0);
    n->moves = time_lt(time_diff(now, n->moved_at), HOLD_FORGET_TIME) ? n->moves : 0;
    if (core_leads(c->core) && !core_is_transferring(c->core) && !leave_if_disk_hangs(c) &&
        !leave_if_source_is_lost(c, &own) && !leave_if_drained(c, &own) && faster.id) {
        leave_if_slower(c, &faster, &own);
    }
}

void cluster_succession_open(struct cluster *c)
{
    c->succession = MEM_NEW(struct succession, .cluster = c);
    env_timer_open(c->loop, &c->succession->timer, succession_look);
    env_timer_start(&c->succession->timer, LOOK_TIME);
}

void cluster_succession_close(struct cluster *c)
{
    env_timer_close(&c->succession->timer);
}
