/* durability.h: the cluster's side of durability=cluster. The gate's is tools/ha/gate/relax.h. */
#ifndef HOLDFAST_NODE_FAILOVER_DURABILITY_H
#define HOLDFAST_NODE_FAILOVER_DURABILITY_H

#include "protocol/base/time.h"
#include "protocol/policy/durability.h"

struct control;

struct durability_report {
    enum sync_state state; /* of the source */
    /* when it was last not relaxed against the decision */
    struct instant obeyed_at;
    const char *way_back; /* "recovery" or "rebuild"; "" with durability=server */
    char reason[700]; /* why the source has to sync despite durability=cluster, or is still relaxed
                       */
};

void durability_tend(struct control *control); /* several times a second, on every node */
/* May this server commit without its own syncs now? Its guard asks twice a second. */
bool durability_may_relax(const struct control *control, uint32_t server_id);
struct durability_report durability_get_report(const struct control *control);
bool durability_recovers_from_log(const struct control *control);
/* Returns why durability=cluster cannot be set, with the remedy; NULL: it can. */
const char *durability_refusal(struct control *control);

#endif
