/* sql_replicas.c: SHOW CLUSTER REPLICAS: the replicas of all nodes, including those that have left.
 *
 * Happy path: this node lists its own replicas, and asks each other member for its list (the same
 * statement with LOCAL). When all have answered, the rows are put together.
 *
 * Failure modes: a member that does not answer in time causes a warning. Its replicas are taken
 * from the last list (roster.h), and are shown as stranded. If a replica has left one node and
 * reads from another one now, only its row at the new node is shown. The same holds for a client
 * that was refused at one node and logged in at another. */
#include "node/admin/gather.h"
#include "node/replicas/handlers.h"
#include "node/replicas/needs.h"
#include "node/replicas/roster_impl.h"
#include "storage/filelist.h"
#include "node/serve/serve.h"
#include "node/monitor/lag.h"

#include <stdlib.h>
#include <string.h>

/* A node knows only what it has sent. The list of all nodes also has the lag of what is applied. */
/* ---- the replicas of this node ---- */

struct local_list {
    const struct control *control;
    struct table *table;
};

static void put_behind(const struct local_list *l, const struct serve_replica *r)
{
    uint64_t bytes = r->era ? lag_bytes(cluster_state(l->control->cluster), r->era, r->file,
                                        r->position)
                            : UINT64_MAX;
    bool known = bytes != UINT64_MAX;
    table_number_if(l->table, known, bytes);
    table_number_if(l->table, known, known ? lag_seconds(l->control->lag, bytes) : 0);
}

/* `departed`: the time since the replica left; 0: it is connected */
static void put_replica(void *arg, const struct serve_replica *r, struct duration departed)
{
    const struct local_list *l = arg;
    char since[SQL_TIME_SIZE];
    struct wall_time last_seen = time_sub(env_wall(l->control->loop), departed);
    struct filelist_file needs;
    bool is_known = replica_needs(l->control, r, last_seen, &needs);
    sql_time_text(time_is_set(departed) ? last_seen : r->since_wall, since);
    TABLE_ROW(l->table, cluster_id(l->control->cluster), r->server_id, r->peer, r->user,
              REPLICA_STATUS_NAMES[time_is_set(departed) ? REPLICA_IS_GONE
                                   : r->waits            ? REPLICA_IS_AHEAD
                                                         : REPLICA_IS_CONNECTED],
              r->file, r->position);
    put_behind(l, r);
    table_text(l->table, since);
    table_text(l->table, r->host);
    table_text(l->table, r->uuid);
    table_text(l->table, r->account_host);
    table_number_if(l->table, is_known, is_known ? needs.era : 0);
    table_text(l->table, is_known ? needs.name : nullptr);
}

/* Puts clients that were refused at the login although they named an account for replicas. */
static void put_refused(const struct local_list *l)
{
    const struct refused_client *c;
    struct wall_time now = env_wall(l->control->loop);
    for (size_t at = 0; (c = refused_next(serve_refused(l->control->serve), &at, now));) {
        char since[SQL_TIME_SIZE];
        sql_time_text(c->since, since);
        TABLE_ROW(l->table, cluster_id(l->control->cluster), nullptr, c->host, c->user,
                  REPLICA_STATUS_NAMES[REPLICA_IS_REFUSED], nullptr, nullptr, nullptr, nullptr,
                  since, "", "");
        TABLE_3(l->table, "", nullptr, nullptr);
    }
}

static struct table *list_local_replicas(const struct control *control)
{
    struct local_list l = {.control = control, .table = table_for(ANSWER_LOCAL_REPLICA)};
    serve_each_known(control->serve, put_replica, &l);
    put_refused(&l);
    return l.table;
}

/* ---- the replicas of all nodes ---- */

static bool is_connected(const struct table *t, size_t row)
{
    return replica_status_is_connected(table_cell_text(t, row, AT_LOCAL_REPLICA_State));
}

/* Has the refused client of this row logged in at another node since? The address in that node's
 * row has a port, and the address in this row has none. */
static bool has_logged_in_elsewhere(const struct table *t, size_t row)
{
    const char *host = table_cell_text(t, row, AT_LOCAL_REPLICA_Address),
               *since = table_cell_text(t, row, AT_LOCAL_REPLICA_Since);
    for (size_t i = 0; i < table_rows(t); i++) {
        /* an IPv6 address has brackets: [::1]:3306 */
        const char *address = table_cell_text(t, i, AT_LOCAL_REPLICA_Address) +
                              (table_cell_text(t, i, AT_LOCAL_REPLICA_Address)[0] == '[');
        bool same = !strncmp(address, host, strlen(host)) && strchr("]:", address[strlen(host)]);
        if (is_connected(t, i) && same &&
            !strcmp(table_cell_text(t, i, AT_LOCAL_REPLICA_Account),
                    table_cell_text(t, row, AT_LOCAL_REPLICA_Account)) &&
            strcmp(table_cell_text(t, i, AT_LOCAL_REPLICA_Since), since) >= 0) {
            return true;
        }
    }
    return false;
}

static bool is_same_replica(const struct table *a, size_t i, const struct table *b, size_t k)
{
    size_t by = table_cell_text(a, i, AT_LOCAL_REPLICA_UUID)[0] ? AT_LOCAL_REPLICA_UUID
                                                                : AT_LOCAL_REPLICA_Server_id;
    return !strcmp(table_cell_text(a, i, by), table_cell_text(b, k, by));
}

/* A replica has one row: where it is connected, else where it is stranded, else where it was last.
 */
static bool has_better_row(const struct table *t, size_t row)
{
    bool stranded = connection_is(t, row, REPLICA_IS_STRANDED);
    for (size_t i = 0; i < table_rows(t); i++) {
        if (i == row || !is_same_replica(t, row, t, i)) {
            continue;
        }
        int order = strcmp(table_cell_text(t, i, AT_LOCAL_REPLICA_Since),
                           table_cell_text(t, row, AT_LOCAL_REPLICA_Since));
        bool later = order > 0 || (!order && i > row);
        if (is_connected(t, i) ||
            (connection_is(t, i, REPLICA_IS_STRANDED) == stranded ? later : !stranded)) {
            return true;
        }
    }
    return false;
}

static bool is_superseded(const struct control *control, const struct table *t, size_t row)
{
    uint32_t id = (uint32_t)connection_number(t, row, AT_LOCAL_REPLICA_Server_id);
    if (connection_is(t, row, REPLICA_IS_REFUSED)) {
        return has_logged_in_elsewhere(t, row);
    }
    return !is_connected(t, row) &&
           (id == servers_source_id(cluster_state(control->cluster)) || has_better_row(t, row));
}

/* Has a login on this replica shown that it reads from a database server now? */
static bool reads_from_a_server(const struct control *control, uint32_t server_id)
{
    const struct sighting *seen = roster_sighting(control, server_id);
    const struct record_server *s;
    for (size_t at = 0;
         seen->upstream[0] && (s = servers_next(cluster_state(control->cluster), &at));) {
        if (!strcmp(s->address, seen->upstream)) {
            return true;
        }
    }
    return false;
}

/* Adds the replicas that the last list has for a node that is not there now. One that is merely
 * slow to answer keeps its rows as they were. A removed member has no rows: the operator has given
 * it up. */
static void add_remembered(const struct control *control, const struct cluster_member_info *node,
                           struct table *t)
{
    const struct table *last = control->roster->connections;
    for (size_t row = 0; row < roster_connections(control); row++) {
        bool reads = is_connected(last, row) || connection_is(last, row, REPLICA_IS_STRANDED);
        if (!reads || connection_number(last, row, AT_LOCAL_REPLICA_Node) != node->id ||
            reads_from_a_server(
                control, (uint32_t)connection_number(last, row, AT_LOCAL_REPLICA_Server_id))) {
            continue;
        }
        if (node->up || !is_connected(last, row)) {
            table_copy_row(t, last, row);
            continue;
        }
        char now[SQL_TIME_SIZE];
        sql_time_text(env_wall(control->loop), now);
        table_begin_row(t);
        for (size_t i = 0; i < N_COLUMNS_OF_LOCAL_REPLICA; i++) {
            bool unknown = i >= AT_LOCAL_REPLICA_Unsent_bytes && i < AT_LOCAL_REPLICA_Since;
            table_text(t, i == AT_LOCAL_REPLICA_State   ? REPLICA_STATUS_NAMES[REPLICA_IS_STRANDED]
                          : i == AT_LOCAL_REPLICA_Since ? now
                          : unknown                     ? nullptr
                                                        : table_cell(last, row, i, nullptr));
        }
    }
}

static void remember_replicas(struct control *control, const struct gathered *all)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX);
    struct table *list = table_for(ANSWER_LOCAL_REPLICA);
    for (size_t i = 0; i < n; i++) {
        for (size_t k = 0; k < all->n_silent; k++) {
            if (all->silent[k].id == infos[i].id) {
                add_remembered(control, &infos[i], all->rows);
            }
        }
    }
    for (size_t row = 0; row < table_rows(all->rows); row++) {
        if (!is_superseded(control, all->rows, row)) {
            table_copy_row(list, all->rows, row);
        }
    }
    table_free(control->roster->connections);
    control->roster->connections = list;
}

static const char ASK_LOCAL[] = "SHOW CLUSTER REPLICAS LOCAL";

static void replicas_gathered(void *arg, const struct gathered *all)
{
    struct sql_request *request = arg;
    struct control *control = request->control;
    if (control->closing) {
        control_reply_closing(request, false);
        return;
    }
    remember_replicas(control, all);
    const struct table *list = control->roster->connections;
    struct table *shown = table_for(ANSWER_REPLICA);
    for (size_t row = 0; row < table_rows(list); row++) {
        const struct sighting *seen = roster_sighting(
            control, (uint32_t)connection_number(list, row, AT_LOCAL_REPLICA_Server_id));
        table_begin_row(shown);
        for (size_t i = 0; i < AT_LOCAL_REPLICA_Account_host; i++) {
            table_text(shown, table_cell(list, row, i, nullptr));
        }
        table_number_if(shown, seen->has_lag, seen->lag);
    }
    gather_warn(all, "replicas", &request->reply);
    reply_rows(&request->reply, shown);
    control_reply(request);
}

void sql_show_cluster_replicas(struct sql_call *call)
{
    bool local = sql_take_word(call, "LOCAL");
    if (!sql_expect_end(call)) {
        return;
    }
    struct table *own = list_local_replicas(call->control);
    if (local) {
        reply_rows(call->reply, own);
        return;
    }
    call->later = true;
    gather_rows(call->control, call->session, ASK_LOCAL, own, replicas_gathered, call->request);
}

static void replicas_gathered_to_renew(void *arg, const struct gathered *all)
{
    struct control *control = arg;
    control->roster->gathering = false;
    if (!control->closing) {
        remember_replicas(control, all);
    }
}

void replicas_renew(struct control *control)
{
    const struct sql_session node = {.by_socket = true, .roles = ROLE_MONITOR};
    if (!control->roster->gathering && cluster_state(control->cluster)->has_source) {
        control->roster->gathering = true;
        gather_rows(control, &node, ASK_LOCAL, list_local_replicas(control),
                    replicas_gathered_to_renew, control);
    }
}

/* ---- refused clients that have gone to another node ---- */

static void replicas_gathered_to_forget(void *arg, const struct gathered *all)
{
    const struct control *control = arg;
    const struct table *t = all->rows;
    for (size_t row = 0; !control->closing && row < table_rows(t); row++) {
        bool own = strtoull(table_cell_text(t, row, AT_LOCAL_REPLICA_Node), nullptr, 10) ==
                   cluster_id(control->cluster);
        if (own && connection_is(t, row, REPLICA_IS_REFUSED) && has_logged_in_elsewhere(t, row)) {
            serve_forget_refused(control->serve, table_cell_text(t, row, AT_LOCAL_REPLICA_Account),
                                 table_cell_text(t, row, AT_LOCAL_REPLICA_Address));
        }
    }
}

void replicas_forget_refused(struct control *control)
{
    const struct sql_session node = {.by_socket = true, .roles = ROLE_MONITOR};
    size_t at = 0;
    if (refused_next(serve_refused(control->serve), &at, env_wall(control->loop))) {
        gather_rows(control, &node, ASK_LOCAL, list_local_replicas(control),
                    replicas_gathered_to_forget, control);
    }
}
