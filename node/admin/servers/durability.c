/* durability.c: collects the facts by which the leader lets the source commit without syncs. */
#include "node/admin/servers/durability.h"

#include "raft/state/servers.h"

#include <string.h>

bool durability_may_relax(const struct control *control, uint32_t server_id)
{
    const struct state *state = cluster_state(control->cluster);
    return !strcmp(setting_text(state, SETTING_ID_durability), "cluster") &&
           state_mode(state) == MODE_MANAGED && servers_role(state, server_id) == SERVER_SOURCE;
}
