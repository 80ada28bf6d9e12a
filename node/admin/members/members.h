/* members.h: what the services need to know about the members. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_ADMIN_MEMBERS_MEMBERS_H
#define HOLDFAST_NODE_ADMIN_MEMBERS_MEMBERS_H

#include "node/admin/control.h"
#include "protocol/admin/states.h"

/* ---- sql_nodes.c: the addresses at which replicas reach the nodes ---- */

/* "": this node does not listen on the network. For the others, see serve_address_of. */
void nodes_own_address(const struct control *control, char address[MEMBER_ADDRESS_SIZE]);
/* A word that changes when the member is replaced or moves, and so needs a new entry in a proxy. */
struct node_key {
    char text[MEMBER_ADDRESS_SIZE + 24];
};
struct node_key nodes_key(const struct cluster_member_info *m);
struct node_key nodes_own_key(const struct control *control);
/* Finds where this node's own holdfast-watch has to listen. */
enum node_http { NODE_NO_HTTP, NODE_HTTP, NODE_HTTPS };
enum node_http nodes_find_http(const struct control *control, struct env_addr *addr);
enum member_status nodes_status(const struct cluster_member_info *m);

#endif
