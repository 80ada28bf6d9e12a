/* rejoin.c: `holdfast source rejoin HOST` makes an old master, or one of its replicas, a replica of
 * a node, and proves that it equals the master.
 *
 * Happy path: the server has no transaction that the cluster lacks. It replicates until it has
 * caught up. If a rewind has cut transactions from it, each table that they touched is compared
 * with the master's: GTIDs cannot show a row that survived the cut. Only then may clients connect.
 *
 * Failure modes: a server with transactions of its own is refused before anything is changed. If a
 * table differs, replication is stopped, and the server stays closed to clients. */
#include "tools/ops/run.h"

#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

enum {
    CATCH_UP_S = 3600,
    SCAN_S = 86400, /* time limit for reading a whole table */
    NAMED_MAX = 300 /* max bytes of GTIDs in a message */
};

static bool rejoin_check_gtids(struct run *r, struct target *t)
{
    LOCAL_BUF(named, RUN_TEXT_MAX);
    if (!server_look(r, t) || !run_look_at_status(r)) {
        return false;
    }
    struct difference d = work_compare(&r->work, t);
    LOCAL_GTIDS(cut) = run_find_cut(r, t->has);
    if (d.diverges || cut) {
        gtid_lacking_print(d.n_errant ? d.errant : cut, r->work.held, NAMED_MAX, &named);
        run_fail(
            r,
            "%s has transactions that %s (%s), so its tables differ from the master's. holdfast source check %s lists them. Rebuild it from a copy of another server",
            t->name, cut ? "were cut from the old master" : "the cluster does not hold",
            buf_cstr(&named), t->name);
    }
    difference_free(&d);
    return run_ok(r);
}

/* Stops the replication of a server that has read transactions which a rewind has cut from the old
 * master. A direct replica of that master reconnects as soon as the old master admits clients. It
 * would keep the rows of the cut transactions, and no error would say so. */
static void rejoin_check_replica(struct run *r, const char *address, void *arg)
{
    const struct target *old = arg;
    LOCAL_TARGET(t);
    if (!strcmp(address, old->name) || !strcmp(address, run_status(r, "source"))) {
        return;
    }
    if (!server_open(r, &t, address)) {
        run_recover(r, "a server was not checked for the cut transactions");
        return;
    }
    LOCAL_GTIDS(cut) = run_find_cut(r, t.has);
    cut = cut ? cut : run_find_cut(r, t.received);
    if (cut && t.channels && server_change(r, &t, "STOP %s", target_replica_word(&t))) {
        if (rejoin_check_gtids(r, &t)) {
            run_fail(
                r,
                "%s has cut transactions in its relay log. Do not start its replication; holdfast source rejoin %s discards them",
                t.name, t.name);
        }
        run_recover(r, "the replication of a server is stopped");
    }
}

/* ---- comparing a table ---- */

struct table_name {
    const char *database, *table;
    char quoted[600]; /* `database`.`table` */
};

static bool rejoin_ask_columns(struct run *r, struct target *t, const struct table_name *name)
{
    LOCAL_BUF(where, RUN_TEXT_MAX);
    sql_literal(&where, "TABLE_SCHEMA = ", name->database);
    sql_literal(&where, " AND TABLE_NAME = ", name->table);
    return server_ask(
        r, t,
        "SELECT COLUMN_NAME FROM information_schema.COLUMNS WHERE %s ORDER BY ORDINAL_POSITION",
        buf_cstr(&where));
}

/* Returns the number of rows and a checksum of them, as a text that the caller frees. CHECKSUM
 * TABLE would not do: its result depends on the server's version and on the row format. */
static char *rejoin_sum_table(struct run *r, struct target *t, const struct table_name *name)
{
    LOCAL_BUF(columns, RUN_TEXT_MAX);
    rejoin_ask_columns(r, t, name);
    for (size_t i = 0; i < r->rows.nrows; i++) {
        sql_name(&columns, ", IFNULL(CRC32(CAST(", rows_cell(&r->rows, i, "COLUMN_NAME"));
        buf_str(&columns, " AS BINARY)), '')");
    }
    r->cli->node.extra_time = SCAN_S;
    const char *sum = server_value(
        r, t,
        "SELECT CONCAT(COUNT(*), ' rows, checksum ', IFNULL(SUM(CRC32(CONCAT_WS(',', ''%s))), 0)) FROM %s",
        buf_cstr(&columns), name->quoted);
    r->cli->node.extra_time = 0;
    return mem_str(sum);
}

/* Begins a consistent snapshot on the master, and sets work.held to the master's GTIDs at that
 * moment. The table is locked meanwhile, so that its content matches these GTIDs; writes to it wait
 * briefly. */
static void rejoin_take_snapshot(struct run *r, struct target *master,
                                 const struct table_name *name)
{
    LOCAL_TARGET(locker);
    LOCAL_STR(lock) = mem_printf("LOCK TABLES %s READ", name->quoted);
    server_ask(r, master, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    server_open(r, &locker, master->name);
    /* if this program hangs, the server ends the connection and so the lock */
    server_ask(r, &locker, "SET SESSION wait_timeout = 2");
    server_lock_quickly(r, &locker, lock);
    server_ask(r, master, "START TRANSACTION WITH CONSISTENT SNAPSHOT");
    server_look(r, master);
    if (server_ask(r, &locker, "UNLOCK TABLES")) {
        gtid_set_free(r->work.held);
        r->work.held = gtid_set_copy(master->has);
    }
}

static void rejoin_compare_table(struct run *r, struct target *t, struct target *master,
                                 const struct table_name *name)
{
    enum { UNKNOWN_DATABASE = 1049, UNKNOWN_TABLE = 1146 };
    const char *replica = target_replica_word(t);
    struct patience p = run_patience(r, CATCH_UP_S);
    LOCAL_BUF(until, RUN_TEXT_MAX);
    if (!server_ask(r, master, "SELECT 1 FROM %s LIMIT 0", name->quoted)) {
        if (r->rows.code == UNKNOWN_TABLE || r->rows.code == UNKNOWN_DATABASE) {
            run_recover(r, "a table was dropped or renamed meanwhile, and is not compared");
        }
        return;
    }
    server_change(r, t, "STOP %s", replica);
    rejoin_take_snapshot(r, master, name);
    gtid_set_print_position(r->work.held, &until);
    LOCAL_STR(wanted) = rejoin_sum_table(r, master, name);
    server_ask(r, master, "COMMIT");
    run_say(r, "  %s> START %s UNTIL ..., the moment of that lock;", t->name, replica);
    server_ask(r, t, "START %s UNTIL %s = '%s'", replica,
               t->flavour == FLAVOUR_MYSQL ? "SQL_AFTER_GTIDS" : "master_gtid_pos",
               buf_cstr(&until));
    server_catch_up(r, t, &p, false);
    server_ask(r, t, "STOP %s", replica);
    LOCAL_STR(found) = rejoin_sum_table(r, t, name);
    if (strcmp(wanted, found) != 0) {
        run_fail(
            r,
            "%s differs: the master has %s; %s has %s. A cut transaction may have been committed there. Keep clients away from it, and rebuild it from a copy of another server",
            name->quoted, wanted, t->name, found);
    }
    run_say(r, "  %s is equal: %s", name->quoted, found);
    server_change(r, t, "START %s", replica);
}

/* `tables` has a line "database<TAB>table" for each table. */
static void rejoin_compare_tables(struct run *r, struct target *t, const char *tables)
{
    LOCAL_TARGET(master);
    LOCAL_STR(list) = mem_str(tables);
    run_say(r, "Compare the tables that the cut transactions touched:");
    server_open(r, &master, run_status(r, "source"));
    for (char *rest = list, *line;
         run_ok(r) && (line = strsep(&rest, "\n")) && strchr(line, '\t');) {
        LOCAL_BUF(quoted, RUN_TEXT_MAX);
        struct table_name name = {.database = strsep(&line, "\t")};
        name.table = line;
        sql_name(&quoted, "", name.database);
        sql_name(&quoted, ".", name.table);
        snprintf(name.quoted, sizeof name.quoted, "%s", buf_cstr(&quoted));
        rejoin_compare_table(r, t, &master, &name);
    }
}

/* ---- the command ---- */

/* Admits clients again. `source rewind` has told the operator to start the server with offline_mode
 * (MySQL) or max_user_connections=-1 (MariaDB); this resets them. */
static void rejoin_admit_clients(struct run *r, struct target *t)
{
    if (t->flavour == FLAVOUR_MYSQL &&
        value_is_yes(server_value(r, t, "SELECT @@GLOBAL.offline_mode"))) {
        server_change(r, t, "SET GLOBAL offline_mode = OFF");
    }
    if (!strcmp(server_value(r, t, "SELECT @@GLOBAL.max_user_connections"), "-1")) {
        server_change(r, t, "SET GLOBAL max_user_connections = 0");
    }
}

/* Disables the scheduled events of an old MariaDB master: read_only does not stop an event whose
 * definer is an administrator. */
static void rejoin_disable_events(struct run *r, struct target *t)
{
    if (!t->channels &&
        server_value(r, t, "SELECT 1 FROM mysql.event WHERE status = 'ENABLED'")[0]) {
        if (value_is_yes(server_value(r, t, "SELECT @@GLOBAL.event_scheduler"))) {
            server_change(r, t, "SET GLOBAL event_scheduler = OFF");
        }
        server_ask(r, t, "SET SESSION sql_log_bin = OFF");
        server_change(
            r, t, "UPDATE mysql.event SET status = 'SLAVESIDE_DISABLED' WHERE status = 'ENABLED'");
    }
}

static void rejoin_server(struct run *r)
{
    LOCAL_TARGET(t);
    size_t row;
    server_open(r, &t, r->cli->words[0]);
    server_claim(r, &t, false);
    run_look(r);
    if (!strcmp(t.name, run_status(r, "source")) || (server_is_source(r, &t) && !t.channels)) {
        run_fail(r, "%s is the master", t.name);
    } else if (run_is_changing(r)) {
        run_fail(r, "a change of the master is not finished; see holdfast source changes");
    } else if (t.channels > 1) {
        run_fail(r, "%s replicates over several channels; point the right one at a node by hand",
                 t.name);
    }
    server_has_no_waiting_commits(r, &t);
    rejoin_check_gtids(r, &t);
    if (run_ok(r) && !gtid_set_subset(t.has, r->work.held)) {
        report_warn(
            "%s has older transactions of its own, perhaps the load of a dump: holdfast source check %s lists them",
            t.name, t.name);
    }
    run_say(r, "Make %s a replica:", t.name);
    if (t.flavour == FLAVOUR_MARIADB) {
        rejoin_disable_events(r, &t);
    }
    if (!run_ok(r) || !server_follow_node(r, &t) || r->cli->dry_run) {
        run_done(r, "Nothing was changed.");
        return;
    }
    struct patience p = run_patience(r, CATCH_UP_S);
    if (!t.delay) {
        server_catch_up(r, &t, &p, false);
    }
    bool rewound = run_find_change(r, t.server_id, &row) && rows_cell(&r->changes, row, "Cut")[0];
    const char *tables = rewound && !r->cli->no_checksum ? rows_cell(&r->changes, row, "Tables")
                                                         : "";
    if (tables[0]) {
        rejoin_compare_tables(r, &t, tables);
    }
    rejoin_check_gtids(r, &t);
    if (rewound) { /* tell the cluster that no table is left to compare */
        run_sql(r, "ALTER SOURCE CHANGE %s CUT '' TABLES ''",
                rows_cell(&r->changes, row, "Number"));
        candidate_each(r, 1, rejoin_check_replica, &t);
    }
    p = run_patience(r, r->cli->node.timeout);
    while (server_look(r, &t) && !t.running) {
        run_wait(r, &p, "%s does not replicate yet. %s", t.name, t.io_error);
    }
    rejoin_admit_clients(r, &t);
    run_done(r, "%s is a replica of %s. Its GTIDs%s agree with the master's.", t.name, t.source,
             tables[0] ? " and these tables" : "");
}

int cmd_source_rejoin(struct cli *cli)
{
    return run_command(cli, true, rejoin_server);
}
