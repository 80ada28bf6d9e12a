/* direct_replicas.h: the replicas that are connected to the source itself, and the offer of
 * `source protect` to move them. */
#ifndef HOLDFAST_TOOLS_HA_SOURCE_DIRECT_REPLICAS_H
#define HOLDFAST_TOOLS_HA_SOURCE_DIRECT_REPLICAS_H

#include "tools/common/procedure/server.h"

struct direct_replicas {
    char addresses[SERVERS_MAX][SERVER_NAME_SIZE];
    size_t n;
    bool no_account; /* the operator has declined the failover account; set by the caller */
};

/* Lists them, and moves them if an operator at a terminal agrees. *left: those that were not moved.
 * `cluster_user`: the cluster's own account on the source. Never fails the run. */
void direct_replicas_offer_move(struct run *r, struct server *source, const char *cluster_user,
                                struct direct_replicas *left);
/* Appends the command that moves them. */
void direct_replicas_put_command(const struct run *r, const struct direct_replicas *list,
                                 struct buf *command);

#endif
