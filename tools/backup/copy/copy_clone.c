/* copy_clone.c: copies a MySQL server with CLONE.
 *
 * Happy path: install the plugin on both servers. The recipient logs in to the donor, replaces its
 * data, and restarts. The plugin is removed again. The recipient cannot check a pinned key, so it
 * gets a temporary account instead of the operator's password.
 *
 * Failure modes:
 * - No supervisor restarts the recipient. It shuts down, and an operator has to start it.
 * - The copy deadlocks with the donor's appliers (appliers.h). It is cancelled and repeated.
 * - A signal: the statement is killed. The recipient has no data then.
 * - This program is killed: the servers continue with the copy. The cluster knows on which of them
 *   the plugin is ours (UNFINISHED_PLUGIN), so the next run removes it. */
#include "tools/backup/copy/copy.h"

#include "protocol/base/mem.h"
#include "tools/common/client/progress.h"
#include "tools/common/mysqld/appliers.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/procedure/known_servers.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

constexpr int POLL_MS = 250;
constexpr int RESTART_S = 3600;
constexpr int END_S = 60; /* for a CLONE to end after KILL, or after its server has gone silent */
constexpr int PLUGIN_IN_USE = 1883;
constexpr int NO_SUPERVISOR = 3707;
constexpr int PLUGIN_MISSING = 3870;

/* Each copy holds this lock on its donor. So no other one removes the plugin meanwhile. */
#define DONOR_LOCK "donor"
/* The session that runs CLONE holds this lock. The process list does not show its statement. */
#define SESSION_LOCK "clone"

#define ACCOUNT "'" CLONE_USER "'"

static bool clone_has_plugin(struct run *r, struct server *s)
{
    return server_value(r, s,
                        "SELECT 1 FROM information_schema.PLUGINS WHERE PLUGIN_NAME = 'clone'")[0];
}

static void clone_install(struct run *r, struct server *s)
{
    if (!clone_has_plugin(r, s)) {
        known_server_mark(r, s->server_id, UNFINISHED_PLUGIN, 0);
        read_only_admit_administrators(r, s);
        server_change(r, s, "INSTALL PLUGIN clone SONAME 'mysql_clone.so'");
    }
}

/* Kills a session that meets this condition. Returns false if there is none. */
static bool clone_kill_one(struct run *r, struct server *s, const char *condition)
{
    unsigned long id = strtoul(
        server_value(r, s, "SELECT ID FROM information_schema.PROCESSLIST WHERE %s", condition),
        nullptr, 10);
    struct attempt attempt = run_attempt(r);
    if (id && !server_change(r, s, "KILL %lu", id) && s->conn && r->failure.number) {
        run_recover(r, attempt, nullptr); /* it has just ended */
    }
    return id;
}

/* After a broken copy a donor waits some minutes for its recipient, and needs the plugin for that.
 * Those sessions are ended. */
static void clone_uninstall(struct run *r, struct server *s)
{
    struct waiting w = {.began = clock_seconds(), .timeout = END_S};
    read_only_admit_administrators(r, s);
    struct attempt attempt = run_attempt(r);
    server_change(r, s, "UNINSTALL PLUGIN clone");
    while (!run_ok(r) && r->failure.number == PLUGIN_IN_USE && run_recover(r, attempt, nullptr) &&
           run_wait(r, &w, "%s still uses the CLONE plugin", s->name)) {
        clone_kill_one(r, s, "COMMAND = 'clone'");
        server_ask(r, s, "UNINSTALL PLUGIN clone");
    }
}

/* The account stays out of the binlog, where it would be an errant transaction. */
static void clone_change_account(struct run *r, struct server *s, const char *password)
{
    LOCAL_SERVER(session);
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    read_only_admit_administrators(r, s);
    server_connect(r, &session, s->name);
    server_limit_lock_waits(r, &session, 1);
    server_change(r, &session, "SET SESSION sql_log_bin = OFF");
    server_change(r, &session, "DROP USER IF EXISTS " ACCOUNT);
    if (password) {
#define CREATE(password) \
    "CREATE USER " ACCOUNT " IDENTIFIED BY '" password "' PASSWORD EXPIRE INTERVAL 7 DAY"
        buf_printf(&sql, CREATE("%s"), password);
        server_change_secret(r, &session, buf_cstr(&sql), CREATE("..."));
#undef CREATE
        server_change(r, &session, "GRANT BACKUP_ADMIN ON *.* TO " ACCOUNT);
    }
}

bool clone_clean_up(struct run *r, struct server *s)
{
    bool has_our_plugin = known_server_unfinished(r, s->server_id) & UNFINISHED_PLUGIN;
    bool has_account = server_value(r, s, "SELECT 1 FROM mysql.user WHERE User = " ACCOUNT)[0];
    if ((has_our_plugin || has_account) &&
        value_is_yes(
            server_value(r, s, "SELECT GET_LOCK(%s, 3)", server_lock_name(r, DONOR_LOCK).sql))) {
        if (has_account) {
            clone_change_account(r, s, nullptr);
        }
        if (has_our_plugin && clone_has_plugin(r, s)) {
            clone_uninstall(r, s);
        }
        known_server_mark(r, s->server_id, 0, UNFINISHED_PLUGIN);
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    read_only_stop_administrators(r, s);
    run_cleanup_end(r, &cleanup);
    return run_ok(r);
}

bool clone_end_leftover(struct run *r, struct server *recipient)
{
    struct waiting w = run_begin_wait(r, END_S);
    LOCAL_STR(holds_lock) = mem_printf("ID = IS_USED_LOCK(%s)",
                                       server_lock_name(r, SESSION_LOCK).sql);
    while (clone_kill_one(r, recipient, holds_lock) && !r->options.dry_run) {
        usleep(POLL_MS * 1000);
        run_wait(r, &w, "a CLONE is still running on %s", recipient->name);
    }
    return run_ok(r);
}

/* Returns the bytes copied so far; UINT64_MAX: unknown, or the donor has done its part. */
static uint64_t clone_show_progress(struct copy *c)
{
    uint64_t done = UINT64_MAX;
    struct run *r = c->r;
    struct attempt attempt = run_attempt(r);
    if (server_ask(
            r, c->recipient,
            "SELECT SUM(DATA) AS Done, SUM(ESTIMATE) AS Total, SUM(STAGE = 'REDO COPY' AND STATE <> 'Completed') AS Copying FROM performance_schema.clone_progress")) {
        copy_show_progress(strtoull(run_cell(r, 0, "Done"), nullptr, 10),
                           strtoull(run_cell(r, 0, "Total"), nullptr, 10));
        if (value_is_yes(run_cell(r, 0, "Copying"))) {
            done = strtoull(run_cell(r, 0, "Done"), nullptr, 10);
        }
    }
    /* The server may be shutting down already. The answer to CLONE decides. */
    run_recover(r, attempt, nullptr);
    return done;
}

/* Runs the statement over a second connection, so that the first can watch and end it. */
static void clone_run_once(struct copy *c, const char *sql, bool *is_deadlocked)
{
    struct run *r = c->r;
    struct applier_stall stall = {};
    uint64_t copied = 0;
    LOCAL_SERVER(second);
    LOCAL_RESULT(answer);
    struct errmsg em;
    server_connect(r, &second, c->recipient->name);
    if (!server_ask(r, &second, "DO GET_LOCK(%s, 0)", server_lock_name(r, SESSION_LOCK).sql)) {
        return;
    }
    conn_set_timeout(second.conn, POLL_MS);
    int rv = conn_query(second.conn, sql, &answer, &em);
    for (double seen_at = clock_seconds(); rv == E_TIMEOUT && run_check_interrupt(r);) {
        seen_at = c->recipient->conn ? clock_seconds() : seen_at;
        if (clock_seconds() > seen_at + END_S) {
            run_fail(r, ERROR_server_unreachable, "%s no longer responds", c->recipient->name);
            break;
        }
        uint64_t done = clone_show_progress(c);
        if (done != copied || done == UINT64_MAX) {
            stall = (struct applier_stall){};
            copied = done;
        }
        struct attempt attempt = run_attempt(r);
        /* This also keeps the connection that has the lock alive. */
        *is_deadlocked = appliers_are_stalled(r, c->donor, &stall);
        run_recover(r, attempt, nullptr);
        if (*is_deadlocked) {
            run_fail(r, ERROR_copy_stalled,
                     "CLONE was cancelled, because neither it nor the appliers of %s made progress",
                     c->donor->name);
            break;
        }
        rv = conn_await(second.conn, &answer, &em);
    }
    progress_clear();
    if (rv == E_PEER && answer.code == NO_SUPERVISOR) {
        report_warn(
            "the copy is complete, and %s has shut down. Nothing restarts it, so start it now",
            c->recipient->name);
    } else if (rv == E_PEER && answer.code == PLUGIN_MISSING && run_ok(r)) {
        run_fail(r, ERROR_copy_failed,
                 "CLONE on %s failed: %s\nInstall the package of that plugin on its host",
                 c->recipient->name, em.text);
    } else if (rv && run_ok(r)) {
        run_fail(r, ERROR_copy_failed,
                 "CLONE on %s failed: %s\nThat server must be able to connect to %s",
                 c->recipient->name, em.text, c->donor->name);
    }
}

/* The donor's sessions would wait some minutes for the recipient to return. */
static void clone_cancel(struct copy *c)
{
    struct run *r = c->r;
    struct waiting w = run_begin_wait(r, END_S);
    struct cleanup cleanup = run_cleanup_begin(r);
    LOCAL_STR(holds_lock) = mem_printf("ID = IS_USED_LOCK(%s)",
                                       server_lock_name(r, SESSION_LOCK).sql);
    for (bool is_running = true; is_running && run_wait(r, &w, "the CLONE has not finished yet");) {
        is_running = clone_kill_one(r, c->recipient, holds_lock);
        is_running |= clone_kill_one(r, c->donor, "USER = " ACCOUNT " ORDER BY COMMAND = 'Killed'");
        usleep(POLL_MS * 1000);
    }
    run_cleanup_end(r, &cleanup);
}

static void clone_run(struct copy *c, const char *sql)
{
    for (int left = CLONE_ATTEMPTS - 1; run_ok(c->r); left--) {
        bool is_deadlocked = false;
        struct attempt attempt = run_attempt(c->r);
        clone_run_once(c, sql, &is_deadlocked);
        if (!is_deadlocked) {
            return;
        }
        clone_cancel(c);
        if (left) {
            run_recover(c->r, attempt, "retrying");
        }
    }
}

bool clone_await_restart(struct copy *c, uint64_t started)
{
    struct run *r = c->r;
    LOCAL_STR(name) = mem_str(c->recipient->name);
    LOCAL_SERVER(s);
    struct waiting w = run_begin_wait(r, RESTART_S);
    struct attempt attempt = run_attempt(r);
    while (run_ok(r) &&
           !(server_open(r, &s, name) && server_start_time(r, &s) != started && run_ok(r))) {
        LOCAL_STR(reason) = mem_str(run_recover(r, attempt, nullptr) ? r->failure.text : "");
        run_wait(r, &w, "%s has not started again yet. %s", name, reason);
    }
    return run_ok(r) && server_open(r, c->recipient, name);
}

const char *const *clone_privileges(bool on_donor)
{
    static const char *const of_donor[] = {"BACKUP_ADMIN", "CREATE USER", nullptr};
    static const char *const of_recipient[] = {"CLONE_ADMIN", nullptr};
    return on_donor ? of_donor : of_recipient;
}

bool clone_check(struct copy *c)
{
    if (c->donor->tls_mode >= TLS_VERIFY_CA &&
        !server_value(c->r, c->recipient, "SELECT @@ssl_ca")[0]) {
        run_fail(c->r, ERROR_certificate_unusable,
                 "%s cannot verify its donor; set ssl_ca in its configuration", c->recipient->name);
    }
    return run_ok(c->r);
}

bool clone_copy(struct copy *c)
{
    struct run *r = c->r;
    struct server *s = c->recipient, *d = c->donor;
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    LOCAL_BUF(shown, RUN_TEXT_MAX);
    LOCAL_BUF(donor, RUN_TEXT_MAX);
    char password[64] = "";
    const char *require = d->tls_mode >= TLS_REQUIRED ? " REQUIRE SSL" : "";
    if (!value_is_yes(
            server_value(r, d, "SELECT GET_LOCK(%s, 3)", server_lock_name(r, DONOR_LOCK).sql))) {
        return run_fail(r, ERROR_already_running, "%s is being copied to another server", d->name);
    }
    clone_install(r, d);
    replica_make_password(r, password);
    clone_change_account(r, d, password);
    read_only_stop_administrators(r, d);
    /* The recipient gets the donor's list of plugins. */
    known_server_mark(r, s->server_id, known_server_unfinished(r, d->server_id) & UNFINISHED_PLUGIN,
                      0);
    clone_install(r, s);
    if (d->tls_mode >= TLS_VERIFY_CA) { /* the file has to be on the recipient's host */
        server_change(r, s,
                      "SET GLOBAL clone_ssl_ca = COALESCE(NULLIF(@@clone_ssl_ca, ''), @@ssl_ca)");
    }
    sql_literal(&donor, "", d->name);
    server_change(r, s, "SET GLOBAL clone_valid_donor_list = %s", buf_cstr(&donor));

    sql_literal(&sql, "CLONE INSTANCE FROM ", CLONE_USER);
    sql_literal(&sql, "@", d->addr.host);
    buf_printf(&sql, ":%u IDENTIFIED BY ", (unsigned)d->addr.port);
    buf_printf(&shown, "%s'...'%s", buf_cstr(&sql), require);
    sql_literal(&sql, "", password);
    explicit_bzero(password, sizeof password);
    buf_str(&sql, require);
    run_show(r, s->name, "%s", buf_cstr(&shown));
    if (!r->options.dry_run) {
        clone_run(c, buf_cstr(&sql));
    }
    return run_ok(r);
}
