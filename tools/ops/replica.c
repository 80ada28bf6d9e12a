/* replica.c: the statements that change a database server's role; see handover.h.
 *
 * Each function can be called again on a server where it has run already, or has run only in part.
 * That is how a second program finishes the work of one that died.
 *
 * Failure modes: the server refuses a statement, or does not answer. If it does not answer, the
 * connection is closed, and every later statement for this server fails. */
#include "tools/ops/run.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    /* time limit of one attempt to get a lock; the server's clients wait meanwhile */
    LOCK_MS = 200,
    LOCK_TRIES = 3,         /* attempts to get such a lock */
    LOCK_PAUSE_US = 500000, /* pause between two attempts */
    CANDIDATE_MS = 2000, /* time limit to connect to a server, with --best or during a handover */
    FOLLOW_S = 10,       /* time limit for the cluster to begin following a server */
    STOP_S = 600 /* time limit of STOP REPLICA, which waits for the transactions being applied */
};

/* ---- statements ---- */

static bool server_failed(struct run *r, struct target *t, int rv, const struct errmsg *em)
{
    if (rv != E_PEER && rv != E_DENIED) {
        conn_close(t->conn);
        t->conn = NULL;
    }
    bool named = strstr(em->text, t->name) != NULL;
    return run_fail(r, "%s%s%s", named ? "" : t->name, named ? "" : ": ", em->text);
}

static bool server_is_usable(struct run *r, const struct target *t)
{
    return run_show_life(r) && (t->conn || run_fail(r, "%s: the connection is lost", t->name));
}

static bool server_run(struct run *r, struct target *t, const char *sql)
{
    unsigned limit = strncmp(sql, "STOP ", 5) ? r->cli->node.timeout + r->cli->node.extra_time
                                              : STOP_S;
    struct errmsg em;
    result_reset(&r->rows);
    if (!server_is_usable(r, t)) {
        return false;
    }
    conn_set_timeout(t->conn, 1000);
    int rv = conn_query(t->conn, sql, &r->rows, &em);
    for (unsigned s = 1; rv == E_TIMEOUT && s < limit && run_show_life(r); s++) {
        rv = conn_await(t->conn, &r->rows, &em);
    }
    if (rv == E_TIMEOUT) {
        (void)err_set(&em, rv, "no answer within %u s", limit);
    }
    conn_set_timeout(t->conn, r->cli->node.timeout * 1000);
    return !rv || server_failed(r, t, rv, &em);
}

bool server_ask(struct run *r, struct target *t, const char *fmt, ...)
{
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    return server_run(r, t, buf_cstr(&sql));
}

const char *server_value(struct run *r, struct target *t, const char *fmt, ...)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    const char *value = server_run(r, t, buf_cstr(&sql)) ? result_value(&r->rows, 0, 0, NULL)
                                                         : NULL;
    return value ? value : "";
}

bool server_change(struct run *r, struct target *t, const char *fmt, ...)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    run_say(r, "  %s> %s;", t->name, buf_cstr(&sql));
    return r->cli->dry_run ? run_ok(r) : server_run(r, t, buf_cstr(&sql));
}

bool server_look(struct run *r, struct target *t)
{
    struct errmsg em;
    int rv = server_is_usable(r, t) ? target_look(t, &em) : 0;
    return rv ? server_failed(r, t, rv, &em) : run_ok(r);
}

static bool server_connect(struct run *r, struct target *t, const char *address)
{
    struct conn_opts opts = work_conn_options(&r->work, 0);
    struct errmsg em;
    bool refused;
    opts.connect_ms = r->cli->best || r->step[0] ? CANDIDATE_MS : opts.connect_ms;
    int rv = env_addr_parse(address, TARGET_PORT, &opts.addr, &em);
    target_close(t);
    if (run_show_life(r) && (rv || target_open(t, &opts, &refused, &em))) {
        run_fail(r, "%s", em.text);
    }
    return run_ok(r);
}

static void server_find_plugin(struct run *r, struct target *t)
{
    server_ask(r, t, "SHOW GLOBAL VARIABLES LIKE 'rpl\\_semi\\_sync\\_%%\\_enabled'");
    t->plugin = rows_find(&r->rows, "", "rpl_semi_sync_source_enabled")   ? "rpl_semi_sync_source"
                : rows_find(&r->rows, "", "rpl_semi_sync_master_enabled") ? "rpl_semi_sync_master"
                                                                          : NULL;
}

bool server_open(struct run *r, struct target *t, const char *address)
{
    if (server_connect(r, t, address) && strstr(conn_version(t->conn), "-holdfast")) {
        return run_fail(r, "%s is a Holdfast node, not a database server", t->name);
    }
    if (run_ok(r) && t->flavour != gtid_set_flavour(r->work.held)) {
        return run_fail(r, "%s is a %s server, but the master is not", t->name,
                        flavour_name(t->flavour));
    }
    /* While a statement of ours waits for a lock, clients queue up behind it, even if this program
     * has died. lock_wait_timeout = 1 makes the server itself end that wait. */
    server_ask(
        r, t,
        "SET SESSION lock_wait_timeout = 1, autocommit = 1, sql_mode = '', time_zone = '+00:00'");
    t->server_id = (uint32_t)strtoul(server_value(r, t, "SELECT @@GLOBAL.server_id"), NULL, 10);
    if (t->flavour == FLAVOUR_MARIADB && server_ask(r, t, "SHOW ALL SLAVES STATUS") &&
        (r->rows.nrows > 1 || rows_cell(&r->rows, 0, "Connection_name")[0])) {
        return run_fail(r, "%s replicates over a named connection; change its role by hand",
                        t->name);
    }
    server_find_plugin(r, t);
    return server_look(r, t);
}

bool server_lock_quickly(struct run *r, struct target *t, const char *sql)
{
    LOCAL_TARGET(second);
    LOCAL_RESULT(answer);
    struct errmsg em;
    run_say(r, "  %s> %s;", t->name, sql);
    unsigned long id = strtoul(server_value(r, t, "SELECT CONNECTION_ID()"), NULL, 10);
    if (r->cli->dry_run || !server_connect(r, &second, t->name)) {
        return run_ok(r);
    }
    for (unsigned i = 0; i < LOCK_TRIES && server_is_usable(r, t); i++) {
        conn_set_timeout(t->conn, LOCK_MS);
        int rv = conn_query(t->conn, sql, &answer, &em);
        bool late = rv == E_TIMEOUT;
        conn_set_timeout(t->conn, r->cli->node.timeout * 1000);
        if (late) {
            server_ask(r, &second, "KILL QUERY %lu", id);
            rv = conn_await(t->conn, &answer, &em);
            /* A KILL QUERY that came too late may hit the next statement, so send a harmless
             * one. */
            (void)(rv ? 0 : conn_query(t->conn, "DO 1", &answer, NULL));
        }
        if (!late || rv != E_PEER) {
            return rv ? server_failed(r, t, rv, &em) : run_ok(r);
        }
        usleep(LOCK_PAUSE_US);
    }
    return run_fail(
        r,
        "%s: %s did not get its lock within %d ms, in %d tries. SHOW PROCESSLIST there shows what holds it up",
        t->name, sql, LOCK_MS, LOCK_TRIES);
}

/* A runner that was only suspended must not continue after another one has taken over. Each runner
 * holds a named lock on the server, so its successor can find and kill its connection. */
bool server_claim(struct run *r, struct target *t, bool by_force)
{
    if (r->cli->dry_run) {
        return run_ok(r);
    }
    unsigned long other =
        strtoul(server_value(r, t, "SELECT NULLIF(IS_USED_LOCK('holdfast_role'), CONNECTION_ID())"),
                NULL, 10);
    /* makes run_show_life ask the cluster at once whether the handover is still ours */
    r->recorded_at = 0;
    if (other && by_force && run_show_life(r) && !server_change(r, t, "KILL %lu", other)) {
        run_recover(r, NULL); /* that connection may have ended by itself */
    }
    if (!value_is_yes(server_value(r, t, "SELECT GET_LOCK('holdfast_role', 3)"))) {
        run_fail(r, "another holdfast command is working on %s", t->name);
    }
    r->recorded_at = 0;
    return run_show_life(r);
}

bool server_is_source(const struct run *r, const struct target *t)
{
    return t->server_id == strtoul(run_status(r, "source_server_id"), NULL, 10);
}

/* ---- semi-sync ---- */

static const char *server_scope(const struct target *t)
{
    return t->persists ? "PERSIST" : "GLOBAL";
}

static uint64_t server_counter(struct run *r, struct target *t, const char *prefix,
                               const char *name)
{
    server_ask(r, t, "SHOW GLOBAL STATUS LIKE '%s%s'", prefix, name);
    return strtoull(rows_cell(&r->rows, 0, "Value"), NULL, 10);
}

bool server_has_no_waiting_commits(struct run *r, struct target *t)
{
    if (t->plugin && server_counter(r, t, t->plugin, "_wait_sessions")) {
        run_fail(
            r,
            "commits on %s wait for an ACK that nobody sends. Do not switch semi-sync off there, and do not KILL them: their clients would hear that they succeeded. End the server with SIGKILL (not SIGTERM), and run holdfast source rewind on its machine. If it was restarted after its time as the master, it has to be rebuilt instead",
            t->name);
    }
    return run_ok(r);
}

bool server_install_plugin(struct run *r, struct target *t)
{
    const char *role = t->version >= 80026 ? "source" : "master";
    if (t->plugin || !run_ok(r)) {
        return run_ok(r);
    }
    bool super = value_is_yes(server_value(r, t, "SELECT @@GLOBAL.super_read_only"));
    if (super) { /* INSTALL PLUGIN needs super_read_only off; read_only stays on */
        server_change(r, t, "SET GLOBAL super_read_only = OFF");
    }
    /* A server that was restored from an SQL dump may have the plugin's row in mysql.plugin without
     * the plugin. INSTALL PLUGIN would then fail, so delete the row first. */
    server_ask(r, t, "SET SESSION sql_log_bin = OFF");
    server_change(r, t, "DELETE FROM mysql.plugin WHERE name = 'rpl_semi_sync_%s'", role);
    server_change(r, t, "INSTALL PLUGIN rpl_semi_sync_%s SONAME 'semisync_%s.so'", role, role);
    bool failed = run_recover(r, "cannot install the semi-sync plugin");
    server_ask(r, t, "SET SESSION sql_log_bin = ON");
    if (super) {
        server_change(r, t, "SET GLOBAL super_read_only = ON");
    }
    t->plugin = failed                ? NULL
                : t->version >= 80026 ? "rpl_semi_sync_source"
                                      : "rpl_semi_sync_master";
    return failed ? run_fail(r, "%s has no semi-sync plugin", t->name) : run_ok(r);
}

bool server_wait_for_acks(struct run *r, struct target *t, bool lasting)
{
    uint64_t give_up = strtoull(run_setting(r, "give_up_after"), NULL, 10) * 1000,
             never = t->flavour == FLAVOUR_MARIADB ? UINT64_MAX : UINT32_MAX;
    const char *scope = lasting ? server_scope(t) : "GLOBAL", *p = t->plugin;
    if (!p) {
        return run_fail(r, "%s has no semi-sync plugin", t->name);
    }
    return server_change(
        r, t,
        "SET %s %s_wait_point = AFTER_SYNC, %s_wait_no_%s = ON, %s_timeout = %" PRIu64
        ", %s_enabled = ON",
        scope, p, p, strstr(p, "source") ? "replica" : "slave", p, give_up ? give_up : never, p);
}

bool server_end_semi_sync(struct run *r, struct target *t)
{
    return server_has_no_waiting_commits(r, t) &&
           (!t->plugin ||
            server_change(r, t, "SET %s %s_enabled = OFF", server_scope(t), t->plugin));
}

bool server_await_followed(struct run *r, struct target *t)
{
    struct patience p = run_patience(r, FOLLOW_S);
    server_look(r, t);
    while (!r->cli->dry_run && run_look_at_status(r)) {
        const char *phase = run_status(r, "source_phase"), *error = run_status(r, "source_error");
        if (server_is_source(r, t) && value_is_yes(run_status(r, "source_registered")) &&
            !gtid_brings_more(r->work.held, t->has)) {
            return true;
        }
        if (!strcmp(phase, "not following")) {
            return run_fail(r, "the cluster cannot follow %s: %s", t->name, error);
        }
        /* the cluster is still copying the server's binlog: extend the time limit */
        if (strcmp(run_status(r, "source_lag"), "0") != 0) {
            p.limit = clock_seconds() - p.began + FOLLOW_S;
        }
        run_wait(r, &p, "the cluster does not follow %s yet (%s)", t->name,
                 error[0] ? error : phase);
    }
    return run_ok(r);
}

/* ---- writes ---- */

bool server_set_read_only(struct run *r, struct target *t)
{
    const char *name = t->flavour == FLAVOUR_MYSQL ? "super_read_only" : "read_only";
    char sql[64];
    snprintf(sql, sizeof sql, "SET GLOBAL %s = ON", name);
    return value_is_yes(server_value(r, t, "SELECT @@GLOBAL.%s", name)) ||
           server_lock_quickly(r, t, sql);
}

bool server_stop_writes(struct run *r, struct target *t)
{
    if (value_is_yes(server_value(r, t, "SELECT @@GLOBAL.event_scheduler"))) {
        server_change(r, t, "SET GLOBAL event_scheduler = OFF");
    }
    server_set_read_only(r, t);
    /* MariaDB's read_only does not stop administrators. This lock does, until UNLOCK TABLES. */
    if (t->flavour == FLAVOUR_MARIADB && !t->locked) {
        t->locked = server_lock_quickly(r, t, "FLUSH TABLES WITH READ LOCK");
    }
    return run_ok(r);
}

/* When did the server start? Seconds since 1970; two calls may differ by a second. */
static long long server_started(struct run *r, struct target *t)
{
    long long now = strtoll(server_value(r, t, "SELECT UNIX_TIMESTAMP()"), NULL, 10);
    return now - (long long)server_counter(r, t, "", "Uptime");
}

bool server_was_restarted(struct run *r, struct target *t)
{
    uint32_t id;
    long long started;
    if (sscanf(run_setting(r, "writable_run"), "%" SCNu32 "@%lld", &id, &started) != 2 ||
        id != t->server_id) {
        /* No start time is stored for this server, so it became the master without a handover.
         * Store the time now. */
        server_start_read_only(r, t);
        return false;
    }
    return llabs(server_started(r, t) - started) > 1 && run_ok(r);
}

bool server_start_read_only(struct run *r, struct target *t)
{
    char text[48];
    if (t->persists) {
        server_change(r, t, "SET PERSIST_ONLY read_only = ON, super_read_only = ON");
    }
    snprintf(text, sizeof text, "%" PRIu32 "@%lld", t->server_id, server_started(r, t));
    return server_is_source(r, t) ? run_set(r, "writable_run", text) : run_ok(r);
}

bool server_allow_writes(struct run *r, struct target *t)
{
    bool only_now = value_is_yes(run_setting(r, "start_read_only"));
    if (t->locked) {
        t->locked = !server_change(r, t, "UNLOCK TABLES");
    }
    if (server_change(r, t, "SET %s %sread_only = OFF", only_now ? "GLOBAL" : server_scope(t),
                      t->flavour == FLAVOUR_MYSQL ? "super_read_only = OFF, " : "") &&
        only_now) {
        server_start_read_only(r, t);
    }
    return run_ok(r);
}

/* ---- replication ---- */

bool server_find_node(struct run *r, const struct target *t)
{
    const char *text = r->cli->via ? r->cli->via : run_status(r, "address");
    struct env_addr server, *via = &r->work.via;
    if (env_addr_parse(text, NODE_PORT, via, NULL) || via->is_path ||
        (!r->cli->via && !env_addr_parse(t->name, TARGET_PORT, &server, NULL) &&
         env_host_is_loopback(via->host) && !env_host_is_loopback(server.host))) {
        run_fail(
            r,
            "the address at which %s reaches a node is unknown; give it with --via HOST:PORT, or set [mysql] advertise on the nodes",
            t->name);
    }
    return run_ok(r);
}

/* Gives the server an account on the nodes. A former master has none, and the account of a direct
 * replica may exist only on the dead master. */
static bool server_make_account(struct run *r, const char *user, char password[64])
{
    enum { PASSWORD_MAX = 32 }; /* longest password that a MySQL replica can store */
    run_say(r, "  holdfast> CREATE USER '%s' ..., with the role replica;", user);
    if (password_make(password)) {
        return run_fail(r, "cannot make a password");
    }
    password[PASSWORD_MAX] = 0;
    if (!r->cli->dry_run) {
        run_sql(r, "CREATE USER IF NOT EXISTS '%s' IDENTIFIED BY '%s'", user, password);
        run_sql(r, "ALTER USER '%s' IDENTIFIED BY '%s'", user, password);
        run_sql(r, "GRANT REPLICATION SLAVE ON *.* TO '%s'", user);
    }
    return run_ok(r);
}

bool server_follow_node(struct run *r, struct target *t)
{
    const char *p = t->replica_words ? "SOURCE" : "MASTER", *replica = target_replica_word(t);
    bool mariadb = t->flavour == FLAVOUR_MARIADB;
    char user[32], password[64];
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    struct errmsg em;
    if (run_ok(r) && t->conn && work_check_own_id(&r->work, t, &em)) {
        return run_fail(r, "%s", em.text);
    }
    snprintf(user, sizeof user, "replica_%" PRIu32, t->server_id);
    server_find_node(r, t);
    server_make_account(r, user, password);
    server_set_read_only(r, t);
    /* With semi-sync on, the server would wait for an ACK after each transaction that it
     * applies. */
    server_end_semi_sync(r, t);
    if (t->locked) {
        t->locked = !server_change(r, t, "UNLOCK TABLES");
    }
    if (t->persists) {
        server_change(r, t, "SET PERSIST read_only = ON, super_read_only = ON");
    }
    if (t->channels) {
        server_change(r, t, "STOP %s", replica);
    } else if (mariadb) {
        server_change(r, t, "SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_current_pos");
    }
    target_put_address(t, r->work.via.host, r->work.via.port, &sql);
    if (mariadb) {
        buf_str(&sql, ", MASTER_USE_GTID=slave_pos");
    } else {
        buf_printf(&sql, ", %s_AUTO_POSITION=1, %s_RETRY_COUNT=1000000", p, p);
    }
    if (!t->has_ca) { /* without a CA, the server cannot verify the node's certificate */
        buf_printf(&sql, ", %s_SSL=1, %s_SSL_VERIFY_SERVER_CERT=0", p, p);
    }
    buf_printf(&sql, ", %s_CONNECT_RETRY=1, %s_USER='%s', %s_PASSWORD=", p, p, user, p);
    run_say(r, "  %s> %s'...';", t->name, buf_cstr(&sql));
    if (!r->cli->dry_run && run_ok(r)) {
        server_ask(r, t, "%s'%s'", buf_cstr(&sql), password);
    }
    explicit_bzero(password, sizeof password);
    return server_change(r, t, "START %s", replica);
}

bool server_catch_up(struct run *r, struct target *t, struct patience *p, bool may_point)
{
    /* Seconds without progress after which the server's source counts as dead, even if the
     * connection looks good. */
    const double STALL_S = 1;
    double moved_at = clock_seconds();
    uint64_t before = 0;
    while (server_look(r, t)) {
        struct difference d = work_compare(&r->work, t);
        bool complete = gtid_set_is_empty(d.lacking);
        uint64_t lacks = d.n_lacking;
        difference_free(&d);
        moved_at = lacks != before ? clock_seconds() : moved_at;
        before = lacks;
        if (complete) {
            return true;
        }
        if (may_point && !t->busy && (!t->running || clock_seconds() - moved_at >= STALL_S)) {
            may_point = false;
            if (server_follow_node(r, t) && r->cli->dry_run) {
                return true;
            }
        } else if (!may_point && t->stop_error[0]) {
            return run_fail(r, "the replication of %s has stopped: %s", t->name, t->stop_error);
        }
        run_wait(r, p, "%s lacks %" PRIu64 " transactions%s%s", t->name, lacks,
                 t->io_error[0] ? "; " : "", t->io_error);
    }
    return false;
}
