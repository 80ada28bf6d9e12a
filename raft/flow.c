/* flow.c: the leader's entries go to each member once, and no faster than the member takes them.
 *
 * libraft offers the same entries again at each heartbeat until it hears that they are stored. On a
 * TCP connection that is useless: they are already in transit. It also assumes that all it offers
 * is sent, however much that is.
 *
 * Happy path: a run is a series of entries without a gap, sent on one connection. Of each append,
 * only the entries after the end of the run are sent, as space permits. If some had to be left out,
 * libraft is made to offer them again when an answer from the member has made room.
 *
 * Example: n3 is 80 ms away. n1 sends it entries 11 to 20. 20 ms later libraft offers 11 to 24, and
 * n1 sends 21 to 24.
 *
 * A commit needs only a majority. While commits overlap, the other members get the entries in
 * batches, HOLD_TIME apart, and so need fewer writes and wake-ups. A batch usually leaves together
 * with a new entry. If its member then answers first, the two change places. The commits of a
 * single client never overlap, and keep the advantage of whichever member is faster each time.
 *
 * Example: n1 leads, and n2 answers before n3. Then n2's disk stalls. n3 gets the waiting entry
 * with its next batch and answers first, so the later entries go to n3 at once.
 *
 * A follower does not repeat an answer within REPEAT_TIME. Otherwise it would also answer the
 * message that tells it of a commit, and wake the leader for nothing.
 *
 * Failure modes: the connection is replaced, or the member refuses an append. Then the run is
 * forgotten, and the next one begins wherever libraft says. */
#include "raft/cluster_impl.h"

#include "protocol/base/mutation.h"
#include "raft/core/configuration.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

/* bytes that were sent to a member and are not on its disk yet */
constexpr int UNSTORED_MAX = 16 << 20;
/* Entries stop at this many queued bytes, so that there is always room for other messages. */
constexpr int QUEUED_MAX = PEERS_PENDING_MAX / 2;
/* so each of libraft's heartbeats is answered */
constexpr struct duration REPEAT_TIME = duration_div(HEARTBEAT_TIME, 4);
/* the least time between two batches for a member that no commit waits for */
constexpr struct duration HOLD_TIME = MILLISECONDS(2);
constexpr int HOLD_BYTES = 64 << 10; /* a batch of this size is sent at once */
constexpr int MARKS = CORE_WINDOW + 1;
constexpr int FRAME_MAX = MESSAGE_HEAD + MESSAGE_MAX;

struct run {
    struct cluster *cluster;
    uint64_t id;   /* of the member; 0: this struct is unused */
    uint64_t term; /* 0: no run is under way */
    /* Log indexes, in ascending order: the entry before the run's first one, and the last one that
     * the member has stored, that was sent, and that libraft has offered. */
    uint64_t base, stored, sent, offered;
    bool accepted;             /* the member has said that its log reaches `base` */
    struct instant refused_at; /* when a refusal last ended a run */
    uint64_t bytes[MARKS];     /* at index % MARKS: the bytes of the run up to this entry */
    bool is_outrun;            /* a majority had answered before the member's last answer came */
    struct instant sent_at;    /* when an append last left for the member */
    size_t held;               /* the bytes of the appends that are held back */
    struct env_timer hold;     /* sends the held appends, unless a later one does */
};

struct flow {
    /* Entries may be held back until this time, which is shortly after two commits last overlapped.
     */
    struct instant busy_until;
    struct run *runs[CLUSTER_MEMBERS_MAX];
    struct {
        uint64_t to, term, index;
        struct instant at; /* to is 0: there is none */
    } answer;              /* the last one with which this node has accepted an append */
};

static struct run *flow_find(const struct cluster *c, uint64_t id)
{
    for (size_t i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        if (c->flow->runs[i] && c->flow->runs[i]->id == id) {
            return c->flow->runs[i];
        }
    }
    return nullptr;
}

/* Records that the member has just been sent everything that was held back. */
static void run_note_sending(struct run *r)
{
    r->held = 0;
    r->sent_at = env_now(r->cluster->loop);
    env_timer_stop(&r->hold);
}

static void run_send_held(struct env_timer *timer)
{
    struct run *r = CONTAINER_OF(timer, struct run, hold);
    peers_flush(r->cluster->peers, r->id);
    run_note_sending(r);
}

static void run_free(struct run *r)
{
    if (r) {
        env_timer_close(&r->hold);
    }
    mem_free(r);
}

/* Takes a free place, or that of a node which is not a member any more. */
static struct run *flow_add(struct cluster *c, uint64_t id)
{
    size_t i = 0;
    while (i < CLUSTER_MEMBERS_MAX - 1 && c->flow->runs[i] &&
           cluster_server(c, c->flow->runs[i]->id)) {
        i++;
    }
    run_free(c->flow->runs[i]);
    struct run *r = c->flow->runs[i] = MEM_NEW(struct run, .cluster = c, .id = id);
    env_timer_open(c->loop, &r->hold, run_send_held);
    return r;
}

static uint64_t run_unstored(const struct run *r)
{
    return r->bytes[r->sent % MARKS] - r->bytes[r->stored % MARKS];
}

static bool run_has_room(const struct cluster *c, const struct run *r)
{
    return MUTATED(BOUND) ||
           (run_unstored(r) < UNSTORED_MAX && peers_pending(c->peers, r->id) < QUEUED_MAX);
}

static void run_send_frame(struct run *r, const struct raft_message *m, unsigned n_entries)
{
    struct cluster *c = r->cluster;
    LOCAL_BUF(b, FRAME_MAX);
    struct span rest = message_append_put(&b, m, n_entries);
    struct instant now = env_now(c->loop), due = time_add(r->sent_at, HOLD_TIME);
    size_t held = r->held + b.len + rest.len;
    if (core_last(c->core) > core_commit(c->core) + 1) {
        c->flow->busy_until = time_add(now, HEARTBEAT_TIME);
    }
    if (r->is_outrun && time_lt(now, c->flow->busy_until) && n_entries && time_lt(now, due) &&
        held < HOLD_BYTES) {
        r->held = held;
        peers_hold(c->peers, r->id, &b, rest);
        env_timer_start(&r->hold, time_diff(due, now));
    } else {
        (void)net_send_parts(c, r->id, &b, rest); /* Raft tolerates lost messages */
        run_note_sending(r);
    }
}

static void append_skip(struct raft_append_entries *a, unsigned n)
{
    if (n) {
        a->prev_log_index += n;
        a->prev_log_term = a->entries[n - 1].term;
        a->entries += n;
        a->n_entries -= n;
    }
}

/* Sends the entries of `m`, which continue the run, as far as there is room. */
static void run_send_entries(struct cluster *c, struct run *r, struct raft_message *m)
{
    struct raft_append_entries *a = &m->append_entries;
    while (a->n_entries && run_has_room(c, r)) {
        unsigned n = message_entries_fit(a->entries, a->n_entries);
        run_send_frame(r, m, n);
        for (unsigned i = 0; i < n; i++, r->sent++) {
            r->bytes[(r->sent + 1) % MARKS] = r->bytes[r->sent % MARKS] + a->entries[i].buf.len;
        }
        append_skip(a, n);
    }
}

void flow_send(struct cluster *c, const struct raft_message *message)
{
    struct raft_message m = *message;
    struct raft_append_entries *a = &m.append_entries;
    struct run *r = flow_find(c, m.server_id);
    r = r ? r : flow_add(c, m.server_id);
    uint64_t prev = a->prev_log_index, end = prev + a->n_entries;
    bool in_run = r->term == a->term && prev >= r->base && prev <= r->offered &&
                  (prev <= r->sent || rio_term_at(c->rio, r->sent)) && !MUTATED(RESEND);
    if (!in_run && !a->n_entries) {
        run_send_frame(r, &m, 0);
        return;
    }
    if (!in_run) {
        r->term = a->term;
        r->base = r->stored = r->sent = r->offered = prev;
        r->accepted = r->is_outrun = false;
    }
    r->offered = end > r->offered ? end : r->offered;
    uint64_t sent_before = r->sent;
    if (prev > r->sent) { /* the member would refuse this, because we have left entries out */
        a->prev_log_index = r->sent;
        a->prev_log_term = rio_term_at(c->rio, r->sent);
    } else {
        append_skip(a, (unsigned)((end < r->sent ? end : r->sent) - prev));
        run_send_entries(c, r, &m);
    }
    if (r->sent == sent_before) {
        /* A heartbeat. While libraft still searches for the end of the member's log, it ignores the
         * refusal of any other index than its own. */
        run_send_frame(r, r->accepted || prev > r->sent ? &m : message, 0);
    }
}

void flow_forget(struct cluster *c, uint64_t id)
{
    struct run *r = flow_find(c, id);
    if (r) {
        r->term = 0;
    }
    c->flow->answer.to = 0;
}

bool flow_repeats_answer(struct cluster *c, const struct raft_message *m)
{
    const struct raft_append_entries_result *result = &m->append_entries_result;
    struct flow *f = c->flow;
    struct instant now = env_now(c->loop);
    if (!result->rejected && f->answer.to == m->server_id && f->answer.term == result->term &&
        f->answer.index == result->last_log_index &&
        time_lt(time_diff(now, f->answer.at), REPEAT_TIME)) {
        return true;
    }
    f->answer.to = result->rejected ? 0 : m->server_id;
    f->answer.term = result->term;
    f->answer.index = result->last_log_index;
    f->answer.at = now;
    return false;
}

uint64_t flow_unstored(const struct cluster *c, uint64_t id)
{
    const struct run *r = flow_find(c, id);
    return r && r->term == core_term(c->core) ? run_unstored(r) : 0;
}

bool flow_is_behind(const struct cluster *c, uint64_t id)
{
    const struct run *r = flow_find(c, id);
    return r && r->term == core_term(c->core) && r->sent < core_commit(c->core) &&
           peers_up(c->peers, id);
}

/* The refusals of one round trip have one cause. If each ended a run, the same entries would be
 * sent once for each of them. */
static void run_on_refusal(struct cluster *c, struct run *r)
{
    struct instant now = env_now(c->loop);
    if (time_gt(time_diff(now, r->refused_at),
                time_add(peers_round_trip(c->peers, r->id), HEARTBEAT_TIME))) {
        r->refused_at = now;
        r->term = 0;
    }
}

/* Have enough other voters stored this entry to make a majority with the leader? */
static bool flow_others_suffice(const struct cluster *c, const struct run *r, uint64_t index)
{
    const struct raft_configuration *members = core_members(c->core);
    size_t others = 0;
    for (unsigned i = 0; i < members->n; i++) {
        const struct raft_server *s = &members->servers[i];
        others += s->role == RAFT_VOTER && s->id != r->id && s->id != c->id &&
                  rio_matched(c->rio, s->id, s->address) >= index;
    }
    return others >= cluster_voters(c) / 2;
}

void flow_receive(struct cluster *c, struct raft_message *m)
{
    struct run *r = flow_find(c, m->server_id);
    struct raft_append_entries_result answer = m->append_entries_result;
    bool in_run = r && r->term && r->term == answer.term;
    if (in_run && answer.rejected) {
        run_on_refusal(c, r);
    } else if (in_run && answer.last_log_index > r->sent) {
        r->term = 0; /* the member has these entries from an earlier run */
    } else if (in_run && answer.last_log_index >= r->stored) {
        if (answer.last_log_index > r->stored) {
            r->is_outrun = flow_others_suffice(c, r, answer.last_log_index);
        }
        r->stored = answer.last_log_index;
        r->accepted = true;
    }
    rio_receive(c->rio, m);
    if (in_run && !answer.rejected && r->term == core_term(c->core) && r->offered > r->sent &&
        run_has_room(c, r)) {
        /* Tell libraft that the member has refused the entries that we left out. It then offers
         * them again at once. */
        m->append_entries_result = (struct raft_append_entries_result){
            .term = r->term, .rejected = r->offered, .last_log_index = r->sent};
        rio_receive(c->rio, m);
    }
}

void flow_open(struct cluster *c)
{
    c->flow = mem_new(sizeof *c->flow);
}

void flow_close(struct cluster *c)
{
    for (size_t i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        run_free(c->flow->runs[i]);
        c->flow->runs[i] = nullptr;
    }
}
