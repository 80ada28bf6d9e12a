/* durability.h: the cluster's side of durability=cluster. The gate's is tools/gate/relax.h. */
#ifndef HOLDFAST_NODE_ADMIN_SERVERS_DURABILITY_H
#define HOLDFAST_NODE_ADMIN_SERVERS_DURABILITY_H

#include "node/admin/handler.h"

/* May this server commit without its own syncs now? Its guard asks twice a second. */
bool durability_may_relax(const struct control *control, uint32_t server_id);

#endif
