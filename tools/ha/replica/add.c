/* add.c: `holdfast replica add HOST` makes a server a replica, from a copy of another one.
 *
 * Happy path:
 * - Check the recipient, choose the donor, and ask before any data is destroyed (add_checks.c).
 * - Quiesce the recipient: read-only, without replication, scheduled events and semi-sync.
 * - Copy the donor (tools/backup/copy), or restart the recipient with a restored backup
 * (from_backup.c).
 * - Remove what belongs only to the donor: its replication, its errant GTIDs, its running events.
 * - Continue as `replica rejoin` does, and compare all tables with the source's.
 *
 * Failure modes: the cluster stores the progress (enum unfinished_work). A server with such a mark
 * is neither a candidate nor a donor. The next run copies again without --replace, or continues
 * with the proof if the copy was complete. A copy that differs from the source is made again. */
#include "tools/backup/create/scratch.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/ha/replica/add.h"
#include "tools/ha/replica/add_checks.h"
#include "tools/ha/replica/from_backup.h"
#include "tools/ha/replica/procedures.h"

#include "protocol/base/mem.h"
#include "tools/backup/copy/copy.h"
#include "tools/backup/restore/replacement.h"
#include "tools/common/mysqld/barrier.h"
#include "tools/common/mysqld/gtid_difference.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/own_server_id.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/mysqld/scheduled_events.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/server/checks/inspect.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* ---- the recipient ---- */

static bool add_has_busy_clients(struct run *r, struct server *s)
{
    return server_value(
        r, s,
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND USER <> 'system user' "
        "AND COMMAND IN ('Query', 'Execute', 'Killed') AND (TIME > 0 OR IFNULL(INFO, '') NOT REGEXP '^(SELECT|SHOW) ')")
        [0];
}

/* A session that is just ending looks busy for a moment. One whose commit waits stays busy. */
static bool add_clients_become_idle(struct run *r, struct server *s)
{
    for (double end = clock_seconds() + 1; add_has_busy_clients(r, s); clock_nap()) {
        if (clock_seconds() >= end) {
            return false;
        }
    }
    return run_ok(r);
}

/* Switches semi-sync off on the recipient, which may be an old source. That lets the commits return
 * that wait for an ACK there. This is harmless for a scheduled event. A client would get OK for a
 * transaction that no other server has, so the run fails if a client's commit is waiting. */
static void add_end_semi_sync(struct run *r, struct server *s)
{
    if (semi_sync_count(r, s).waiting && add_clients_become_idle(r, s)) {
        if (!s->dialect.has_offline_mode) {
            read_only_release_commits(r, s);
        } else if (server_change(r, s, "SET GLOBAL offline_mode = ON") &&
                   add_clients_become_idle(r, s)) {
            semi_sync_switch_off(r, s);
        }
        for (double end = clock_seconds() + 1;
             semi_sync_count(r, s).waiting && clock_seconds() < end;) {
            clock_nap();
        }
    }
    semi_sync_check_no_waiting(r, s);
    read_only_set(r, s);
    semi_sync_check_no_waiting(r, s);
    barrier_disarm(r, s);
    semi_sync_switch_off(r, s);
}

static void add_forget_replication(struct run *r, struct server *s)
{
    if (server_look_at_replication(r, s) && s->channels) {
        replica_stop(r, s);
        server_change(r, s, "RESET %s ALL", s->dialect.replica);
    }
}

/* The mark lets the run that completes the copy start the scheduler again. */
static void add_stop_scheduler(struct run *r, struct server *s)
{
    if (value_is_yes(server_value(r, s, "SELECT @@GLOBAL.event_scheduler"))) {
        known_server_mark(r, s->server_id, UNFINISHED_SCHEDULER, 0);
        events_stop_scheduler(r, s);
    }
}

/* Ends what could hold up the copy, or write on the server after the restart of CLONE. */
static void add_make_quiet(struct run *r, struct server *s, bool has_data)
{
    add_end_semi_sync(r, s);
    if (s->acknowledges) {
        semi_sync_stop_acks(r, s);
    }
    add_forget_replication(r, s);
    if (s->dialect.has_set_persist) {
        server_change(r, s, "SET PERSIST_ONLY read_only = ON, super_read_only = ON");
    }
    if (has_data && s->dialect.has_offline_mode) {
        server_change(r, s, "SET GLOBAL offline_mode = ON");
    }
    if (has_data) {
        read_only_end_sessions(r, s, 0);
    }
    read_only_admit_administrators(r, s);
    server_ask(r, s, "SET SESSION sql_log_bin = OFF");
}

/* A copy has the donor's errant GTIDs, such as that of a FLUSH. */
static void add_remove_errant_gtids(struct run *r, struct server *s)
{
    if (!s->dialect.has_gtid_sets || !server_look(r, s) || !run_read_status_and_gtids(r)) {
        return;
    }
    LOCAL_GTIDS(errant) = inspect_errant(r, s);
    LOCAL_GTIDS(kept) = gtid_lacking(s->has, errant, nullptr);
    if (!gtid_set_is_empty(errant)) {
        /* Between the two statements the server does not know its GTIDs. */
        known_server_mark(r, s->server_id, UNFINISHED_COPY, UNFINISHED_PROOF);
        copy_set_gtids(r, s, kept);
        known_server_mark(r, s->server_id, UNFINISHED_PROOF, UNFINISHED_COPY);
    }
}

/* Removes from a complete copy what belongs only to the donor. */
static void add_settle(struct run *r, struct server *s)
{
    add_stop_scheduler(r, s);
    semi_sync_switch_off(r, s); /* the copy may have brought the plugin; no client has written */
    add_forget_replication(r, s);
    read_only_admit_administrators(r, s);
    server_ask(r, s, "SET SESSION sql_log_bin = OFF");
    events_disable_on_replica(r, s);
    add_remove_errant_gtids(r, s);
    if (s->applied && server_look(r, s) && gtid_set_is_empty(s->has) &&
        run_read_status_and_gtids(r)) {
        copy_set_gtids(r, s, s->applied); /* a backup has no binlog state */
    }
    replica_lift_account_limit(r, s);
    if (known_server_find(r, s->server_id).status.data == DATA_SUSPECT) {
        known_server_compared(r, s->server_id);
    }
    if (known_server_unfinished(r, s->server_id) & UNFINISHED_SCHEDULER) {
        server_change(r, s, "SET GLOBAL event_scheduler = ON");
        known_server_mark(r, s->server_id, 0, UNFINISHED_SCHEDULER);
    }
    clone_clean_up(r, s);
    server_look(r, s);
}

/* ---- the procedure ---- */

/* Takes back what this run, or an interrupted one, has changed on a donor. A failure of that is
 * only a warning: the next run tries again. */
static void add_clean_donor(struct run *r, const char *address)
{
    LOCAL_SERVER(d);
    struct cleanup cleanup = run_cleanup_begin(r);
    struct attempt attempt = run_attempt(r);
    if (server_open(r, &d, address)) {
        clone_clean_up(r, &d);
    }
    run_recover(r, attempt,
                "the CLONE plugin may stay on a donor until the next holdfast replica add");
    run_cleanup_end(r, &cleanup);
}

static void add_clean_donors(struct run *r, const struct server *s, const char *named)
{
    if (r->options.dry_run) {
        return;
    }
    if (named) {
        add_clean_donor(r, named);
    }
    for (size_t i = 0; i < known_servers_count(r); i++) {
        const struct known_server *k = &r->servers[i];
        if (k->address[0] && k->server_id != s->server_id &&
            k->unfinished & (UNFINISHED_PLUGIN | UNFINISHED_WRITES)) {
            add_clean_donor(r, k->address);
        }
    }
}

/* Cleans up after a failed copy: ends a CLONE that still runs, and removes the CLONE plugin if this
 * command has installed it. The recipient stays read-only. */
static void add_clean_recipient(struct run *r, struct server *s)
{
    struct cleanup cleanup = run_cleanup_begin(r);
    struct attempt attempt = run_attempt(r);
    clone_end_leftover(r, s);
    clone_clean_up(r, s);
    run_recover(r, attempt, nullptr);
    run_cleanup_end(r, &cleanup);
}

static bool add_prepare(struct run *r, struct server *s, const struct known_server *k,
                        bool has_data)
{
    run_step(r, "Prepare %s", s->name);
    /* No failover chooses a server that is refused, and the leader does not rejoin it. */
    if (k->address[0]) {
        known_server_alter_text(r, s->server_id, "REFUSED", "its rebuild is not finished");
        known_server_alter_text(r, s->server_id, "SET address =", s->name);
    }
    run_read_cluster(r);
    add_check_not_source(r, s);
    add_stop_scheduler(r, s);
    clone_end_leftover(r, s);
    add_make_quiet(r, s, has_data);
    return known_server_mark(r, s->server_id, UNFINISHED_COPY, UNFINISHED_PROOF);
}

/* The server keeps running, unchanged, until its new data is complete. */
static void add_copy_backup(struct copy *c, const struct add_options *options,
                            const struct local_server *local, const struct known_server *k,
                            bool has_data)
{
    struct run *r = c->r;
    struct server *s = c->recipient;
    uint64_t started = server_start_time(r, s);
    LOCAL_GTIDS(before) = gtid_set_copy(s->has);
    LOCAL_STR(restored) = server_config_path(local->dir, SWAP_NEW, "");
    run_step(r, "Restore the newest backup for %s", s->name);
    if (!replacement_restore(r, local, options->host_dir)) {
        run_explain(r, "%s was not changed. To copy a running server instead, name it with --from.",
                    s->name);
        return;
    }
    if (server_look(r, s) && run_read_cluster(r)) { /* the restore may have taken hours */
        LOCAL_GTIDS(errant) = inspect_errant(r, s);
        add_check_recipient(r, s, k);
        if (!gtid_set_subset(errant, before)) {
            run_fail(
                r, ERROR_errant_transactions,
                "a client wrote to %s during the restore, so its data was not replaced; see holdfast check %s",
                s->name, s->name);
        }
    }
    if (add_prepare(r, s, k, has_data) && provision_swap(r, s, local) && !r->options.dry_run) {
        clone_await_restart(c, started);
        server_claim(r, s, false);
    }
    if (!run_ok(r) && !r->options.dry_run) {
        (void)scratch_remove_tree(restored, local->user); /* the run has failed already */
    }
}

static void add_copy(struct copy *c, const struct known_server *k, bool has_data)
{
    struct run *r = c->r;
    struct server *s = c->recipient;
    uint64_t started = server_start_time(r, s);
    if (!add_prepare(r, s, k, has_data)) {
        return;
    }
    run_step(r, "Copy %s to %s", c->donor->name, s->name);
    if (c->clones ? clone_copy(c) : dump_copy(c)) {
        r->must_finish = true;
        known_server_mark(r, s->server_id, UNFINISHED_PROOF, UNFINISHED_COPY);
        r->must_finish = false;
    } else {
        add_clean_recipient(r, s);
    }
    server_close(c->donor);
    if (c->clones && !r->options.dry_run) {
        add_clean_donor(r, c->donor->name);
        clone_await_restart(c, started);
        server_claim(r, s, false);
    }
    if (!c->clones && !r->options.dry_run && run_ok(r)) { /* our account is now the donor's */
        LOCAL_STR(name) = mem_str(s->name);
        server_open(r, s, name);
        server_claim(r, s, false);
    }
    run_explain(r, "%s is not complete. Run this command again to continue.", s->name);
}

static void add_prove(struct run *r, struct server *s, const struct add_options *options,
                      bool from_source)
{
    struct rejoin_options rejoin = {.named = {&options->address, 1},
                                    .no_checksum = options->no_checksum};
    if (!run_ok(r)) {
        return;
    }
    if (run_read_cluster(r) && add_source_is_unrecovered(r)) {
        run_say(r, "The source is lost, so %s cannot be compared with it.", s->name);
        rejoin.no_checksum = true;
    }
    bool is_final = !own_id_check_may_replicate(r, s) || rejoin_open_server(r, s, &rejoin);
    struct cleanup cleanup = run_cleanup_begin(r);
    /* A copy whose replication has failed must be made again. If it still replicates, the
     * comparison may only have lacked a confirmation. */
    bool is_useless = cleanup.before.name && server_look_at_replication(r, s) &&
                      (s->stop_error[0] || (is_final && !s->running));
    if (is_useless) {
        known_server_mark(r, s->server_id, UNFINISHED_COPY, UNFINISHED_PROOF);
    }
    run_cleanup_end(r, &cleanup);
    if (is_useless && !from_source) {
        run_explain(
            r,
            "The donor itself may differ from the source. So name another one: add --from %s, or another replica, to that command.",
            run_status(r, STATUS_source));
    }
    /* Without the performance schema, MySQL shows its filters only with a channel. */
    if (s->filters) {
        report_warn("%s has replication filters, so it will not stay identical to the source",
                    s->name);
    }
}

void add_replica(struct run *r, const struct add_options *options)
{
    LOCAL_SERVER(s);
    LOCAL_SERVER(donor);
    struct copy c = {.r = r, .recipient = &s, .donor = &donor};
    struct known_server k;
    struct local_server local;
    char *named[] = {options->address, (char *)options->donor};
    provision_resume_swap(r, options);
    server_prepare_login(r, (struct server_list){named, options->donor ? 2 : 1});
    run_read_cluster(r);
    server_open(r, &s, options->address);
    json_str(&r->json, "server", s.name);
    server_claim(r, &s, false);
    if (!run_read_cluster(r) || !known_server_read(r, s.server_id, &k)) {
        return;
    }
    struct add_plan plan = {.copy = &c, .known = &k, .local = &local};
    add_check_and_confirm(&plan, options);
    bool is_copied = plan.is_copied, uses_backup = plan.uses_backup;
    run_hold_signals();
    if (is_copied) {
        run_say(r, "An earlier run copied the data to %s.", s.name);
    } else if (run_ok(r) && uses_backup) {
        add_copy_backup(&c, options, &local, &k, plan.has_data);
    } else if (run_ok(r)) {
        add_copy(&c, &k, plan.has_data);
    }
    json_str(&r->json, "donor", is_copied || uses_backup ? nullptr : donor.name);
    json_str(&r->json, "method",
             is_copied     ? nullptr
             : uses_backup ? "backup"
             : c.clones    ? "clone"
                           : "dump");
    if (!run_ok(r) || r->options.dry_run) {
        return;
    }
    known_servers_read(r);
    add_clean_donors(r, &s, is_copied ? options->donor : nullptr);
    add_settle(r, &s);
    add_prove(r, &s, options, c.from_source);
}
