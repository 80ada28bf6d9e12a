/* sql_nodes.c: SHOW CLUSTER NODES: the addresses at which replicas reach the nodes. Procedures
 * choose a node for a replica from it (tools/common/procedure/node_addresses.h).
 *
 * Each member includes its address in its reports. The leader also stores it as a record
 * (roster_store_addresses), so that a replica of a dead, removed or moved node is recognized after
 * all nodes were restarted. */
#include "node/admin/members/handlers.h"
#include "node/admin/members/members.h"
#include "node/monitor/quorum.h"
#include "node/serve/serve.h"
#include "protocol/admin/ports.h"
#include "raft/state/settings.h"

#include <inttypes.h>
#include <stdio.h>

void nodes_own_address(const struct control *control, char address[MEMBER_ADDRESS_SIZE])
{
    address[0] = 0;
    if (control->address.host[0]) {
        env_addr_format(&control->address, address, MEMBER_ADDRESS_SIZE);
    }
}

struct node_key nodes_key(const struct cluster_member_info *m)
{
    struct node_key key;
    snprintf(key.text, sizeof key.text, "%s/%" PRIx64, m->serves_at, m->incarnation);
    return key;
}

struct node_key nodes_own_key(const struct control *control)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    for (size_t i = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX); i--;) {
        if (infos[i].self) {
            return nodes_key(&infos[i]);
        }
    }
    return (struct node_key){""};
}

enum node_http nodes_find_http(const struct control *control, struct env_addr *addr)
{
    const struct config *config = control->config;
    if (config->has_http_listen) {
        *addr = config->http_listen;
        return env_host_is_loopback(addr->host) ? NODE_HTTP : NODE_HTTPS;
    }
    *addr = config->mysql_listen;
    addr->port += PORT_HTTPS_OFFSET;
    bool is_on = !strcmp(setting_text(cluster_state(control->cluster), SETTING_ID_https), "on");
    return is_on && config->has_mysql_listen && addr->port > PORT_HTTPS_OFFSET ? NODE_HTTPS
                                                                               : NODE_NO_HTTP;
}

enum member_status nodes_status(const struct cluster_member_info *m)
{
    return m->role == CLUSTER_INVITED ? MEMBER_IS_AWAITED
           : m->leader && m->up       ? MEMBER_IS_LEADER
           : m->up                    ? MEMBER_IS_FOLLOWER
                                      : MEMBER_IS_UNREACHABLE;
}

/* Adds the stored addresses that no member has now. */
static void put_former_nodes(const struct control *control, const struct cluster_member_info *infos,
                             size_t n, struct table *table)
{
    const struct records *records = &cluster_state(control->cluster)->records;
    for (size_t at = 0; at < records->n; at++) {
        const struct record_node *node = &records->all[at].node;
        for (int which = 0; records->all[at].kind == RECORD_NODE && which < 2; which++) {
            const char *address = which ? node->former : node->address;
            size_t i = 0;
            while (i < n && strcmp(serve_address_of(control->cluster, &infos[i]), address) != 0) {
                i++;
            }
            if (address[0] && i == n) {
                TABLE_ROW(table, node->id, address, MEMBER_STATUS_NAMES[MEMBER_IS_FORMER], "no",
                          "no", 0u, "no");
            }
        }
    }
}

static struct table *list_nodes(const struct control *control)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX);
    struct table *table = table_for(ANSWER_NODE);
    for (size_t i = 0; i < n; i++) {
        const struct cluster_member_info *m = &infos[i];
        bool hangs = quorum_disk_hangs(m);
        bool serves = m->up && m->reported && !hangs && !m->to_fetch && m->goal != MEMBER_GONE &&
                      (m->role == CLUSTER_VOTER || m->role == CLUSTER_STANDBY);
        TABLE_ROW(table, m->id, serve_address_of(control->cluster, m),
                  MEMBER_STATUS_NAMES[nodes_status(m)], m->self ? "yes" : "no",
                  serves ? "yes" : "no", m->applied, hangs ? "yes" : "no");
    }
    put_former_nodes(control, infos, n, table);
    return table;
}

static void nodes_were_polled(void *arg)
{
    struct sql_request *request = arg;
    if (request->control->closing) {
        control_reply_closing(request, false);
        return;
    }
    reply_rows(&request->reply, list_nodes(request->control));
    control_reply(request);
}

void sql_show_nodes(struct sql_call *call)
{
    bool fresh = sql_take_word(call, "FRESH");
    if (!sql_expect_end(call)) {
        return;
    }
    if (fresh) {
        call->later = true;
        cluster_poll(call->control->cluster, nodes_were_polled, call->request);
    } else {
        reply_rows(call->reply, list_nodes(call->control));
    }
}
