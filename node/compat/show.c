/* show.c: SHOW and KILL for what this node holds and serves: binlog files, replicas and
 * connections. Also SHOW statements about engines and plugins, which many clients send. Their
 * result is always empty. */
#include "node/compat/handlers.h"
#include "node/serve/serve.h"

#include "protocol/base/mem.h"

#include <string.h>

/* ---- warnings, and results that are always empty ---- */

/* SHOW WARNINGS lists errors, too. */
void sql_show_warnings(struct sql_call *call)
{
    const char *level = sql_row_has(call, "ERRORS") ? "Error" : nullptr;
    const struct sql_session *session = call->session;
    uint64_t from, count;
    sql_read_range(call, &from, &count);
    if (!sql_expect_end(call)) {
        return;
    }
    struct table *table = table_for(ANSWER_WARNING);
    for (size_t i = 0, at = 0; i < session->n_notes; i++) {
        const struct reply_note *note = &session->notes[i];
        if ((level && strcmp(note->level, level) != 0) || at++ < from || at - from > count) {
            continue;
        }
        TABLE_ROW(table, note->level, note->code, note->text);
    }
    reply_rows(call->reply, table);
    call->reply->keeps_notes = true;
}

/* Reads the rest of SHOW COUNT(*) WARNINGS or SHOW COUNT(*) ERRORS. */
void sql_show_count(struct sql_call *call)
{
    uint64_t n = 0;
    bool ok = sql_need_mark(call, "(") && sql_need_mark(call, "*") && sql_need_mark(call, ")");
    bool errors = ok && sql_take_word(call, "ERRORS");
    if (!ok || !(errors || sql_need_word(call, "WARNINGS")) || !sql_expect_end(call)) {
        return;
    }
    for (size_t i = 0; i < call->session->n_notes; i++) {
        n += !errors || strcmp(call->session->notes[i].level, "Error") == 0;
    }
    struct table *table = table_of(errors ? "#@@session.error_count" : "#@@session.warning_count");
    TABLE_ROW(table, n);
    reply_rows(call->reply, table);
    call->reply->keeps_notes = true;
}

void sql_show_nothing(struct sql_call *call)
{
    reply_rows(call->reply, table_of(sql_row_has(call, "ENGINES")
                                         ? "Engine Support Comment Transactions XA Savepoints"
                                         : "Name Status Type Library License"));
}

void sql_flush_logs(struct sql_call *call)
{
    reply_ok(call->reply);
    reply_note(
        call->reply, "Warning", 1105,
        "nothing was rotated: files end here where they end on the source; run FLUSH BINARY LOGS there");
}

/* ---- binlog files ---- */

/* `file` is NULL if the node has no binlog yet. */
static void reply_log_status(struct sql_call *call, const char *file, uint64_t offset,
                             const char *gtids)
{
    struct table *table =
        sql_is_mariadb(call)
            ? table_of("File #Position Binlog_Do_DB Binlog_Ignore_DB")
            : table_of("File #Position Binlog_Do_DB Binlog_Ignore_DB Executed_Gtid_Set");
    if (file) {
        TABLE_ROW(table, file, offset, "", "");
        if (!sql_is_mariadb(call)) {
            table_text(table, gtids);
        }
    }
    reply_rows(call->reply, table);
}

void sql_show_log_status(struct sql_call *call)
{
    const struct sql_position *position = call->session->position;
    if (position) {
        reply_log_status(call, position->file, position->offset, position->gtids);
    } else if (!call->control) {
        call->needs_loop = true;
    } else {
        const struct state *state = cluster_state(call->control->cluster);
        const struct state_file *file = state_file(state);
        LOCAL_BUF(gtids, 64 << 20);
        if (state->executed && !sql_is_mariadb(call)) {
            gtid_set_print_lines(state->executed, &gtids);
        }
        sql_needs_current(call);
        reply_log_status(call, file ? file->name : nullptr, state->boundary, buf_cstr(&gtids));
    }
}

/* ---- replicas and connections ---- */

struct connection_listing {
    struct sql_call *call;
    struct table *table;
    bool uuids; /* the flavour shows the uuids of replicas */
    bool all;   /* for SHOW PROCESSLIST: show the connections of all accounts */
    struct wall_time now;
};

static void put_connected_replica(void *arg, const struct serve_replica *replica)
{
    struct connection_listing *l = arg;
    TABLE_ROW(l->table, replica->server_id, replica->host, replica->port,
              l->call->session->view->server_id);
    if (l->uuids) {
        table_text(l->table, replica->uuid);
    }
}

void sql_show_replicas(struct sql_call *call)
{
    bool old_names = sql_row_has(call, "HOSTS");
    struct connection_listing l = {.call = call, .uuids = !old_names || !sql_is_mariadb(call)};
    l.table = table_of(!old_names ? "~Server_Id Host ~Port ~Source_Id Replica_UUID"
                       : l.uuids  ? "~Server_id Host ~Port ~Master_id Slave_UUID"
                                  : "~Server_id Host ~Port ~Master_id");
    serve_each_replica(call->control->serve, put_connected_replica, &l);
    reply_rows(call->reply, l.table);
}

/* The arguments are in the order of the columns. */
static void put_process(const struct connection_listing *l, uint32_t id, const char *user,
                        const char *host, const char *db, const char *command,
                        struct wall_time since, const char *state, const char *info)
{
    TABLE_ROW(l->table, id, user, host, db, command, duration_s(time_diff_or_zero(l->now, since)),
              state, info);
    if (sql_is_mariadb(l->call)) {
        table_text(l->table, "0.000"); /* the column Progress */
    }
}

static void put_dump_process(void *arg, const struct serve_replica *replica)
{
    const struct connection_listing *l = arg;
    if (!l->all && strcmp(replica->user, l->call->session->user) != 0) {
        return;
    }
    bool mariadb = sql_is_mariadb(l->call);
    const char *state = !replica->caught_up ? mariadb ? "Sending binlog event to slave"
                                                      : "Sending binlog event to replica"
                        : mariadb
                            ? "Master has sent all binlog to slave; waiting for more updates"
                            : "Source has sent all binlog to replica; waiting for more updates";
    put_process(l, replica->connection_id, replica->user, replica->peer, nullptr,
                replica->gtid && !mariadb ? "Binlog Dump GTID" : "Binlog Dump", replica->since_wall,
                state, nullptr);
}

static void put_session_process(void *arg, const struct serve_session *session)
{
    const struct connection_listing *l = arg;
    const struct sql_session *own = l->call->session;
    if (session->connection_id == own->connection_id ||
        (!l->all && strcmp(session->user, own->user) != 0)) {
        return;
    }
    put_process(l, session->connection_id, session->user, session->peer, nullptr, "Sleep",
                session->since_wall, "", nullptr);
}

void sql_show_processlist(struct sql_call *call)
{
    const struct sql_session *session = call->session;
    struct connection_listing l = {
        .call = call, .all = session->roles & SQL_MONITOR, .now = env_wall(call->control->loop)};
    bool full = sql_is_word(&call->tokens->tokens[1], "FULL");
    l.table = table_of("#Id User Host db Command ~Time State");
    table_typed_column(l.table, full ? "&Info" : "Info");
    if (sql_is_mariadb(call)) {
        table_typed_column(l.table, "=Progress");
    }
    serve_each_replica(call->control->serve, put_dump_process, &l);
    serve_each_session(call->control->serve, put_session_process, &l);
    put_process(&l, session->connection_id, session->user, session->host,
                session->db[0] ? session->db : nullptr, "Query", l.now, "starting",
                full ? "SHOW FULL PROCESSLIST" : "SHOW PROCESSLIST");
    reply_rows(call->reply, l.table);
}

/* ---- KILL ---- */

void sql_kill(struct sql_call *call)
{
    bool query = sql_take_word(call, "QUERY"); /* KILL QUERY keeps the connection */
    if (!query) {
        sql_take_word(call, "CONNECTION");
    }
    uint64_t id;
    if (strlen(sql_peek(call)->text) > 10) { /* more than 10 digits: no connection has such an id */
        sql_syntax(call);
    }
    if (!sql_read_number(call, &id) || !sql_expect_end(call)) {
        return;
    }
    bool dumps = false;
    const char *owner = serve_owner(call->control->serve, (uint32_t)id, &dumps);
    if (id > UINT32_MAX || !owner) {
        sql_error(call, 1094, "HY000", "Unknown thread id: %llu", (unsigned long long)id);
    } else if (!(call->session->roles & ROLE_ADMIN) && strcmp(owner, call->session->user) != 0) {
        sql_error(call, 1095, "HY000", "You are not owner of thread %llu", (unsigned long long)id);
    } else {
        /* a dump is the last statement of its connection, so the connection ends with it */
        if (!query || dumps) {
            serve_kill(call->control->serve, (uint32_t)id);
        } else {
            serve_kill_query(call->control->serve, (uint32_t)id);
        }
        reply_ok(call->reply);
    }
}
