/* sql_topology.c: SHOW TOPOLOGY: one row for the source, for each node and for each replica.
 *
 * It contacts no other node, so it answers immediately, even without a leader. The rows come from
 * the replicated state and from the roster (roster.h). NULL means that this node does not know the
 * value. */
#include "node/admin/members/members.h"
#include "node/replicas/handlers.h"
#include "node/replicas/roster.h"
#include "node/replicas/verification.h"
#include "node/serve/serve.h"
#include "node/source/source.h"

#include <stdio.h>

#define NO_CONNECTION SIZE_MAX

struct tree {
    const struct control *control;
    struct cluster_member_info nodes[CLUSTER_MEMBERS_MAX];
    size_t n_nodes;
    struct table *table;
};

static const char *unless_empty(const char *text)
{
    return text[0] ? text : nullptr;
}

/* Fills the columns that only a replica has. */
static void end_row(struct table *table)
{
    TABLE_10(table, nullptr, nullptr, nullptr, nullptr, nullptr, nullptr, nullptr, nullptr, nullptr,
             nullptr);
    TABLE_4(table, nullptr, nullptr, nullptr, nullptr);
}

static void put_source(const struct tree *t)
{
    const struct state *state = cluster_state(t->control->cluster);
    const struct state_era *era = state_era(state);
    uint32_t id = servers_source_id(state);
    struct record_server known = servers_get(state, id);
    struct source_status link;
    source_get_status(t->control->source, &link);
    if (!state->has_source) {
        return;
    }
    bool changing = servers_role(state, id) == SERVER_CHANGING;
    TABLE_ROW(t->table, TOPOLOGY_KIND_NAMES[TOPOLOGY_SOURCE]);
    table_number_if(t->table, id, id);
    TABLE_4(t->table, changing && known.address[0] ? known.address : link.address,
            SERVER_ROLE_NAMES[changing ? SERVER_CHANGING : SERVER_SOURCE], nullptr,
            era && era->origin.server_id == id ? unless_empty(era->origin.version) : nullptr);
    end_row(t->table);
}

static void put_node(const struct tree *t, const struct cluster_member_info *m)
{
    const char *role = m->role == CLUSTER_VOTER     ? "voter"
                       : m->role == CLUSTER_STANDBY ? "standby"
                                                    : "spare";
    TABLE_ROW(t->table, TOPOLOGY_KIND_NAMES[TOPOLOGY_NODE], m->id,
              unless_empty(serve_address_of(t->control->cluster, m)), role,
              MEMBER_STATUS_NAMES[nodes_status(m)], unless_empty(m->version));
    end_row(t->table);
}

/* The node of a replica; 0: none. A sighting is newer than a connection that has ended. */
static uint64_t find_node(const struct tree *t, const struct sighting *seen, size_t row)
{
    const struct table *connections = roster_table(t->control);
    for (size_t i = 0; seen->upstream[0] && i < t->n_nodes; i++) {
        if (!strcmp(seen->upstream, serve_address_of(t->control->cluster, &t->nodes[i]))) {
            return t->nodes[i].id;
        }
    }
    return row != NO_CONNECTION && (!seen->upstream[0] ||
                                    replica_status_is_connected(
                                        table_cell_text(connections, row, AT_LOCAL_REPLICA_State)))
               ? connection_number(connections, row, AT_LOCAL_REPLICA_Node)
               : 0;
}

/* `s` has no address if the server is not known. `row` is its connection. */
static void put_replica(const struct tree *t, const struct record_server *s, size_t row)
{
    const struct table *connections = roster_table(t->control);
    const struct sighting *seen = roster_sighting(t->control, s->address[0] ? s->server_id : 0);
    enum server_role role = servers_role(cluster_state(t->control->cluster), s->server_id);
    uint64_t node = find_node(t, seen, row), version = seen->version ? seen->version : s->version;
    bool has_row = row != NO_CONNECTION;
    char host[MEMBER_ADDRESS_SIZE] = "", release[64] = "";
    if (has_row) {
        connection_host(connections, row, host);
    }
    if (version) {
        snprintf(release, sizeof release, "%u.%u.%u", (unsigned)(version / 10000),
                 (unsigned)(version / 100 % 100), (unsigned)(version % 100));
    }
    role = role == SERVER_REPLACED || role == SERVER_CHANGING ? role : SERVER_REPLICA;
    TABLE_ROW(t->table, TOPOLOGY_KIND_NAMES[TOPOLOGY_REPLICA], s->server_id,
              s->address[0] ? s->address : host, SERVER_ROLE_NAMES[role],
              has_row ? table_cell_text(connections, row, AT_LOCAL_REPLICA_State) : nullptr,
              unless_empty(release));
    table_number_if(t->table, node, node);
    TABLE_4(t->table, unless_empty(seen->upstream), s->address[0] ? "yes" : "no",
            s->candidate ? "yes" : "no", REPLICATION_STATE_NAMES[seen->state]);
    table_number_if(t->table, seen->has_lag, seen->lag);
    table_text(t->table, !seen->has_lag ? nullptr : seen->lag_is_exact ? "yes" : "no");
    table_number_if(t->table, seen->has_lag, seen->delay);
    table_text(t->table, has_row
                             ? table_cell(connections, row, AT_LOCAL_REPLICA_Unsent_bytes, nullptr)
                             : nullptr);
    table_text(t->table, unless_empty(seen->error));
    sql_put_verification(t->table, t->control, s->server_id);
    sql_put_verify_seconds(t->table, t->control, s->server_id);
}

/* Prefers a connection that is alive. */
static size_t find_connection(const struct control *control, uint32_t server_id)
{
    const struct table *connections = roster_table(control);
    size_t found = NO_CONNECTION;
    for (size_t row = 0; row < roster_connections(control); row++) {
        if (connection_number(connections, row, AT_LOCAL_REPLICA_Server_id) == server_id &&
            (found == NO_CONNECTION || connection_is(connections, row, REPLICA_IS_CONNECTED))) {
            found = row;
        }
    }
    return found;
}

void sql_show_topology(struct sql_call *call)
{
    const struct control *control = call->control;
    const struct table *connections = roster_table(control);
    struct tree t = {.control = control, .table = table_for(ANSWER_TOPOLOGY)};
    const struct record_server *s;
    t.n_nodes = cluster_infos(control->cluster, t.nodes, CLUSTER_MEMBERS_MAX);
    put_source(&t);
    for (size_t i = 0; i < t.n_nodes; i++) {
        put_node(&t, &t.nodes[i]);
    }
    for (size_t at = 0; (s = roster_next_replica(control, &at));) {
        put_replica(&t, s, find_connection(control, s->server_id));
    }
    for (size_t row = 0; row < roster_connections(control); row++) {
        struct record_server other =
            servers_get(cluster_state(control->cluster),
                        (uint32_t)connection_number(connections, row, AT_LOCAL_REPLICA_Server_id));
        if (!other.address[0] && !connection_is(connections, row, REPLICA_IS_REFUSED)) {
            put_replica(&t, &other, row);
        }
    }
    reply_rows(call->reply, t.table);
}
