/* start.c: prepares the start of a database server behind the gate.
 *
 * Failure mode: after an error in an init file, the server skips the rest of it and starts anyway.
 * So the file first makes the server read-only, and does what matters most before the user's own
 * statements, which may fail. */
#include "tools/ha/gate/start.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/client/input.h"
#include "tools/common/client/password.h"
#include "tools/ha/gate/local_barrier.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

constexpr int INIT_FILE_MAX = 64 << 20; /* bytes */

const char *const START_MODE_NAMES[START_MODES] = {[START_CLOSED] = "closed",
                                                   [START_READABLE] = "readable",
                                                   [START_REPLICA] = "replica",
                                                   [START_WRITABLE] = "writable",
                                                   [START_CONFIGURED] = "configured"};

unsigned long start_user_limit(const struct local_server *s)
{
    long limit = strtol(s->config.max_user_connections, nullptr, 10);
    return limit > 0 ? (unsigned long)limit : 0;
}

bool start_user_wants_events(const struct local_server *s)
{
    return server_config_is_on(s->config.event_scheduler, s->dialect.runs_events_by_default);
}

void start_put_options(const struct local_server *s, struct buf *lines)
{
    buf_printf(lines, "init-file=%s/" GATE_INIT_FILE "\nread-only=ON\nevent-scheduler=OFF\n",
               s->dir);
    buf_str(lines, s->dialect.offline_start_options);
    if (!s->dialect.preloads_barrier && s->dialect.can_be_managed) {
        buf_str(lines, "plugin-load-add=" BARRIER_PLUGIN_FILE "\n");
    }
}

/* The account is dropped first, because a password history may forbid ALTER USER. */
void start_put_account(const struct local_server *s, const char *password, struct buf *lines)
{
    buf_printf(lines,
               "DROP USER IF EXISTS " GATE_LOCAL_ACCOUNT "\nCREATE USER " GATE_LOCAL_ACCOUNT
               " IDENTIFIED BY '%s'%s\n"
               "GRANT %s ON *.* TO " GATE_LOCAL_ACCOUNT "\n",
               password, s->dialect.password_never_expires, s->dialect.gate_privileges);
}

/* ---- the init file ---- */

static void start_put_switch(struct buf *sql, const char *name, bool on)
{
    buf_printf(sql, "SET GLOBAL %s = %s;\n", name, on ? "ON" : "OFF");
}

static void start_put_access(const struct local_server *s, enum start_mode mode, struct buf *sql)
{
    const struct server_config *c = &s->config;
    bool configured = mode == START_CONFIGURED;
    bool offline = mode == START_CLOSED ||
                   (configured && (server_config_is_on(c->offline_mode, false) ||
                                   !strcmp(c->max_user_connections, "-1")));
    start_put_switch(sql, "read_only",
                     configured ? server_config_is_on(c->read_only, false)
                                : mode != START_WRITABLE);
    if (s->dialect.has_offline_mode) {
        start_put_switch(sql, "offline_mode", offline);
    } else {
        buf_printf(sql, "SET GLOBAL max_user_connections = %ld;\n",
                   offline ? -1 : (long)start_user_limit(s));
    }
}

static void start_put_local_account(const struct local_server *s, struct buf *sql)
{
    LOCAL_SECRET(lines, RUN_TEXT_MAX);
    start_put_account(s, s->password, &lines);
    for (const char *line = buf_cstr(&lines); *line; line = strchr(line, '\n') + 1) {
        buf_printf(sql, "%.*s;\n", (int)strcspn(line, "\n"), line);
    }
}

/* Does the last line that is not empty or a comment lack its semicolon? */
static bool start_lacks_semicolon(const char *text)
{
    bool lacks = false;
    while (*(text += strspn(text, " \t\r\n"))) {
        size_t n = strcspn(text, "\n"), end = n;
        while (strchr(" \t\r", text[end - 1])) {
            end--;
        }
        if (text[0] != '#' && strncmp(text, "--", 2) != 0) {
            lacks = text[end - 1] != ';';
        }
        text += n;
    }
    return lacks;
}

/* A server has only one init_file, so the user's statements are copied into the gate's. */
static void start_put_users_file(struct run *r, const struct local_server *s, struct buf *sql)
{
    LOCAL_SECRET(text, INIT_FILE_MAX);
    LOCAL_STR(path) = server_config_path(s->dir, s->config.init_file, "");
    if (!s->config.init_file[0] || strstr(path, GATE_INIT_FILE)) {
        return;
    }
    int rv = input_read_path(path, &text);
    if (rv == E_IO && errno == EACCES) { /* this alone must not keep the server from starting */
        report_warn("skipping the server's init_file %s: its user cannot read it", path);
    } else if (rv) { /* the server would not start either */
        run_fail(r, ERROR_file_error, "cannot read the server's init_file %s: %s", path,
                 strerror(errno));
    }
    buf_printf(sql, "%s\n%s", buf_cstr(&text), start_lacks_semicolon(buf_cstr(&text)) ? ";\n" : "");
}

static void start_put_semi_sync(const struct local_server *s, struct start start, struct buf *sql)
{
    const struct server_config *c = &s->config;
    bool is_builtin = s->dialect.has_builtin_semi_sync;
    if (is_builtin && start.fenced) {
        buf_printf(sql,
                   "SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC, "
                   "GLOBAL rpl_semi_sync_master_wait_no_slave = ON, "
                   "GLOBAL rpl_semi_sync_master_timeout = %" PRIu64 ";\n",
                   UINT64_MAX);
        start_put_switch(sql, "rpl_semi_sync_master_enabled", true);
    } else if (is_builtin && start.mode == START_CONFIGURED) {
        start_put_switch(sql, "rpl_semi_sync_master_enabled",
                         server_config_is_on(c->semi_sync_master, false));
        start_put_switch(sql, "rpl_semi_sync_slave_enabled",
                         server_config_is_on(c->semi_sync_slave, false));
    } else if (!is_builtin && start.mode == START_WRITABLE) {
        /* Only the variable of the plugin that is installed exists. */
        if (server_config_is_on(c->semi_sync_source, false)) {
            start_put_switch(sql, "rpl_semi_sync_source_enabled", false);
        }
        if (server_config_is_on(c->semi_sync_master, false)) {
            start_put_switch(sql, "rpl_semi_sync_master_enabled", false);
        }
    }
}

bool start_write(struct run *r, const struct local_server *s, struct start start)
{
    CHECK(!run_ok(r) || !start.waits);
    CHECK(!start.recovers || start.mode == START_CLOSED);
    CHECK(!start.fenced || start.mode <= START_READABLE);
    LOCAL_SECRET(sql, 2 * INIT_FILE_MAX);
    buf_printf(&sql, "-- holdfast gate run writes this file before each start. This start: %s\n",
               START_MODE_NAMES[start.mode]);
    start_put_switch(&sql, "event_scheduler", false);
    start_put_access(s, start.mode, &sql);
    if (s->dialect.has_super_read_only) { /* the next statements write */
        start_put_switch(&sql, "super_read_only", false);
    }
    /* Also for the user's statements. On a replica they would be errant. On a MySQL source they
     * would wait for an ACK, before the cluster can connect. */
    buf_str(&sql, "SET SESSION sql_log_bin = 0;\n");
    if (local_strict_read(s)) {
        start_put_switch(&sql, "gtid_strict_mode", true);
    }
    start_put_local_account(s, &sql);
    if (start.recovers) {
        buf_printf(&sql, "GRANT %s ON *.* TO " GATE_LOCAL_ACCOUNT ";\n",
                   s->dialect.recovery_privileges);
    }
    start_put_users_file(r, s, &sql);
    start_put_access(s, start.mode, &sql); /* the user's statements may have changed it */
    if (s->dialect.has_super_read_only) {
        start_put_switch(&sql, "super_read_only",
                         start.mode == START_CONFIGURED
                             ? server_config_is_on(s->config.super_read_only, false)
                             : start.mode != START_WRITABLE);
    }
    if (start.mode == START_REPLICA) {
        buf_str(&sql, s->dialect.set_highest_read_only);
    } else if (start.mode == START_CONFIGURED &&
               (!strcasecmp(s->config.read_only, "NO_LOCK") ||
                !strcasecmp(s->config.read_only, "NO_LOCK_NO_ADMIN"))) {
        buf_printf(&sql, "SET GLOBAL read_only = %s;\n", s->config.read_only);
    }
    start_put_semi_sync(s, start, &sql);
    start_put_switch(&sql, "event_scheduler",
                     start.mode >= START_REPLICA && start_user_wants_events(s));
    return local_server_write(r, s, GATE_INIT_FILE, &sql) && local_server_remember(r, s);
}
