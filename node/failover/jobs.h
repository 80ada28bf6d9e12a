/* jobs.h: runs the programs with which the leader checks and changes the database servers.
 * main.c calls these functions on the loop. */
#ifndef HOLDFAST_NODE_FAILOVER_JOBS_H
#define HOLDFAST_NODE_FAILOVER_JOBS_H

#include "node/admin/control.h"

struct jobs;

/* `config` must exist until jobs_stop. */
struct jobs *jobs_begin(struct env *loop, const struct config *config, struct control *control);
void jobs_stop(struct jobs *jobs); /* frees it; call it before daemon_stop */

#endif
