/* semi_sync.c: installs the semi-sync plugin on a source, switches it on and off, and reads its
 * counters. */
#include "tools/common/mysqld/semi_sync.h"

#include "protocol/base/check.h"
#include "tools/common/procedure/revert.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int FOLLOW_S = 10; /* timeout for the cluster to begin following a server */
/* the same without an error: a distant leader needs many round trips */
constexpr int HANDSHAKE_S = 40;

/* Returns s->plugin, and asks for it if nobody has. That overwrites r->rows, as all steps here do.
 */
static const char *semi_sync_plugin(struct run *r, struct server *s)
{
    if (s->conn && !s->asked_plugin) {
        server_find_plugin(r, s);
    }
    return s->plugin;
}

static bool semi_sync_has_plugin(struct run *r, struct server *s)
{
    return semi_sync_plugin(r, s) ||
           run_fail(r, ERROR_no_semi_sync, "%s has no semi-sync plugin", s->name);
}

/* ---- the plugin ---- */

bool semi_sync_install(struct run *r, struct server *s)
{
    const char *plugin = s->dialect.semi_sync_plugin;
    if (semi_sync_plugin(r, s) || !run_ok(r)) {
        return run_ok(r);
    }
    if (s->dialect.has_builtin_semi_sync) {
        return run_fail(r, ERROR_no_semi_sync,
                        "%s has no semi-sync; MariaDB 10.3 or later is needed", s->name);
    }
    bool super = value_is_yes(server_value(r, s, "SELECT @@GLOBAL.super_read_only"));
    /* A server that was restored from an SQL dump may have the plugin's row in mysql.plugin without
     * the plugin. INSTALL PLUGIN would then fail, so delete the row first. */
    bool has_row = server_value(r, s, "SELECT 1 FROM mysql.plugin WHERE name = '%s'", plugin)[0];
    if (!run_ok(r)) {
        return false;
    }
    /* A signal must not leave super_read_only or sql_log_bin off. */
    bool had_to_finish = r->must_finish;
    struct attempt attempt = run_attempt(r);
    r->must_finish = true;
    if (super) { /* INSTALL PLUGIN needs super_read_only off; read_only stays on */
        server_change(r, s, "SET GLOBAL super_read_only = OFF");
    }
    if (has_row) {
        server_change(r, s, "SET SESSION sql_log_bin = OFF");
        server_change(r, s, "DELETE FROM mysql.plugin WHERE name = '%s'", plugin);
    }
    server_change(r, s, "INSTALL PLUGIN %s SONAME '%s'", plugin, s->dialect.semi_sync_library);
    revert_add(r, s, "UNINSTALL PLUGIN %s", plugin);
    struct failure failure = r->failure;
    run_recover(r, attempt, nullptr);
    if (has_row) {
        server_change(r, s, "SET SESSION sql_log_bin = ON");
    }
    if (super) {
        server_change(r, s, "SET GLOBAL super_read_only = ON");
    }
    r->must_finish = had_to_finish;
    if (failure.name) {
        run_recover(r, attempt, "cannot restore the server's settings");
        return run_fail_numbered(r, failure.name, failure.number,
                                 "cannot install the semi-sync plugin: %s", failure.text);
    }
    s->plugin = plugin;
    return run_ok(r);
}

/* ---- on and off ---- */

struct semi_sync_settings semi_sync_protecting(const struct server *s, uint64_t give_up_after)
{
    CHECK(!s->conn || s->asked_plugin);
    const char *plugin = s->plugin ? s->plugin : "";
    bool newer = !strcmp(plugin, "rpl_semi_sync_source");
    const char *const endings[SEMI_SYNC_VARIABLES] = {
        "wait_point", newer ? "wait_no_replica" : "wait_no_slave", "timeout", "enabled"};
    /* MySQL documents 49 days as the maximum, but accepts more. Keep what the operator has set. */
    uint64_t longest = s->dialect.max_semi_sync_timeout;
    longest = s->semi_sync_timeout_ms > longest ? s->semi_sync_timeout_ms : longest;
    struct semi_sync_settings to = {
        {{.value = "AFTER_SYNC"}, {.value = "ON"}, {.value = ""}, {.value = "ON"}}};
    for (size_t i = 0; i < SEMI_SYNC_VARIABLES; i++) {
        snprintf(to.variables[i].name, sizeof to.variables[i].name, "%s_%s", plugin, endings[i]);
    }
    snprintf(to.variables[SEMI_SYNC_TIMEOUT].value, sizeof to.variables->value, "%" PRIu64,
             give_up_after ? give_up_after * 1000 : longest);
    return to;
}

bool semi_sync_apply(struct run *r, struct server *s, const struct semi_sync_settings *settings,
                     bool lasting)
{
    LOCAL_BUF(list, RUN_TEXT_MAX);
    for (size_t i = 0; i < SEMI_SYNC_VARIABLES; i++) {
        if (settings->variables[i].value[0]) {
            buf_printf(&list, "%s%s = %s", list.len ? ", " : "", settings->variables[i].name,
                       settings->variables[i].value);
        }
    }
    semi_sync_has_plugin(r, s);
    return server_change(r, s, "SET %s %s", lasting ? s->dialect.lasting_scope : "GLOBAL",
                         buf_cstr(&list));
}

bool semi_sync_switch_on(struct run *r, struct server *s, bool lasting)
{
    semi_sync_has_plugin(r, s);
    uint64_t give_up_after = strtoull(run_setting(r, "give_up_after"), nullptr, 10);
    struct semi_sync_settings settings = semi_sync_protecting(s, give_up_after);
    return semi_sync_apply(r, s, &settings, lasting);
}

#define SEMI_SYNC_OFF "SET %s %s_enabled = OFF"

bool semi_sync_switch_off(struct run *r, struct server *s)
{
    /* While a source change relies on semi-sync, nothing switches it off. */
    CHECK(!run_ok(r) ||
          !(run_is_at(r, SOURCE_CHANGE_FOLLOWING) || run_is_at(r, SOURCE_CHANGE_FINAL)));
    if (semi_sync_plugin(r, s)) {
        server_change(r, s, SEMI_SYNC_OFF, s->dialect.lasting_scope, s->plugin);
    }
    return run_ok(r);
}

/* ---- counters ---- */

static uint64_t semi_sync_counter(struct run *r, const struct server *s, const char *ending)
{
    return strtoull(run_variable(r, &r->rows, s->plugin, ending), nullptr, 10);
}

struct semi_sync_counters semi_sync_count(struct run *r, struct server *s)
{
    if (!semi_sync_plugin(r, s) ||
        !server_ask(r, s, "SHOW GLOBAL STATUS LIKE '%s_%%'", s->plugin)) {
        return (struct semi_sync_counters){};
    }
    return (struct semi_sync_counters){
        .acknowledged = semi_sync_counter(r, s, "_yes_tx"),
        .timed_out = semi_sync_counter(r, s, "_no_tx"),
        .clients = semi_sync_counter(r, s, "_clients"),
        .waiting = semi_sync_counter(r, s, "_wait_sessions"),
        .on = value_is_yes(run_variable(r, &r->rows, s->plugin, "_status"))};
}

uint64_t semi_sync_acks_wanted(struct run *r, struct server *s)
{
    server_ask(r, s, "SHOW GLOBAL VARIABLES LIKE 'rpl\\_semi\\_sync\\_%%\\_count'");
    return r->rows.nrows ? strtoull(run_cell(r, 0, "Value"), nullptr, 10) : 1;
}

bool semi_sync_check_no_waiting(struct run *r, struct server *s)
{
    bool waits = semi_sync_count(r, s).waiting;
    if (waits && s->applies && s->read_only) {
        run_fail(
            r, ERROR_replica_waits_for_acks,
            "%s is a replica, but waits for ACKs like a source, so its replication hangs.\n"
            "Remove the semi-sync lines from its configuration file. Then kill it with SIGKILL, and start "
            "it",
            s->name);
    } else if (waits) {
        run_fail(
            r, ERROR_commits_wait,
            "commits on %s are waiting for an ACK that will not arrive.\n"
            "Do not disable semi-sync there, and do not KILL them: their clients would be told that they succeeded.\n"
            "Kill the server with SIGKILL (not SIGTERM). If it has the gate, then start it again.\n"
            "Otherwise start it with read_only = ON and event_scheduler = OFF, and rebuild it: holdfast replica add %s --replace --db-user %s",
            s->name, s->name, run_db_user(r));
    }
    return run_ok(r);
}

bool semi_sync_await_cluster(struct run *r, struct server *s)
{
    struct waiting w = run_begin_wait(r, FOLLOW_S);
    server_look(r, s);
    while (!r->options.dry_run && run_read_status_and_gtids(r)) {
        enum source_phase phase = run_source_phase(r);
        const char *error = run_status(r, STATUS_source_error);
        if (s->server_id == strtoul(run_status(r, STATUS_era_server_id), nullptr, 10) &&
            run_status_is_yes(r, STATUS_source_registered) && !gtid_brings_more(r->held, s->has)) {
            break;
        }
        server_ask(r, s, "DO 1"); /* fails at once if the server has died */
        if (phase == SOURCE_REFUSED) {
            return run_fail(r, ERROR_cannot_follow, "the cluster cannot follow %s: %s", s->name,
                            error);
        }
        /* the cluster is still copying the server's binlog: extend the timeout */
        if (strcmp(run_status(r, STATUS_source_lag), "0") != 0) {
            w.timeout = clock_seconds() - w.began + FOLLOW_S;
        } else if (!error[0] && w.timeout < HANDSHAKE_S) {
            w.timeout = HANDSHAKE_S;
        }
        run_wait(r, &w, "the cluster is not following %s yet (%s)", s->name,
                 error[0] ? error : SOURCE_PHASE_NAMES[phase]);
    }
    s->was_followed = run_ok(r);
    return run_ok(r);
}

/* OFF must not be persisted. MySQL starts the receiver with the ON of its configuration file, and
 * applies persisted values a moment later. The receiver then expects semi-sync packets, does not
 * ask for them, and stops with "Missing magic number". */
bool semi_sync_check_acks_not_needed(struct run *r, const struct server *s)
{
    if (run_ok(r) && s->acknowledges && s->connected && !run_acknowledges(r) &&
        s->source_id == strtoul(run_status(r, STATUS_source_server_id), nullptr, 10) &&
        strcmp(run_status(r, STATUS_source_status), "OFF") != 0) {
        run_fail(
            r, ERROR_not_acknowledged,
            "commits on %s may depend on the ACKs of %s, because the cluster sends none in copy mode. Run holdfast source protect first",
            run_status(r, STATUS_source), s->name);
    }
    return run_ok(r);
}

bool semi_sync_stop_acks(struct run *r, struct server *s)
{
    CHECK(!run_ok(r) || s->acknowledges);
    if (s->dialect.has_set_persist) {
        server_change(r, s, "RESET PERSIST IF EXISTS %s", s->acknowledges);
    }
    return server_change(r, s, "SET GLOBAL %s = OFF", s->acknowledges);
}
