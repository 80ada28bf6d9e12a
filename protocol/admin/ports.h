/* ports.h: the TCP ports that a node uses unless its configuration names others, and a limit of its
 * health checks. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_PORTS_H
#define HOLDFAST_PROTOCOL_ADMIN_PORTS_H

#include "protocol/admin/limits.h"

constexpr int PORT_CLIENTS = 3307;
constexpr int PORT_MEMBERS = 4307;
constexpr int PORT_HTTP = 8307;
/* With the setting https, a node answers at its port for clients plus this. */
constexpr int PORT_HTTPS_OFFSET = 6000;
#endif
