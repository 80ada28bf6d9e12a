/* copy_dump.c: copies a server as SQL statements. They go through this process and its own
 * connections, and are never on a disk.
 *
 * Happy path:
 * - Our connection begins a snapshot, whose GTIDs have to be known. A MariaDB source reports them.
 *   A MySQL source does so in a pause between its commits. Without such a pause it is locked for
 *   that moment, and so is a replica. The lock ends with this process.
 * - The accounts and the definitions are read into memory (copy_definitions.c). No snapshot
 *   covers them, so a replica stays locked until then. If it has tables that are not InnoDB, it
 *   stays locked until all rows are read.
 * - The recipient gets the accounts and definitions, then the rows of the snapshot (copy_rows.c),
 *   and finally the views and the triggers, which must not fire. Nothing goes into its binlog.
 *
 * Failure modes:
 * - A statement fails, a signal arrives, or a server is lost: the connections are closed.
 * - DDL on the source waits for the snapshot, and clients queue up behind it: the dump is ended.
 * - DDL on the source comes between the snapshot and the definitions: the copy has it too early,
 *   and fails at its replication or at the proof.
 * - A failover needs the donor: it ends our connection (dump_end_all), and so the locks and the
 *   dump. */
#include "tools/backup/copy/copy.h"

#include "protocol/base/mem.h"
#include "tools/common/client/progress.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/rows/verify/column_definitions.h"
#include "tools/rows/verify/lossless_read.h"
#include "tools/rows/verify/time_zone_columns.h"

#include <string.h>

constexpr int POLL_MS = 200;
constexpr int SOURCE_IDLE_S = 2; /* a locked donor ends our connection if it is idle for so long */
constexpr int REPLICA_IDLE_S = 120;
constexpr int LONG_STATEMENT_WAIT_S = 10; /* for long statements on the donor to end */
constexpr int DROP_S = 3600;              /* timeout of DROP DATABASE */

/* The dump's connection to the donor holds a lock with this name and its own id. */
#define DUMP_LOCK "holdfast_dump_"

struct dumping {
    struct copy *c;
    struct server *load;   /* a second connection to the recipient */
    struct result *answer; /* to the last statement of the load */
    bool is_loading;       /* that answer has not arrived yet */
    uint64_t bytes, total;
    double watched_at;
};

/* ---- checks ---- */

/* MySQL's FLUSH TABLES waits for each running statement, and the other clients of its tables then
 * wait for that statement too. Cancelling the FLUSH does not release them. */
bool dump_await_no_long_statement(struct run *r, struct server *d)
{
    struct waiting w = run_begin_wait(r, LONG_STATEMENT_WAIT_S);
    LOCAL_BUF(statements, RUN_TEXT_MAX);
    while (d->dialect.flush_blocks_clients && server_put_long_statements(r, d, 1, &statements)) {
        run_wait(r, &w, "%s cannot be locked without holding up its clients: %s", d->name,
                 buf_cstr(&statements));
        buf_reset(&statements);
    }
    return run_ok(r);
}

/* Fails if a dump would leave out a table, or change its definition. */
static void dump_check_definitions(struct run *r, struct server *d)
{
    LOCAL_RESULT(columns);
    const char *table = server_value(
        r, d, "SELECT TABLE_NAME FROM information_schema.TABLES WHERE " IS_USER_TABLE_IN_SYS);
    if (table[0]) {
        run_fail(
            r, ERROR_dump_inexact,
            "a dump leaves out the schema sys, and so the table sys.%s of %s. Move that table to another database",
            table, d->name);
    }
    column_definitions_list(r, d, nullptr, &columns);
    for (size_t i = 0; i < columns.nrows && run_ok(r); i++) {
        LOCAL_BUF(values, RUN_TEXT_MAX);
        const char *what = run_cell_in(r, &columns, i, "what"),
                   *printed = run_cell_in(r, &columns, i, "printed");
        bool is_known = column_definitions_read(r, d, &columns, i, &values);
        if (is_known && column_definitions_is_lost(r, d, &columns, i, &values)) {
            run_fail(r, ERROR_dump_inexact,
                     "no dump can copy %s exactly: the server prints %s. Build the replica with %s",
                     what, printed, d->dialect.backup_tool);
        } else if (!is_known && run_ok(r)) {
            report_warn("the copy gets %s as the server prints it, which may not be exact: %s",
                        what, printed);
        }
    }
}

/* The load runs in UTC, because a local time is ambiguous when the clocks go back. Nobody knows in
 * which zone each row was written, so the default zones of the donor and the source have to do. */
static void dump_check_time_zone(struct copy *c)
{
    struct run *r = c->r;
    LOCAL_BUF(names, RUN_TEXT_MAX);
    LOCAL_SERVER(source);
    time_zone_put_names(r, c->donor, nullptr, true, &names);
    if (!names.len || !server_open(r, &source, run_status(r, STATUS_source))) {
        return;
    }
    if (!time_zone_is_utc(r, &source) || !time_zone_is_utc(r, c->donor)) {
        run_fail(
            r, ERROR_dump_inexact,
            "no dump can copy %s exactly: it depends on the time zone, which is not UTC on the source or the donor. Build the replica with %s",
            buf_cstr(&names), source.dialect.backup_tool);
    }
}

const char *const DUMP_PRIVILEGES[] = {"CREATE",        "DROP",        "ALTER",
                                       "INSERT",        "CREATE VIEW", "CREATE ROUTINE",
                                       "ALTER ROUTINE", "REFERENCES",  nullptr};

bool dump_check(struct copy *c)
{
    dump_check_definitions(c->r, c->donor);
    dump_check_time_zone(c);
    return dump_check_history(c);
}

/* ---- the stream ---- */

bool dump_watch(struct dumping *g)
{
    struct copy *c = g->c;
    struct run *r = c->r;
    if (clock_seconds() >= g->watched_at + POLL_MS / 1e3) {
        copy_show_progress(g->bytes, g->total);
        server_ask(r, c->recipient, "DO 1");
        if (c->from_source && c->locked_table && run_ok(r)) {
            server_check_clients_go_on(r, c->donor, c->locked_table, "the dump");
        } else {
            server_ask(r, c->donor, "DO 1");
        }
        g->watched_at = clock_seconds();
    }
    return run_check_interrupt(r);
}

static bool dump_begin(struct dumping *g, struct server *s, const char *sql, size_t n,
                       struct result *answer)
{
    struct errmsg em;
    return dump_watch(g) && (!conn_begin(s->conn, sql, n, answer, &em) ||
                             run_fail(g->c->r, ERROR_server_error, "%s: %s", s->name, em.text));
}

/* Returns true if the statement is still running after `ms`. */
static bool dump_poll(struct dumping *g, struct server *s, unsigned ms, struct result *answer)
{
    struct errmsg em;
    conn_set_timeout(s->conn, ms);
    int rv = conn_await(s->conn, answer, &em);
    if (rv && rv != E_TIMEOUT) {
        run_fail_numbered(g->c->r, ERROR_server_error, answer->code, "%s: %s", s->name, em.text);
    }
    return rv == E_TIMEOUT;
}

bool dump_query(struct dumping *g, struct server *s, const char *sql, struct result *answer)
{
    bool is_running = dump_begin(g, s, sql, strlen(sql), answer);
    while (is_running && dump_watch(g)) {
        is_running = dump_poll(g, s, POLL_MS, answer);
    }
    return run_ok(g->c->r);
}

bool dump_await_load(struct dumping *g)
{
    while (g->is_loading && dump_watch(g)) {
        g->is_loading = dump_poll(g, g->load, POLL_MS, g->answer);
    }
    return run_ok(g->c->r);
}

bool dump_send(struct dumping *g, struct span statement)
{
    if (dump_await_load(g) &&
        dump_begin(g, g->load, (const char *)statement.data, statement.len, g->answer)) {
        g->is_loading = dump_poll(g, g->load, 0, g->answer);
        g->bytes += statement.len;
    }
    return run_ok(g->c->r);
}

static void dump_open_load(struct copy *c, struct server *load)
{
    server_connect(c->r, load, c->recipient->name);
    /* The end of a statement may stay in our buffer while we wait for the donor. */
    server_ask(c->r, load,
               DUMP_SETTINGS
               ", sql_log_bin = OFF, foreign_key_checks = OFF, net_read_timeout = %d%s",
               SERVER_IDLE_S, load->dialect.skip_check_constraints);
}

/* ---- the servers ---- */

static void dump_drop_databases(struct run *r, struct server *s)
{
    LOCAL_RESULT(databases);
    copy_list_databases(r, s, &databases);
    server_ask(r, s, "SET SESSION foreign_key_checks = 0");
    server_limit_lock_waits(r, s, r->node->timeout);
    s->extra_time = DROP_S;
    for (size_t i = 0; i < databases.nrows; i++) {
        LOCAL_BUF(sql, RUN_TEXT_MAX);
        sql_name(&sql, "DROP DATABASE ", run_cell_in(r, &databases, i, "Name"));
        server_change(r, s, "%s", buf_cstr(&sql));
    }
}

static void dump_lock_donor(struct copy *c)
{
    if (!c->from_source) {
        server_claim(c->r, c->donor, false);
    }
    if (!c->r->options.dry_run && !dump_await_no_long_statement(c->r, c->donor)) {
        return;
    }
    /* If this program hangs, the server ends the connection, and so the lock. */
    server_ask(c->r, c->donor, "SET SESSION wait_timeout = %d",
               c->from_source ? SOURCE_IDLE_S : REPLICA_IDLE_S);
    c->donor->locked = server_lock_quickly(c->r, c->donor, "FLUSH TABLES WITH READ LOCK");
    if (c->donor->dialect.flush_blocks_clients) {
        run_explain(
            c->r,
            "If clients there are in \"Waiting for table flush\", KILL QUERY of the oldest statement releases them.");
    }
}

static void dump_unlock_donor(struct copy *c)
{
    if (c->donor->locked && !c->r->options.dry_run) {
        read_only_unlock(c->r, c->donor);
        server_ask(c->r, c->donor, "SET SESSION wait_timeout = %d", SERVER_IDLE_S);
        server_release(c->r, c->donor);
    }
}

/* Returns the GTIDs of the snapshot. A replica is still locked then. */
static struct gtid_set *dump_begin_snapshot(struct copy *c, struct server *reader)
{
    struct run *r = c->r;
    struct server *d = c->donor;
    dump_open_reader(c, reader);
    server_ask(r, d, "DO GET_LOCK(CONCAT('" DUMP_LOCK "', CONNECTION_ID()), 0)");
    if (c->from_source && d->dialect.has_binlog_snapshot) {
        /* A MariaDB source may have applied a domain as a replica, and never have logged it. */
        struct gtid_set *gtids = lossless_begin_unlocked_snapshot(r, reader);
        struct gtid applied, logged;
        for (size_t at = 0; d->applied && gtid_set_next(d->applied, &at, &applied, nullptr);) {
            if (!gtid_set_newest(gtids, applied.domain, &logged) &&
                gtid_set_contains(r->held, &applied)) {
                (void)gtid_set_add(gtids, &applied);
            }
        }
        return gtids;
    }
    if (c->from_source && run_ok(r) && !r->options.dry_run) {
        struct attempt attempt = run_attempt(r);
        struct gtid_set *gtids = lossless_begin_unlocked_snapshot(r, reader);
        if (run_ok(r)) {
            return gtids;
        }
        gtid_set_free(gtids);
        run_recover(r, attempt, nullptr); /* its commits never pause */
    }
    dump_lock_donor(c);
    server_ask(r, reader, "START TRANSACTION WITH CONSISTENT SNAPSHOT");
    server_look(r, d);
    if (c->from_source) {
        dump_unlock_donor(c);
    }
    return run_ok(r) ? gtid_set_copy(d->applied ? d->applied : d->has) : nullptr;
}

/* Activates the donor's accounts, except that of its gate. The recipient keeps its own, whose
 * password its running guard has. */
static void dump_activate_accounts(struct run *r, struct server *s, const char *create_gate)
{
    server_change(r, s, "FLUSH LOCAL PRIVILEGES");
    struct attempt attempt = run_attempt(r);
    server_ask(r, s, "SET SESSION sql_log_bin = OFF");
    server_ask(r, s, "DROP USER IF EXISTS " GATE_LOCAL_ACCOUNT);
    if (create_gate[0]) {
        server_change_secret(r, s, create_gate, "CREATE USER " GATE_LOCAL_ACCOUNT " ...");
        server_change(r, s, "GRANT %s ON *.* TO " GATE_LOCAL_ACCOUNT, s->dialect.gate_privileges);
    }
    run_recover(r, attempt,
                create_gate[0] ? "the gate has no usable account until the server restarts"
                               : nullptr);
}

static void dump_and_load(struct copy *c, struct server *reader, uint64_t size)
{
    struct run *r = c->r;
    LOCAL_SERVER(load);
    LOCAL_RESULT(answer);
    struct dumping g = {.c = c, .load = &load, .answer = &answer, .total = size};
    LOCAL_BUF(before_rows, DUMP_SCRIPT_MAX);
    LOCAL_BUF(after_rows, DUMP_SCRIPT_MAX);
    LOCAL_RESULT(tables);
    dump_read_definitions(c, &g, &before_rows, &after_rows);
    dump_list_tables(r, reader, &tables);
    if (!c->has_unsafe_tables) {
        dump_unlock_donor(c);
    }
    struct attempt attempt = run_attempt(r);
    LOCAL_STR(create_gate) =
        mem_str(server_value(r, c->recipient, "SHOW CREATE USER " GATE_LOCAL_ACCOUNT));
    if (c->recipient->conn && r->failure.number) {
        run_recover(r, attempt, nullptr); /* it has no gate */
    }
    dump_open_load(c, &load);
    dump_load_script(r, &g, &before_rows);
    dump_rows(c, &g, reader, &tables);
    server_close(reader);
    dump_unlock_donor(c);
    dump_await_load(&g);
    /* A view that calls a function cannot be created until the definer is known. */
    dump_activate_accounts(r, c->recipient, create_gate);
    dump_load_script(r, &g, &after_rows);
    progress_clear();
}

bool dump_copy(struct copy *c)
{
    struct run *r = c->r;
    struct server *s = c->recipient;
    LOCAL_SERVER(reader);
    uint64_t size = r->options.dry_run ? 0 : copy_ask_size(r, c->donor);
    dump_drop_databases(r, s);
    if (copy_forget_gtids(r, s)) {
        run_say(r, "  dump the accounts, the definitions and the rows of one snapshot");
    }
    LOCAL_GTIDS(gtids) = dump_begin_snapshot(c, &reader);
    if (run_ok(r) && !r->options.dry_run) {
        dump_and_load(c, &reader, size);
    }
    if (!run_ok(r) &&
        c->donor->locked) { /* that ends the lock, whatever state the connection is in */
        server_close(c->donor);
    }
    if (r->options.dry_run || !server_look(r, s) || !run_read_status_and_gtids(r)) {
        return run_ok(r);
    }
    return copy_set_gtids(r, s, gtids);
}

bool dump_end_all(struct run *r, struct server *donor)
{
    LOCAL_RESULT(dumps);
    if (!run_ok(r)) {
        return false;
    }
    struct attempt attempt = run_attempt(r);
    server_query(
        r, donor,
        "SELECT ID FROM information_schema.PROCESSLIST WHERE IS_USED_LOCK(CONCAT('" DUMP_LOCK
        "', ID)) = ID",
        &dumps);
    for (size_t i = 0; i < dumps.nrows; i++) {
        run_step(r, "End the dump of holdfast replica add, which may hold up %s", donor->name);
        server_change(r, donor, "KILL %s", run_cell_in(r, &dumps, i, "ID"));
    }
    run_recover(r, attempt, "a dump may still be running");
    return true;
}
