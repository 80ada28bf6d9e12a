/* donor.c: which server does `replica add` copy, and how?
 *
 * A replica is preferred, so that the source does not carry the load. It must be an exact and
 * current copy of the source, as a candidate must.
 *
 * CLONE leaves non-InnoDB tables empty, so a donor that has any is dumped. No snapshot covers such
 * tables either. So that donor must not write during the dump, and only a replica can do that.
 * MEMORY tables do not prevent CLONE: they are empty after its restart, as after any. */
#include "tools/backup/copy/copy.h"

#include "protocol/base/mem.h"
#include "tools/common/mysqld/barrier.h"
#include "tools/common/procedure/consent.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/rows/verify/compare.h"
#include "tools/server/checks/inspect.h"

/* clang-format off */
#define MSG_COPY_WOULD_STOP_COMMITS \
    "%s is the source, and has tables that are not InnoDB: a copy of them would have to stop its commits. Convert them with ALTER TABLE ... ENGINE=InnoDB, or use a backup, which needs an empty backup_exclude: if there is none, set backup_from_source=on, and run holdfast backup create on the source. Then run this command on the new server, with -h NODE -u ADMINISTRATOR"
#define MSG_CLONE_NEEDS_PLUGIN \
    "%s lacks the file of the barrier's plugin, so it cannot CLONE %s, and a dump is used. For the faster copy, install Holdfast's package on its host"
/* clang-format on */

#define MEMORY_TABLES \
    "FROM information_schema.TABLES WHERE ENGINE = 'MEMORY' AND TABLE_SCHEMA" IS_USER_SCHEMA

/* When a MEMORY table is first opened after a start, the server logs that it is empty now. So the
 * dump would make an errant transaction. MariaDB can open the table without that; MySQL cannot. */
static void donor_open_memory_tables(struct run *r, struct server *d)
{
    LOCAL_RESULT(tables);
    server_ask(r, d, "SET SESSION sql_log_bin = OFF");
    server_list_catalog(r, d, "SELECT TABLE_SCHEMA, TABLE_NAME " MEMORY_TABLES, &tables);
    for (size_t i = 0; i < tables.nrows; i++) {
        const char *database = run_cell_in(r, &tables, i, "TABLE_SCHEMA"),
                   *table = run_cell_in(r, &tables, i, "TABLE_NAME");
        LOCAL_BUF(name, RUN_TEXT_MAX);
        LOCAL_BUF(where, RUN_TEXT_MAX);
        sql_name(&name, "", database);
        sql_name(&name, ".", table);
        sql_name(&where, "", database);
        sql_literal(&where, " LIKE ", table);
        if (d->dialect.opens_memory_tables_unlogged) {
            server_ask(r, d, "SELECT 1 FROM %s LIMIT 1", buf_cstr(&name));
        } else if (!server_value(r, d, "SHOW OPEN TABLES FROM %s", buf_cstr(&where))[0]) {
            run_fail(
                r, ERROR_memory_table,
                "%s has the MEMORY table %s, and may write an errant transaction when it opens the table. Read the table there once",
                d->name, buf_cstr(&name));
        }
    }
}

/* Fails, with the reason, if c->donor cannot be copied to c->recipient. */
static bool donor_objects(struct copy *c)
{
    struct run *r = c->r;
    struct server *d = c->donor, *s = c->recipient;

    c->from_source = server_is_source(r, d);
    c->has_unsafe_tables = compare_has_unsafe_tables(r, d);
    c->clones = d->dialect.has_clone && !c->has_unsafe_tables;
    if (c->clones && barrier_plugin_is_loaded(r, d) && barrier_plugin_is_missing(r, s)) {
        report_warn(MSG_CLONE_NEEDS_PLUGIN, s->name, d->name);
        c->clones = false;
    }
    if (!c->clones && !c->has_unsafe_tables) {
        c->has_unsafe_tables = server_scan_catalog(r, d, "SELECT 1 " MEMORY_TABLES " LIMIT 1")[0];
    }
    bool exact = c->clones &&
                 (!d->dialect.clones_within_series || !s->dialect.clones_within_series);
    if (d->server_id == s->server_id) {
        run_fail(r, ERROR_same_server_id, "%s is %s itself, or has its server_id", d->name,
                 s->name);
    } else if (run_ok(r) && (exact ? !dialect_is_same_version(&d->dialect, &s->dialect)
                                   : !dialect_is_same_series(&d->dialect, &s->dialect))) {
        run_fail(r, ERROR_wrong_server_version, "%s has version %s, and %s has %s", d->name,
                 conn_version(d->conn), s->name, conn_version(s->conn));
    } else if (c->from_source && c->has_unsafe_tables) {
        run_fail(r, ERROR_not_innodb, MSG_COPY_WOULD_STOP_COMMITS, d->name);
    }
    if (!c->from_source) {
        inspect_check_copyable(r, d, FOR_NEW_REPLICA);
    }
    if (!c->from_source && !c->clones) {
        donor_open_memory_tables(r, d);
    }
    return !run_ok(r);
}

void donor_confirm(struct copy *c)
{
    struct run *r = c->r;
    struct server *d = c->donor;
    const char *harm = nullptr;
    if (!c->from_source) {
        return;
    }
    if (!c->clones && !d->dialect.has_binlog_snapshot) {
        harm =
            "Its commits wait for up to a second while the dump begins, or until the end of a long statement that starts at that moment";
    } else if (c->clones &&
               (!d->dialect.clone_allows_ddl ||
                value_is_yes(server_value(
                    r, c->recipient,
                    "SELECT COUNT(*) FROM performance_schema.global_variables "
                    "WHERE VARIABLE_NAME = 'clone_block_ddl' AND VARIABLE_VALUE = 'ON'")))) {
        harm = "DDL there waits until the copy is complete";
    }
    if (harm && !r->options.dry_run) {
        consent_continue(r, "the donor %s is the source. %s. --from names a replica instead",
                         d->name, harm);
    }
}

/* Returns false, and appends the reason, if this server does not fit. */
static bool donor_try(struct copy *c, const char *address, struct buf *reasons,
                      struct causes *causes)
{
    struct attempt attempt = run_attempt(c->r);
    if (server_open(c->r, c->donor, address) && !donor_objects(c)) {
        return true;
    }
    buf_printf(reasons, "\n  %s", c->r->failure.text);
    failure_add_causes(&c->r->failure, causes);
    run_recover(c->r, attempt, nullptr);
    return false;
}

bool donor_choose(struct copy *c, const char *named)
{
    struct run *r = c->r;
    LOCAL_BUF(reasons, RUN_TEXT_MAX);
    struct causes causes = {.n = 0};
    bool found = false;
    if (!run_ok(r)) {
        return false;
    }
    r->connect_quickly = !named;
    for (size_t i = 0; !named && !found && i < known_servers_count(r); i++) {
        const struct known_server *k = &r->servers[i];
        found = k->address[0] && k->server_id != c->recipient->server_id &&
                !known_server_is_source(r, k) && donor_try(c, k->address, &reasons, &causes);
    }
    r->connect_quickly = false;
    LOCAL_STR(last) = mem_str(named ? named : run_status(r, STATUS_source));
    if (!found && !donor_try(c, last, &reasons, &causes)) {
        return run_fail_because(r, ERROR_no_donor, causes, "%s:%s",
                                named ? "that donor cannot be copied" : "there is no donor",
                                buf_cstr(&reasons));
    }
    for (const struct known_server *k = r->servers; k < r->servers + known_servers_count(r); k++) {
        if (k->status.match == MATCH_DIFFERS && k->server_id != c->recipient->server_id) {
            report_warn(
                "the copy will equal the source, which differs from %s in %s and may be wrong; see holdfast verify %s",
                k->address, k->differences, k->address);
            break;
        }
    }
    if (c->from_source && reasons.len) {
        report_warn("no replica can be the donor:%s", buf_cstr(&reasons));
    }
    return run_ok(r);
}
