/* node_addresses.h: the addresses at which replicas reach the nodes, and the choice of a node for a
 * replica.
 */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_NODE_ADDRESSES_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_NODE_ADDRESSES_H

#include "tools/common/procedure/server.h"

constexpr int NODES_MAX = 48; /* members, and former addresses */

struct node_place {
    char name[SERVER_NAME_SIZE]; /* host:port */
    struct env_addr addr;
    uint64_t id;
    enum member_status status;
    bool serves;     /* it is reachable, has the binlog files, and is not being removed */
    bool disk_hangs; /* it answers, but has nothing new for its replicas */
    uint64_t applied;
};

struct nodes {
    struct node_place all[NODES_MAX]; /* only those that the server can reach; members first */
    size_t n;
    bool self_leads;         /* the node of this run is the leader */
    uint64_t newest_applied; /* the highest log index that any node reports */
};

bool nodes_read(struct run *r, const struct server *s, struct nodes *nodes);
/* The same, if r->rows has the answer to SHOW CLUSTER NODES already. */
bool nodes_take(struct run *r, const struct server *s, struct nodes *nodes);
/* Finds the node at a replica's Source_Host and Source_Port, even under another name. */
const struct node_place *nodes_find(const struct nodes *nodes, const char *host_and_port);
/* The same, only by the address that the node advertises. */
const struct node_place *nodes_find_exact(const struct nodes *nodes, const char *host_and_port);

/* Reads the nodes, and chooses one for this server. That node has applied all that this run has
 * changed, such as the server's new account. False: there is none, and *chosen is unchanged; the
 * run does not fail for that. If r->servers was read, the servers are spread over the nodes. */
bool nodes_choose(struct run *r, const struct server *s, struct nodes *nodes,
                  struct env_addr *chosen);

#endif
