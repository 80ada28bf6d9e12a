/* drain.h: what the nodes and `holdfast drain` agree on. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_DRAIN_H
#define HOLDFAST_PROTOCOL_ADMIN_DRAIN_H

/* A machine is drained while this file is beside the configuration files of its nodes. */
#define DRAIN_FILE "drained"

#endif
