/* compare.c: decides what has to be compared between a replica and the source; see compare.h.
 *
 * A crash can leave a server with the right GTIDs and other data:
 * - A table without transactions, such as MyISAM, loses its last writes or is corrupt.
 * - A transaction that a rewind has cut had been committed after all.
 * - MariaDB and MySQL 5.7 carry out DDL before they write it to the binlog. Example: db1 is cut
 *   off, and two commits wait for their ACK. A TRUNCATE empties its table, and then waits for its
 *   turn at the binlog. db1 dies. No event tells of that TRUNCATE, so all tables are suspect.
 *
 * Happy path: list the tables on the replica, check those that are not crash-safe, and compare
 * first the lists (compare_lists.c) and then the rows (compare_rows.c). Clients go on writing on
 * the source meanwhile.
 *
 * Failure modes: see compare_with_source. */
#include "tools/compare/compare_impl.h"

#include "protocol/base/mem.h"
#include "tools/compare/time_zone_columns.h"
#include "tools/db/privileges.h"
#include "tools/db/replication.h"

#include <string.h>
#include <strings.h>

enum { CATCH_UP_S = 3600 };

/* These engines keep no rows of their own, or lose them at each start: a rebuild would not help. */
#define IS_COMPARED \
    "TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND IFNULL(ENGINE, '') NOT IN ('MEMORY', 'BLACKHOLE', 'FEDERATED', 'MRG_MyISAM', 'SPIDER', 'CONNECT', 'S3')"
#define USER_TABLES "FROM information_schema.TABLES WHERE " IS_USER_TABLE " AND " IS_COMPARED
#define IS_UNSAFE "IFNULL(ENGINE, '') <> 'InnoDB'"

enum compare_scope compare_scope_after(const struct change *replaced)
{
    return replaced && replaced->kind != SOURCE_CHANGE_SWITCHOVER ? COMPARE_OLD_SOURCE
                                                                  : COMPARE_AFTER_CRASH;
}

bool compare_has_unsafe_tables(struct run *r, struct server *s)
{
    return privileges_need_to_see(r, s, false) &&
           server_value(r, s, "SELECT 1 " USER_TABLES " AND " IS_UNSAFE " LIMIT 1")[0];
}

bool compare_check_privileges(struct run *r, struct server *s, enum compare_scope scope)
{
    return scope == COMPARE_NOTHING ? run_ok(r)
                                    : privileges_need_to_see(r, s, scope >= COMPARE_OLD_SOURCE);
}

void compare_fail_different(struct comparison *c, const char *fmt, ...)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    BUF_FORMAT(&text, fmt);
    if (run_ok(c->r)) {
        c->differs = true;
        run_fail(
            c->r,
            "%s.\nKeep clients away from %s, and rebuild it: holdfast replica add %s --replace",
            buf_cstr(&text), c->replica->name, c->replica->name);
    }
}

void compare_say_left_out(struct comparison *c, const char *what, const char *why)
{
    run_say(c->r, "  not compared: %s (%s)", what, why);
    buf_str_nul(&c->left_out, what);
}

bool compare_await(struct comparison *c, const struct gtid_set *gtids)
{
    struct run *r = c->r;
    struct waiting w = run_begin_wait(r, CATCH_UP_S);
    if (run_ok(r)) {
        struct gtid_set *held = r->held;
        LOCAL_GTIDS(target) = r->held = gtid_set_copy(gtids);
        replica_catch_up(r, c->replica, &w, false);
        r->held = held;
    }
    return run_ok(r);
}

bool compare_await_source(struct comparison *c)
{
    return server_look(c->r, &c->source) && compare_await(c, c->source.has);
}

/* ---- which tables ---- */

/* `partition` "": the whole table. */
static void compare_add(struct comparison *c, const char *database, const char *table,
                        const char *partition, bool all_rows)
{
    LOCAL_BUF(name, RUN_TEXT_MAX);
    c->parts = mem_grow(c->parts, c->n_parts + 1, sizeof *c->parts);
    struct table_part *part = &c->parts[c->n_parts++];
    sql_name(&name, "", database);
    sql_name(&name, ".", table);
    *part = (struct table_part){.database = mem_str(database),
                                .table = mem_str(table),
                                .quoted = mem_str(buf_cstr(&name)),
                                .all_rows = all_rows};
    if (partition[0]) {
        sql_name(&name, " PARTITION (", partition);
        buf_str(&name, ")");
    }
    part->from = mem_str(buf_cstr(&name));
}

/* Is the table among the first n parts? */
static bool compare_is_listed(const struct comparison *c, size_t n, const char *database,
                              const char *table)
{
    for (size_t i = 0; i < n; i++) {
        if (!strcmp(c->parts[i].table, table) && !strcmp(c->parts[i].database, database)) {
            return true;
        }
    }
    return false;
}

/* Adds the replica's tables that meet an SQL condition, with all their rows. */
static void compare_add_tables(struct comparison *c, const char *condition)
{
    const struct result *rows = &c->r->rows;
    server_ask(c->r, c->replica, "SELECT TABLE_SCHEMA, TABLE_NAME " USER_TABLES " AND %s",
               condition);
    for (size_t i = 0; i < rows->nrows; i++) {
        compare_add(c, rows_cell(rows, i, "TABLE_SCHEMA"), rows_cell(rows, i, "TABLE_NAME"), "",
                    true);
    }
}

static void compare_add_named(struct comparison *c, const char *tables)
{
    LOCAL_STR(list) = mem_str(tables);
    for (char *rest = list, *line; (line = strsep(&rest, "\n")) && strchr(line, '\t');) {
        const char *database = strsep(&line, "\t");
        if (!compare_is_listed(c, c->n_parts, database, line)) {
            compare_add(c, database, line, "", true);
        }
    }
}

/* Adds each partition of the InnoDB tables that are not listed yet. A TRUNCATE removes the oldest
 * rows too, so the first rows show it, also after later inserts. */
static void compare_add_first_rows(struct comparison *c)
{
    const struct result *rows = &c->r->rows;
    size_t whole = c->n_parts;
    server_ask(
        c->r, c->replica,
        "SELECT TABLE_SCHEMA, TABLE_NAME, IFNULL(SUBPARTITION_NAME, PARTITION_NAME) AS part FROM information_schema.PARTITIONS JOIN (SELECT DISTINCT TABLE_SCHEMA AS s, TABLE_NAME AS t " USER_TABLES
        ") u ON s = TABLE_SCHEMA AND t = TABLE_NAME WHERE TABLE_SCHEMA" IS_USER_SCHEMA);
    for (size_t i = 0; i < rows->nrows; i++) {
        const char *database = rows_cell(rows, i, "TABLE_SCHEMA"),
                   *table = rows_cell(rows, i, "TABLE_NAME");
        if (!compare_is_listed(c, whole, database, table)) {
            compare_add(c, database, table, rows_cell(rows, i, "part"), false);
        }
    }
}

/* ---- the steps ---- */

/* A checksum reads only the rows. So it does not notice an index that misses some of them. */
static void compare_check_table(struct comparison *c, const struct table_part *part)
{
    const struct result *rows = &c->r->rows;
    if (!server_ask(c->r, c->replica, "CHECK TABLE %s", part->quoted)) {
        return;
    }
    const char *type = rows_cell(rows, rows->nrows - 1, "Msg_type"),
               *last = rows_cell(rows, rows->nrows - 1, "Msg_text"),
               *first = rows_cell(rows, 0, "Msg_text");
    if (!strcasecmp(last, "Corrupt")) {
        compare_fail_different(c, "%s is corrupt on %s: %s", part->quoted, c->replica->name, first);
    } else if (!strcasecmp(type, "error") || !strcasecmp(last, "Operation failed")) {
        run_fail(c->r, "%s: CHECK TABLE %s failed: %s", c->replica->name, part->quoted, first);
    }
}

static void compare_check_tables(struct comparison *c, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        compare_check_table(c, &c->parts[i]);
    }
}

static void compare_say_other_tables(struct comparison *c)
{
    const struct result *rows = &c->r->rows;
    server_ask(
        c->r, &c->source,
        "SELECT CONCAT('the rows of ', TABLE_SCHEMA, '.', TABLE_NAME) AS what, IF(TABLE_TYPE = 'SEQUENCE', 'a sequence', CONCAT('ENGINE=', ENGINE)) AS why "
        "FROM information_schema.TABLES WHERE TABLE_TYPE <> 'VIEW' AND TABLE_TYPE <> 'TEMPORARY' AND " IS_USER_TABLE
        " AND NOT (" IS_COMPARED ")");
    for (size_t i = 0; i < rows->nrows; i++) {
        compare_say_left_out(c, rows_cell(rows, i, "what"), rows_cell(rows, i, "why"));
    }
}

static void compare_say_zoned_indexes(struct comparison *c)
{
    LOCAL_BUF(names, RUN_TEXT_MAX);
    time_zone_put_names(c->r, &c->source, false, &names);
    for (size_t at = 0; !names.err && at < names.len; at += strlen((char *)names.data + at) + 1) {
        compare_say_left_out(c, (char *)names.data + at,
                             "its entries depend on the time zone of the session that wrote them");
    }
}

static void compare_open_source(struct comparison *c)
{
    struct run *r = c->r;
    if (c->replica->delay) {
        run_fail(
            r,
            "%s replicates with a delay, so it cannot be compared with the source. Remove the delay, or give --no-checksum",
            c->replica->name);
    }
    run_say(r, "Compare %s with the source:", c->replica->name);
    if (server_open(r, &c->source, run_status(r, STATUS_source)) &&
        c->source.server_id == c->replica->server_id) {
        run_fail(r, "%s is the source", c->replica->name);
    }
    c->source.extra_time = COMPARE_SCAN_S;
}

static void compare_in_scope(struct comparison *c, enum compare_scope scope, const char *tables)
{
    struct server *s = c->replica;
    bool all_rows = scope == COMPARE_ALL || (scope == COMPARE_OLD_SOURCE && !strcmp(tables, "*")),
         catalog = scope == COMPARE_ALL ||
                   (scope == COMPARE_OLD_SOURCE && !s->dialect.has_atomic_ddl);

    /* When a MEMORY table is first opened after a start, the server logs that it is empty now. That
     * would be an errant transaction. */
    server_ask(c->r, s, "SET SESSION sql_log_bin = OFF");
    compare_check_privileges(c->r, s, scope);
    compare_add_tables(c, IS_UNSAFE);
    size_t n_unsafe = c->n_parts;
    /* A replica with a delay or with filters is meant to differ from the source. */
    if (scope == COMPARE_AFTER_CRASH && (!n_unsafe || s->delay || s->filters)) {
        compare_check_tables(c, n_unsafe);
        return;
    }
    if (all_rows) {
        compare_add_tables(c, "NOT " IS_UNSAFE);
    }
    if (scope >= COMPARE_OLD_SOURCE) {
        compare_add_named(c, tables);
    }
    if (catalog && !all_rows) {
        compare_add_first_rows(c);
    }
    compare_open_source(c);
    compare_check_privileges(c->r, &c->source, scope);
    /* Each session is idle while the other server reads a table. */
    server_ask(c->r, s, "SET SESSION wait_timeout = %d", COMPARE_SCAN_S);
    server_ask(c->r, &c->source, "SET SESSION wait_timeout = %d", COMPARE_SCAN_S);
    compare_ask_sizes(c);
    compare_check_tables(c, n_unsafe);
    if (scope >= COMPARE_OLD_SOURCE) {
        compare_prepared_xa(c);
    }
    if (catalog) {
        compare_catalog(c, scope == COMPARE_ALL);
    }
    compare_rows(c);
    if (all_rows) {
        compare_say_other_tables(c);
        compare_say_zoned_indexes(c);
    }
}

/* After a failure: a server that differs must not go on as if it were well. Any other goes on. */
static void compare_leave_replica(struct comparison *c)
{
    struct run *r = c->r;
    struct cleanup cleanup = run_cleanup_begin(r);
    if (c->differs || c->stopped) {
        replica_stop(r, c->replica);
    }
    if (!c->differs && c->stopped) {
        replica_start(r, c->replica);
    }
    run_cleanup_end(r, &cleanup);
}

bool compare_with_source(struct run *r, struct server *s, enum compare_scope scope,
                         const char *tables, bool *is_final)
{
    struct comparison c = {.r = r, .replica = s, .left_out.max = RUN_TEXT_MAX};
    unsigned extra_time = s->extra_time;
    json_open(&r->json, "equal_tables", '[');
    if (run_ok(r) && scope != COMPARE_NOTHING) {
        s->extra_time = COMPARE_SCAN_S;
        compare_in_scope(&c, scope, tables ? tables : "");
        s->extra_time = extra_time;
    }
    json_close(&r->json, ']');
    json_open(&r->json, "not_compared", '[');
    for (size_t at = 0; !c.left_out.err && at < c.left_out.len;
         at += strlen((char *)c.left_out.data + at) + 1) {
        json_str(&r->json, NULL, (char *)c.left_out.data + at);
    }
    json_close(&r->json, ']');
    buf_free(&c.left_out);
    if (!run_ok(r)) {
        compare_leave_replica(&c);
    }
    for (size_t i = 0; i < c.n_parts; i++) {
        mem_free(c.parts[i].database);
        mem_free(c.parts[i].table);
        mem_free(c.parts[i].quoted);
        mem_free(c.parts[i].from);
        mem_free(c.parts[i].source_sum);
    }
    mem_free(c.parts);
    server_close(&c.source);
    *is_final = c.differs || c.needs_person;
    return run_ok(r);
}
