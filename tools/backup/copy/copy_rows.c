/* copy_rows.c: reads the rows of all tables in the donor's snapshot, and writes them as INSERT
 * statements for the load (copy_dump.c).
 *
 * Happy path: one table after the other, row by row. Only the table that is being read is locked
 * against DDL.
 *
 * Failure modes: DDL has dropped or rebuilt a table since the snapshot began, and the donor refuses
 * to read it. The recipient cannot be given the history of a table: dump_check_history finds that
 * before anything is changed. */
#include "tools/backup/copy/copy.h"

#include "protocol/base/mem.h"
#include "tools/backup/copy/inserts.h"

/* clang-format off */
#define MSG_JSON_NOT_DUMPABLE \
    "no dump can copy %s exactly: it has a JSON document with a value that text cannot represent, such as a date or a DECIMAL. Build the replica with XtraBackup"
/* clang-format on */

constexpr int TABLE_WAIT_S = 600; /* timeout for a table that another session has locked */

#define TABLES_WITH_ROWS \
    "FROM information_schema.TABLES WHERE " HAS_OWN_ROWS " AND TABLE_SCHEMA" IS_USER_SCHEMA

bool dump_check_history(struct copy *c)
{
    struct run *r = c->r;
    LOCAL_STR(table) =
        mem_str(server_scan_catalog(r, c->donor,
                                    "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) " TABLES_WITH_ROWS
                                    " AND TABLE_TYPE = 'SYSTEM VERSIONED' LIMIT 1"));
    if (!table[0]) {
        return run_ok(r);
    }
    const char *by_ids = server_scan_catalog(
        r, c->donor,
        "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) FROM information_schema.COLUMNS "
        "WHERE GENERATION_EXPRESSION = 'ROW START' AND DATA_TYPE <> 'timestamp' LIMIT 1");
    if (by_ids[0]) {
        return run_fail(
            r, ERROR_dump_inexact,
            "%s is versioned by transaction ids, so no dump can copy its history. Build the replica with mariadb-backup",
            by_ids);
    }
    /* secure_timestamp forbids both: to set the time, and to insert history. */
    if (run_ok(r) &&
        !server_ask(
            r, c->recipient,
            "SET STATEMENT system_versioning_insert_history = ON, timestamp = 1 FOR DO 1")) {
        run_explain(
            r,
            "To load the history of %s, it needs MariaDB 10.11 or later, and a secure_timestamp that lets this account set the time.",
            table);
    }
    return run_ok(r);
}

struct dumped_table {
    struct copy *c;
    struct dumping *g;
    struct buf *held;
};

static bool dump_on_wait(void *arg)
{
    return dump_watch(((struct dumped_table *)arg)->g);
}

static void dump_on_statement(void *arg, struct buf *sql)
{
    struct dumped_table *d = arg;
    if (d->held) {
        buf_lenenc_bytes(d->held, sql->data, sql->len);
    } else {
        dump_send(d->g, (struct span){sql->data, sql->len});
    }
}

static bool dump_on_inexact(void *arg)
{
    struct copy *c = ((struct dumped_table *)arg)->c;
    return run_fail(c->r, ERROR_dump_inexact, MSG_JSON_NOT_DUMPABLE, c->locked_table);
}

void dump_table(struct copy *c, struct dumping *g, struct server *reader, const char *database,
                const char *name, struct buf *held)
{
    struct inserts_sink sink = {&(struct dumped_table){c, g, held}, dump_on_wait, dump_on_statement,
                                dump_on_inexact};
    LOCAL_EXACT_TABLE(table);
    LOCAL_BUF(quoted, RUN_TEXT_MAX);
    sql_name(&quoted, "", database);
    sql_name(&quoted, ".", name);
    server_ask(c->r, reader, "SELECT NOW() FROM %s LIMIT 0",
               buf_cstr(&quoted)); /* takes the lock */
    lossless_describe(c->r, reader, database, name, &table);
    c->locked_table = buf_cstr(&quoted);
    inserts_read(c->r, reader, &table, c->locked_table, c->locked_table, &sink);
    c->locked_table = nullptr;
}

bool dump_open_reader(struct copy *c, struct server *reader)
{
    struct run *r = c->r;
    server_open(r, reader, c->donor->name);
    server_limit_lock_waits(r, reader, TABLE_WAIT_S);
    reader->extra_time = TABLE_WAIT_S;
    reader->stops_at_signal = true;
    server_ask(r, reader, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    /* Otherwise MariaDB keeps the lock of each table after ROLLBACK TO SAVEPOINT. */
    server_ask(r, reader, "SET SESSION sql_log_bin = OFF");
    server_ask(r, reader, "SET SESSION character_set_results = binary"); /* as they are stored */
    /* This connection waits for the load, and a limit that is meant for clients must not end it. */
    return server_ask(r, reader, "SET SESSION net_write_timeout = %d", TABLE_WAIT_S);
}

bool dump_list_tables(struct run *r, struct server *reader, struct result *tables)
{
    return server_query(
        r, reader, "SELECT TABLE_SCHEMA, TABLE_NAME " TABLES_WITH_ROWS " ORDER BY 1, 2", tables);
}

bool dump_rows(struct copy *c, struct dumping *g, struct server *reader,
               const struct result *tables)
{
    for (size_t i = 0; i < tables->nrows && run_ok(c->r); i++) {
        server_ask(c->r, reader, "SAVEPOINT no_table");
        dump_table(c, g, reader, run_cell_in(c->r, tables, i, "TABLE_SCHEMA"),
                   run_cell_in(c->r, tables, i, "TABLE_NAME"), nullptr);
        server_ask(c->r, reader, "ROLLBACK TO SAVEPOINT no_table"); /* ends the lock */
    }
    return run_ok(c->r);
}
