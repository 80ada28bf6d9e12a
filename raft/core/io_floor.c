/* io_floor.c: applies the floor (floor.h) to libraft's messages while the log is missing entries
 * that this node has acknowledged.
 *
 * Happy path: the node hears from a leader, makes it start a new term, receives the lost entries
 * like any follower that is behind, and removes the floor.
 *
 * Without a leader, the node votes only as floor_judge allows. It still asks for pre-votes, because
 * these requests tell the other voters where its log ends. If no candidate qualifies, the cluster
 * waits for a missing voter, or for an operator to accept the loss. */
#include "raft/core/io_impl.h"

#include "protocol/base/mutation.h"

#include <inttypes.h>
#include <string.h>

static struct log_position rio_stored_end(const struct rio *rio)
{
    uint64_t index = core_stored(core_of(&rio->io));
    return (struct log_position){rio_term_at(rio, index), index};
}

static uint64_t rio_committed_term(const struct rio *rio)
{
    return rio_term_at(rio, core_commit(core_of(&rio->io)));
}

/* ---- votes ---- */

static struct voter_log *rio_candidate(struct rio *rio, uint64_t id)
{
    size_t i = 0;
    while (i < WORKAROUND_PEERS - 1 && rio->candidates[i].id && rio->candidates[i].id != id) {
        i++;
    }
    if (rio->candidates[i].id != id) {
        rio->candidates[i] = (struct voter_log){.id = id};
    }
    return &rio->candidates[i];
}

static bool rio_may_elect(struct rio *rio, uint64_t id, struct log_position end)
{
    const struct core *core = core_of(&rio->io);
    const struct raft_configuration *members = core_members(core);
    struct voter_log voters[WORKAROUND_PEERS];
    size_t n = 0;
    if (!rio->ballot.floor.term) {
        return true;
    }
    rio_candidate(rio, core_id(core))->end = rio_stored_end(rio);
    rio_candidate(rio, id)->end = end;
    for (unsigned i = 0; i < members->n && n < WORKAROUND_PEERS; i++) {
        if (members->servers[i].role == RAFT_VOTER) {
            voters[n++] = *rio_candidate(rio, members->servers[i].id);
        }
    }
    enum floor_verdict verdict = floor_judge(&rio->ballot.floor, core_id(core),
                                             (struct voter_log){id, end}, voters, n);
    rio->overruled = verdict == FLOOR_BEST_LOG ? LOG_BEST_WINS : rio->overruled;
    return verdict != FLOOR_REFUSES;
}

bool rio_floor_allows_vote(struct rio *rio, const struct raft_message *m)
{
    const struct raft_request_vote *r = &m->request_vote;
    return rio_may_elect(rio, m->server_id,
                         (struct log_position){r->last_log_term, r->last_log_index});
}

/* ---- leaders ---- */

/* libraft adopts the term of any request for a vote. It refuses this one, because a spare does not
 * vote, and its answer goes nowhere. */
static void rio_begin_next_term(struct rio *rio)
{
    struct core *core = core_of(&rio->io);
    struct raft_message m = {
        .type = RAFT_REQUEST_VOTE, .server_id = UINT64_MAX, .server_address = ""};
    m.request_vote = (struct raft_request_vote){
        .term = core_term(core) + 1, .candidate_id = UINT64_MAX, .disrupt_leader = true};
    int role = core_act_as(core, RAFT_SPARE);
    rio->recv(&rio->io, &m);
    core_act_as(core, role);
}

/* Within its term, a leader never forgets how much a member has stored (workaround 25).
 *
 * Example: n2 has acknowledged entry 100 to n1, and restarts with 90. n1 takes each refusal of n2
 * for a stale one, and never sends entries 91 to 100 again. */
static void rio_hear_leader(struct rio *rio, uint64_t term, uint64_t id)
{
    struct floor floor = rio->ballot.floor;
    rio_knew_leader(rio, term, id);
    if (!floor.term || term < rio->ballot.term) {
        return;
    }
    memset(rio->candidates, 0, sizeof rio->candidates);
    if (term == floor.term && !MUTATED(FLOOR_TERM)) {
        floor.leader = id;
        rio_set_floor(rio, floor);
        rio_begin_next_term(rio);
    }
}

bool rio_floor_receive(struct rio *rio, const struct raft_message *m)
{
    switch (m->type) {
    case RAFT_APPEND_ENTRIES:
        rio_hear_leader(rio, m->append_entries.term, m->server_id);
        return true;
    case RAFT_TIMEOUT_NOW: return !rio->ballot.floor.term;
    case RAFT_REQUEST_VOTE_RESULT: /* a candidate counts its own vote too */
        return !m->request_vote_result.vote_granted ||
               rio_may_elect(rio, core_id(core_of(&rio->io)), rio_stored_end(rio));
    default: return true;
    }
}

/* ---- setting and removing the floor ---- */

struct floor rio_floor_for(const struct rio *rio, struct log_position end)
{
    uint64_t term = rio->ballot.term;
    struct floor found = {.term = term,
                          .leader = rio->last_leader.term == term ? rio->last_leader.id : 0,
                          .end = end.term ? end : (struct log_position){term, UINT64_MAX}};
    return floor_raise(rio->ballot.floor, found);
}

void rio_told_of_loss(struct rio *rio, const char *evidence)
{
    /* A leader that was elected after our start has confirmed this log. So the other member
     * remembers entries that the whole cluster has lost, and will raise an alarm if it has them. */
    if (!rio->ballot.floor.term && rio_committed_term(rio) > rio->start_term) {
        rio->loss_is_settled = true;
    }
    if (rio_protected_index(rio) == UINT64_MAX || rio->closing) {
        return;
    }
    env_log(
        rio->loop, ENV_ERROR,
        "wal: the log is damaged; this node's vote is restricted until it has fetched the lost entries why=\"%s\"",
        evidence);
    rio_set_floor(rio, rio_floor_for(rio, (struct log_position){}));
    if (core_leads(core_of(&rio->io))) {
        rio_begin_next_term(rio);
    }
    rio_start_batch(rio);
}

void rio_accept_loss(struct rio *rio)
{
    env_log(rio->loop, ENV_WARN,
            "wal: an operator has accepted the loss of entries last_index=%" PRIu64,
            rio_last_index(rio));
    rio_set_floor(rio, (struct floor){});
    rio->loss_is_settled = true;
    rio->overruled = LOG_LOSS_ACCEPTED;
    rio_begin_next_term(
        rio); /* the only voter would otherwise lead in its old term (workaround 2) */
    rio_start_batch(rio);
}

void rio_floor_look(struct rio *rio)
{
    const struct floor *floor = &rio->ballot.floor;
    if (floor->term && !log_position_before(rio_stored_end(rio), floor->end)) {
        env_log(rio->loop, ENV_INFO, "wal: the damaged log has caught up last_index=%" PRIu64,
                rio_last_index(rio));
        /* Until a newer leader confirms the log, another member may know of a greater loss. */
        rio->loss_is_settled = rio->overruled || rio_stored_end(rio).term > floor->term;
        rio_set_floor(rio, (struct floor){});
    }
    if (rio->overruled && !floor->term && rio_committed_term(rio) == rio->ballot.term) {
        rio->overruled = LOG_INTACT;
    }
}

uint64_t rio_protected_index(const struct rio *rio)
{
    uint64_t floor = rio->ballot.floor.end.index, last = rio_last_index(rio);
    return rio->loss_is_settled ? UINT64_MAX : floor > last ? floor : last;
}

enum log_health rio_health(const struct rio *rio)
{
    return rio->overruled           ? rio->overruled
           : rio->ballot.floor.term ? LOG_SHORT
           : rio->has_damaged_file  ? LOG_REWRITING
                                    : LOG_INTACT;
}
