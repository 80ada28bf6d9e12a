/* io_vote.c: raft_io's term and vote.
 *
 * Happy path: libraft sets a term or a vote, and assumes that it is on disk when the call returns.
 * In fact it is queued for the wal env, before any entry of that term. Until it is stored, no
 * libraft message leaves this node, so nobody can rely on it too early.
 *
 * The loop must not wait for this write. Example: the disk of the leader n1 hangs, and n2 takes
 * over in a new term. If n1's loop waited for the disk, n1 could neither close its connection to
 * the source nor report that its disk hangs.
 *
 * Failure: a disk error terminates the process, on the wal env (io_write.c). */
#include "raft/core/io_impl.h"

#include "protocol/base/mutation.h"

#include <stdio.h>

static bool ballots_equal(struct ballot a, struct ballot b)
{
    return a.term == b.term && a.id == b.id && a.floor.term == b.floor.term &&
           a.floor.leader == b.floor.leader && a.floor.end.term == b.floor.end.term &&
           a.floor.end.index == b.floor.end.index && a.floor.members_lost == b.floor.members_lost;
}

static void rio_want_ballot(struct rio *rio, struct ballot ballot)
{
    if (!ballots_equal(ballot, rio->ballot)) {
        rio->ballot = ballot;
        rio->ballot_set_at = env_now(rio->loop);
        rio_queue_ballot(rio);
    }
}

/* libraft may set the same term again, just before it sets the vote. That must not clear the vote.
 *
 * Example: n2 has voted for n1 in term 7. libraft sets term 7 again, and n2 loses power before the
 * vote is set. With its vote cleared, n2 could vote for n3 after the restart, and two nodes would
 * lead in term 7. */
int rio_set_term(struct raft_io *io, raft_term term)
{
    struct rio *rio = rio_of(io);
    if (term != rio->ballot.term) {
        rio_want_ballot(rio, (struct ballot){term, 0, rio->ballot.floor});
    }
    return 0;
}

int rio_set_vote(struct raft_io *io, raft_id id)
{
    struct rio *rio = rio_of(io);
    rio_want_ballot(rio, (struct ballot){rio->ballot.term, id, rio->ballot.floor});
    return 0;
}

void rio_set_floor(struct rio *rio, struct floor floor)
{
    rio_want_ballot(rio, (struct ballot){rio->ballot.term, rio->ballot.id, floor});
}

int rio_write_ballot(struct rio *rio, struct ballot ballot, struct errmsg *em)
{
    vote_set_floor(rio->vote, ballot.floor);
    return vote_store(rio->vote, ballot.term, ballot.id, em);
}

void rio_store_ballot_now(struct rio *rio, struct ballot ballot)
{
    struct errmsg em;
    if (!ballots_equal(ballot, rio->ballot) && rio_write_ballot(rio, ballot, &em)) {
        env_fatal(rio->loop, "%s; this node stops", em.text);
    }
    rio->ballot = rio->stored_ballot = ballot;
}

/* Only the newest message of each type is kept for a member: it replaces the older ones. Appends
 * and offers of snapshots are dropped, because libraft repeats them. */
bool rio_hold_for_ballot(struct rio *rio, const struct raft_message *m)
{
    size_t at = 0;
    if (ballots_equal(rio->ballot, rio->stored_ballot) || MUTATED(VOTE_FIRST)) {
        return false;
    }
    while (at < rio->n_unsent && (rio->unsent[at].message.server_id != m->server_id ||
                                  rio->unsent[at].message.type != m->type)) {
        at++;
    }
    if (at < UNSENT_MAX && m->type != RAFT_APPEND_ENTRIES && m->type != RAFT_INSTALL_SNAPSHOT) {
        struct unsent *held = &rio->unsent[at];
        snprintf(held->address, sizeof held->address, "%s", m->server_address);
        held->message = *m;
        held->message.server_address = held->address;
        rio->n_unsent += at == rio->n_unsent;
    }
    return true;
}

void rio_set_vote_time(struct rio *rio, struct duration duration)
{
    rio->vote_time = duration;
}

/* Disks that have just become slow are not in `vote_time` yet. So the voters also get twice as long
 * as this node has needed for its own vote.
 *
 * A follower waits too. Example: all disks take a second. n3 is still storing its vote for n2 when
 * it finds the old leader silent. If n3 asked for votes now, it would depose n2 as soon as n2 has
 * won. */
bool rio_awaits_votes(const struct rio *rio)
{
    const struct core *core = core_of(&rio->io);
    if (core_state(core) != RAFT_CANDIDATE) {
        return !core_leads(core) && time_lt(rio->heard, rio->ballot_set_at) &&
               (!ballots_equal(rio->ballot, rio->stored_ballot) ||
                time_lt(env_since(rio->loop, rio->ballot_stored_at), rio->vote_time));
    }
    if (!ballots_equal(rio->ballot, rio->stored_ballot)) {
        return true;
    }
    struct duration own = time_diff(rio->ballot_stored_at, rio->ballot_set_at),
                    most = duration_div(ELECTION_MAX, 2);
    struct duration wait = time_add(rio->vote_time, time_min(duration_mul(own, 2), most));
    return time_lt(env_since(rio->loop, rio->ballot_stored_at), wait);
}

void rio_ballot_stored(struct rio *rio, struct ballot ballot)
{
    rio->ballot_stored_at = env_now(rio->loop);
    rio->stored_ballot = ballot;
    if (!ballots_equal(ballot, rio->ballot)) {
        return;
    }
    for (size_t i = 0; i < rio->n_unsent && !rio->closing; i++) {
        rio->handler->send(rio->owner, &rio->unsent[i].message);
    }
    rio->n_unsent = 0;
}
