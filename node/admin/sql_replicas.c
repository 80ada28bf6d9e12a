/* sql_replicas.c: SHOW CLUSTER REPLICAS: the replicas of all nodes, including those that have left.
 *
 * Happy path: this node lists its own replicas, and asks each other member for its list (the same
 * statement with LOCAL). When all have answered, the rows are put together.
 *
 * Failure modes: a member that does not answer in time causes a warning. If a replica has left one
 * node and reads from another one now, only its row at the new node is shown. The same holds for a
 * client that was refused at one node and logged in at another. */
#include "node/admin/handler.h"
#include "node/serve/serve.h"
#include "node/monitor/lag.h"

#include "protocol/base/mem.h"

#include <string.h>

static const char COLUMNS[] = "#Node ~Server_id Address Account State File #Position #Behind_bytes "
                              "#Behind_seconds Since Host UUID";

enum {
    COLUMN_SERVER_ID = 1,
    COLUMN_ADDRESS,
    COLUMN_ACCOUNT,
    COLUMN_STATE,
    COLUMN_SINCE = 9,
    COLUMN_UUID = 11,
    N_COLUMNS
};

enum { QUESTION_MAX = 4096 }; /* maximum size of a question to another member, bytes */

/* One statement that waits for the members' answers. */
struct replica_gathering {
    struct sql_request *request;
    struct table *all;
    unsigned waits; /* number of members that have not answered yet */
};

/* a member that was asked */
struct asked_member {
    struct replica_gathering *gathering;
    uint64_t id;
};

/* ---- the replicas of this node ---- */

/* The values of the column State for replicas that are not connected. */
static const char STATE_GONE[] = "gone", STATE_REFUSED[] = "refused";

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
              departed   ? STATE_GONE
              : r->waits ? "waits for a later position"
                         : "connected",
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
        TABLE_ROW(l->table, cluster_id(l->control->cluster), NULL, c->host, c->user, STATE_REFUSED,
                  NULL, NULL, NULL, NULL, since, "", "");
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

static const char *cell_text(const struct table *t, size_t row, size_t column)
{
    size_t n;
    const char *text = table_cell(t, row, column, &n);
    return text ? text : "";
}

static bool has_state(const struct table *t, size_t row, const char *state)
{
    return !strcmp(cell_text(t, row, COLUMN_STATE), state);
}

static bool is_connected(const struct table *t, size_t row)
{
    return !has_state(t, row, STATE_GONE) && !has_state(t, row, STATE_REFUSED);
}

/* Has the refused client of this row logged in at another node since? The address in that node's
 * row has a port, and the address in this row has none. */
static bool has_logged_in_elsewhere(const struct table *t, size_t row)
{
    const char *host = cell_text(t, row, COLUMN_ADDRESS), *since = cell_text(t, row, COLUMN_SINCE);
    for (size_t i = 0; i < table_rows(t); i++) {
        /* an IPv6 address has brackets: [::1]:3306 */
        const char *address = cell_text(t, i, COLUMN_ADDRESS) +
                              (cell_text(t, i, COLUMN_ADDRESS)[0] == '[');
        bool same = !strncmp(address, host, strlen(host)) && strchr("]:", address[strlen(host)]);
        if (is_connected(t, i) && same &&
            !strcmp(cell_text(t, i, COLUMN_ACCOUNT), cell_text(t, row, COLUMN_ACCOUNT)) &&
            strcmp(cell_text(t, i, COLUMN_SINCE), since) >= 0) {
            return true;
        }
    }
    return false;
}

static bool is_connected_elsewhere(const struct table *t, size_t row)
{
    bool has_uuid = cell_text(t, row, COLUMN_UUID)[0];
    size_t by = has_uuid ? COLUMN_UUID : COLUMN_SERVER_ID;
    for (size_t i = 0; i < table_rows(t); i++) {
        if (is_connected(t, i) && !strcmp(cell_text(t, i, by), cell_text(t, row, by))) {
            return true;
        }
    }
    return false;
}

static void copy_rows(struct table *to, const struct table *from,
                      bool (*leave_out)(const struct table *t, size_t row))
{
    for (size_t row = 0; row < table_rows(from); row++) {
        if (leave_out && leave_out(from, row)) {
            continue;
        }
        table_begin_row(to);
        for (size_t i = 0; i < N_COLUMNS; i++) {
            size_t n = 0;
            const char *text = table_cell(from, row, i, &n);
            table_bytes(to, text, n);
        }
    }
}

static bool is_superseded(const struct table *t, size_t row)
{
    return has_state(t, row, STATE_REFUSED)
               ? has_logged_in_elsewhere(t, row)
               : has_state(t, row, STATE_GONE) && is_connected_elsewhere(t, row);
}

static void finish_gathering(struct replica_gathering *g)
{
    struct table *shown = table_of(COLUMNS);
    copy_rows(shown, g->all, is_superseded);
    table_free(g->all);
    reply_rows(&g->request->reply, shown);
    control_reply(g->request);
    mem_free(g);
}

static void member_replied(void *arg, int status, struct cur *answer)
{
    struct asked_member *m = arg;
    struct replica_gathering *g = m->gathering;
    struct reply reply = {.kind = REPLY_OK};
    uint64_t index;
    if (status || !reply_read(answer, &reply, &index)) {
        reply_fail(&reply, "%s", status ? err_text(status) : "its answer is invalid");
    }
    if (reply.kind == REPLY_ROWS && table_columns(reply.table) == N_COLUMNS) {
        copy_rows(g->all, reply.table, NULL);
    } else {
        reply_note(&g->request->reply, "Warning", ADMIN_MEMBER_SILENT,
                   "cannot list the replicas of node %llu: %s", (unsigned long long)m->id,
                   reply.kind == REPLY_ERROR ? reply.message : "it runs another version");
    }
    reply_free(&reply);
    mem_free(m);
    if (--g->waits == 0) {
        finish_gathering(g);
    }
}

void sql_show_cluster_replicas(struct sql_call *call)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    struct control *control = call->control;
    bool local = sql_take_word(call, "LOCAL");
    if (!sql_expect_end(call)) {
        return;
    }
    if (local) {
        reply_rows(call->reply, list_local_replicas(control));
        return;
    }
    struct replica_gathering *g = MEM_NEW(struct replica_gathering, .request = call->request,
                                          .all = list_local_replicas(control), .waits = 1);
    call->later = true;
    LOCAL_BUF(question, QUESTION_MAX);
    buf_u8(&question, CONTROL_STATEMENT);
    buf_lenenc_str(&question, "SHOW CLUSTER REPLICAS LOCAL");
    sql_session_put(call->session, &question);
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX);
    for (size_t i = 0; i < n; i++) {
        if (infos[i].self || infos[i].role == CLUSTER_INVITED) {
            continue;
        }
        struct asked_member *m = MEM_NEW(struct asked_member, .gathering = g, .id = infos[i].id);
        g->waits++;
        cluster_ask(control->cluster, infos[i].id, &question, member_replied, m);
    }
    if (--g->waits == 0) {
        finish_gathering(g);
    }
}
