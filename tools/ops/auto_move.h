/* auto_move.h: keeps one known replica below a node that lives. */
#ifndef HOLDFAST_TOOLS_OPS_AUTO_MOVE_H
#define HOLDFAST_TOOLS_OPS_AUTO_MOVE_H

#include "tools/ops/nodes.h"

/* Moves the replica if its node is gone, and brings its list of sources up to date. It does nothing
 * unless the node of this run leads. Needs server_look and run_read_status_and_gtids. */
void auto_move_if_needed(struct run *r, struct server *s, struct nodes *nodes);

#endif
