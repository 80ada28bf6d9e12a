/* sql_replicas.c: SHOW CLUSTER REPLICAS: the replicas of all nodes, including those that have left.
 *
 * Happy path: this node lists its own replicas, and asks each other member for its list (the same
 * statement with LOCAL). When all have answered, the rows are put together.
 *
 * Failure modes: a member that does not answer in time causes a warning. If a replica has left one
 * node and reads from another one now, only its row at the new node is shown. The same holds for a
 * client that was refused at one node and logged in at another. */
#include "node/admin/gather.h"
#include "node/admin/handler.h"
#include "node/serve/serve.h"
#include "node/monitor/lag.h"

#include <stdlib.h>
#include <string.h>

static const char COLUMNS[] = "#Node ~Server_id Address Account State File #Position #Lag_bytes "
                              "#Lag_seconds Since Host UUID";

enum {
    COLUMN_NODE,
    COLUMN_SERVER_ID,
    COLUMN_ADDRESS,
    COLUMN_ACCOUNT,
    COLUMN_STATE,
    COLUMN_SINCE = 9,
    COLUMN_UUID = 11
};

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

/* `departed`: nanoseconds since the replica left; 0: it is connected */
static void put_replica(void *arg, const struct serve_replica *r, uint64_t departed)
{
    const struct local_list *l = arg;
    char since[SQL_TIME_SIZE];
    sql_time_text(departed ? env_wall(l->control->loop) - departed / 1000 : r->since_wall, since);
    TABLE_ROW(l->table, cluster_id(l->control->cluster), r->server_id, r->peer, r->user,
              REPLICA_STATUS_NAMES[departed   ? REPLICA_IS_GONE
                                   : r->waits ? REPLICA_IS_AHEAD
                                              : REPLICA_IS_CONNECTED],
              r->file, r->position);
    put_behind(l, r);
    table_text(l->table, since);
    table_text(l->table, r->host);
    table_text(l->table, r->uuid);
}

/* Puts clients that were refused at the login although they named an account for replicas. */
static void put_refused(const struct local_list *l)
{
    const struct refused_client *c;
    uint64_t now = env_wall(l->control->loop);
    for (size_t at = 0; (c = refused_next(serve_refused(l->control->serve), &at, now));) {
        char since[SQL_TIME_SIZE];
        sql_time_text(c->since, since);
        TABLE_ROW(l->table, cluster_id(l->control->cluster), NULL, c->host, c->user,
                  REPLICA_STATUS_NAMES[REPLICA_IS_REFUSED], NULL, NULL, NULL, NULL, since, "", "");
    }
}

static struct table *list_local_replicas(const struct control *control)
{
    struct local_list l = {.control = control, .table = table_of(COLUMNS)};
    serve_each_known(control->serve, put_replica, &l);
    put_refused(&l);
    return l.table;
}

/* ---- the replicas of all nodes ---- */

static bool has_state(const struct table *t, size_t row, enum replica_status status)
{
    return !strcmp(table_cell_text(t, row, COLUMN_STATE), REPLICA_STATUS_NAMES[status]);
}

static bool is_connected(const struct table *t, size_t row)
{
    return replica_status_is_connected(table_cell_text(t, row, COLUMN_STATE));
}

/* Has the refused client of this row logged in at another node since? The address in that node's
 * row has a port, and the address in this row has none. */
static bool has_logged_in_elsewhere(const struct table *t, size_t row)
{
    const char *host = table_cell_text(t, row, COLUMN_ADDRESS),
               *since = table_cell_text(t, row, COLUMN_SINCE);
    for (size_t i = 0; i < table_rows(t); i++) {
        /* an IPv6 address has brackets: [::1]:3306 */
        const char *address = table_cell_text(t, i, COLUMN_ADDRESS) +
                              (table_cell_text(t, i, COLUMN_ADDRESS)[0] == '[');
        bool same = !strncmp(address, host, strlen(host)) && strchr("]:", address[strlen(host)]);
        if (is_connected(t, i) && same &&
            !strcmp(table_cell_text(t, i, COLUMN_ACCOUNT),
                    table_cell_text(t, row, COLUMN_ACCOUNT)) &&
            strcmp(table_cell_text(t, i, COLUMN_SINCE), since) >= 0) {
            return true;
        }
    }
    return false;
}

static bool is_connected_elsewhere(const struct table *t, size_t row)
{
    bool has_uuid = table_cell_text(t, row, COLUMN_UUID)[0];
    size_t by = has_uuid ? COLUMN_UUID : COLUMN_SERVER_ID;
    for (size_t i = 0; i < table_rows(t); i++) {
        if (is_connected(t, i) && !strcmp(table_cell_text(t, i, by), table_cell_text(t, row, by))) {
            return true;
        }
    }
    return false;
}

static bool is_superseded(const struct table *t, size_t row)
{
    return has_state(t, row, REPLICA_IS_REFUSED)
               ? has_logged_in_elsewhere(t, row)
               : has_state(t, row, REPLICA_IS_GONE) && is_connected_elsewhere(t, row);
}

static const char ASK_LOCAL[] = "SHOW CLUSTER REPLICAS LOCAL";

static void replicas_gathered(void *arg, const struct gathered *all)
{
    struct sql_request *request = arg;
    struct table *shown = table_of(COLUMNS);
    for (size_t row = 0; row < table_rows(all->rows); row++) {
        if (!is_superseded(all->rows, row)) {
            table_copy_row(shown, all->rows, row);
        }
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

/* ---- refused clients that have gone to another node ---- */

static void replicas_gathered_to_forget(void *arg, const struct gathered *all)
{
    const struct control *control = arg;
    const struct table *t = all->rows;
    for (size_t row = 0; !control->closing && row < table_rows(t); row++) {
        bool own = strtoull(table_cell_text(t, row, COLUMN_NODE), NULL, 10) ==
                   cluster_id(control->cluster);
        if (own && has_state(t, row, REPLICA_IS_REFUSED) && has_logged_in_elsewhere(t, row)) {
            serve_forget_refused(control->serve, table_cell_text(t, row, COLUMN_ACCOUNT),
                                 table_cell_text(t, row, COLUMN_ADDRESS));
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
