/* move_replica.h: keeps one known replica below a node that lives. */
#ifndef HOLDFAST_TOOLS_OPS_MOVE_REPLICA_H
#define HOLDFAST_TOOLS_OPS_MOVE_REPLICA_H

#include "tools/ops/nodes.h"

/* Moves the replica if its node is gone, and brings its list of sources up to date. It does nothing
 * unless the node of this run leads. Needs server_look and run_look_at_status. */
void move_replica_if_needed(struct run *r, struct server *s, struct nodes *nodes);

#endif
