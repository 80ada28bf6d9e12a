/* recovery.c: finds where InnoDB's commits end in the cluster's log, and replays the rest.
 *
 * The server reads from a node with the gate's account, which may do so only while the cluster
 * records the server as unrecovered.
 *
 * Failure modes: evidence that InnoDB does not hold a prefix of the log is final, and so is an
 * error of the applier that no lock has caused. After any other failure the guard retries. */
#include "tools/ha/gate/recovery.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/client/input.h"
#include "tools/common/mysqld/appliers.h"
#include "tools/common/mysqld/channel_repair.h"
#include "tools/common/mysqld/durability.h"
#include "tools/rows/log/decoder.h"
#include "tools/server/host/schema_directories.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FOR_CHANNEL " FOR CHANNEL '" RECOVERY_CHANNEL "'"
#define CA_FILE GATE_NAME ".ca" /* the server may be confined to its data directory */

/* a replica skips events that have its own server_id */
constexpr int TEMPORARY_ID_BITS = 0x5a5a5a5a;
constexpr int SLOW_S = 600; /* for a statement */
constexpr int CONNECT_S = 5;
constexpr int POLL_US = 50000;
constexpr int NAMED_MAX = 120; /* bytes of GTIDs in a message */
constexpr int NO_SUCH_CHANNEL = 3074;

struct recovery_run {
    struct run *r;
    const struct local_server *local;
    struct server *s;
    bool has_diverged;
};

static bool PRINTF_LIKE(2) recovery_give_up(struct recovery_run *c, const char *fmt, ...)
{
    LOCAL_BUF(reason, RUN_TEXT_MAX);
    BUF_FORMAT(&reason, fmt);
    unsynced_give_up(c->r, c->local, c->has_diverged ? UNSYNCED_DIVERGED : UNSYNCED_FAILED,
                     buf_cstr(&reason));
    return run_fail(c->r, ERROR_recovery_failed, "cannot recover the server: %s",
                    buf_cstr(&reason));
}

static bool recovery_require_none(struct recovery_run *c, const struct gtid_set *set,
                                  const char *what)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    gtid_set_print(set, &text);
    return gtid_set_is_empty(set)
               ? run_ok(c->r)
               : recovery_give_up(c, "%s (%.*s)", what, NAMED_MAX, buf_cstr(&text));
}

/* ---- the prefix ---- */

static bool recovery_add_gtids(struct recovery_run *c, const struct gtid_set *set)
{
    LOCAL_BUF(sql, SIZE_MAX);
    buf_str(&sql, "SET GLOBAL gtid_purged = '+");
    gtid_set_print(set, &sql);
    buf_str(&sql, "'");
    if (!gtid_set_is_empty(set)) {
        server_query(c->r, c->s, buf_cstr(&sql), &c->r->rows);
    }
    return server_look(c->r, c->s);
}

/* A background thread copies the GTIDs of InnoDB's undo log to a table. The server reads that table
 * only at its start, and waits only briefly for the thread. */
static bool recovery_read_stored_gtids(struct recovery_run *c)
{
    struct run *r = c->r;
    LOCAL_GTIDS(stored) = gtid_set_new(FLAVOUR_MYSQL);
    LOCAL_BUF(text, SIZE_MAX);
    server_ask(r, c->s, "FLUSH LOCAL ENGINE LOGS");
    server_ask(r, c->s, "SELECT * FROM mysql.gtid_executed");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        const char *tag = rows_cell_or(&r->rows, i, "gtid_tag", ""); /* since MySQL 8.3 */
        buf_printf(&text, "%s%s%s%s:%s-%s", i ? "," : "", run_cell(r, i, "source_uuid"),
                   tag[0] ? ":" : "", tag, run_cell(r, i, "interval_start"),
                   run_cell(r, i, "interval_end"));
    }
    if (!server_look(r, c->s) || gtid_set_parse(stored, buf_cstr(&text), text.len, nullptr)) {
        return run_fail(r, ERROR_recovery_failed, "cannot read mysql.gtid_executed");
    }
    (void)gtid_set_subtract(stored, c->s->has);
    return recovery_add_gtids(c, stored);
}

static bool recovery_check_server(struct recovery_run *c)
{
    struct run *r = c->r;
    LOCAL_BUF(skipping, RUN_TEXT_MAX);
    LOCAL_BUF(table, RUN_TEXT_MAX);
    LOCAL_GTIDS(errant) = gtid_lacking(c->s->has, r->held, nullptr);
    c->has_diverged = !gtid_set_is_empty(errant);
    recovery_require_none(c, errant, "it has committed transactions that the cluster is missing");
    durability_put_other_engine(r, c->s, &table);
    if (table.len) {
        return recovery_give_up(c, "%s", buf_cstr(&table));
    }
    if (c->s->channels) {
        return recovery_give_up(c, "it has a replication channel");
    }
    if (server_put_skipping(r, c->s, false, &skipping)) {
        return run_fail(r, ERROR_skips_changes,
                        "the replay would skip or alter changes; remove the setting %s",
                        buf_cstr(&skipping));
    }
    return run_ok(r);
}

/* The transactions that the server lacks, as far as the log has been read. */
struct recovery_scan {
    struct gtid_set *gaps;      /* they precede a transaction that InnoDB has stored */
    struct gtid_set *rest;      /* they follow the last of those */
    struct gtid_set *with_rows; /* among both */
    struct gtid_set *xa;        /* among both: phases of XA transactions */
    struct buf *xids;           /* of those phases */
    struct gtid_set *orphans;   /* stored phases, of which the server lacks an earlier one */
};

static void recovery_scan_xa(struct recovery_scan *scan, const struct log_item *item,
                             bool is_stored)
{
    const struct event_query *q = &item->query;
    LOCAL_STR(text) = mem_printf("%.*s;", (int)q->text_len, q->text);
    const char *xid = strrchr(text, ' '); /* the server logs it in hexadecimal */
    if (is_stored) {
        if (strstr(buf_cstr(scan->xids), xid)) {
            (void)gtid_set_add(scan->orphans, &item->txn->gtid);
        }
    } else if (event_query_begins(q, "XA START ")) {
        buf_str(scan->xids, xid);
    } else if (!event_query_begins(q, "XA END ")) {
        (void)gtid_set_add(scan->xa, &item->txn->gtid);
    }
}

static void recovery_scan_item(struct recovery_scan *scan, const struct log_item *item,
                               bool is_stored)
{
    const struct gtid *gtid = &item->txn->gtid;
    if (item->kind == LOG_QUERY && event_query_begins(&item->query, "XA ")) {
        recovery_scan_xa(scan, item, is_stored);
    } else if (is_stored) {
        (void)gtid_set_union(scan->gaps, scan->rest);
        gtid_set_clear(scan->rest);
    } else if (item->kind == LOG_BEGIN) {
        (void)gtid_set_add(scan->rest, gtid);
    } else if (item->kind == LOG_ROWS) {
        (void)gtid_set_add(scan->with_rows, gtid);
    } else if (item->kind == LOG_END && item->txn->is_xa_prepare) {
        (void)gtid_set_add(scan->xa, gtid);
    }
}

/* InnoDB stores no GTID for a transaction that has not changed it. Replayed late, such a
 * transaction could do harm, as DROP TABLE IF EXISTS would. So all that precede a stored one count
 * as executed.
 *
 * The phases of XA transactions are the exception, because they reach InnoDB in any order. They
 * can be replayed late: their locks have kept all stored transactions away from their rows. */
static bool recovery_fill_gaps(struct recovery_run *c)
{
    struct run *r = c->r;
    LOCAL_GTIDS(lacking) = gtid_lacking(r->held, c->s->has, nullptr);
    LOCAL_GTIDS(gaps) = gtid_set_new(FLAVOUR_MYSQL);
    LOCAL_GTIDS(rest) = gtid_set_new(FLAVOUR_MYSQL);
    LOCAL_GTIDS(with_rows) = gtid_set_new(FLAVOUR_MYSQL);
    LOCAL_GTIDS(xa) = gtid_set_new(FLAVOUR_MYSQL);
    LOCAL_GTIDS(orphans) = gtid_set_new(FLAVOUR_MYSQL);
    LOCAL_BUF(xids, SIZE_MAX);
    LOCAL_BUF(text, SIZE_MAX);
    struct recovery_scan scan = {gaps, rest, with_rows, xa, &xids, orphans};
    if (gtid_set_is_empty(lacking)) {
        return true;
    }
    gtid_set_print(lacking, &text);
    LOCAL_STR(word) = mem_str(buf_cstr(&text));
    struct txn_names *names = txn_names_read(r, &word, 1);
    struct log_decoder *decoder =
        names ? log_decoder_open(r, &(struct log_start){.names = names}, false) : nullptr;
    for (struct log_item item; decoder && log_decoder_next(decoder, &item);) {
        recovery_scan_item(&scan, &item, gtid_set_contains(c->s->has, &item.txn->gtid));
    }
    log_decoder_close(decoder);
    txn_names_free(names);
    (void)gtid_set_subtract(gaps, xa);
    (void)gtid_set_union(rest, xa);
    (void)gtid_set_subtract(lacking, gaps);
    (void)gtid_set_subtract(lacking, rest);
    (void)gtid_set_intersect(with_rows, gaps);
    recovery_require_none(c, lacking, "it needs transactions that the nodes have purged");
    recovery_require_none(c, with_rows,
                          "InnoDB is missing transactions from before its last commit");
    recovery_require_none(c, orphans, "InnoDB has only the second phase of an XA transaction");
    run_say(r,
            "Replay %" PRIu64 " transactions; %" PRIu64
            " earlier ones are missing only their GTIDs.",
            gtid_set_count(rest), gtid_set_count(gaps));
    return recovery_add_gtids(c, gaps);
}

/* ---- the replay ---- */

static bool recovery_remove_channel(struct recovery_run *c)
{
    struct run *r = c->r;
    struct attempt attempt = run_attempt(r);
    server_ask(r, c->s, "STOP %s" FOR_CHANNEL, c->s->dialect.replica);
    server_ask(r, c->s, "RESET %s ALL" FOR_CHANNEL, c->s->dialect.replica);
    if (r->failure.number == NO_SUCH_CHANNEL) {
        run_recover(r, attempt, nullptr);
    }
    server_ask(r, c->s, "SET GLOBAL server_id = %" PRIu32, c->local->server_id);
    return local_server_remove(r, c->local, CA_FILE);
}

static bool recovery_create_channel(struct recovery_run *c)
{
    struct run *r = c->r;
    const char *p = c->s->dialect.source;
    LOCAL_STR(ca_path) = server_config_path(c->local->dir, CA_FILE, "");
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    LOCAL_BUF(ca, RUN_TEXT_MAX);
    buf_printf(&sql, "%s %s_HOST=", c->s->dialect.change_source, p);
    sql_literal(&sql, "", r->node->conn_addr.host);
    buf_printf(&sql, ", %s_PORT=%u, %s_AUTO_POSITION=1, %s_CONNECT_RETRY=1, %s_SSL=1", p,
               (unsigned)r->node->conn_addr.port, p, p, p);
    if (r->node->tls.ca) {
        if (input_read_path(r->node->tls.ca, &ca)) {
            run_fail(r, ERROR_file_error, "cannot read %s", r->node->tls.ca);
        }
        local_server_write(r, c->local, CA_FILE, &ca);
        buf_printf(&sql, ", %s_SSL_CA=", p);
        sql_literal(&sql, "", ca_path);
    }
    server_ask(r, c->s, "%s" FOR_CHANNEL, buf_cstr(&sql));
    if (server_look(r, c->s) && c->s->filters) {
        run_fail(r, ERROR_replication_filters,
                 "the replay would skip changes; remove the server's replication filters");
    }
    return run_ok(r);
}

/* The account is not stored, so the channel cannot start again with the server. */
static bool recovery_start_channel(struct recovery_run *c)
{
    struct run *r = c->r;
    struct server *s = c->s;
    const char *prefix = s->dialect.has_semi_sync_source ? "replica" : "slave";
    LOCAL_SECRET(start, RUN_TEXT_MAX);
    if (server_find_plugin(r, s) && s->plugin) {
        server_ask(r, s, "SET GLOBAL %s_enabled = OFF", s->plugin);
    }
    /* Another crash must again leave a prefix of the log. */
    server_ask(r, s, "SET GLOBAL binlog_order_commits = ON");
    if (!value_is_yes(server_value(r, s, "SELECT @@%s_preserve_commit_order", prefix))) {
        server_ask(r, s, "SET GLOBAL %s_parallel_workers = 1", prefix);
    }
    server_ask(r, s, "SET GLOBAL server_id = %" PRIu32, c->local->server_id ^ TEMPORARY_ID_BITS);
    buf_printf(&start, "START %s", s->dialect.replica);
    sql_literal(&start, " USER=", r->node->user ? r->node->user : "root");
    sql_literal(&start, " PASSWORD=", r->node->password);
    buf_str(&start, FOR_CHANNEL);
    return server_query(r, s, buf_cstr(&start), &r->rows);
}

static bool recovery_await_end(struct recovery_run *c)
{
    struct server *s = c->s;
    for (double connected_at = clock_seconds();
         server_look(c->r, s) && !gtid_set_subset(c->r->held, s->has); usleep(POLL_US)) {
        connected_at = s->running ? clock_seconds() : connected_at;
        if (channel_has_lost_to_client(s)) {
            run_fail(
                c->r, ERROR_lock_timeout,
                "the replay is waiting for a lock; InnoDB may still be rolling back a transaction");
        } else if (s->apply_failed) {
            recovery_give_up(c, "it needs a rebuild, because the replay has stopped: %s",
                             appliers_read_error(c->r, s));
        } else if (clock_seconds() > connected_at + CONNECT_S) {
            run_fail(c->r, ERROR_not_replicating, "the replay cannot read from %s: %s", s->source,
                     s->io_error);
        }
    }
    return run_ok(c->r);
}

/* A later gate would take the replayed transactions for an unacknowledged tail. */
static bool recovery_empty_binlog(struct recovery_run *c)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    server_ask(c->r, c->s, "FLUSH LOCAL BINARY LOGS");
    sql_literal(&sql, "PURGE BINARY LOGS TO ",
                server_value(c->r, c->s, "%s", c->s->dialect.show_binlog_status));
    return server_ask(c->r, c->s, "%s", buf_cstr(&sql));
}

/* The server locks its files long before it answers. */
static bool recovery_log_in(struct recovery_run *c)
{
    struct attempt attempt = run_attempt(c->r);
    for (double end = clock_seconds() + CONNECT_S;
         !local_server_log_in(c->r, c->local, c->s) && clock_seconds() < end; usleep(POLL_US)) {
        server_close(c->s);
        run_recover(c->r, attempt, nullptr);
    }
    c->s->extra_time = SLOW_S;
    return run_ok(c->r);
}

bool recovery_replay(struct run *r, const struct local_server *s)
{
    LOCAL_SERVER(session);
    struct recovery_run c = {.r = r, .local = s, .s = &session};
    struct unsynced mark = unsynced_read(s);
    if (recovery_log_in(&c) && recovery_was_bypassed(&mark)) {
        return run_fail(r, ERROR_recovery_failed, RECOVERY_BYPASSED);
    }
    /* Reading the changes waits until the node is up to date. */
    if (recovery_remove_channel(&c) && run_read_changes(r) && run_read_status_and_gtids(r) &&
        recovery_read_stored_gtids(&c) && recovery_check_server(&c) && recovery_fill_gaps(&c)) {
        CHECK(!c.has_diverged); /* a replay would bury the only copy of some commits */
        schema_directories_repair(r, s->dir, &session, nullptr);
        recovery_create_channel(&c);
        recovery_start_channel(&c);
        recovery_await_end(&c);
        recovery_remove_channel(&c);
        recovery_empty_binlog(&c);
    }
    run_say(r, "The server has every acknowledged commit again.");
    return run_ok(r);
}
