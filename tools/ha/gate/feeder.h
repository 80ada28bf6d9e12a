/* feeder.h: the part of the guard that is on the path of each commit. It receives the cluster's
 * positions and orders (protocol/admin/feed.h), and writes them into the barrier's page. */
#ifndef HOLDFAST_TOOLS_HA_GATE_FEEDER_H
#define HOLDFAST_TOOLS_HA_GATE_FEEDER_H

#include "tools/server/host/local_server.h"

/* Runs until the server has ended, and then leaves threads behind, so it needs a process of its
 * own. It raises *pulse several times a second. */
void feeder_run(struct run *r, const struct local_server *s, const struct local_process *server,
                _Atomic unsigned *pulse);

#endif
