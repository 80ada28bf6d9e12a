/* add.c: `holdfast replica add HOST` makes a server a replica, from a copy of another one.
 *
 * Happy path:
 * - Check the recipient, choose the donor (donor.c), and ask before any data is destroyed.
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
#include "tools/common/mysqld/errant.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/ha/replica/add.h"
#include "tools/ha/replica/from_backup.h"
#include "tools/ha/replica/procedures.h"
#include "tools/rows/verify/compare.h"

#include "protocol/base/mem.h"
#include "tools/backup/copy/copy.h"
#include "tools/backup/restore/replacement.h"
#include "tools/common/mysqld/barrier.h"
#include "tools/common/mysqld/gtid_difference.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/own_server_id.h"
#include "tools/common/mysqld/privileges.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/mysqld/scheduled_events.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/procedure/consent.h"
#include "tools/server/checks/inspect.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { NAMED_MAX = 300 }; /* max bytes of names, or of GTIDs, in a question */

/* ---- before anything is changed ---- */

/* Has a relaxed source lost its data, or its whole machine? A backup and the cluster's binlog are
 * then the only reference, and the recipient may have to become the source. */
static bool add_source_is_unrecovered(struct run *r)
{
    LOCAL_SERVER(source);
    uint32_t id = (uint32_t)strtoul(run_status(r, STATUS_source_server_id), NULL, 10);
    enum sync_state state = known_server_find(r, id).durability;
    if (state != SYNC_RELAXED || run_source_phase(r) == SOURCE_STREAMING) {
        return state == SYNC_UNRECOVERED;
    }
    struct attempt attempt = run_attempt(r);
    server_open(r, &source, run_status(r, STATUS_source));
    return run_recover(r, attempt, NULL);
}

static void add_check_not_source(struct run *r, struct server *s)
{
    LOCAL_SERVER(source);
    if (server_is_source(r, s)) {
        run_fail(r, ERROR_is_source,
                 "%s is the source, or has its server_id. The source is never replaced", s->name);
    } else if (run_check_no_change(r) && !add_source_is_unrecovered(r) &&
               server_open(r, &source, run_status(r, STATUS_source)) &&
               server_is_same(r, s, &source)) {
        run_fail(r, ERROR_is_source, "%s is the source %s. The source is never replaced", s->name,
                 source.name);
    }
}

static void add_check_recipient(struct run *r, struct server *s, const struct known_server *k)
{
    LOCAL_SERVER(other);
    add_check_not_source(r, s);
    known_server_check_uuid(r, s);
    privileges_need_to_see(r, s, true); /* otherwise it may only seem to be empty */
    if (server_has_readers(r, s)) {
        run_fail(
            r, ERROR_has_replicas,
            "%s has replicas, or readers of its binlog. Move them first: holdfast replica move HOST",
            s->name);
    } else if (s->channels > 1) {
        run_fail(r, ERROR_several_channels,
                 "%s replicates over several channels, so it has data that no donor has", s->name);
    } else if (s->filters || missing_rows_has_global_filters(r, s)) {
        run_fail(r, ERROR_replication_filters,
                 "%s has replication filters, so it would not stay identical to the source",
                 s->name);
    }
    if (!value_is_yes(server_value(r, s, "SELECT @@GLOBAL.log_bin"))) {
        run_fail(r, ERROR_no_binlog,
                 "%s has no binlog. Set log_bin in its configuration, and restart it", s->name);
    }
    /* The proof takes the GTIDs of MariaDB from its binlog. */
    if (s->dialect.has_gtid_domains &&
        !value_is_yes(server_value(r, s, "SELECT @@GLOBAL.log_slave_updates"))) {
        run_fail(r, ERROR_no_binlog,
                 "%s needs log_slave_updates = ON. Set that in its configuration, and restart it",
                 s->name);
    }
    server_check_skips_nothing(r, s, false);
    if (run_ok(r) && k->address[0] && strcmp(k->address, s->name) != 0) {
        struct attempt attempt = run_attempt(r);
        if (!server_open(r, &other, k->address)) {
            run_recover(r, attempt,
                        NULL); /* the recipient takes the place of a server that is gone */
        } else if (other.server_id == s->server_id && !server_is_same(r, s, &other)) {
            run_fail(r, ERROR_same_server_id, "%s has the same server_id as %s", s->name,
                     other.name);
        }
    }
}

/* Appends the databases that have anything in them. MariaDB's installer makes an empty one. */
static void add_put_databases(struct run *r, struct server *s, struct buf *names)
{
    server_scan_catalog(
        r, s,
        "SELECT Name, SUM(Tables) AS Tables FROM ("
        "SELECT TABLE_SCHEMA AS Name, 1 AS Tables FROM information_schema.TABLES UNION ALL "
        "SELECT ROUTINE_SCHEMA, 0 FROM information_schema.ROUTINES UNION ALL "
        "SELECT EVENT_SCHEMA, 0 FROM information_schema.EVENTS) objects "
        "WHERE Name" IS_USER_SCHEMA " GROUP BY Name ORDER BY Name");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (names->len > NAMED_MAX) {
            buf_printf(names, ", and %zu more", r->rows.nrows - i);
            break;
        }
        const char *tables = run_cell(r, i, "Tables");
        out_text(names, i ? ", " : "", run_cell(r, i, "Name"), "");
        buf_printf(names, " (%s table%s)", tables, strcmp(tables, "1") == 0 ? "" : "s");
    }
}

/* By its GTIDs, does all that the server has come from an interrupted run? Somebody may have
 * written on it since, or have given its server_id to another server. */
static bool add_is_our_copy(struct run *r, const struct server *s, uint32_t unfinished)
{
    if (!run_ok(r) || !(unfinished & UNFINISHED_BUILD)) {
        return false;
    }
    LOCAL_GTIDS(errant) = gtid_lacking(s->has, r->held, NULL);
    /* A complete copy may still have errant GTIDs of its donor. */
    if (unfinished & UNFINISHED_PROOF && s->dialect.has_gtid_sets &&
        !gtid_set_equal(errant, s->has)) {
        LOCAL_GTIDS(own) = server_own_gtids(s);
        (void)gtid_set_intersect(errant, own);
    }
    return gtid_set_is_empty(errant);
}

/* Returns true if the server has data. `is_ours`: it seems to come from an interrupted copy. That
 * still needs the question, because a write without the binlog leaves no trace. */
static bool add_confirm_loss(struct run *r, struct server *s, bool replace, bool is_ours)
{
    LOCAL_BUF(loss, RUN_TEXT_MAX);
    LOCAL_BUF(databases, RUN_TEXT_MAX);
    add_put_databases(r, s, &databases);
    if (!run_ok(r) || (!databases.len && (is_ours || !s->channels))) {
        return databases.len;
    }
    if (!replace && !is_ours) {
        return run_fail(
            r, ERROR_not_empty,
            "%s is not empty: it %s %s. To destroy its data and rebuild it, give --replace",
            s->name, databases.len ? "has" : "is a replica of",
            databases.len ? buf_cstr(&databases) : s->source);
    }
    LOCAL_GTIDS(own) = gtid_lacking(s->has, r->held, NULL);
    buf_str(&loss,
            is_ours ? "An earlier copy to a server with this server_id was not finished.\n" : "");
    buf_printf(&loss, "This destroys on %s:\n  the databases: %s\n  its accounts and its binlog\n",
               s->name, databases.len ? buf_cstr(&databases) : "none");
    if (!gtid_set_is_empty(own)) {
        buf_str(&loss, "  transactions that the cluster is missing: ");
        errant_put_gtids(s, own, NAMED_MAX, &loss);
        buf_str(&loss, "\n");
    }
    if (s->channels) {
        out_text(&loss, "  its replication from ", s->source, "");
        buf_str(&loss, s->delay ? ", with its delay and its relay log\n" : "\n");
    }
    struct known_server k = known_server_find(r, s->server_id);
    bool may_be_right = k.differences[0];
    if (may_be_right) {
        out_text(&loss, "  its version of ", k.differences, ", which may be the correct one\n");
    }
    if (k.refusal[0] && !is_ours) {
        out_text(&loss,
                 "It was refused, which does not prove that the source is correct: ", k.refusal,
                 "\n");
    }
    if (r->options.dry_run) {
        run_print(r, &loss);
    } else {
        consent_continue(r, "%.*s", (int)loss.len - 1, buf_cstr(&loss));
    }
    if (!r->options.dry_run && !is_ours && !gtid_set_is_empty(own)) {
        buf_reset(&loss);
        errant_put_gtids(s, own, NAMED_MAX, &loss);
        consent_loss(r, "the rebuild of %s may destroy the only copy of the transactions %s",
                     s->name, buf_cstr(&loss));
    }
    if (!r->options.dry_run && may_be_right) {
        consent_loss(r, "the rebuild of %s may destroy the only correct copy of %s", s->name,
                     k.differences);
    }
    return true;
}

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
    LOCAL_GTIDS(kept) = gtid_lacking(s->has, errant, NULL);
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
    run_recover(r, attempt, NULL);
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
        scratch_remove_tree(restored, local->user);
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

static bool add_can_clone(struct run *r, const struct server *s)
{
    LOCAL_SERVER(source);
    return s->dialect.has_clone && !add_source_is_unrecovered(r) &&
           server_open(r, &source, run_status(r, STATUS_source)) &&
           !compare_has_unsafe_tables(r, &source);
}

void add_replica(struct run *r, const struct add_options *options)
{
    LOCAL_SERVER(s);
    LOCAL_SERVER(donor);
    struct copy c = {.r = r, .recipient = &s, .donor = &donor};
    struct known_server k;
    struct local_server local;
    bool uses_backup = false;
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
    add_check_recipient(r, &s, &k);
    bool is_ours = add_is_our_copy(r, &s, k.unfinished),
         is_copied = is_ours && k.unfinished & UNFINISHED_PROOF &&
                     !(options->replace && options->donor);
    if (is_copied) {
        run_say(r, "An earlier run copied the data to %s.", s.name);
    } else {
        uses_backup = !add_can_clone(r, &s) && provision_can_use_backup(r, options, &s, &local);
        if (uses_backup) {
            privileges_need(r, &s, (const char *[]){"SHUTDOWN", NULL});
        } else if (donor_choose(&c, options->donor)) {
            (void)(c.clones ? clone_check(&c) : dump_check(&c));
        }
        bool has_data = add_confirm_loss(r, &s, options->replace, is_ours);
        run_hold_signals();
        if (run_ok(r) && uses_backup) {
            add_copy_backup(&c, options, &local, &k, has_data);
        } else if (run_ok(r)) {
            add_copy(&c, &k, has_data);
        }
    }
    json_str(&r->json, "donor", is_copied || uses_backup ? NULL : donor.name);
    json_str(&r->json, "method",
             is_copied     ? NULL
             : uses_backup ? "backup"
             : c.clones    ? "clone"
                           : "dump");
    if (!run_ok(r) || r->options.dry_run) {
        return;
    }
    run_hold_signals();
    known_servers_read(r);
    add_clean_donors(r, &s, is_copied ? options->donor : NULL);
    add_settle(r, &s);
    add_prove(r, &s, options, c.from_source);
}
