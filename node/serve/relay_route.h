/* relay_route.h: decides who answers a statement of an account with the relay (relay.h).
 *
 * Only statements that begin like a read are relayed. A reader's database account usually has
 * RELOAD, which also allows RESET REPLICA and statements that are written to the server's binlog.
 * Pure functions. */
#ifndef HOLDFAST_NODE_SERVE_RELAY_ROUTE_H
#define HOLDFAST_NODE_SERVE_RELAY_ROUTE_H

#include <stddef.h>

enum relay_route {
    ROUTE_NODE,    /* it concerns the binlog or the cluster, or it is unknown */
    ROUTE_REFUSED, /* it could change a server */
    ROUTE_SESSION, /* it reads no table; the node answers if there is no server */
    ROUTE_SCHEMA,  /* it reads definitions */
    ROUTE_ROWS,    /* it reads rows, or begins a transaction */
    ROUTE_LOCK,
    ROUTE_UNLOCK
};

enum relay_route relay_route_of(const char *text, size_t n);

#endif
