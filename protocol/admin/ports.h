/* ports.h: the TCP ports that a node uses unless its configuration names others. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_PORTS_H
#define HOLDFAST_PROTOCOL_ADMIN_PORTS_H

enum { PORT_CLIENTS = 3307, PORT_MEMBERS = 4307, PORT_HTTP = 8307 };

#endif
