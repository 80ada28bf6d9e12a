/* feeder.h: the part of the guard that is on the path of each commit. It receives the cluster's
 * positions and orders (protocol/admin/feed.h), and writes them into the barrier's page. */
#ifndef HOLDFAST_TOOLS_HA_GATE_FEEDER_H
#define HOLDFAST_TOOLS_HA_GATE_FEEDER_H

#include "tools/ha/gate/volumes.h"
#include "tools/server/host/local_server.h"
#include "tools/server/host/node_list.h"

/* For RES_OPTIONS. The timeout of a connect does not cover the lookup of a host name. By default
 * that takes ten seconds for each silent name server. */
#define QUICK_LOOKUP "timeout:1 attempts:1"

/* The processes of the guard share this memory. */
struct guard_memory {
    _Atomic unsigned pulse; /* the feeder raises it several times a second */
    /* The watcher's list of nodes, until it has found that list in the file; then "". The version
     * is odd while the list changes. */
    _Atomic unsigned version;
    char nodes[NODE_LIST_MAX + 1];
    struct volume_memory volumes;
};

void feeder_offer_nodes(struct guard_memory *memory, const char *list);
/* Runs until the server has ended, and then leaves threads behind, so it needs a process of its
 * own. */
void feeder_run(struct run *r, const struct local_server *s, const struct local_process *server,
                struct guard_memory *memory);

#endif
