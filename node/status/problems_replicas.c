/* problems_replicas.c: finds the replicas that do not get or apply the source's transactions. See
 * problems.h. The facts are those of this node's roster (roster.h). */
#include "node/failover/durability.h"
#include "node/replicas/roster.h"
#include "node/status/problems.h"

#include <inttypes.h>

/* clang-format off */
#define MSG_STOPPED_ON_PURPOSE \
    "An operator may have stopped it intentionally, to save data from a mistake such as a DROP. Check that first: once it runs again, it applies the mistake too"
/* clang-format on */

constexpr int NAMED_MAX = 10; /* replicas that one problem names */
constexpr int NAMES_SIZE = 8192;

/* Without a failover account the nodes cannot log in to a replica. They only see that it is gone.
 */
static void find_absent_replica(const struct control *control, const struct record_server *s,
                                struct problem_list *list)
{
    constexpr struct duration ABSENT_TIME = SECONDS(10);
    const struct state *state = cluster_state(control->cluster);
    struct duration duration = duration_whole_s(roster_absent_for(control, s->server_id));
    if (time_ge(duration, ABSENT_TIME) && state_mode(state) != MODE_COPY &&
        !servers_account(state)) {
        struct problem *p = problem_add(list, PROBLEM_replica_stopped, s->address,
                                        "%s has not been connected to any node for %" PRIu64 " s",
                                        s->address, duration_s(duration));
        if (problems_rejoin_must_wait(control)) {
            p->action = "Start the server if it is down. " PROBLEMS_AWAIT_SOURCE;
        } else {
            problem_advise(
                p,
                "Start the server if it is down. Unless its replication was stopped or moved intentionally, repair and restart it",
                "holdfast replica rejoin %s --db-user USER", s->address);
        }
    }
}

static void find_stopped_replicas(const struct control *control, struct problem_list *list)
{
    static const char *const what[REPLICATION_STATES] = {
        [REPLICATION_APPLIER_STOPPED] = "its applier (SQL thread) has stopped",
        [REPLICATION_RECEIVER_STOPPED] = "its receiver (I/O thread) has stopped",
        [REPLICATION_DISCONNECTED] = "it cannot connect"};
    const struct record_server *s;
    for (size_t at = 0; (s = roster_next_replica(control, &at));) {
        const struct sighting *seen = roster_sighting(control, s->server_id);
        if (seen->state == REPLICATION_UNKNOWN) {
            find_absent_replica(control, s, list);
        } else if (seen->state == REPLICATION_UNREACHABLE) {
            struct problem *p = problem_add(list, PROBLEM_replica_stopped, s->address,
                                            "%s is unreachable%s%s", s->address,
                                            seen->error[0] ? ": " : "", seen->error);
            p->detail = DETAIL_UNREACHABLE;
            problem_advise(
                p, "Start the server, or check the network to it. Only if it is permanently gone",
                "holdfast replica remove %s", s->address);
        } else if (what[seen->state]) {
            /* Without an error, an operator has stopped it. On a delayed replica an error may be
             * older than such a stop. */
            bool may_be_wanted = seen->state != REPLICATION_DISCONNECTED &&
                                 (seen->delay || !seen->error[0]);
            struct problem *p = problem_add(
                list, PROBLEM_replica_stopped, s->address, "%s is not replicating: %s%s%s",
                s->address, what[seen->state], seen->error[0] ? ": " : "", seen->error);
            if (seen->state == REPLICATION_DISCONNECTED) {
                p->detail = DETAIL_DISCONNECTED;
            } else if (seen->state == REPLICATION_APPLIER_STOPPED && seen->error[0]) {
                p->detail = DETAIL_APPLIER_ERROR;
            }
            p->action =
                may_be_wanted
                    ? MSG_STOPPED_ON_PURPOSE
                    : "Its data is becoming stale. Read SHOW REPLICA STATUS there, remove the cause, and run START REPLICA";
        }
    }
}

static void find_stranded_replicas(const struct control *control, uint64_t node,
                                   struct problem_list *list)
{
    const struct table *connections = roster_table(control);
    LOCAL_BUF(names, NAMES_SIZE);
    LOCAL_BUF(addresses, NAMES_SIZE);
    size_t n = 0;
    for (size_t row = 0; row < roster_connections(control); row++) {
        if (!connection_is(connections, row, REPLICA_IS_STRANDED) ||
            connection_number(connections, row, AT_LOCAL_REPLICA_Node) != node ||
            n++ >= NAMED_MAX) {
            continue;
        }
        struct record_server known =
            servers_get(cluster_state(control->cluster),
                        (uint32_t)connection_number(connections, row, AT_LOCAL_REPLICA_Server_id));
        char host[MEMBER_ADDRESS_SIZE];
        connection_host(connections, row, host);
        buf_printf(&names, "%s%s", n > 1 ? ", " : "", known.address[0] ? known.address : host);
        if (!known.address[0]) {
            buf_printf(&names, " (server_id %" PRIu32 ")", known.server_id);
        }
        buf_printf(&addresses, "%s%s", known.address[0] ? " " : "", known.address);
    }
    if (n > NAMED_MAX) {
        buf_printf(&names, " and %zu more", n - NAMED_MAX);
    }
    if (n) {
        problem_advise(
            problem_add(list, PROBLEM_replica_stranded, problem_node(node).text,
                        "node %" PRIu64 " is gone, and %s nothing: %s", node,
                        n == 1 ? "its replica gets" : "its replicas get", buf_cstr(&names)),
            "Start that node, or point each replica at another one. For a database server, this "
            "command does it",
            "holdfast replica move%s --db-user USER",
            addresses.len ? buf_cstr(&addresses) : " HOST");
    }
}

/* Is this the first stranded replica of its node? */
static bool is_first_stranded(const struct table *connections, size_t row)
{
    uint64_t node = connection_number(connections, row, AT_LOCAL_REPLICA_Node);
    for (size_t i = 0; i <= row; i++) {
        if (connection_is(connections, i, REPLICA_IS_STRANDED) &&
            connection_number(connections, i, AT_LOCAL_REPLICA_Node) == node) {
            return i == row;
        }
    }
    return false;
}

void problems_find_of_replicas(const struct control *control, struct problem_list *list)
{
    const struct table *connections = roster_table(control);
    /* A source change stops and starts replication by itself. */
    if (!source_change_unfinished(cluster_state(control->cluster))) {
        find_stopped_replicas(control, list);
    }
    for (size_t row = 0; row < roster_connections(control); row++) {
        if (connection_is(connections, row, REPLICA_IS_STRANDED) &&
            is_first_stranded(connections, row)) {
            find_stranded_replicas(
                control, connection_number(connections, row, AT_LOCAL_REPLICA_Node), list);
        }
    }
}
