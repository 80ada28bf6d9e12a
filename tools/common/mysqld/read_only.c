/* read_only.c: stops and allows writes on a server. */
#include "tools/common/mysqld/read_only.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/mysqld/scheduled_events.h"
#include "tools/common/procedure/known_servers.h"
#include "protocol/admin/own_accounts.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_APPLIER_WAITS_FOR_LOCK \
    "the applier of %s is waiting for a lock, which a prepared XA transaction may hold. Run XA RECOVER there, and roll back any that did not come from the source"
#define MSG_SESSION_IGNORES_KILL \
    "session %s on %s was killed, but still runs and may hold the lock that the applier waits for. Restart that server if this persists"
/* clang-format on */

constexpr int ER_NO_SUCH_THREAD = 1094;
constexpr int KILLED_S = 10;

#define OTHER_ACCOUNTS \
    CLIENT_SESSIONS " AND CAST(USER AS BINARY) <> CAST(SUBSTRING_INDEX(USER(), '@', 1) AS BINARY)"

bool read_only_set(struct run *r, struct server *s)
{
    const char *name = s->dialect.strictest_read_only;
    char sql[64];
    snprintf(sql, sizeof sql, "SET GLOBAL %s = ON", name);
    return value_is_yes(server_value(r, s, "SELECT @@GLOBAL.%s", name)) ||
           server_lock_quickly(r, s, sql);
}

bool read_only_can_be_raised(struct run *r, struct server *s)
{
    const char *level = s->dialect.has_read_only_levels
                            ? server_value(r, s, "SELECT @@GLOBAL.read_only")
                            : "";
    return dialect_is_read_only(level) && strcmp(level, "NO_LOCK_NO_ADMIN") != 0;
}

bool read_only_raise(struct run *r, struct server *s)
{
    struct attempt attempt = run_attempt(r);
    if (read_only_can_be_raised(r, s)) {
        server_lock_quickly(r, s, SET_READ_ONLY_LEVEL("NO_LOCK_NO_ADMIN"));
    }
    run_recover(r, attempt, "read_only does not stop administrators yet");
    return run_ok(r);
}

bool read_only_lower(struct run *r, struct server *s)
{
    return s->dialect.has_read_only_levels ? server_lock_quickly(r, s, SET_READ_ONLY_LEVEL("ON"))
                                           : run_ok(r);
}

bool read_only_stop_all_writes(struct run *r, struct server *s)
{
    events_stop_scheduler(r, s);
    read_only_set(r, s);
    /* MariaDB's read_only does not stop administrators. This lock does, until UNLOCK TABLES. */
    if (!s->dialect.has_super_read_only && !s->locked) {
        s->locked = server_lock_quickly(r, s, "FLUSH TABLES WITH READ LOCK");
    }
    return run_ok(r);
}

/* With one round trip for each, thousands of sessions would take seconds. A batch is small, so that
 * a caller's time limit still holds. */
static bool kill_with(struct run *r, struct server *s, const char *statement,
                      const struct result *ids, double until)
{
    constexpr int BATCH = 100;
    for (size_t at = 0; at < ids->nrows && clock_seconds() < until && run_check_interrupt(r);) {
        size_t queued = 0;
        for (; queued < BATCH && at < ids->nrows; at++) {
            LOCAL_STR(sql) = mem_printf("%s %s", statement, run_cell_in(r, ids, at, "ID"));
            queued += server_queue(r, s, sql);
        }
        for (; queued && s->conn; queued--) {
            struct attempt attempt = run_attempt(r);
            if (!server_await_queued(r, s) && s->conn) {
                bool has_left = r->failure.number == ER_NO_SUCH_THREAD;
                run_recover(r, attempt, has_left ? nullptr : "cannot end a session");
            }
        }
    }
    return run_ok(r);
}

bool read_only_kill(struct run *r, struct server *s, const struct result *ids, double seconds)
{
    return kill_with(r, s, s->dialect.kill_session, ids, clock_seconds() + seconds);
}

bool read_only_release_commits(struct run *r, struct server *s)
{
    LOCAL_RESULT(ids);
    server_query(r, s, CLIENT_SESSIONS, &ids);
    run_show(r, s->name, "KILL ..., for each client");
    return r->options.dry_run ? run_ok(r) : kill_with(r, s, "KILL", &ids, INFINITY);
}

bool read_only_kill_listed(struct run *r, struct server *s, const char *which)
{
    LOCAL_RESULT(ids);
    struct result unused = ids;
    ids = r->rows; /* a sign of life to the cluster may replace r->rows */
    r->rows = unused;
    run_show(r, s->name, "KILL ..., for each %s", which);
    return r->options.dry_run ? run_ok(r) : read_only_kill(r, s, &ids, INFINITY);
}

bool read_only_end_sessions(struct run *r, struct server *s, unsigned seconds)
{
    server_ask(r, s, CLIENT_SESSIONS " AND TIME >= %u", seconds);
    return read_only_kill_listed(r, s, "client");
}

bool read_only_free_connections(struct run *r, struct server *s)
{
    constexpr int NEEDED = 20; /* by the nodes, to promote a server and to follow it */
    if (value_is_yes(server_value(
            r, s,
            "SELECT COUNT(*) + %d > @@max_connections FROM information_schema.PROCESSLIST WHERE USER <> 'system user'",
            NEEDED)) &&
        server_ask(r, s,
                   OTHER_ACCOUNTS " AND INSTR(USER, 'holdfast_') <> 1 AND COMMAND = 'Sleep'"
                                  " ORDER BY TIME DESC LIMIT %d",
                   NEEDED) &&
        r->rows.nrows) {
        read_only_kill_listed(r, s,
                              "of the longest idle clients, because a failover needs connections");
    }
    return run_ok(r);
}

/* A server does not tell who holds a metadata lock, so all clients of other accounts have to go. */
bool read_only_unblock_applier(struct run *r, struct server *s)
{
    if (!server_value(
            r, s,
            "SELECT 1 FROM information_schema.PROCESSLIST WHERE USER = 'system user' AND (STATE LIKE 'Waiting for %%lock' "
            "OR STATE = 'Waiting for table flush' "
            "OR ID IN (SELECT trx_mysql_thread_id FROM information_schema.INNODB_TRX WHERE trx_state = 'LOCK WAIT'))")
            [0]) {
        return run_ok(r);
    }
    struct attempt attempt = run_attempt(r);
    if (server_ask(r, s, "XA RECOVER") && r->rows.nrows) {
        report_warn(MSG_APPLIER_WAITS_FOR_LOCK, s->name);
    }
    const char *killed = server_value(r, s, OTHER_ACCOUNTS " AND COMMAND = 'Killed' AND TIME >= %d",
                                      KILLED_S);
    if (killed[0]) {
        report_warn(MSG_SESSION_IGNORES_KILL, killed, s->name);
    }
    run_recover(r, attempt, nullptr);
    server_ask(r, s, OTHER_ACCOUNTS);
    return read_only_kill_listed(r, s, "client, because the applier waits for a lock");
}

bool read_only_end_relays(struct run *r, struct server *s)
{
    LOCAL_BUF(names, RUN_TEXT_MAX);
    struct attempt attempt = run_attempt(r);
    run_sql(r, "SHOW USERS");
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        if (value_is_yes(rows_text(&r->rows, i, USER_Relay))) {
            sql_literal(&names, names.len ? ", " : "", rows_text(&r->rows, i, USER_User));
        }
    }
    if (names.len &&
        server_ask(r, s, OTHER_ACCOUNTS " AND CAST(USER AS BINARY) IN (%s)", buf_cstr(&names)) &&
        r->rows.nrows) {
        read_only_kill_listed(r, s, "client of the relay");
    }
    run_recover(r, attempt, "a client of the relay may still hold a lock");
    return run_ok(r);
}

/* Holdfast's own sessions stay: a check that loses its session reports an unreachable server. */
bool read_only_end_clients(struct run *r, struct server *s)
{
    server_ask(r, s,
               CLIENT_SESSIONS " AND USER <> '" GATE_LOCAL_USER
                               "' AND INSTR(USER, 'holdfast_failover') <> 1");
    return read_only_kill_listed(r, s, "client");
}

bool read_only_end_gate_sessions(struct run *r, struct server *s)
{
    if (server_ask(r, s, CLIENT_SESSIONS " AND USER = '" GATE_LOCAL_USER "'") && r->rows.nrows) {
        read_only_kill_listed(r, s, "session of the gate");
    }
    return run_ok(r);
}

bool read_only_unlock(struct run *r, struct server *s)
{
    if (s->locked) {
        s->locked = !server_change(r, s, "UNLOCK TABLES");
    }
    return run_ok(r);
}

bool read_only_is_opened_by_cluster(struct run *r, const struct server *s)
{
    return decide_reopening(run_mode(r), known_server_find(r, s->server_id).status.startup,
                            run_status_is_yes(r, STATUS_failover_account), false) == REOPEN_WRITES;
}

bool read_only_persist(struct run *r, struct server *s)
{
    if (s->dialect.has_set_persist) {
        server_change(r, s, "SET PERSIST read_only = ON, super_read_only = ON");
    }
    return run_ok(r);
}

bool read_only_reset_persisted(struct run *r, struct server *s)
{
    if (s->dialect.has_set_persist) {
        server_change(r, s, "RESET PERSIST IF EXISTS super_read_only");
        server_change(r, s, "RESET PERSIST IF EXISTS read_only");
    }
    return run_ok(r);
}

/* OFF is never persisted. It would override the read_only = ON with which an operator fences this
 * server after the next failover. */
bool read_only_allow_writes(struct run *r, struct server *s)
{
    /* Clients write only where the cluster acknowledges, and only once the source is decided. */
    CHECK(!run_ok(r) || s->was_followed);
    CHECK(!run_ok(r) || !r->change.has_step || run_is_at(r, SOURCE_CHANGE_FINAL) ||
          run_is_at(r, SOURCE_CHANGE_UNDOING));
    read_only_unlock(r, s);
    read_only_reset_persisted(r, s);
    return server_change(r, s, "SET GLOBAL %sread_only = OFF",
                         s->dialect.has_super_read_only ? "super_read_only = OFF, " : "");
}

/* ---- for a moment, only for administrators ---- */

bool read_only_admit_administrators(struct run *r, struct server *s)
{
    if (s->dialect.has_super_read_only &&
        value_is_yes(server_value(r, s, "SELECT @@GLOBAL.super_read_only"))) {
        known_server_mark(r, s->server_id, UNFINISHED_WRITES, 0);
        server_change(r, s, "SET GLOBAL super_read_only = OFF");
    }
    return run_ok(r);
}

bool read_only_stop_administrators(struct run *r, struct server *s)
{
    if (known_server_unfinished(r, s->server_id) & UNFINISHED_WRITES) {
        /* It may have become the source since an interrupted command. */
        if (dialect_is_read_only(server_value(r, s, "SELECT @@GLOBAL.read_only")) &&
            !server_is_source(r, s)) {
            read_only_set(r, s);
        }
        known_server_mark(r, s->server_id, 0, UNFINISHED_WRITES);
    }
    return run_ok(r);
}

/* ---- offline: only administrators can log in ---- */

bool read_only_is_offline(struct run *r, struct server *s)
{
    return value_is_yes(server_value(r, s, "SELECT @@GLOBAL.%s", s->dialect.offline_test));
}

bool read_only_take_offline(struct run *r, struct server *s)
{
    if (read_only_is_offline(r, s)) {
        return run_ok(r);
    }
    if (s->dialect.has_offline_mode) {
        return server_change(r, s, "SET GLOBAL offline_mode = ON");
    }
    unsigned long limit = strtoul(server_value(r, s, "SELECT @@GLOBAL.max_user_connections"),
                                  nullptr, 10);
    known_server_alter(r, s->server_id, "CLOSES MAX_USER_CONNECTIONS %lu", limit);
    struct attempt attempt = run_attempt(r);
    if (!server_change(r, s, "SET GLOBAL max_user_connections = -1") && s->conn) {
        run_recover(r, attempt,
                    "the server cannot be taken offline until it has restarted through its gate");
    }
    return run_ok(r);
}

bool read_only_admit_clients(struct run *r, struct server *s)
{
    if (!read_only_is_offline(r, s)) {
        return run_ok(r);
    }
    if (s->dialect.has_offline_mode) {
        return server_change(r, s, "SET GLOBAL offline_mode = OFF");
    }
    return server_change(r, s, "SET GLOBAL max_user_connections = %" PRIu32,
                         known_server_find(r, s->server_id).max_user_connections);
}

bool read_only_check_cluster_login(struct run *r, struct server *s, const char *account,
                                   const char *separator, struct buf *remedy)
{
    LOCAL_BUF(user, RUN_TEXT_MAX);
    sql_literal(&user, "", account);
    server_ask(r, s, "SELECT Host FROM mysql.user WHERE User = %s AND User != '' AND NOT (%s)",
               buf_cstr(&user), s->dialect.offline_login_test);
    if (run_ok(r) && r->rows.nrows && own_account_has_tag(account)) {
        buf_printf(remedy, "%s" OWN_ACCOUNT_REMEDY, separator);
        return true;
    }
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        buf_printf(remedy, "%s%s %s", separator, s->dialect.offline_login_grant, buf_cstr(&user));
        sql_literal(remedy, "@", run_cell(r, i, "Host"));
        buf_printf(remedy, "%s;", s->dialect.offline_login_option);
    }
    return run_ok(r);
}
