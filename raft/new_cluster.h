/* new_cluster.h: a node becomes a new cluster, alone, after its old cluster has lost a majority of
 * the voters permanently.
 *
 * The node must not be running. Everything that it has is kept; what only the other nodes had is
 * lost. The new cluster has a different name, so that nodes of the old one are refused if they come
 * back. It also presents a different identity to the source.
 *
 * The decision is stored in one file, which is replaced as a whole (raft/peers/formation.h, ALONE).
 * Before that the node belongs to the old cluster, after it to the new one, whatever happens. Then
 * recover_finish writes to the log what follows from the decision: a configuration with this node
 * alone, with a new incarnation. If the process crashes before that, the next start does it.
 *
 * Owner: node/offline/force_new_cluster.c, and raft/cluster.c for recover_finish. All calls block.
 * They are made on the loop env before it runs. */
#ifndef HOLDFAST_RAFT_NEW_CLUSTER_H
#define HOLDFAST_RAFT_NEW_CLUSTER_H

#include "raft/core/configuration.h"
#include "raft/core/io.h"
#include "raft/peers/formation.h"
#include "raft/state/state.h"

struct recover {
    struct env *loop;
    struct rio *rio;
    struct formation formation;
    struct state *state; /* the replicated state after applying all entries of the log */
    struct raft_configuration configuration; /* the last configuration in the log */
    uint64_t last_index, last_term;          /* index and term of the last entry of the log */
};

/* Reads the data directory of node `id`. A torn tail is cut, as at each start. E_INVALID: this node
 * cannot become a cluster, and em says why; `r` can be read, and has to be closed. After any other
 * failure there is nothing to close. */
[[nodiscard]] int recover_open(struct env *loop, const char *data_dir, uint64_t id,
                               uint64_t incarnation, struct recover *r, struct errmsg *em);
void recover_close(struct recover *r);

/* Decides durably that this node is a new cluster, and calls recover_finish. r->formation has the
 * new cluster's name then. A disk error ends the process. */
[[nodiscard]] int recover_force(struct recover *r, struct errmsg *em);

/* If recover_force has decided it, writes what is still missing in the log. Otherwise does
 * nothing. */
[[nodiscard]] int recover_finish(struct rio *rio, struct formation *f, struct errmsg *em);

#endif
