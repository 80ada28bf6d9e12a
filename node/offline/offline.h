/* offline.h: the options of holdfastd that do not start a node. They check the configuration, print
 * a file, or turn what is left of a lost cluster into a new one. These functions block. */
#ifndef HOLDFAST_NODE_OFFLINE_OFFLINE_H
#define HOLDFAST_NODE_OFFLINE_OFFLINE_H

#include "node/admin/config.h"

/* Prints why holdfastd does not start, or why it has changed nothing. Returns the exit status for
 * main(). */
int report_refusal(const char *text);

const char *role_text(int role); /* the name of libraft's RAFT_VOTER, ... */

/* check_config.c: would a node start with this configuration? */
[[nodiscard]] int check_config(struct env *env, const struct config *config, struct errmsg *em);

/* inspect.c: --inspect FILE (holdfast debug): prints a file of the data directory as text. The node
 * may be running. Returns an exit status. */
[[nodiscard]] int inspect_file(const char *path);

/* force_new_cluster.c: --force-new-cluster: makes the node of a data directory a new cluster of its
 * own (raft/new_cluster.h). The node must be stopped. Shows what it has and what may be lost, and
 * asks for confirmation unless `yes` is set. Returns an exit status. */
[[nodiscard]] int recover_data_dir(const char *dir, bool yes);

/* seed.c: --seed: prepares the data directory that `holdfast restore --from` has made, and sets
 * config->first_state. The node is started afterwards. */
[[nodiscard]] int seed_data_dir(struct env *env, struct config *config, struct errmsg *em);

#endif
