/* workaround.h: sits between libraft and the network, and changes or holds back messages where
 * libraft alone would do harm (docs/internals/raft.md has the reasons).
 *
 * - Own disk: nothing is applied before it is on this node's disk. A follower's libraft is not told
 *   of any commit beyond that. A leader's libraft hears what the other members have stored only as
 *   far as its own disk has it too.
 * - Pre-votes: a node that is refused a pre-vote because its term is old learns the newer term.
 * - Membership changes: a change leaves the leader only when it is on the leader's disk, and as the
 *   first entry of its message. A follower that gets a change knows that the one before it is
 *   committed.
 * - Committed entries: entries that are already committed here are left out of a leader's message.
 *   libraft would compare them with a log that may be compacted.
 * - Commit index: a short message never lowers libraft's commit index.
 * - Match index: a refusal never takes the leader back behind what a member has acknowledged.
 * - Fetch: while the files of a leader's snapshot are being fetched, that leader receives
 *   keepalives instead of most refusals. A refusal makes it offer another snapshot.
 *
 * Owner: raft/core/io.c; loop env. */
#ifndef HOLDFAST_RAFT_WORKAROUND_H
#define HOLDFAST_RAFT_WORKAROUND_H

#include "raft/core/core.h"

#include <stdint.h>

constexpr int WORKAROUND_PEERS = 16;
constexpr int WORKAROUND_ADDRESS = 320;

struct workaround_held {
    uint64_t id; /* id of the member whose answer is held back; 0: this struct is unused */
    char address[WORKAROUND_ADDRESS];
    struct raft_append_entries_result result;
};

struct workaround {
    struct core *core;
    /* Returns the term of entry `index`. Pass the field `log` as the first argument. */
    uint64_t (*term_at)(const void *log, uint64_t index);
    const void *log;
    struct workaround_held held[WORKAROUND_PEERS];
    /* The leader whose snapshot this node is fetching, and the leader's term. 0: it fetches none.
     */
    uint64_t fetch_leader, fetch_term;
    /* when a refusal of an append was last passed on to fetch_leader; libraft's clock, in ms */
    uint64_t refused_at;
};

/* Changes a message from another member before libraft gets it. */
void workaround_receive(struct workaround *g, struct raft_message *m);
/* Changes a message of libraft before it is sent: an answer may be changed, an append may be cut
 * short. */
void workaround_send(struct workaround *g, struct raft_message *m);

/* On the leader, another member's answer to an append is held while that member has more on its
 * disk than this node. Fills in a held answer that may be given to libraft now; false: there is
 * none. m->server_address is valid until the next call. */
[[nodiscard]] bool workaround_release(struct workaround *g, struct raft_message *m);

#endif
