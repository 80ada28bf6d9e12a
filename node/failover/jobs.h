/* jobs.h: runs the programs with which the leader checks and changes the database servers.
 * main.c calls these functions on the loop. */
#ifndef HOLDFAST_NODE_FAILOVER_JOBS_H
#define HOLDFAST_NODE_FAILOVER_JOBS_H

#include "node/admin/control.h"

/* `config` must exist until the process ends. */
void jobs_begin(struct env *loop, const struct config *config, struct control *control);
void jobs_stop(void); /* call it before daemon_stop */

#endif
