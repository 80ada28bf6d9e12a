/* compare_rows.c: compares the rows of tables on a replica and on the source, by checksums.
 *
 * Happy path: read each checksum on the source, let the replica catch up, and read it there. They
 * are equal, and nothing was locked.
 *
 * If they are not, a client may have written between the two reads. Then the table is compared
 * exactly: the replica stops, the source is read at a moment whose GTIDs are known, and the replica
 * goes on up to these GTIDs. A large table is compared in this way at once, so that it is read only
 * once. The moment comes from LOCK TABLES. A large InnoDB table is unlocked as soon as a snapshot
 * is open.
 *
 * Failure modes:
 * - A long or prepared transaction prevents the lock. For InnoDB, a snapshot without a lock is
 *   tried then.
 * - Reading a table without snapshots, such as MyISAM, makes its writers wait. If it is large, a
 *   person has to confirm that. Any other read that writers wait for ends after HOLD_MS.
 * - DDL waits for the read of a snapshot, and clients queue up behind it: the comparison ends. */
#include "tools/compare/compare_impl.h"

#include "protocol/base/mem.h"
#include "tools/compare/lossless_read.h"
#include "tools/db/replication.h"
#include "tools/run/consent.h"

#include <stdlib.h>
#include <string.h>

enum {
    FIRST_ROWS = 100,
    SMALL_ROWS = 100000, /* a table up to these sizes is read in about 100 ms */
    SMALL_BYTES = 16 << 20,
    HOLD_MS = 1000
};

/* The sum of a table or partition that does not exist. */
static const char ABSENT[] = "no such table";

/* Clears the failure if it says that the table, or its partition, does not exist. */
static bool rows_recover_absent(struct run *r, struct attempt attempt)
{
    enum { NO_DATABASE = 1049, NO_TABLE = 1146, NO_PARTITION = 1735, NOT_PARTITIONED = 1747 };
    unsigned n = r->failure.number;
    return (n == NO_DATABASE || n == NO_TABLE || n == NO_PARTITION || n == NOT_PARTITIONED) &&
           run_recover(r, attempt, NULL);
}

/* Asks a table of information_schema about the part's table. */
static bool rows_ask_about(struct run *r, struct server *s, const struct table_part *part,
                           const char *select, const char *rest)
{
    LOCAL_BUF(where, RUN_TEXT_MAX);
    sql_literal(&where, "TABLE_SCHEMA = ", part->database);
    sql_literal(&where, " AND TABLE_NAME = ", part->table);
    return server_ask(r, s, "%s WHERE %s %s", select, buf_cstr(&where), rest);
}

/* ---- one checksum ---- */

/* Appends ORDER BY for the primary key. Without it, the server may read a secondary index. A key
 * with a prefix of a column is left out: the server would sort the whole table. */
static void rows_put_order(struct run *r, struct server *s, const struct table_part *part,
                           struct buf *sql)
{
    LOCAL_BUF(order, RUN_TEXT_MAX);
    rows_ask_about(r, s, part,
                   "SELECT COLUMN_NAME, SUB_PART, COLLATION FROM information_schema.STATISTICS",
                   "AND INDEX_NAME = 'PRIMARY' ORDER BY SEQ_IN_INDEX");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (rows_cell(&r->rows, i, "SUB_PART")[0]) {
            return;
        }
        sql_name(&order, i ? ", " : " ORDER BY ", rows_cell(&r->rows, i, "COLUMN_NAME"));
        buf_str(&order, rows_cell(&r->rows, i, "COLLATION")[0] == 'D' ? " DESC" : "");
    }
    buf_str(sql, buf_cstr(&order));
}

/* Appends an expression whose bytes differ whenever the column's values do. */
static void rows_put_value(const struct comparison *c, const struct exact_column *column,
                           struct buf *sql)
{
    const char *name = column->name;
    if (column->kind == EXACT_REAL) { /* the 8 bytes of the number; any text of it may be rounded */
        buf_printf(sql, "ST_AsBinary(POINT(%s, 0))", name);
    } else if (column->kind == EXACT_NUMBER) { /* the same number may stand for another text */
        buf_printf(sql, "CONCAT(CAST(%s AS UNSIGNED), ' ', CRC32(%s))", name, name);
    } else if (column->kind == EXACT_ROW_END) { /* "for ever" is another time since MariaDB 11.5 */
        buf_printf(sql, "NULLIF(NULLIF(UNIX_TIMESTAMP(%s), 2147483647.999999), 4294967295.999999)",
                   name);
    } else if (column->kind == EXACT_JSON &&
               dialect_is_same_version(&c->source.dialect, &c->replica->dialect)) {
        /* Only within one version: they differ in how they read the text of a number. */
        buf_printf(sql, "CONCAT(CRC32(%s), ", name);
        lossless_put_json_test(column, sql);
        buf_str(sql, ")");
    } else if (column->kind == EXACT_BYTES) { /* a CAST gives NULL beyond max_allowed_packet */
        buf_str(sql, name);
    } else {
        buf_printf(sql, "CAST(%s AS BINARY)", name);
    }
}

/* Makes the statement that returns the number of rows and a checksum of them. CHECKSUM TABLE would
 * not do: its result depends on the server's version and on the row format. */
static void rows_put_sum(struct comparison *c, struct server *s, const struct table_part *part,
                         struct buf *sql)
{
    LOCAL_BUF(row, RUN_TEXT_MAX);
    LOCAL_EXACT_TABLE(table);
    lossless_describe(c->r, s, part->database, part->table, &table);
    /* CRC32 is linear, so the sum would miss one in 10,000 swaps of a value between two rows. The
     * outer one reads the decimal digits of the inner one, which is not linear. */
    buf_str(&row, "CRC32(CRC32(CONCAT_WS(',', ''");
    for (size_t i = 0; i < table.n; i++) {
        buf_str(&row, ", IFNULL(CRC32(");
        rows_put_value(c, &table.columns[i], &row);
        buf_str(&row, "), '')");
    }
    buf_str(&row, ")))");
    /* The server refuses FOR SYSTEM_TIME for a single partition. */
    bool with_history = table.has_history && !strcmp(part->from, part->quoted);
    LOCAL_STR(from) = mem_printf("%s%s", part->from, with_history ? " FOR SYSTEM_TIME ALL" : "");
    buf_printf(sql, "SELECT CONCAT(COUNT(*), ' rows, checksum ', IFNULL(SUM(%s), 0)) FROM ",
               part->all_rows ? buf_cstr(&row) : "crc");
    if (part->all_rows) {
        buf_str(sql, from);
        return;
    }
    buf_printf(sql, "(SELECT %s AS crc FROM %s", buf_cstr(&row), from);
    rows_put_order(c->r, s, part, sql);
    buf_printf(sql, " LIMIT %d) first_rows", FIRST_ROWS);
}

/* Runs a statement of rows_put_sum, and returns a text that the caller frees. `brief`: the server
 * ends it after HOLD_MS. */
static char *rows_run_sum(struct run *r, struct server *s, struct buf *sql, bool brief)
{
    const char *rest = buf_cstr(sql) + strlen("SELECT");
    unsigned ms = brief ? HOLD_MS : 0;
    struct attempt attempt = run_attempt(r);
    const char *sum = s->dialect.has_timeout_hint
                          ? server_value(r, s, "SELECT /*+ MAX_EXECUTION_TIME(%u) */%s", ms, rest)
                          : server_value(r, s,
                                         "SET STATEMENT max_statement_time = %.3f FOR SELECT%s",
                                         ms / 1e3, rest);
    return mem_str(rows_recover_absent(r, attempt) ? ABSENT : sum);
}

static char *rows_sum(struct comparison *c, struct server *s, const struct table_part *part,
                      bool brief)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    rows_put_sum(c, s, part, &sql);
    return rows_run_sum(c->r, s, &sql, brief);
}

/* NULL: DDL has dropped a column after its name was read. The table is then compared exactly. */
static char *rows_sum_unlocked(struct comparison *c, struct server *s,
                               const struct table_part *part, bool brief)
{
    enum { UNKNOWN_COLUMN = 1054 };
    struct attempt attempt = run_attempt(c->r);
    char *sum = rows_sum(c, s, part, brief);
    if (c->r->failure.number == UNKNOWN_COLUMN && run_recover(c->r, attempt, NULL)) {
        mem_free(sum);
        return NULL;
    }
    return sum;
}

/* ---- what a read costs the source ---- */

static bool rows_is_brief(const struct table_part *part)
{
    return part->is_small || !part->all_rows;
}

static void rows_ask_size(struct comparison *c, struct table_part *part)
{
    struct run *r = c->r;
    rows_ask_about(r, &c->source, part,
                   "SELECT ENGINE, TABLE_ROWS, DATA_LENGTH FROM information_schema.TABLES", "");
    unsigned long long bytes = strtoull(rows_cell(&r->rows, 0, "DATA_LENGTH"), NULL, 10),
                       rows = strtoull(rows_cell(&r->rows, 0, "TABLE_ROWS"), NULL, 10);
    part->has_snapshots = !strcmp(rows_cell(&r->rows, 0, "ENGINE"), "InnoDB");
    part->is_small = rows <= SMALL_ROWS && bytes <= SMALL_BYTES;
    if (part->has_snapshots || rows_is_brief(part)) {
        return;
    }
    if (run_ok(r) &&
        !consent_continue(
            r,
            "%s is not InnoDB, so writes to it would wait while the source reads its %llu rows. At a quiet time, run: holdfast replica rejoin %s --yes",
            part->quoted, rows, c->replica->name)) {
        c->needs_person = true;
    }
}

void compare_ask_sizes(struct comparison *c)
{
    if (c->source.dialect.caches_table_sizes) {
        server_ask(c->r, &c->source, "SET SESSION information_schema_stats_expiry = 0");
    }
    for (size_t i = 0; i < c->n_parts; i++) {
        rows_ask_size(c, &c->parts[i]);
    }
}

/* ---- the source at a known moment ---- */

/* Returns the source's sum, and in *at the GTIDs that it had then. The caller frees both. */
static char *rows_sum_source_exactly(struct comparison *c, const struct table_part *part,
                                     struct gtid_set **at)
{
    struct run *r = c->r;
    LOCAL_SERVER(locker);
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    LOCAL_STR(lock) = mem_printf("LOCK TABLES %s READ", part->quoted);
    server_open(r, &locker, c->source.name);
    locker.extra_time = COMPARE_SCAN_S;
    /* wait_timeout: if this program hangs, the server ends the connection and so the lock. The
     * others: MariaDB's lock waits for open transactions only with these settings. */
    if (!server_ask(r, &locker,
                    "SET SESSION wait_timeout = 2, autocommit = 0, innodb_table_locks = 1")) {
        return NULL;
    }
    struct attempt attempt = run_attempt(r);
    if (server_lock_quickly(r, &locker, lock)) {
        rows_put_sum(c, &locker, part, &sql);
        server_look(r, &locker);
        *at = run_ok(r) ? gtid_set_copy(locker.has) : NULL;
        if (rows_is_brief(part) || !part->has_snapshots) {
            char *sum = rows_run_sum(r, &locker, &sql, rows_is_brief(part));
            server_ask(r, &locker, "UNLOCK TABLES");
            return sum;
        }
        server_ask(r, &c->source, "START TRANSACTION WITH CONSISTENT SNAPSHOT");
        server_ask(r, &locker, "UNLOCK TABLES");
    } else if (rows_recover_absent(r, attempt)) {
        return mem_str(ABSENT);
    } else if (part->has_snapshots && run_recover(r, attempt, NULL)) {
        server_close(&locker);
        *at = lossless_begin_unlocked_snapshot(r, &c->source);
        rows_put_sum(c, &c->source, part, &sql);
    } else {
        return NULL;
    }
    LOCAL_BUF(sum, RUN_TEXT_MAX);
    server_scan(r, &c->source, buf_cstr(&sql), part->quoted, "the comparison", &sum);
    bool is_absent = rows_recover_absent(r, attempt);
    server_ask(r, &c->source, "COMMIT");
    return mem_str(is_absent ? ABSENT : buf_cstr(&sum));
}

/* ---- the comparison ---- */

static void rows_say_equal(struct run *r, const struct table_part *part, const char *sum)
{
    if (part->all_rows && run_ok(r) && strcmp(sum, ABSENT) != 0) {
        run_say(r, "  %s is equal: %s", part->from, sum);
        json_open(&r->json, NULL, '{');
        json_str(&r->json, "database", part->database);
        json_str(&r->json, "table", part->table);
        json_close(&r->json, '}');
    }
}

/* False: the run goes on, but the first rows differ. That proves nothing, because the servers may
 * keep the rows in different orders. */
static bool rows_compare_exactly(struct comparison *c, const struct table_part *part)
{
    struct run *r = c->r;
    struct server *s = c->replica;
    LOCAL_BUF(until, RUN_TEXT_MAX);
    LOCAL_GTIDS(at) = NULL;
    c->stopped = c->stopped || run_ok(r);
    replica_stop(r, s);
    LOCAL_STR(wanted) = rows_sum_source_exactly(c, part, &at);
    if (!run_ok(r)) {
        return true;
    }
    bool equal = true;
    if (!at) {
        compare_say_left_out(c, part->quoted, "the source has no such table");
    } else {
        gtid_set_print_position(at, &until);
        run_show(r, s->name, "START %s UNTIL ..., the moment at which the source was read",
                 s->dialect.replica);
        server_ask(r, s, "START %s UNTIL %s = '%s'", s->dialect.replica, s->dialect.until_gtids,
                   buf_cstr(&until));
        compare_await(c, at);
        replica_stop(r, s);
        LOCAL_STR(found) = rows_sum(c, s, part, false);
        equal = !strcmp(wanted, found);
        if (!equal && part->all_rows) {
            compare_fail_different(c, "%s differs: the source has %s; %s has %s", part->from,
                                   wanted, s->name, found);
        }
        rows_say_equal(r, part, found);
    }
    c->stopped = !replica_start(r, s);
    return equal || !run_ok(r);
}

void compare_rows(struct comparison *c)
{
    struct run *r = c->r;
    struct table_part *end = c->parts + c->n_parts;
    if (!c->n_parts) {
        return;
    }
    server_ask(r, &c->source, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    /* The source comes first. Otherwise a row that only the replica has could be matched by the
     * client's second try on the source, which the replica has not applied yet. */
    for (struct table_part *part = c->parts; part < end; part++) {
        if (rows_is_brief(part)) {
            part->source_sum = rows_sum_unlocked(c, &c->source, part, !part->has_snapshots);
        }
    }
    compare_await_source(c);
    for (struct table_part *part = c->parts; part < end && run_ok(r); part++) {
        LOCAL_STR(found) = part->source_sum ? rows_sum_unlocked(c, c->replica, part, false) : NULL;
        if (found && !strcmp(found, part->source_sum)) {
            rows_say_equal(r, part, found);
        } else if (!rows_compare_exactly(c, part)) {
            part->all_rows = true;
            rows_ask_size(c, part);
            rows_compare_exactly(c, part);
        }
    }
}

const char *compare_find_blocking_tables(struct run *r, struct server *s)
{
    return server_value(
        r, s,
        "SELECT GROUP_CONCAT(TABLE_SCHEMA, '.', TABLE_NAME SEPARATOR ', ') FROM information_schema.TABLES WHERE " IS_USER_TABLE
        " AND ENGINE NOT IN ('InnoDB', 'MEMORY') AND (TABLE_ROWS > %d OR DATA_LENGTH > %d)",
        SMALL_ROWS, SMALL_BYTES);
}
