/* floor.h: decides whom a node may help to elect after its log has lost entries. Pure functions.
 *
 * Raft is safe because a voter refuses a candidate whose log is behind its own. A node with a
 * damaged log therefore has to vote as if it still had the lost entries. The *floor* is the
 * position that its log may have reached. It is stored with term and vote (vote.h) until the log
 * reaches it again. docs/internals/raft.md explains why. */
#ifndef HOLDFAST_RAFT_FLOOR_H
#define HOLDFAST_RAFT_FLOOR_H

#include <stddef.h>
#include <stdint.h>

struct log_position { /* of the last entry of a log */
    uint64_t term, index;
};

struct floor {
    uint64_t term;           /* the node's term when it found the loss; 0: there is no floor */
    uint64_t leader;         /* the leader of that term; 0: unknown */
    struct log_position end; /* if the end is unknown: `term`, and the index UINT64_MAX */
    bool members_lost;       /* a change of members is among the lost entries */
};

/* Members report this to each other, so the numbers must not change. */
enum log_health : uint8_t {
    LOG_INTACT,
    LOG_REWRITING, /* a file is damaged, but no entry is lost; the next snapshot replaces the file
                    */
    LOG_SHORT,     /* the log has lost entries, and the node has a floor */
    LOG_BEST_WINS, /* the same, but the node supports the best log of all voters */
    LOG_LOSS_ACCEPTED /* an operator has removed the floor, and no leader has committed since */
};

struct voter_log {
    uint64_t id;
    struct log_position end; /* term 0: the voter has not taken part in this election */
};

enum floor_verdict {
    FLOOR_REFUSES,
    FLOOR_SAFE,    /* the candidate has every committed entry that this node has lost */
    FLOOR_BEST_LOG /* that is not certain, but no voter has a better log */
};

bool log_position_before(struct log_position a, struct log_position b);

/* The floor of a node that finds the loss `found` while it still has the floor `old`. */
struct floor floor_raise(struct floor old, struct floor found);

/* May node `self` vote for the candidate, which may be the node itself? `voters` lists all voters.
 */
enum floor_verdict floor_judge(const struct floor *floor, uint64_t self, struct voter_log candidate,
                               const struct voter_log *voters, size_t n);

#endif
