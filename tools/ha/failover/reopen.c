/* reopen.c: restores the protection of a restarted source, and lets clients write there. The leader
 * does that whenever it has connected to the source, and an operator with `holdfast source repair`.
 *
 * The leader's run acts once for each start. So what an operator changes afterwards, such as
 * read_only, stays as it is.
 *
 * A protected MariaDB server starts with semi-sync off. After a crash in a DDL statement it writes
 * to its binlog before anybody can connect, and would wait for that ACK forever. Switching
 * semi-sync on is all that the cluster's own account is used for here.
 *
 * Failure modes: the start is recorded last, so a run that has failed is repeated. */
#include "tools/ha/failover/procedures.h"

#include "protocol/base/mem.h"
#include "tools/common/mysqld/option_file.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/mysqld/scheduled_events.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/procedure/consent.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/ha/failover/change_runner.h"
#include "tools/rows/verify/compare.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_STAYS_READ_ONLY \
    "%s stays read-only, because it is a replica of a node, and %s may be the source. If it is: %sholdfast source stop && holdfast source protect %s. Otherwise remove the channel"
#define MSG_ANOTHER_IS_WRITABLE \
    "%s stays read-only, because %s is writable and does not replicate.\nIf that server has been promoted: %sholdfast source stop && holdfast source protect %s --db-user %s\nOtherwise run SET GLOBAL read_only = ON there, and repeat this command"
#define MSG_MAY_BE_INTENDED \
    "%s may have been made read-only on purpose. This command allows writes there again"
#define MSG_STARTED_READ_ONLY \
    "%s has started read-only, and will again until you remove read_only from its option file."
/* clang-format on */

/* A longer wait for the cluster fails the run. The leader logs that, and repeats the run. */
constexpr int CATCH_UP_S = 10;

static bool reopen_is_read_only(struct run *r, struct server *s)
{
    return dialect_is_read_only(server_value(r, s, "SELECT @@GLOBAL.read_only"));
}

/* Only an operator's run opens a source that is read-only for any other reason than its gate. */
static bool reopen_is_requested(struct run *r, struct server *s)
{
    return !r->options.unattended && !run_policy(r).waived.has[CHECK_read_only] &&
           reopen_is_read_only(r, s);
}

/* Somebody may have stopped the writes on purpose, while the operator only wants another repair. */
static void reopen_confirm(struct run *r, struct server *s, bool awaits_opening)
{
    if (r->options.unattended || r->options.dry_run || awaits_opening) {
        return;
    }
    if (!option_file_has_set_read_only(r, s)) {
        consent_continue(r, MSG_MAY_BE_INTENDED, s->name);
    } else if (!server_has_passed_gate(r, s)) {
        run_say(r, MSG_STARTED_READ_ONLY, s->name);
    }
}

/* Needs no privilege on the server. */
static bool reopen_is_needed(struct run *r, struct server *s)
{
    server_identify(r, s);
    server_find_plugin(r, s);
    server_claim(r, s, false);
    /* Ask a majority after the lock was taken: a source change takes it from us. */
    run_read_changes(r);
    run_read_settings(r);
    run_read_status(r);
    return run_ok(r) && run_mode(r) != MODE_COPY && !changes_unfinished(run_changes(r)) &&
           server_is_source(r, s) &&
           (server_start_time(r, s) != known_server_find(r, s->server_id).checked_start ||
            reopen_is_requested(r, s)) &&
           run_ok(r);
}

/* A failover may rely on the timeout of a server that is protected or read-only, so that is never
 * lowered. The server decides it in the statement itself, because it may change until then. */
static void reopen_switch_semi_sync_on(struct run *r, struct server *s)
{
    struct semi_sync_settings settings =
        semi_sync_protecting(s, strtoull(run_setting(r, "give_up_after"), nullptr, 10));
    LOCAL_STR(wanted) = mem_str(settings.variables[SEMI_SYNC_TIMEOUT].value);
    snprintf(
        settings.variables[SEMI_SYNC_TIMEOUT].value, sizeof settings.variables->value,
        "CAST(GREATEST(%.20s, IF(CONCAT(@@GLOBAL.read_only) IN ('0', 'OFF') AND NOT "
        "@@GLOBAL.rpl_semi_sync_master_enabled, 0, @@GLOBAL.rpl_semi_sync_master_timeout)) AS UNSIGNED)",
        wanted);
    if (!run_status_is_yes(r, STATUS_source_registered)) {
        run_fail(r, ERROR_not_acknowledged,
                 "the cluster is not acknowledging the commits of %s yet, so they would wait",
                 s->name);
    }
    semi_sync_apply(r, s, &settings, false);
}

/* A cluster that was recovered from a lagging node may have missed a source change. Its source is
 * then a replica of a node by now. But a real source may also read from a node, of another cluster.
 * So it is opened if all other known servers prove to be replicas. */
static void reopen_check_not_replaced(struct run *r, struct server *s)
{
    char user[32];
    replica_account_name(s, user);
    if (!server_look_at_replication(r, s) || !s->channels || strcmp(s->source_user, user) != 0) {
        return;
    }
    r->connect_quickly = true;
    for (size_t i = 0; run_ok(r) && i < known_servers_count(r); i++) {
        const struct known_server *k = &r->servers[i];
        LOCAL_SERVER(other);
        struct attempt attempt = run_attempt(r);
        if (k->server_id != s->server_id && k->address[0] &&
            !(server_open(r, &other, k->address) && other.channels)) {
            run_recover(r, attempt, nullptr);
            run_fail(r, ERROR_is_replica, MSG_STAYS_READ_ONLY, s->name, k->address,
                     run_mode(r) == MODE_MANAGED ? "holdfast source unmanage && " : "", k->address);
        }
    }
}

/* An operator or another tool may have promoted a replica without telling the cluster. A gate would
 * have prevented that, so the leader's run does not wait for these connections. */
static void reopen_check_no_other_writer(struct run *r, struct server *s)
{
    if (r->options.unattended) {
        return;
    }
    r->connect_quickly = true;
    for (size_t i = 0; run_ok(r) && i < known_servers_count(r); i++) {
        const struct known_server *k = &r->servers[i];
        LOCAL_SERVER(other);
        struct attempt attempt = run_attempt(r);
        bool writes = k->server_id != s->server_id && k->address[0] &&
                      server_open(r, &other, k->address) && !other.read_only && !other.running;
        run_recover(r, attempt, "it is unknown whether a replica has been promoted meanwhile");
        if (writes) {
            run_fail(r, ERROR_other_writable, MSG_ANOTHER_IS_WRITABLE, s->name, k->address,
                     run_mode(r) == MODE_MANAGED ? "holdfast source unmanage && " : "", k->address,
                     run_db_user(r));
        }
    }
}

/* After a torn binlog, MariaDB may report older GTIDs than it has recovered. So GTIDs show that the
 * cluster has caught up only when it has also reached the file that the server writes now. */
static void reopen_await_current_file(struct run *r, struct server *s)
{
    struct waiting w = run_begin_wait(r, CATCH_UP_S);
    while (s->dialect.has_binlog_snapshot && !r->options.dry_run &&
           server_ask(r, s, "SHOW STATUS LIKE 'Binlog_snapshot_file'")) {
        LOCAL_STR(file) = mem_str(run_cell(r, 0, "Value"));
        run_read_status(r);
        const char *held = run_status(r, STATUS_committed_position);
        if (!strncmp(held, file, strlen(file)) && held[strlen(file)] == ':') {
            return;
        }
        run_wait(r, &w, "the cluster is at %s, and has not reached %s of %s yet", held, file,
                 s->name);
    }
}

/* After `holdfast gate override --writable`, a source starts writable, and the cluster may lack
 * much of its binlog. Enabling semi-sync at once would stop its commits until the cluster has
 * caught up. */
static void reopen_await_backlog(struct run *r, struct server *s)
{
    struct waiting w = run_begin_wait(r, CATCH_UP_S);
    server_look(r, s);
    while (!r->options.dry_run && !s->read_only && run_read_status_and_gtids(r) &&
           gtid_brings_more(r->held, s->has)) {
        run_wait(r, &w, "the cluster has not caught up with %s yet", s->name);
    }
}

static bool reopen_restarted(struct run *r, struct server *s)
{
    struct known_server k = known_server_find(r, s->server_id);
    bool gate = server_has_passed_gate(r, s);
    /* The present start counts, which may have bypassed the gate. */
    enum server_startup startup = gate ? STARTUP_GATE : STARTUP_PLAIN;
    bool may_open = !r->options.unattended || run_status_is_yes(r, STATUS_failover_account);
    enum reopening reopening = reopen_is_requested(r, s)
                                   ? REOPEN_WRITES
                                   : decide_reopening(run_mode(r), startup, may_open,
                                                      s->dialect.starts_without_semi_sync);
    if (k.durability == SYNC_UNRECOVERED ||
        (k.durability == SYNC_RELAXED && server_start_time(r, s) != k.checked_start)) {
        return run_fail(
            r, ERROR_needs_recovery,
            "%s did not sync its commits before its restart, and its gate has not confirmed that it has them all",
            s->name);
    }
    known_server_check_gate(r, s);
    if (reopening == REOPEN_WRITES) {
        run_read_status_and_gtids(r);
        reopen_check_not_replaced(r, s);
        reopen_check_no_other_writer(r, s);
        reopen_confirm(r, s, gate && server_start_time(r, s) != k.checked_start);
        reopen_await_backlog(r, s);
        reopen_await_current_file(r, s);
        change_runner_open(r, s);
    } else if (reopening == REOPEN_SEMI_SYNC) {
        reopen_switch_semi_sync_on(r, s);
    }
    if (gate && may_open && k.uuid[0] && strcmp(k.uuid, s->uuid) != 0) {
        events_restore(
            r, s, nullptr); /* it was recovered, and a replay disables the events that it alters */
    } else if (gate && may_open) {
        events_start_scheduler(r, s);
    }
    if (may_open ||
        startup == STARTUP_PLAIN) { /* otherwise a leader with an account has to finish it */
        known_server_checked(r, s);
    }
    if (run_ok(r) && k.status.data == DATA_CRASHED && may_open) {
        constexpr int ADVICE_S = 2; /* no failover can begin while this job runs */
        struct attempt attempt = run_attempt(r);
        if (server_limit_selects(r, s, ADVICE_S) && compare_has_unsafe_tables(r, s)) {
            report_warn(
                "%s has crashed, and has tables that are not InnoDB. Check them: they may be corrupt, or differ from those of the replicas",
                s->name);
        }
        run_recover(r, attempt, "it is unknown whether the source has tables that are not InnoDB");
        server_limit_selects(r, s, 0);
        run_recover(r, attempt, nullptr);
    }
    return reopening == REOPEN_WRITES;
}

bool reopen_if_needed(struct run *r)
{
    LOCAL_SERVER(s);
    known_servers_read(r); /* before the server is asked: see known_server_checked */
    server_connect(r, &s, run_status(r, STATUS_source));
    if (!reopen_is_needed(r, &s)) {
        return false;
    }
    if (reopen_restarted(r, &s)) {
        run_done(r,
                 r->options.dry_run ? "%s would accept writes again."
                                    : "%s is still the source, and accepts writes again.",
                 s.name);
    } else {
        run_done(r, "%s was restarted. It is still the source%s.", s.name,
                 s.dialect.starts_without_semi_sync ? "; enabled semi-sync" : "");
    }
    return true;
}

void reopen_source(struct run *r)
{
    server_prepare_login(r, (struct server_list){.n = 0});
    json_bool(&r->json, "reopened", reopen_if_needed(r));
}
