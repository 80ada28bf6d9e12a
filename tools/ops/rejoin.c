/* rejoin.c: `holdfast source rejoin HOST` makes an old source, or one of its replicas, a replica of
 * a node, and proves that it equals the source.
 *
 * Happy path: the server has no transaction that the cluster lacks. It replicates until it has
 * caught up. If a rewind has cut transactions from it, each table that they touched is compared
 * with the source's: GTIDs cannot show a row that survived the cut. Only then may clients connect.
 *
 * Failure modes: a server with transactions of its own is refused before anything is changed. If a
 * table differs, replication is stopped, and the server stays closed to clients. */
#include "tools/ops/procedures.h"

#include "protocol/base/mem.h"
#include "tools/ops/candidate.h"
#include "tools/ops/difference.h"
#include "tools/ops/replica.h"
#include "tools/ops/semi_sync.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    CATCH_UP_S = 3600,
    SCAN_S = 86400, /* timeout for reading a whole table */
    NAMED_MAX = 300 /* max bytes of GTIDs in a message */
};

static bool rejoin_check_gtids(struct run *r, struct server *s)
{
    LOCAL_BUF(named, RUN_TEXT_MAX);
    if (!server_look(r, s) || !run_look_at_status(r)) {
        return false;
    }
    struct difference d = difference_of(r, s);
    LOCAL_GTIDS(cut) = changes_find_cut(&r->changes, s->has, r->held);
    if (d.diverges || cut) {
        gtid_lacking_print(d.n_errant ? d.errant : cut, r->held, NAMED_MAX, &named);
        run_fail(
            r,
            "%s has transactions that %s (%s), so its tables differ from the source's.\nholdfast source check %s lists them. Rebuild it from a copy of another server",
            s->name, cut ? "were cut from the old source" : "the cluster does not hold",
            buf_cstr(&named), s->name);
    }
    difference_free(&d);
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

/* ---- comparing a table ---- */

struct table_name {
    const char *database, *table;
    char quoted[600]; /* `database`.`table` */
};

static bool rejoin_ask_columns(struct run *r, struct server *s, const struct table_name *name)
{
    LOCAL_BUF(where, RUN_TEXT_MAX);
    sql_literal(&where, "TABLE_SCHEMA = ", name->database);
    sql_literal(&where, " AND TABLE_NAME = ", name->table);
    return server_ask(
        r, s,
        "SELECT COLUMN_NAME FROM information_schema.COLUMNS WHERE %s ORDER BY ORDINAL_POSITION",
        buf_cstr(&where));
}

/* Returns the number of rows and a checksum of them, as a text that the caller frees. CHECKSUM
 * TABLE would not do: its result depends on the server's version and on the row format. */
static char *rejoin_sum_table(struct run *r, struct server *s, const struct table_name *name)
{
    LOCAL_BUF(columns, RUN_TEXT_MAX);
    rejoin_ask_columns(r, s, name);
    for (size_t i = 0; i < r->rows.nrows; i++) {
        sql_name(&columns, ", IFNULL(CRC32(CAST(", rows_cell(&r->rows, i, "COLUMN_NAME"));
        buf_str(&columns, " AS BINARY)), '')");
    }
    s->extra_time = SCAN_S;
    const char *sum = server_value(
        r, s,
        "SELECT CONCAT(COUNT(*), ' rows, checksum ', IFNULL(SUM(CRC32(CONCAT_WS(',', ''%s))), 0)) FROM %s",
        buf_cstr(&columns), name->quoted);
    s->extra_time = 0;
    return mem_str(sum);
}

/* Begins a consistent snapshot on the source, and sets r->held to the source's GTIDs at that
 * moment. The table is locked meanwhile, so that its content matches these GTIDs; writes to it wait
 * briefly. */
static void rejoin_take_snapshot(struct run *r, struct server *source,
                                 const struct table_name *name)
{
    LOCAL_SERVER(locker);
    LOCAL_STR(lock) = mem_printf("LOCK TABLES %s READ", name->quoted);
    server_ask(r, source, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    server_open(r, &locker, source->name);
    /* if this program hangs, the server ends the connection and so the lock */
    server_ask(r, &locker, "SET SESSION wait_timeout = 2");
    server_lock_quickly(r, &locker, lock);
    server_ask(r, source, "START TRANSACTION WITH CONSISTENT SNAPSHOT");
    server_look(r, source);
    if (server_ask(r, &locker, "UNLOCK TABLES")) {
        gtid_set_free(r->held);
        r->held = gtid_set_copy(source->has);
    }
}

static void rejoin_compare_table(struct run *r, struct server *s, struct server *source,
                                 const struct table_name *name)
{
    enum { UNKNOWN_DATABASE = 1049, UNKNOWN_TABLE = 1146 };
    const char *replica = server_replica_word(s);
    struct waiting w = run_begin_wait(r, CATCH_UP_S);
    LOCAL_BUF(until, RUN_TEXT_MAX);
    if (!server_ask(r, source, "SELECT 1 FROM %s LIMIT 0", name->quoted)) {
        if (r->failure.number == UNKNOWN_TABLE || r->failure.number == UNKNOWN_DATABASE) {
            run_recover(r, "a table was dropped or renamed meanwhile, and is not compared");
        }
        return;
    }
    replica_stop(r, s);
    rejoin_take_snapshot(r, source, name);
    gtid_set_print_position(r->held, &until);
    LOCAL_STR(wanted) = rejoin_sum_table(r, source, name);
    server_ask(r, source, "COMMIT");
    run_show(r, s->name, "START %s UNTIL ..., the moment of that lock", replica);
    server_ask(r, s, "START %s UNTIL %s = '%s'", replica,
               s->flavour == FLAVOUR_MYSQL ? "SQL_AFTER_GTIDS" : "master_gtid_pos",
               buf_cstr(&until));
    replica_catch_up(r, s, &w, false);
    replica_stop(r, s);
    LOCAL_STR(found) = rejoin_sum_table(r, s, name);
    if (strcmp(wanted, found) != 0) {
        run_fail(
            r,
            "%s differs: the source has %s; %s has %s.\nA cut transaction may have been committed there. Keep clients away from it, and rebuild it from a copy of another server",
            name->quoted, wanted, s->name, found);
    }
    run_say(r, "  %s is equal: %s", name->quoted, found);
    json_open(&r->json, NULL, '{');
    json_str(&r->json, "database", name->database);
    json_str(&r->json, "table", name->table);
    json_close(&r->json, '}');
    replica_start(r, s);
}

/* `tables` has a line "database<TAB>table" for each table. */
static void rejoin_compare_tables(struct run *r, struct server *s, const char *tables)
{
    LOCAL_SERVER(source);
    LOCAL_STR(list) = mem_str(tables);
    run_say(r, "Compare the tables that the cut transactions touched:");
    server_open(r, &source, run_status(r, STATUS_source));
    for (char *rest = list, *line;
         run_ok(r) && (line = strsep(&rest, "\n")) && strchr(line, '\t');) {
        LOCAL_BUF(quoted, RUN_TEXT_MAX);
        struct table_name name = {.database = strsep(&line, "\t")};
        name.table = line;
        sql_name(&quoted, "", name.database);
        sql_name(&quoted, ".", name.table);
        snprintf(name.quoted, sizeof name.quoted, "%s", buf_cstr(&quoted));
        rejoin_compare_table(r, s, &source, &name);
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
            "%s has older transactions of its own, perhaps the load of a dump: holdfast source check %s lists them",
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
    const char *tables = rewound && !options->no_checksum ? change->tables : "";
    json_open(&r->json, "equal_tables", '[');
    if (tables[0]) {
        rejoin_compare_tables(r, &s, tables);
    }
    json_close(&r->json, ']');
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
             tables[0] ? " and these tables" : "");
}
