/* mutation.h: rules that can be switched off, one by one, to show that the tests notice it. Many of
 * them are workarounds for bugs in libraft (docs/internals/raft.md).
 *
 * Only test programs that are built with -DHOLDFAST_MUTATIONS can do this. In all others MUTATED()
 * is false at compile time. */
#ifndef HOLDFAST_PROTOCOL_BASE_MUTATION_H
#define HOLDFAST_PROTOCOL_BASE_MUTATION_H

#include <string.h>

/* Columns: name, and what is left out or goes wrong. */
#define MUTATIONS(X) \
    X(FENCE_TIMEOUT, "a source with a semi-sync timeout counts as fenced") \
    X(FENCE_RELEASED, "a source that does not wait for ACKs counts as fenced") \
    X(FAILOVER_UNGATED, "a source without the gate is replaced automatically") \
    X(PROMOTE_SUSPECT, "a server that may lack rows is promoted") \
    X(PROMOTE_DIFFERING, "a server that is known to differ is promoted") \
    X(PROMOTE_OLD_SOURCE, "an old source is promoted before it has rejoined") \
    X(START_IN_CHANGE, "a server starts during its source change") \
    X(START_REWIND, "an old source starts without a rewind") \
    X(START_CRASHED, "a crashed source starts without a majority") \
    X(START_OPEN, "a server that gets no answer starts as configured") \
    X(REOPEN_IN_CHANGE, "a source is reopened during a source change") \
    X(REJOIN_DEPOSED, "an old source rejoins while its commits wait") \
    X(RESUME, "an abandoned source change is never resumed") \
    X(WATCHDOG, "the watchdog never acts") \
    X(HAND_OVER, "a leader that cannot restore writes keeps the leadership") \
    X(DEADLINE, "a source change waits for a candidate that makes no progress") \
    X(LEASE, "the lease of a job never expires") \
    X(RENEWAL, "a failover begins on old evidence") \
    X(RESERVE, "any client may take the connections that the cluster needs") \
    X(VOTE_NO_SYNC, "term and vote are written without being synced") \
    X(VOTE_FIRST, "messages leave before term and vote are stored") \
    X(WAL_NO_SYNC, "log writes are not synced") \
    X(ACK_AT_PROPOSAL, "a proposal succeeds when it is made") \
    X(SERVE_TAIL, "what is stored but not committed is applied") \
    X(NOOP_CUT, "an unfinished transaction is not cut") \
    X(INCARNATION, "older incarnations of a member are admitted") \
    X(ALONE, "the only voter leads on in its old term after a start") \
    X(COMPACTED, "entries that are committed here are not left out of an append") \
    X(WAKE, "an election waits for its timeout when the leader is dead or silent") \
    X(VOTE_SLOT, "term and vote are written to one slot only") \
    X(LOST, "a member that has less than it acknowledged is admitted") \
    X(FOLLOW_RULE, "a source that lacks something is followed") \
    X(ERRANT_HERE, "a replica counts as errant if it has something that only this node lacks") \
    X(CHANGE_SNAPSHOT, "a snapshot does not wait for a change of members") \
    X(BOUND, "bytes on their way to a member are not bounded") \
    X(MEMORY, "what the members had before the last start does not count") \
    X(REMOVED, "a member that is told that it was removed does not remember it") \
    X(PRE_VOTE, "a node whose pre-vote is refused for its old term does not learn the newer one") \
    X(CHANGE_FIRST, "a change of members is sent before the leader has it on disk") \
    X(REPLACED, \
      "a replaced data directory is admitted while a change of members is not committed") \
    X(VOTE_VERSION, "a late pre-vote may count as a vote") \
    X(CHANGE_ALONE, "a change of members may be anywhere in a message") \
    X(CHANGE_OPEN, "a change of members does not prove that the last one is committed") \
    X(OFFER_KEPT, "a leader drops the manifest and the log that it has offered") \
    X(OFFER_AGAIN, "a leader whose snapshot is being fetched hears no refusal") \
    X(OWN_DISK, "entries are applied that are not on the own disk") \
    X(ELECTION_PAUSE, "the retries of an election come after a fixed pause") \
    X(TRANSFER_DISK, "a leader transfer waits for the leader's own disk") \
    X(RESEND, "entries that are on their way are sent again") \
    X(HOLD, "a node that was handed the lead may give it away again at once") \
    X(COMMIT_BACK, "a short message takes the commit index back") \
    X(LOOK_BEFORE, "another source begins where the heads of its files say") \
    X(ERA_CLOSED, "an era takes more transactions after it was closed") \
    X(PREDECESSOR, "a replaced member takes the role that its old data directory has in the log") \
    X(END_MARKER, "the end marker is no evidence of lost entries") \
    X(BINLOG_EVIDENCE, "binlog files that are ahead of the log are no evidence of lost entries") \
    X(CLEAN_STOP, "a clean shutdown does not record where the log ends") \
    X(STAMPS, "a damaged last write counts as torn") \
    X(TORN_WRITE, "a torn last write counts as damage") \
    X(FLOOR, "a node that has lost entries votes by the log that is left") \
    X(FLOOR_STORED, "a restart forgets that entries were lost") \
    X(FLOOR_LEADER, "a node that has lost entries does not trust its last leader") \
    X(KEEP_MATCH, "libraft hears a refusal of an entry that the member has acknowledged") \
    X(FLOOR_TERM, "a node that has lost entries follows its leader in the old term") \
    X(BEST_LOG, "the best log does not win although all voters take part") \
    X(ALL_VOTERS, "the best log wins although a voter is missing") \
    X(SALVAGE, "commits that the cluster lacks are not kept") \
    X(DIVERGED, "a node whose checkpoint has commits that the cluster lacks continues") \
    X(SNAPSHOT_COPY, "the second copy of the snapshot is not used") \
    X(SCRUB_LOG, "the log is not scrubbed") \
    X(SCRUB_FILES, "binlog files are not scrubbed")

enum mutation {
    MUTATION_NONE,
#define MUTATION_ENUM(name, text) MUTATION_##name,
    MUTATIONS(MUTATION_ENUM)
#undef MUTATION_ENUM
};

#ifdef HOLDFAST_MUTATIONS
/* A test program sets it before anything else. */
extern enum mutation mutation;
#define MUTATED(name) (mutation == MUTATION_##name)

/* Returns MUTATION_NONE for an unknown name. */
static inline enum mutation mutation_named(const char *name)
{
#define MUTATION_NAMED(id, text) !strcmp(name, #id) ? MUTATION_##id:
    return MUTATIONS(MUTATION_NAMED) MUTATION_NONE;
#undef MUTATION_NAMED
}
#else
#define MUTATED(name) 0
#endif

#endif
