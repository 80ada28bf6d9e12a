/* release.c: `holdfast source release` ends the protection of the source.
 *
 * Happy path: tell the cluster, so that it no longer fails over. Switch off semi-sync on the
 * source and lift its barrier, so that no commit waits there. Then stop following. Without HOST and
 * --db-user the cluster switches semi-sync off with its own account, on a connection that is
 * already logged in. On a source whose commits are stuck, a new login might hang. If the cluster
 * sends no ACKs, semi-sync serves another replica, and stays on.
 *
 * Failure modes:
 * - Semi-sync cannot be switched off. Then the cluster continues to follow, because commits on the
 *   source would wait forever otherwise.
 * - The guard does not lift the barrier. It does so when it returns, and the error names the
 * override.
 * - The cluster has no leader. With HOST or --db-user semi-sync is switched off anyway,
 *   so that commits continue. The cluster still follows the source when it has a leader again, and
 *   learns of the release from its marks (release_mark.h). */
#include "tools/ha/source/procedures.h"

#include "tools/common/mysqld/barrier.h"
#include "tools/common/mysqld/durability.h"
#include "tools/common/mysqld/failover_account.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/procedure/consent.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/server/checks/release_mark.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_GATES_REMAIN \
    "these servers still start through the gate: %s. From now on each starts as its own configuration says, so a replica needs read_only there, and the source must not have it.\n" \
    "Without the nodes they start read-only, or after a crash not at all.\n" \
    "Before you stop the nodes permanently, run on each of these machines: holdfast gate uninstall\n" \
    "Without systemd, take holdfast gate run out of the command that starts the server, and restart it"
#define MSG_RELEASED \
    "Released: commits on the source no longer wait, and the cluster no longer follows it. New commits there are not protected.\n" \
    "If its configuration file enables semi-sync, remove that. To protect it again: holdfast source protect HOST"
#define MSG_ONLY_COPIED \
    "Released: the cluster no longer follows the source. It was sending no ACKs, so semi-sync there was not changed."
#define MSG_NO_MAJORITY \
    "no majority of the nodes answers here. If they run elsewhere, they may have promoted another server.\n" \
    "They may also do that later, if they return without this node and this command cannot reach the candidates now. New commits would then be missing on the new source.\n" \
    "Make sure that no replica has become the source"
#define MSG_SOURCE_UNKNOWN \
    "nothing was changed: the cluster has no leader, so it cannot tell whether %s is its source.\n" \
    "It follows %s: run holdfast source release --db-user USER without a host"
#define MSG_NOT_MARKED \
    "the release is not marked on %s. If the other nodes return without this one, and do not reach the source, they may promote such a server. It would be missing the new commits.\n" \
    "So keep this node running, and start the other nodes where they reach it"
#define MSG_RELEASED_WITHOUT_LEADER \
    "Commits on %s no longer wait, and are not protected.\n" \
    "The cluster has no leader. When it has one again and finds a mark, it follows the source, but does not fail over automatically.\n" \
    "Then protect the source again: holdfast source protect HOST --db-user USER\n" \
    "Or run this command once more, to make the cluster stop following."
#define MSG_SEMI_SYNC_UNKNOWN \
    "Semi-sync on %s may be off or on, so the cluster no longer fails over automatically.\n" \
    "Run this command again, or protect the source: holdfast source protect HOST"
#define MSG_IF_NO_LOGIN_WORKS \
    "If no login works there, first prevent a failover: holdfast setting set mode=copy\n" \
    "Then make sure that holdfast history shows no new one, and run in a session that is already open: SET GLOBAL rpl_semi_sync_source_enabled = OFF (MariaDB and MySQL 5.7: rpl_semi_sync_master_enabled)\n" \
    "If the source has a gate, run this on its host instead: holdfast gate override --writable --accept-data-loss REASON"
/* clang-format on */

/* Warns about the connected replicas. They stay connected and look up to date, while the source
 * continues without them. */
static void release_name_replicas(struct run *r)
{
    LOCAL_BUF(names, RUN_TEXT_MAX);
    unsigned n = 0;
    (void)run_try(r, "SHOW CLUSTER REPLICAS"); /* it is only for a warning */
    for (size_t i = 0; i < r->rows.nrows; i++) {
        const char *address = rows_text(&r->rows, i, REPLICA_Address);
        /* the port from which the replica connects; left out, because nobody can log in there */
        const char *port = strrchr(address, ':');
        if (port && replica_status_is_connected(rows_text(&r->rows, i, REPLICA_State))) {
            buf_printf(&names, "%s%.*s (server_id %s)", n++ ? ", " : "", (int)(port - address),
                       address, rows_text(&r->rows, i, REPLICA_Server_id));
        }
    }
    if (n) {
        report_warn(
            "%u replica%s from the nodes and get%s nothing from now on, until the cluster follows a source again: %s",
            n, n == 1 ? " reads" : "s read", n == 1 ? "s" : "", buf_cstr(&names));
    }
}

/* The cluster will no longer make the source writable after a start. `s` NULL: this command has no
 * account there. */
static void release_open_source(struct run *r, struct server *s)
{
    run_read_status(r);
    known_servers_read(r);

    struct known_server k = known_server_find(
        r, (uint32_t)strtoul(run_status(r, STATUS_source_server_id), nullptr, 10));
    if (s && known_server_has_gate(&k) && server_identify(r, s)) {
        read_only_reset_persisted(r, s);
        if (server_start_time(r, s) != k.checked_start) { /* it still waits to be opened */
            read_only_admit_clients(r, s);
            server_change(r, s, "SET GLOBAL read_only = OFF");
        }
    }
}

/* A gate outlives the release. It lets a server start as configured only while the nodes say so. */
static void release_name_gates(struct run *r)
{
    LOCAL_BUF(names, RUN_TEXT_MAX);
    for (size_t i = 0; i < known_servers_count(r); i++) {
        const struct known_server *k = &r->servers[i];
        if (k->status.startup == STARTUP_GATE) {
            buf_printf(&names, "%s%s%sserver_id %" PRIu32, names.len ? ", " : "", k->address,
                       k->address[0] ? " with " : "", k->server_id);
        }
    }
    if (run_ok(r) && names.len) {
        report_warn(MSG_GATES_REMAIN, buf_cstr(&names));
    }
}

/* Semi-sync is off by now, unless the source has never waited for the cluster (`was_awaited`).
 * `s`: see release_open_source. */
static void release_finish(struct run *r, struct server *s, bool was_awaited)
{
    uint32_t source_id = (uint32_t)strtoul(run_status(r, STATUS_era_server_id), nullptr, 10);
    bool is_released = barrier_release(r, source_id, true);
    release_open_source(r, s);
    release_name_replicas(r);
    release_name_gates(r);
    run_change(r, "STOP REPLICA");
    /* The operator may enable semi-sync for other replicas before the leader has seen it off. */
    if (run_ok(r) && is_released && run_acknowledging(r) == ACKNOWLEDGE_WHILE_AWAITED) {
        run_change(r, SET_ACKNOWLEDGE, ACKNOWLEDGING_NAMES[ACKNOWLEDGE_OFF]);
    }
    json_bool(&r->json, "still_followed", false);
    if (barrier_check_released(r, is_released) && !r->options.dry_run) {
        failover_account_say_left(r);
        run_done(r, "%s", was_awaited ? MSG_RELEASED : MSG_ONLY_COPIED);
    }
}

/* Commits on an old source wait on purpose: with semi-sync switched off, they would succeed
 * although another server is the source now. So ask a majority whether the source has changed.
 * Returns false if none answers. */
static bool release_check_no_other_source(struct run *r)
{
    bool has_majority = run_try(r, "SHOW SOURCE");
    if (has_majority) {
        run_read_changes(r);
        run_check_no_change(r);
    } else if (!r->options.dry_run) {
        consent_loss(r, MSG_NO_MAJORITY);
    }
    return has_majority;
}

/* Refuses a server that is not the cluster's source. Otherwise semi-sync would be switched off on
 * the wrong server, and the cluster would stop following the right one: commits there would wait
 * forever. */
static void release_check_is_source(struct run *r, struct server *s, bool has_leader)
{
    char id[24];
    /* Only the leader knows the server_id of the source. Without one, compare the addresses. */
    if (!has_leader) {
        if (run_read_own_status(r) && strcmp(run_status(r, STATUS_source), s->name) != 0) {
            run_fail(r, ERROR_no_leader, MSG_SOURCE_UNKNOWN, s->name, run_status(r, STATUS_source));
        }
        return;
    }
    snprintf(id, sizeof id, "%s", server_value(r, s, "SELECT @@GLOBAL.server_id"));
    run_sql(r, "SHOW REPLICA STATUS");
    const char *followed = run_either(r, &r->rows, "Source_Server_Id", "Master_Server_Id"),
               *host = run_either(r, &r->rows, "Source_Host", "Master_Host");
    if (r->rows.nrows && !followed[0]) {
        run_fail(r, ERROR_invalid_answer,
                 "nothing was changed: the cluster did not report the server_id of its source");
    } else if (followed[0] && strcmp(followed, "0") != 0 && strcmp(followed, id) != 0) {
        run_fail(
            r, ERROR_not_source,
            "nothing was changed: %s is not the server that the cluster follows. That is %s; to release it, run holdfast source release without a host",
            s->name, host[0] ? host : "another one");
    }
}

/* A node without a leader may be the only one that is cut off. If the source gets ACKs, the other
 * nodes are protecting it, and no commit has to be freed. */
static void release_check_no_acks(struct run *r, struct server *s)
{
    uint64_t before = semi_sync_count(r, s).acknowledged;
    sleep(1);
    if (semi_sync_count(r, s).acknowledged > before) {
        run_fail(
            r, ERROR_still_acknowledged,
            "nothing was changed: commits on %s are being acknowledged, so only this node has no leader.\n"
            "To end the protection anyway, run this command on another node",
            s->name);
    }
}

static void release_without_majority(struct run *r, struct server *s)
{
    LOCAL_BUF(unmarked, RUN_TEXT_MAX);
    release_check_no_acks(r, s);
    server_identify(r, s);
    release_mark_others(r, s, &unmarked);
    semi_sync_switch_off(r, s);
    barrier_check_released(r, barrier_release(r, s->server_id, false));
    release_mark_source(r, s);
    json_bool(&r->json, "still_followed", true);
    if (run_ok(r) && unmarked.len) {
        report_warn(MSG_NOT_MARKED, buf_cstr(&unmarked));
    }
    if (r->options.dry_run) {
        run_done(r, "The cluster has no leader, so it would learn of the release later.");
    } else {
        run_done(r, MSG_RELEASED_WITHOUT_LEADER, s->name);
    }
}

/* The nodes may be cut off from the source, so they have to hear of the release first. A failover
 * may be beginning at the same time. It reads the setting after it has begun, and this function
 * reads the changes after it has written the setting. So one of the two notices the other. */
static void release_with_majority(struct run *r, struct server *s)
{
    uint64_t last_change = run_changes(r)->n ? changes_newest(run_changes(r))->number : 0;
    enum mode before = run_mode(r);
    bool is_awaited = run_acknowledges(r);
    durability_try_restoring_syncs(r);
    if (!run_set_mode(r, MODE_COPY)) {
        return;
    }
    if (run_read_changes(r) && run_changes(r)->n &&
        changes_newest(run_changes(r))->number != last_change) {
        run_fail(r, ERROR_source_changing,
                 "%s is not released: a source change has just begun; see holdfast history",
                 s->name);
    }
    bool was_sent = run_ok(r);
    if (!is_awaited || semi_sync_switch_off(r, s)) {
        run_read_status(r);
        release_finish(r, s, is_awaited);
    } else if (was_sent && !r->failure.number) {
        run_explain(r, MSG_SEMI_SYNC_UNKNOWN, s->name);
    } else if (before != MODE_COPY) {
        struct cleanup cleanup = run_cleanup_begin(r);
        run_restore_mode(r, before);
        run_cleanup_end(r, &cleanup);
    }
}

static void release_on_server(struct run *r, char *address)
{
    LOCAL_SERVER(s);
    server_prepare_login(r, (struct server_list){&address, 1});
    server_connect(r, &s, address);
    bool has_majority = release_check_no_other_source(r);
    run_read_own_status(r);
    bool has_leader = has_majority && strcmp(run_status(r, STATUS_leader_id), "0") != 0;
    run_hold_signals();
    release_check_is_source(r, &s, has_leader);
    server_find_plugin(r, &s);
    if (has_leader) {
        release_with_majority(r, &s);
    } else {
        release_without_majority(r, &s);
    }
}

static void release_by_cluster(struct run *r)
{
    run_connect(r);
    if (release_check_no_other_source(r)) {
        durability_try_restoring_syncs(r);
    }
    /* Without --dry-run, the node refuses that by itself. */
    if (r->options.dry_run && run_read_own_status(r) && !run_status(r, STATUS_source)[0]) {
        run_fail(r, ERROR_no_source, "no source is set");
    }
    run_hold_signals();
    bool is_awaited = run_acknowledges(r);
    if (is_awaited && run_ok(r) && !run_change(r, "RELEASE REPLICATION SOURCE") &&
        r->failure.number) {
        run_explain(
            r,
            "Use an account with the required privileges: holdfast source release --db-user USER");
        run_explain(r, MSG_IF_NO_LOGIN_WORKS);
    }
    run_read_status(r);
    run_set_mode(r, MODE_COPY);
    release_finish(r, nullptr, is_awaited);
}

void release_source(struct run *r, char *address)
{
    char source[SERVER_NAME_SIZE];
    if (address) {
        release_on_server(r, address);
    } else if (r->options.user) {
        run_read_own_status(r);
        snprintf(source, sizeof source, "%s", run_status(r, STATUS_source));
        if (!source[0]) {
            run_fail(r, ERROR_no_source, "no source is set");
        }
        release_on_server(r, source);
    } else {
        release_by_cluster(r);
    }
}
