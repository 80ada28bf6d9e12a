/* rejoin.c: `holdfast source rejoin HOST` makes an old source, or one of its replicas, a replica of
 * a node, and proves that it equals the source.
 *
 * Happy path: the server has no transaction that the cluster lacks, or only harmless ones. It
 * replicates until it has caught up. Then its data is compared with the source's (compare.h): after
 * a crash, equal GTIDs do not prove equal tables. Only then may clients connect.
 *
 * Failure modes: a server with transactions of its own is refused before anything is changed. If
 * its data differs, replication is stopped, and the server stays closed to clients. */
#include "tools/ops/procedures.h"

#include "tools/ops/candidate.h"
#include "tools/ops/compare.h"
#include "tools/ops/difference.h"
#include "tools/ops/own_transactions.h"
#include "tools/ops/replica.h"
#include "tools/ops/semi_sync.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    CATCH_UP_S = 3600,
    NAMED_MAX = 300 /* max bytes of GTIDs in a message */
};

/* Returns the errant transactions that would make the server differ, if they change data.
 *
 * On MariaDB, older ones are usually the load of a dump. That is not so if a former source wrote
 * them. Example: db1 dies with the unacknowledged 0-1-91, and commits it at its next start. It
 * replicates 0-2-91 and 0-2-92 from the new source. Now its newest GTID looks right. */
static struct gtid_set *rejoin_find_suspects(struct run *r, const struct difference *d)
{
    struct gtid pair;
    bool newest;
    if (d->server->flavour == FLAVOUR_MYSQL) {
        return gtid_set_copy(d->errant);
    }
    struct gtid_set *suspects = gtid_set_new(FLAVOUR_MARIADB);
    for (size_t at = 0; gtid_set_next(d->server->has, &at, &pair, &newest);) {
        if (!gtid_set_contains(r->held, &pair) &&
            (newest || changes_that_replaced(&r->changes, pair.server))) {
            (void)gtid_set_add(suspects, &pair);
        }
    }
    return suspects;
}

static bool rejoin_check_gtids(struct run *r, struct server *s)
{
    LOCAL_BUF(named, RUN_TEXT_MAX);
    if (!server_look(r, s) || !run_look_at_status(r)) {
        return false;
    }
    LOCAL_DIFFERENCE(d) = difference_of(r, s);
    LOCAL_GTIDS(suspects) = rejoin_find_suspects(r, &d);
    LOCAL_GTIDS(cut) = changes_find_cut(&r->changes, s->has, r->held);
    /* A MariaDB server that is not a replica yet would ask for what follows its newest GTID. */
    bool unservable = s->flavour == FLAVOUR_MARIADB && d.diverges && !s->channels;
    if (cut || unservable ||
        own_transactions_classify(r, s, suspects, NULL, NULL) != OWN_HARMLESS) {
        gtid_lacking_print(d.n_errant ? d.errant : cut, r->held, NAMED_MAX, &named);
        run_fail(
            r,
            "%s has transactions that %s (%s), so its tables differ from the source's.\nholdfast source check %s lists them. Rebuild it from a copy of another server",
            s->name, cut ? "were cut from the old source" : "the cluster does not hold",
            buf_cstr(&named), s->name);
    }
    return run_ok(r);
}

/* Stops the replication of a server that has read transactions which a rewind has cut from the old
 * source. A direct replica of that source reconnects as soon as the old source admits clients. It
 * would keep the rows of the cut transactions, and no error would say so. */
static void rejoin_check_replica(struct run *r, const char *address, void *arg)
{
    const struct server *old = arg;
    LOCAL_SERVER(s);
    if (!strcmp(address, old->name) || !strcmp(address, run_status(r, STATUS_source))) {
        return;
    }
    if (!server_open(r, &s, address)) {
        run_recover(r, "a server was not checked for the cut transactions");
        return;
    }
    LOCAL_GTIDS(cut) = changes_find_cut(&r->changes, s.has, r->held);
    cut = cut ? cut : changes_find_cut(&r->changes, s.received, r->held);
    if (cut && s.channels && replica_stop(r, &s)) {
        if (rejoin_check_gtids(r, &s)) {
            run_fail(
                r,
                "%s has cut transactions in its relay log. Do not start its replication; holdfast source rejoin %s discards them",
                s.name, s.name);
        }
        run_recover(r, "the replication of a server is stopped");
        json_str(&r->json, NULL, s.name);
    }
}

/* ---- the procedure ---- */

/* Admits clients again. `source rewind` has told the operator to start the server with offline_mode
 * (MySQL) or max_user_connections=-1 (MariaDB); this resets them. */
static void rejoin_admit_clients(struct run *r, struct server *s)
{
    if (s->flavour == FLAVOUR_MYSQL &&
        value_is_yes(server_value(r, s, "SELECT @@GLOBAL.offline_mode"))) {
        server_change(r, s, "SET GLOBAL offline_mode = OFF");
    }
    if (!strcmp(server_value(r, s, "SELECT @@GLOBAL.max_user_connections"), "-1")) {
        server_change(r, s, "SET GLOBAL max_user_connections = 0");
    }
}

/* Disables the scheduled events of an old MariaDB source: read_only does not stop an event whose
 * definer is an administrator. */
static void rejoin_disable_events(struct run *r, struct server *s)
{
    if (!s->channels &&
        server_value(r, s, "SELECT 1 FROM mysql.event WHERE status = 'ENABLED'")[0]) {
        if (value_is_yes(server_value(r, s, "SELECT @@GLOBAL.event_scheduler"))) {
            server_change(r, s, "SET GLOBAL event_scheduler = OFF");
        }
        server_ask(r, s, "SET SESSION sql_log_bin = OFF");
        server_change(
            r, s, "UPDATE mysql.event SET status = 'SLAVESIDE_DISABLED' WHERE status = 'ENABLED'");
    }
}

void rejoin_server(struct run *r, const struct rejoin_options *options)
{
    LOCAL_SERVER(s);
    if (!server_prepare_login(r, options->named) || !run_look(r)) {
        return;
    }
    server_open(r, &s, options->named.addresses[0]);
    json_str(&r->json, "server", s.name);
    server_claim(r, &s, false);
    run_look(r);
    if (!strcmp(s.name, run_status(r, STATUS_source)) || (server_is_source(r, &s) && !s.channels)) {
        run_fail(r, "%s is the source", s.name);
    } else if (changes_unfinished(&r->changes)) {
        run_fail(r, "a source change is not finished; see holdfast source changes");
    } else if (s.channels > 1) {
        run_fail(r, "%s replicates over several channels; point the right one at a node by hand",
                 s.name);
    }
    semi_sync_check_no_waiting(r, &s);
    rejoin_check_gtids(r, &s);
    if (run_ok(r) && !gtid_set_subset(s.has, r->held)) {
        report_warn(
            "%s has transactions of its own, such as a FLUSH or the load of a dump: holdfast source check %s lists them",
            s.name, s.name);
    }
    run_say(r, "Make %s a replica:", s.name);
    if (s.flavour == FLAVOUR_MARIADB) {
        rejoin_disable_events(r, &s);
    }
    if (!run_ok(r) || !replica_follow_node(r, &s) || r->options.dry_run) {
        run_done(r, "Nothing was changed.");
        return;
    }
    struct waiting w = run_begin_wait(r, CATCH_UP_S);
    if (!s.delay) {
        replica_catch_up(r, &s, &w, false);
    }
    const struct change *change = changes_that_replaced(&r->changes, s.server_id);
    bool rewound = change && change->cut[0];
    bool differs;
    enum compare_scope scope = options->no_checksum ? COMPARE_NOTHING : compare_scope_after(change);
    compare_with_source(r, &s, scope, change ? change->tables : NULL, &differs);
    rejoin_check_gtids(r, &s);
    json_open(&r->json, "stopped_replicas", '[');
    if (rewound) { /* tell the cluster that no table is left to compare */
        struct server_list replicas = {options->named.addresses + 1, options->named.n - 1};
        run_sql(r, "ALTER SOURCE CHANGE %" PRIu64 " CUT '' TABLES ''", change->number);
        candidate_each(r, replicas, rejoin_check_replica, &s);
    }
    json_close(&r->json, ']');
    replica_await_running(r, &s, r->node->timeout);
    json_str(&r->json, "node", s.source);
    rejoin_admit_clients(r, &s);
    run_done(r, "%s is a replica of %s. Its GTIDs%s agree with the source's.", s.name, s.source,
             scope == COMPARE_OLD_SOURCE ? " and its data" : "");
}
