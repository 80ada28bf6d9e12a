/* auto_move.h: keeps one known replica attached to a live node. */
#ifndef HOLDFAST_TOOLS_HA_REPLICA_AUTO_MOVE_H
#define HOLDFAST_TOOLS_HA_REPLICA_AUTO_MOVE_H

#include "tools/common/procedure/node_addresses.h"
#include "tools/ha/replica/shared_answer.h"

/* The state between two calls. Zero it for each new connection to the server. The times are those
 * of clock_seconds. */
struct auto_move {
    double unseen_since; /* its node has not known its connection since then; 0: it does */
    uint64_t read_position;
    double next_repair_at;
    unsigned reconnects, repairs; /* attempts in a row */
    char repair_error[300];       /* why the last repair has failed or was refused */
};

/* Repairs the replica's channel, and moves the replica if its node is gone. It does nothing unless
 * the node of this run leads. Needs server_look and run_read_status_and_gtids. `readers` is for
 * SHOW CLUSTER REPLICAS. */
void auto_move_if_needed(struct run *r, struct server *s, struct nodes *nodes, struct auto_move *m,
                         struct shared_answer *readers);

#endif
