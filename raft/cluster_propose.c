/* cluster_propose.c: entries that this node proposes while it leads.
 *
 * Happy path: cluster_propose queues an entry. While fewer than FLYING_MAX of our entries are in
 * flight, the next one goes to libraft. When it is applied here, the proposer is told. Failure: if
 * this node loses leadership, the entries in flight have an unknown outcome (E_CANCELED). The
 * queued ones were never proposed (E_NOTLEADER).
 *
 * If compression pays (raft/cluster_pack.c), a thread compresses the entry while it is queued. The
 * entries behind it wait, so that the order stays. */
#include "raft/cluster_impl.h"

#include "protocol/base/mutation.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <string.h>

/* max proposals that libraft has got and not applied yet */
constexpr int FLYING_MAX = CORE_PROPOSALS / 2;

/* An entry that was given to cluster_propose, and the callback for its outcome. */
struct proposal {
    struct proposal *next;
    struct buf entry;
    struct buf plain; /* the entry before it was compressed; empty: it was not */
    struct env_msg msg;
    struct env *loop;
    /* Set while the thread has `entry` and `plain`. NULL: the proposal has failed meanwhile. */
    struct cluster *waiting;
    bool is_packing, was_given_to_packer;
    uint64_t seq, index; /* set when the entry is given to libraft */
    /* when it was given to libraft, and when it was on this node's disk */
    struct instant begun, stored;
    void (*done)(void *arg, int status);
    void *arg;
};

struct proposal_queue {
    struct proposal *first, **tail; /* `tail` is valid only while `first` is not NULL */
};

struct proposals {
    /* queued: not given to libraft yet. flying: given to libraft, but not applied yet, in the order
     * in which they will be applied. */
    struct proposal_queue queued, flying;
    unsigned n_flying;
    uint64_t seq;
    struct env *packer;         /* NULL until an entry is compressed */
    struct cluster_times times; /* timestamps of our last proposal that was applied */
};

void cluster_propose_open(struct cluster *c)
{
    c->proposals = mem_new(sizeof *c->proposals);
}

static void proposal_free(struct proposal *p)
{
    buf_free(&p->entry);
    buf_free(&p->plain);
    mem_free(p);
}

static void proposal_finish(struct proposal *p, int status)
{
    if (p->done) {
        p->done(p->arg, status);
    }
    p->waiting = nullptr;
    if (!p->is_packing) {
        proposal_free(p);
    }
}

static void proposal_on_packed(struct env_msg *msg)
{
    struct proposal *p = CONTAINER_OF(msg, struct proposal, msg);
    p->is_packing = false;
    if (p->waiting) {
        cluster_pump_later(p->waiting);
    } else {
        proposal_free(p);
    }
}

static void proposal_pack(struct env_msg *msg)
{
    struct proposal *p = CONTAINER_OF(msg, struct proposal, msg);
    LOCAL_BUF(packed, ENTRY_MAX);
    if (entry_pack(&p->entry, &packed)) {
        buf_move(&p->plain, &p->entry);
        buf_move(&p->entry, &packed);
    }
    env_post_run(p->loop, msg, proposal_on_packed);
}

/* If no thread can be started, the entry stays as it is. */
static void proposal_begin_packing(struct cluster *c, struct proposal *p)
{
    if (c->proposals->packer || !env_spawn(c->loop, "pack", &c->proposals->packer)) {
        p->is_packing = p->was_given_to_packer = true;
        p->loop = c->loop;
        p->waiting = c;
        env_post_run(c->proposals->packer, &p->msg, proposal_pack);
    }
}

static void proposal_put(struct proposal_queue *q, struct proposal *p)
{
    p->next = nullptr;
    *(q->first ? q->tail : &q->first) = p;
    q->tail = &p->next;
}

static struct proposal *proposal_take(struct proposal_queue *q)
{
    struct proposal *p = q->first;
    q->first = p->next;
    return p;
}

static void proposals_fail(struct proposal_queue *q, int status)
{
    struct proposal *p = q->first;
    q->first = nullptr;
    while (p) {
        struct proposal *next = p->next;
        proposal_finish(p, status);
        p = next;
    }
}

void cluster_fail_queued(struct cluster *c)
{
    proposals_fail(&c->proposals->queued, c->closing ? E_CANCELED : E_NOTLEADER);
}

void cluster_fail_in_flight(struct cluster *c)
{
    c->proposals->n_flying = 0;
    proposals_fail(&c->proposals->flying, E_CANCELED);
}

void cluster_propose_close(struct cluster *c)
{
    cluster_fail_in_flight(c);
    cluster_fail_queued(c);
    if (c->proposals->packer) {
        env_join(c->proposals->packer);
    }
}

void cluster_propose(struct cluster *c, struct buf *entry, void (*done)(void *arg, int status),
                     void *arg)
{
    struct proposal *p = MEM_NEW(struct proposal, .done = done, .arg = arg);
    buf_move(&p->entry, entry);
    proposal_put(&c->proposals->queued, p);
    cluster_pump_later(c);
}

void cluster_propose_record(struct cluster *c, const struct record *record,
                            void (*done)(void *arg, int status), void *arg)
{
    LOCAL_BUF(b, ENTRY_MAX);
    entry_put_record(&b, record);
    cluster_propose(c, &b, done, arg);
}

static void proposal_sign(const struct cluster *c, const struct proposal *p, struct buf *entry)
{
    entry_set_level(entry, cluster_level(c));
    entry_own(entry, c->id, core_term(c->core), p->seq);
}

static void proposal_begin(struct cluster *c, struct proposal *p)
{
    struct raft_buffer buf;
    p->seq = ++c->proposals->seq;
    proposal_sign(c, p, &p->entry);
    if (p->plain.len) {
        proposal_sign(c, p, &p->plain);
    }
    if (p->entry.err) { /* the entry is larger than allowed */
        proposal_finish(p, p->entry.err);
        cluster_pump_later(c);
        return;
    }
    /* libraft frees the data when its log drops the entry (raft_free is free()) */
    buf.base = p->entry.data;
    buf.len = p->entry.len;
    p->begun = env_now(c->loop);
    int rv = core_propose(c->core, &buf);
    if (rv) {
        proposal_finish(p, E_NOTLEADER);
        return;
    }
    p->index = core_last(c->core);
    proposal_put(&c->proposals->flying, p);
    c->proposals->n_flying++;
    p->entry.data = nullptr;
    buf_free(&p->entry);
    if (MUTATED(ACK_AT_PROPOSAL) && c->leading && p->done) {
        p->done(p->arg, 0);
        p->done = nullptr;
    }
}

void cluster_propose_noop(struct cluster *c)
{
    /* `leading` is set only after the NOOP is applied (workaround 14 in docs/internals/raft.md) */
    CHECK(core_leads(c->core) && !c->leading);
    struct proposal *p = MEM_NEW(struct proposal, .entry.max = ENTRY_MAX);
    c->noop_term = core_term(c->core);
    entry_noop(&p->entry);
    struct proposal_queue *q = &c->proposals->queued;
    p->next = q->first;
    q->tail = q->first ? q->tail : &p->next;
    q->first = p;
}

/* The decision falls as late as possible. All entries of a large event are queued at once, and only
 * the first of them may show that a link is slow. */
static void proposals_pack_next(struct cluster *c)
{
    struct proposal *p = c->leading && !c->closing ? c->proposals->queued.first : nullptr;
    for (unsigned i = 0; p && i < FLYING_MAX; i++, p = p->next) {
        if (!p->was_given_to_packer && cluster_pack_pays(c, p->entry.len)) {
            proposal_begin_packing(c, p);
        }
    }
}

/* The first large entry travels alone, so that its rate is known for the next. libraft takes no
 * entries while the lead is handed over. */
static bool proposals_have_room(const struct cluster *c)
{
    const struct proposals *all = c->proposals;
    unsigned most = cluster_pack_is_first_large(c, all->queued.first->entry.len) ? 1 : FLYING_MAX;
    return all->n_flying < most && !core_is_transferring(c->core);
}

void cluster_propose_queued(struct cluster *c)
{
    struct proposals *all = c->proposals;
    proposals_pack_next(c);
    while (all->queued.first && !all->queued.first->is_packing && proposals_have_room(c)) {
        proposal_begin(c, proposal_take(&all->queued));
    }
}

void cluster_proposals_stored(struct cluster *c)
{
    for (struct proposal *p = c->proposals->flying.first; p && p->index <= core_stored(c->core);
         p = p->next) {
        p->stored = time_is_set(p->stored) ? p->stored : rio_stored_at(c->rio);
    }
}

void cluster_take_plain_entry(struct cluster *c, const struct raft_buffer *entry, struct buf *plain)
{
    struct proposal *p = c->proposals->flying.first;
    if (p && p->plain.len && entry_is_same_proposal(entry->base, entry->len, &p->plain)) {
        buf_move(plain, &p->plain);
    }
}

bool cluster_proposal_applied(struct cluster *c, const struct state_effect *effect,
                              struct cluster_log_bytes size)
{
    struct proposals *all = c->proposals;
    struct proposal *p = all->flying.first;
    if (!p || effect->head.node != c->id || effect->head.term != core_term(c->core) ||
        effect->head.seq != p->seq || core_state(c->core) != RAFT_LEADER) {
        return false;
    }
    proposal_take(&all->flying);
    all->n_flying--;
    /* The entry had to wait for the one before it, if that was still in flight. */
    struct instant since = time_max(p->begun, all->times.applied);
    cluster_pack_note_commit(c, size, env_since(c->loop, since));
    all->times = (struct cluster_times){.begun = p->begun,
                                        .stored = time_is_set(p->stored) ? p->stored
                                                                         : rio_stored_at(c->rio),
                                        .applied = env_now(c->loop)};
    proposal_finish(p, effect->status);
    return true;
}

/* clang-format off */
#define GETTER(type, name, value) type name(const struct cluster *c) { return value; }
GETTER(struct cluster_times, cluster_times, c->proposals->times)
GETTER(bool, cluster_proposals_queued, c->proposals->queued.first != nullptr)
GETTER(bool, cluster_proposals_in_flight, c->proposals->flying.first != nullptr)
#undef GETTER
/* clang-format on */
