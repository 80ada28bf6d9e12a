/* node_id.h: the range from which each node draws the server_id that its replicas see. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_NODE_ID_H
#define HOLDFAST_PROTOCOL_ADMIN_NODE_ID_H

constexpr int NODE_SERVER_ID_FIRST = 0x10000000;
constexpr int NODE_SERVER_IDS = 0x60000000;

#endif
