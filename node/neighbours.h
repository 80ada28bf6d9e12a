/* neighbours.h: counts the other nodes that keep their data on this node's disk, for its budget
 * (node/retention/disk_budget.h). They are those whose configuration is beside this node's.
 */
#ifndef HOLDFAST_NODE_NEIGHBOURS_H
#define HOLDFAST_NODE_NEIGHBOURS_H

#include "node/admin/control.h"

/* The number of workers for this machine's cores and nodes. It reads files, so call it at startup.
 */
unsigned neighbours_default_workers(const char *config_path);

/* Keeps control->disk_neighbours up to date. Both are called on the loop. */
void neighbours_begin(struct control *control, const char *config_path);
void neighbours_stop(void);

#endif
