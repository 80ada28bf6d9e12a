/* cluster_report.c: the reports that members send each other every second: how far their logs
 * extend, and whether they reach the source.
 *
 * Some callers wait for new reports: for decisions that must not depend on reports that are a
 * second old (cluster_poll), and for answers that contain everything that was committed before the
 * question (cluster_read).
 *
 * Happy path of a poll: it begins a new round and immediately sends the number of the round to all
 * members, in a report of our own. A member that has not answered this round yet sends a report
 * immediately, with that number. When all reachable members have answered the newest round, all
 * callers are told, including those of earlier rounds. The numbers are times, so that a restarted
 * node does not use a number again.
 *
 * Happy path of a read: this node waits for the reports of a majority of the voters. At least one
 * member of every majority has stored each committed entry. So the highest index that they report
 * is at least the commit index of that moment. The answer is given when this node has applied the
 * log up to that index, and its binlog files have it.
 *
 * Example: n1 leads and acknowledges entry 80. A client asks n3, which has applied 79. n2 or n1
 * reports 80, so n3 answers after it has applied 80.
 *
 * Failure modes: a poll does not wait for a member that is not reachable, and waits at most
 * CLUSTER_POLL_TIME for a silent one. If a round's number is lost on its way, the next report
 * repeats it, a second later. A read fails after READ_TIME if no majority answers, or if this node
 * is far behind. A malformed report is ignored. */
#include "raft/cluster_impl.h"

#include "protocol/base/mutation.h"

#include "protocol/base/check.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"

#include <stdio.h>

/* a member that reports itself as the leader counts as the leader for this long */
constexpr struct duration FRESH_TIME = SECONDS(3);
constexpr struct duration READ_TIME = SECONDS(1);
/* least time between two reports to a member that have the state_files_sum */
constexpr struct duration SUM_TIME = MILLISECONDS(500);

struct waiters { /* callers that wait for new reports of other members */
    struct cluster *cluster;
    struct waiter *first;
    struct env_timer timer;
};

struct reports {
    struct cluster_member_info last[CLUSTER_MEMBERS_MAX]; /* the last report of each member */
    /* when that member last got our state_files_sum */
    struct instant summed_at[CLUSTER_MEMBERS_MAX];
    struct waiters polls, reads;
    /* number of our newest request for new reports from all members (a round); 0: none yet */
    uint64_t round;
    /* The leader had this state_files_sum after the entry `index`. It is compared when this node
     * gets there. */
    struct {
        uint64_t index, files_sum;
    } expected;
};

/* The last report of a member; NULL: none has come. It may come from an earlier data directory. */
static const struct cluster_member_info *cluster_last_report(const struct cluster *c, uint64_t id)
{
    for (size_t i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        if (c->reports->last[i].id == id) {
            return &c->reports->last[i];
        }
    }
    return nullptr;
}

/* clang-format off */
#define F(type, name) FIELD(type, struct cluster_member_info, name)
static const struct field report_fields[] = {
    F(u32, level), F(text, version), F(u64, term), F(u64, applied), F(u64, stored), F(u64, leader_id),
    F(u64, fetched), F(u64, to_fetch),
    F(u64, need.era), F(text, need.name), F(u8, need.cause), F(text, need.who), F(u32, need.up_s),
    F(u8, reach), F(u64, round), F(u64, answered), F(text, address),
    F(text, serves_at), F(text, site),
    F(u64, speed.disk_us), F(u64, speed.stalled_ms), F(u64, speed.source_us), F(u64, speed.commit_us),
    F(u64, speed.silent_ms), F(u64, speed.heard_ms),
    F(u64, need.disk.wanted), F(u64, need.disk.urgent),
    F(u64, need.disk.keep), F(flag, need.disk.is_out_of_room), F(flag, fetch_waits_for_room),
    F(u8, drain), F(u64, unused), F(u32, released), F(u64, files_sum), F(flag, does_without_us),
    F(u8, log_health), F(text, loss),
    F(flag, watch.is_known), F(u64, watch.stalled_ms),
    F(u64, watch.down_ms), F(u8, watch.stall), F(u64, watch.spent), F(u64, watch.aside_ms),
    F(u64, watch.reached), F(u32, fetch_seconds_left), F(u8, speed.saturation)};
#undef F
/* clang-format on */

struct cluster_watch cluster_own_watch(const struct cluster *c)
{
    struct cluster_watch watch = {};
    if (c->handler->watch) {
        c->handler->watch(c->owner, &watch);
    }
    return watch;
}

/* The present report of this node, without the fields that only the other members use. */
static void cluster_own_report(const struct cluster *c, struct cluster_member_info *r)
{
    *r = (struct cluster_member_info){
        .at = env_now(c->loop),
        .level = c->level,
        /* the others refuse this node if it ever comes back with a lower term */
        .term = rio_term(c->rio),
        .applied = c->state->index,
        .stored = core_stored(c->core),
        .leader_id = cluster_leader(c),
        .drain = cluster_drain_of(c, c->id),
        .log_health = (uint8_t)rio_health(c->rio),
        .incarnation = cluster_incarnation(c, c->id)};
    snprintf(r->loss, sizeof r->loss, "%s", cluster_losses_report(c));
    snprintf(r->version, sizeof r->version, "%s", c->version);
    snprintf(r->serves_at, sizeof r->serves_at, "%s", c->serves_at);
    snprintf(r->site, sizeof r->site, "%s", c->site);
    cluster_fetch_report(c, r);
    cluster_own_speed(c, &r->speed);
    if (c->handler->reach) {
        r->reach = c->handler->reach(c->owner);
    }
    if (c->handler->released) {
        r->released = c->handler->released(c->owner);
    }
    r->watch = cluster_own_watch(c);
}

/* The sum covers the whole GTID set, and clients can cause any number of reports. So a member gets
 * it only in some of them. `theirs` is its last report; NULL: none has come. */
static uint64_t cluster_files_sum_for(struct cluster *c, const struct cluster_member_info *theirs)
{
    if (theirs) {
        struct instant now = env_now(c->loop),
                       *at = &c->reports->summed_at[theirs - c->reports->last];
        if (time_is_set(*at) && time_lt(time_diff(now, *at), SUM_TIME)) {
            return 0;
        }
        *at = now;
    }
    return state_files_sum(c->state);
}

void cluster_report_put(struct cluster *c, uint64_t to, struct buf *b)
{
    const struct cluster_member_info *theirs = cluster_last_report(c, to);
    struct cluster_member_info r;
    struct formation_member self;
    cluster_own_report(c, &r);
    r.does_without_us = c->started && cluster_stays_a_majority(c, to);
    /* asks the other member for a new report that repeats this number; 0: nobody here waits for
     * reports */
    r.round = c->reports->polls.first || c->reports->reads.first ? c->reports->round : 0;
    r.answered = theirs ? theirs->round : 0;
    r.files_sum = cluster_files_sum_for(c, theirs);
    if (c->handler->need) {
        c->handler->need(c->owner, &r.need);
    }
    if (cluster_find_member(c, c->id, &self)) {
        cluster_address_own(c, &self, r.address, sizeof r.address);
    }
    fields_put(b, &r, FIELDS(report_fields));
}

static bool poll_all_answered(const struct cluster *c)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(c, infos, CLUSTER_MEMBERS_MAX);
    bool all = true;
    for (size_t i = 0; i < n; i++) {
        all = all && (infos[i].self || !infos[i].up || infos[i].polled);
    }
    return all;
}

void cluster_poll_wake(struct cluster *c)
{
    if (c->reports->polls.first && poll_all_answered(c)) {
        env_timer_start(&c->reports->polls.timer, DURATION_ZERO);
    }
}

/* Raft takes two logs for equal if an entry has the same index and term in both. After a member was
 * restored from an old disk image, that need not be true.
 *
 * Example: n1 and n3 commit entries in term 3 while n2 is down. n1 dies, and n3 is restored from an
 * older image. n2 and n3 cannot know what they lack, and use term 3 again. When n1 returns, Raft
 * sees the same indexes and terms in its log and the leader's, although the entries differ. Only
 * the checksum of the binlog files shows that, and n1 then stops. */
void cluster_report_compare(struct cluster *c)
{
    if (c->reports->expected.index == c->state->index && c->reports->expected.files_sum &&
        c->reports->expected.files_sum != state_files_sum(c->state) && !MUTATED(DIVERGED)) {
        cluster_diverged(c);
    }
}

static void cluster_expect_files(struct cluster *c, const struct cluster_member_info *r)
{
    /* A node that lags keeps its older expectation, or it would never reach one. */
    if (r->id == cluster_leader(c) && r->files_sum &&
        c->reports->expected.index <= c->state->index) {
        c->reports->expected.index = r->applied;
        c->reports->expected.files_sum = r->files_sum;
        cluster_report_compare(c);
    }
}

/* Takes a member's report. A newer member may append fields that this program does not know: they
 * are ignored. To add a field, give it a list of its own, and read that only if bytes are left: an
 * older member does not send it. */
void cluster_report_take(struct cluster *c, uint64_t id, struct cur *body)
{
    struct cluster_member_info *place = nullptr, r = {.id = id};
    struct formation_member known;
    uint64_t before = 0;
    fields_get(body, &r, FIELDS(report_fields));
    r.speed.saturation = r.speed.saturation < SATURATIONS ? r.speed.saturation : SATURATED_NOTHING;
    r.drain = r.drain < DRAIN_STATES ? r.drain : DRAIN_MACHINE;
    r.incarnation = cluster_incarnation(c, id);
    r.at = env_now(c->loop);
    if (cur_ok(body) && cluster_find_member(c, id, &known)) {
        cluster_address_heard(c, &known, r.address);
    }
    for (size_t i = 0; i < CLUSTER_MEMBERS_MAX && (!place || place->id != id); i++) {
        if (c->reports->last[i].id == id || (!c->reports->last[i].id && !place)) {
            place = &c->reports->last[i];
        }
    }
    if (cur_ok(body) && place) {
        before = place->id == id ? place->round : 0;
        r.round = r.round ? r.round : before;
        *place = r;
        cluster_expect_files(c, &r);
        cluster_losses_raise(c, id, r.loss);
        cluster_members_wake(c);
        if (r.round != before) {
            net_report(c, id);
        }
        cluster_poll_wake(c);
        cluster_read_look(c);
    }
}

const struct cluster_member_info *cluster_report_of(const struct cluster *c, uint64_t id)
{
    const struct cluster_member_info *r = cluster_last_report(c, id);
    return r && r->incarnation == cluster_incarnation(c, id) ? r : nullptr;
}

uint64_t cluster_reported_leader(const struct cluster *c)
{
    const struct cluster_member_info *best = nullptr;
    for (size_t i = 0; i < CLUSTER_MEMBERS_MAX && !cluster_self_votes(c); i++) {
        const struct cluster_member_info *r = &c->reports->last[i];
        if (r->id && r->leader_id == r->id && time_lt(env_since(c->loop, r->at), FRESH_TIME) &&
            peers_up(c->peers, r->id) && (!best || r->term > best->term)) {
            best = r;
        }
    }
    return best ? best->id : 0;
}

bool cluster_has_caught_up(const struct cluster *c)
{
    const struct cluster_member_info *leader = c->led_by ? cluster_report_of(c, c->led_by)
                                                         : nullptr;
    uint64_t term = core_term(c->core);
    return c->leading ||
           (leader && leader->term == term && leader->leader_id == leader->id &&
            rio_term_at(c->rio, c->state->index) == term && c->state->index >= leader->applied);
}

enum log_health cluster_health_of(const struct cluster *c, uint64_t id)
{
    const struct cluster_member_info *r = cluster_last_report(c, id);
    return id == c->id                                  ? rio_health(c->rio)
           : r && r->log_health && cluster_is_up(c, id) ? (enum log_health)r->log_health
                                                        : LOG_INTACT;
}

uint64_t cluster_stored_by(const struct cluster *c, uint64_t id)
{
    const struct cluster_member_info *r = cluster_report_of(c, id);
    return id == c->id ? core_stored(c->core) : r ? r->stored : 0;
}

uint64_t cluster_applied_by_all(const struct cluster *c, bool only_up)
{
    struct formation_member m;
    uint64_t keep = c->state->index;
    for (size_t i = 0; cluster_member_at(c, i, &m); i++) {
        const struct cluster_member_info *r = cluster_report_of(c, m.id);
        if (m.id != c->id && (!only_up || cluster_is_up(c, m.id))) {
            keep = !r ? 0 : r->applied < keep ? r->applied : keep;
        }
    }
    return keep;
}

/* ---- drained members ---- */

enum drain_state cluster_drain_of(const struct cluster *c, uint64_t id)
{
    if (id != c->id) {
        const struct cluster_member_info *r = cluster_report_of(c, id);
        return r ? (enum drain_state)r->drain : DRAIN_NONE;
    }
    return c->drained                                    ? DRAIN_MACHINE
           : time_lt(env_now(c->loop), c->drained_until) ? DRAIN_RESTART
                                                         : DRAIN_NONE;
}

void cluster_drain(struct cluster *c, bool drained)
{
    c->drained = drained;
    net_report(c, 0);
}

void cluster_drain_for(struct cluster *c, struct duration duration)
{
    c->drained_until = env_after(c->loop, duration);
    net_report(c, 0);
}

/* ---- all that is known of each member ---- */

/* Fills in everything that is known of a member, except the change that the operator has planned
 * for it. */
static void cluster_fill_info(const struct cluster *c, const struct formation_member *m,
                              struct cluster_member_info *info)
{
    const struct cluster_member_info *r = cluster_last_report(c, m->id);
    bool self = m->id == c->id;
    *info = r ? *r : (struct cluster_member_info){.id = 0};
    if (self) {
        cluster_own_report(c, info);
    }
    info->id = m->id;
    info->role = m->role == RAFT_VOTER     ? CLUSTER_VOTER
                 : m->role == RAFT_STANDBY ? CLUSTER_STANDBY
                                           : CLUSTER_SPARE;
    info->self = self;
    info->leader = m->id == cluster_leader(c);
    info->up = cluster_is_up(c, m->id);
    info->reported = self || r;
    info->age = info->reported ? env_since(c->loop, info->at) : DURATION_ZERO;
    info->behind_for = cluster_behind_for(c, m->id);
    info->only_link_for = self ? cluster_only_link_for(c) : DURATION_ZERO;
    info->polled = c->reports->round && info->answered == c->reports->round;
    snprintf(info->address, sizeof info->address, "%s", m->address);
    if (!self) {
        snprintf(info->trouble, sizeof info->trouble, "%s", peers_trouble(c->peers, m->id));
    } else if (!info->address[0]) {
        cluster_address_own(c, nullptr, info->address, sizeof info->address);
    }
}

/* Adds the operator's planned changes to the infos of the members. Appends an info for each planned
 * member that has not joined yet. Returns the new number of infos. */
static size_t cluster_add_plan_infos(const struct cluster *c, struct cluster_member_info *infos,
                                     size_t n, size_t max)
{
    const struct state_members *plans = &c->state->members;
    for (size_t i = 0; i < plans->n_plans; i++) {
        const struct member_plan *p = &plans->plans[i];
        size_t at = 0;
        while (at < n && infos[at].id != p->id) {
            at++;
        }
        if (at == n && (n == max || p->goal == MEMBER_GONE)) {
            continue;
        }
        if (at == n) {
            infos[n] = (struct cluster_member_info){
                .id = p->id, .role = CLUSTER_INVITED, .up = peers_up(c->peers, p->id)};
            snprintf(infos[n].address, sizeof infos[n].address, "%s", p->address);
            snprintf(infos[n].trouble, sizeof infos[n].trouble, "%s",
                     peers_trouble(c->peers, p->id));
            n++;
        }
        infos[at].goal = p->goal;
        cluster_plan_describe_wait(c, p->id, infos[at].wait, sizeof infos[at].wait);
    }
    return n;
}

size_t cluster_infos(const struct cluster *c, struct cluster_member_info *infos, size_t max)
{
    struct formation_member m;
    size_t n = 0;
    for (; n < max && cluster_member_at(c, n, &m); n++) {
        cluster_fill_info(c, &m, &infos[n]);
    }
    return cluster_add_plan_infos(c, infos, n, max);
}

/* ---- callers that wait for reports ---- */

struct waiter { /* a caller that waits for new reports of the other members */
    struct waiter *next;
    struct cluster *cluster;
    struct instant until;
    void (*polled)(void *arg);           /* callback of cluster_poll */
    void (*done)(void *arg, int status); /* callback of cluster_read */
    void *arg;
    /* number of the caller's request for reports; answers to earlier requests do not count */
    uint64_t round;
    /* ---- only for a caller of cluster_read ---- */
    uint64_t index; /* this node has to apply the log up to here; 0: not known yet */
    /* the log is applied up to `index`; now waiting for storage to write the files */
    bool draining;
    bool over; /* the caller was answered before storage had written the files */
};

static struct waiter *waiter_new(struct cluster *c, struct duration duration, void *arg)
{
    uint64_t now_us = wall_time_us(env_wall(c->loop));
    c->reports->round = now_us > c->reports->round ? now_us : c->reports->round + 1;
    return MEM_NEW(struct waiter, .cluster = c, .until = env_after(c->loop, duration), .arg = arg,
                   .round = c->reports->round);
}

static void waiter_finish(struct waiters *all, struct waiter *w, int status)
{
    MEM_UNLINK(all->first, w);
    if (w->polled) {
        w->polled(w->arg);
    } else {
        w->done(w->arg, status);
    }
    if (w->draining) {
        w->over = true;
    } else {
        mem_free(w);
    }
}

/* ---- polls ---- */

static void cluster_poll_look(struct env_timer *timer)
{
    struct cluster *c = CONTAINER_OF(timer, struct waiters, timer)->cluster;
    bool all = poll_all_answered(c);
    struct instant now = env_now(c->loop), next = INSTANT_MAX;
    for (struct waiter *p = c->reports->polls.first, *after; p; p = after) {
        after = p->next;
        if (all || time_ge(now, p->until)) {
            waiter_finish(&c->reports->polls, p, 0);
        } else {
            next = time_min(p->until, next);
        }
    }
    if (c->reports->polls.first && !time_eq(next, INSTANT_MAX)) {
        env_timer_start(timer, time_diff(next, now));
    }
}

uint64_t cluster_poll(struct cluster *c, void (*done)(void *arg), void *arg)
{
    struct waiter *p = waiter_new(c, CLUSTER_POLL_TIME, arg);
    p->polled = done;
    p->next = c->reports->polls.first;
    c->reports->polls.first = p;
    net_report(c, 0);
    env_timer_start(&c->reports->polls.timer,
                    poll_all_answered(c) ? DURATION_ZERO : CLUSTER_POLL_TIME);
    return p->round;
}

/* ---- reads ---- */

static void read_on_files_written(void *arg)
{
    struct waiter *r = arg;
    r->draining = false;
    if (r->over) {
        mem_free(r);
    } else {
        waiter_finish(&r->cluster->reports->reads, r, 0);
    }
}

/* Once a majority of the voters has answered our request for reports number `round`: the highest
 * log index that they report as stored. 0: too few have answered yet. */
static uint64_t read_highest_of_majority(const struct cluster *c, uint64_t round)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(c, infos, CLUSTER_MEMBERS_MAX), voters = 0, answers = 0;
    uint64_t highest = 0;
    for (size_t i = 0; i < n; i++) {
        if (infos[i].role == CLUSTER_VOTER) {
            voters++;
            if ((infos[i].self || infos[i].answered >= round) && infos[i].log_health != LOG_SHORT) {
                answers++;
                highest = infos[i].stored > highest ? infos[i].stored : highest;
            }
        }
    }
    return answers > voters / 2 ? highest : 0;
}

void cluster_read_look(struct cluster *c)
{
    if (c->closing) { /* storage takes no more work; cluster_report_close cancels the reads */
        return;
    }
    struct instant now = env_now(c->loop);
    for (struct waiter *r = c->reports->reads.first, *next; r; r = next) {
        next = r->next;
        r->index = r->index ? r->index : read_highest_of_majority(c, r->round);
        if (r->index && !r->draining && core_applied(c->core) >= r->index) {
            r->draining = true;
            store_drain(c->store, read_on_files_written, r);
        } else if (time_ge(now, r->until)) {
            waiter_finish(&c->reports->reads, r, r->index ? E_BUSY : E_TIMEOUT);
        }
    }
    if (c->reports->reads.first) {
        struct instant until = c->reports->reads.first->until;
        env_timer_start(&c->reports->reads.timer, time_diff_or_zero(until, now));
    }
}

static void read_on_timer(struct env_timer *timer)
{
    cluster_read_look(CONTAINER_OF(timer, struct waiters, timer)->cluster);
}

void cluster_read(struct cluster *c, void (*done)(void *arg, int status), void *arg)
{
    struct waiter **last = &c->reports->reads.first, *r = waiter_new(c, READ_TIME, arg);
    r->done = done;
    while (*last) {
        /* append: the oldest cluster_read must stay first, because it times out first */
        last = &(*last)->next;
    }
    *last = r;
    net_report(c, 0);
    /* look at once: a cluster with a single voter needs no reports */
    env_timer_start(&c->reports->reads.timer, DURATION_ZERO);
}

/* ---- open and close ---- */

void cluster_report_open(struct cluster *c)
{
    c->reports = MEM_NEW(struct reports, .polls.cluster = c, .reads.cluster = c);
    env_timer_open(c->loop, &c->reports->polls.timer, cluster_poll_look);
    env_timer_open(c->loop, &c->reports->reads.timer, read_on_timer);
}

void cluster_report_close(struct cluster *c)
{
    while (c->reports->polls.first) {
        waiter_finish(&c->reports->polls, c->reports->polls.first, E_CANCELED);
    }
    while (c->reports->reads.first) {
        waiter_finish(&c->reports->reads, c->reports->reads.first, E_CANCELED);
    }
    env_timer_close(&c->reports->polls.timer);
    env_timer_close(&c->reports->reads.timer);
}
