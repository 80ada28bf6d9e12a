/* node_addresses.c: lists the nodes' addresses for replicas, and chooses a node for a replica.
 *
 * The n-th known server gets the n-th node that serves. That needs no count of connections, so two
 * procedures that run at the same time cannot both choose the emptiest node.
 *
 * Failure mode: the chosen node does not keep up, for example because its disk hangs. Then the next
 * one is taken. */
#include "tools/common/procedure/node_addresses.h"

#include "tools/common/procedure/known_servers.h"

#include <stdio.h>
#include <string.h>

constexpr int KEEP_UP_MS = 500; /* for a node to apply the newest entries */
constexpr int POLL_MS = 10;
constexpr int LOOKUP_PAUSE_S = 30; /* after a name has led to no node */

bool nodes_take(struct run *r, const struct server *s, struct nodes *nodes)
{
    *nodes = (struct nodes){.n = 0};
    for (struct row_cursor in = {.rows = &r->rows};
         run_ok(r) && in.row < r->rows.nrows && nodes->n < NODES_MAX; in.row++) {
        struct node_place *node = &nodes->all[nodes->n];
        snprintf(node->name, sizeof node->name, "%s", row_text(&in, NODE_Address));
        node->status = (enum member_status)row_state(&in, NODE_State, MEMBER_STATUS_NAMES,
                                                     MEMBER_STATUSES);
        node->id = row_number(&in, NODE_Id);
        node->serves = row_is_yes(&in, NODE_Serves);
        node->disk_hangs = row_is_yes(&in, NODE_Disk_hangs);
        node->applied = row_number(&in, NODE_Applied);
        nodes->self_leads |= row_is_yes(&in, NODE_Self) && node->status == MEMBER_IS_LEADER;
        if (node->applied > nodes->newest_applied) {
            nodes->newest_applied = node->applied;
        }
        nodes->n += node->name[0] &&
                    !env_addr_parse(node->name, PORT_CLIENTS, &node->addr, nullptr) &&
                    !node->addr.is_path &&
                    (!env_host_is_loopback(node->addr.host) || env_host_is_loopback(s->addr.host));
        if (in.bad) {
            run_fail_version(r, in.bad);
        }
    }
    return run_ok(r);
}

static bool nodes_ask(struct run *r, const struct server *s, const char *how, struct nodes *nodes)
{
    run_sql(r, "SHOW CLUSTER NODES%s", how);
    return nodes_take(r, s, nodes);
}

bool nodes_read(struct run *r, const struct server *s, struct nodes *nodes)
{
    return nodes_ask(r, s, "", nodes);
}

/* SHOW REPLICA STATUS has an IPv6 address without brackets, so both spellings count. */
const struct node_place *nodes_find_exact(const struct nodes *nodes, const char *host_and_port)
{
    for (const struct node_place *node = nodes->all; node < nodes->all + nodes->n; node++) {
        char plain[SERVER_NAME_SIZE];
        snprintf(plain, sizeof plain, "%.255s:%u", node->addr.host, (unsigned)node->addr.port);
        if (!strcmp(host_and_port, plain) || !strcmp(host_and_port, node->name)) {
            return node;
        }
    }
    return nullptr;
}

/* Returns the only node with the same port and IP address. A name for several nodes is a load
 * balancer's. */
static const struct node_place *nodes_resolve(const struct nodes *nodes, const char *host_and_port)
{
    const struct node_place *found = nullptr;
    struct env_addr addr;
    if (env_addr_parse(host_and_port, PORT_CLIENTS, &addr, nullptr) || addr.is_path) {
        return nullptr;
    }
    for (const struct node_place *node = nodes->all; node < nodes->all + nodes->n; node++) {
        if (conn_is_same_endpoint(&addr, &node->addr)) {
            if (found && found->id != node->id) {
                return nullptr;
            }
            found = found ? found : node;
        }
    }
    return found;
}

/* The result of a lookup is kept: `replica watch` asks each second, a name server may be slow, and
 * container platforms drop the name of a dead node. */
const struct node_place *nodes_find(const struct nodes *nodes, const char *host_and_port)
{
    static struct {
        char alias[SERVER_NAME_SIZE], node[SERVER_NAME_SIZE]; /* node "": none was found */
        double at;
    } last;
    const struct node_place *node = nodes_find_exact(nodes, host_and_port);
    if (node) {
        return node;
    }
    if (!strcmp(last.alias, host_and_port) && ((node = nodes_find_exact(nodes, last.node)) ||
                                               clock_seconds() - last.at < LOOKUP_PAUSE_S)) {
        return node;
    }
    node = nodes_resolve(nodes, host_and_port);
    snprintf(last.alias, sizeof last.alias, "%s", host_and_port);
    snprintf(last.node, sizeof last.node, "%s", node ? node->name : "");
    last.at = clock_seconds();
    return node;
}

/* Returns the node for the n-th server, among those that have applied the log up to `index`. */
static const struct node_place *nodes_nth(const struct nodes *nodes, size_t nth, uint64_t index)
{
    const struct node_place *usable[NODES_MAX];
    size_t n = 0;
    for (size_t i = 0; i < nodes->n; i++) {
        if (nodes->all[i].serves && nodes->all[i].applied >= index) {
            usable[n++] = &nodes->all[i];
        }
    }
    return n ? usable[nth % n] : nullptr;
}

bool nodes_choose(struct run *r, const struct server *s, struct nodes *nodes,
                  struct env_addr *chosen)
{
    size_t nth = 0;
    while (nth < r->n_servers && r->servers[nth].server_id != s->server_id) {
        nth++;
    }
    nth += s->nodes_missed;
    /* The node of this run has applied what the run has changed, so its index is high enough. */
    nodes_read(r, s, nodes);
    uint64_t index = nodes->newest_applied;
    double end = clock_seconds() + KEEP_UP_MS / 1000.0;
    const struct node_place *wanted;
    while ((wanted = nodes_nth(nodes, nth, 0)) && wanted->applied < index &&
           clock_seconds() < end && run_check_interrupt(r) && nodes_ask(r, s, " FRESH", nodes)) {
        clock_sleep(POLL_MS);
    }
    wanted = wanted && wanted->applied >= index ? wanted : nodes_nth(nodes, nth, index);
    if (wanted && run_ok(r)) {
        *chosen = wanted->addr;
    }
    return wanted && run_ok(r);
}
