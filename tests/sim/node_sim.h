/* node_sim.h: the production node (node/daemon.h) on a simulated host, and checks of its disk.
 *
 * Owner: the test; it outlives the processes that run the node. The node listens for clients on
 * "<host>:3307" and on NODE_SIM_SOCKET. If it does not start, the run fails, unless
 * node_sim_may_fail allows that. */
#ifndef HOLDFAST_SIM_NODE_SIM_H
#define HOLDFAST_SIM_NODE_SIM_H

#include "tests/sim/env_sim.h"
#include "tests/sim/history.h"

struct node_sim;

#define NODE_SIM_SOCKET "/run/holdfast.sock"

constexpr int NODE_SIM_PORT = 3307;

struct node_sim *node_sim_new(struct sim_host *host, uint64_t id, uint64_t snapshot_bytes);
void node_sim_free(struct node_sim *node); /* call it after sim_free */
void node_sim_start(struct node_sim *node);
/* may: from now on the node may fail to start, because its disk is bad. sim_last_words has its
 * message. */
void node_sim_may_fail(struct node_sim *node, bool may);

/* Do the node's binlog files equal the source's? whole: all files from the node's oldest one on
 * must be complete. Otherwise files may be shorter or missing. False: `em` says where they
 * differ. */
bool node_sim_same_files(struct node_sim *node, const struct history *truth, bool whole,
                         struct errmsg *em);
/* Does the same for a later era, which begins with the source's file number `from` (counted from
 * 0). */
bool node_sim_same_era(struct node_sim *node, unsigned era, const struct history *truth,
                       size_t from, bool whole, struct errmsg *em);

/* Returns the first file in the node's list of names (.index), as an index in the source's history.
 * 0: there is no list yet. */
size_t sim_oldest_file(struct sim_host *host, const struct history *truth);
/* Has the node deleted everything of the files before its oldest one? False: `em` says what is
 * left. */
bool sim_purged_are_gone(struct sim_host *host, const struct history *truth, struct errmsg *em);

#endif
