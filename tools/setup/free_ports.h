/* free_ports.h: chooses ports for a new node and for holdfast-watch.
 *
 * A port is free if no process listens there, no file in the directory of configurations names it,
 * no other `holdfast` has just chosen it, and the kernel does not give it to outgoing connections.
 * The functions return an enum outcome, and have reported a failure. */
#ifndef HOLDFAST_TOOLS_SETUP_FREE_PORTS_H
#define HOLDFAST_TOOLS_SETUP_FREE_PORTS_H

#include "protocol/base/env.h"

/* Sets addr->port to the first free port from addr->port on. With `exactly`, only that one will do,
 * and it may be one of the kernel's. The port stays reserved until this process ends. `except` is
 * the path of a file whose ports do not count. */
[[nodiscard]] int free_ports_choose(const char *dir, const char *except, struct env_addr *addr,
                                    bool exactly);

#endif
