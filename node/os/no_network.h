/* no_network.h: a network that has only a loopback interface, for some children of this process.
 *
 * These children can reach each other, but no other port or abstract socket of this machine, and no
 * other machine. They do not see the machine's System V shared memory either. */
#ifndef HOLDFAST_NODE_OS_NO_NETWORK_H
#define HOLDFAST_NODE_OS_NO_NETWORK_H

#include "protocol/base/err.h"

/* Creates that network at the first call. Returns false if the kernel does not allow it. */
[[nodiscard]] bool no_network_make(void);
/* For process.c, before a child changes its user or closes its descriptors. Does nothing unless
 * no_network_make has succeeded. */
[[nodiscard]] int no_network_enter(struct errmsg *em);

#endif
