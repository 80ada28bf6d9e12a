/* examine.c: `holdfast source check HOST` examines a server, for example an old source that came
 * back. It shows which transactions only this server has, and their events. It says whether the
 * server may rejoin, and prints the statements for that. Nothing is changed.
 *
 * Happy path: ask the server for a dump that contains only its errant transactions, so the size of
 * its binlog does not matter. List their events as SHOW BINLOG EVENTS does, EVENTS_LISTED at most.
 *
 * Failure modes: the server refuses the dump, because the account lacks the privilege or the files
 * are purged. Or MariaDB cannot be told where to begin. Then the events in its last files are
 * listed, and the reason is printed. */
#include "tools/ops/procedures.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/event.h"
#include "tools/ops/advice.h"
#include "tools/ops/difference.h"
#include "tools/ops/replica.h"
#include "tools/ops/semi_sync.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

enum {
    FILES_LISTED = 3,          /* without a dump, list the events of this many binlog files */
    EVENTS_LISTED = 200,       /* list at most this many events */
    INFO_MAX = 120,            /* print at most this many bytes of an event's content */
    STATEMENTS_MAX = 64 << 10, /* max bytes of SQL statements */
    SET_MAX = 64 << 20,        /* max bytes of a GTID set */
    EMPTY_MAX = 20,            /* print empty transactions for at most this many GTIDs */
    /* our server_id in the dump; a part of the process id is added */
    SERVER_ID = 4000000000u >> 1
};

struct listing {
    struct run *r;
    const struct difference *d;
    unsigned left; /* how many more events may be listed */
    bool errant;   /* the current transaction is errant */
    char file[EVENT_NAME_SIZE];
    struct event_format format;
};

/* ---- one event ---- */

static void examine_list_event(struct listing *l, const char *file, const char *pos,
                               const char *type, const char *info, size_t n)
{
    struct json *j = &l->r->json;
    LOCAL_BUF(line, RUN_TEXT_MAX);
    json_open(j, NULL, '{');
    json_str(j, "file", file);
    json_number(j, "pos", pos);
    json_str(j, "type", type);
    json_text(j, "info", info, n);
    json_close(j, '}');
    out_text(&line, "  ", file, "");
    buf_printf(&line, " %10s  %-16s ", pos, type);
    out_plain(&line, info, n < INFO_MAX ? n : INFO_MAX);
    buf_str(&line, "\n");
    run_print(l->r, &line);
    l->left--;
}

/* Is this one of the errant transactions that were found when the command started? Those that a
 * running server has committed since then do not count. (A MariaDB set contains every GTID up to
 * its last sequence number. So exclude what the cluster holds.) */
static bool examine_is_errant(const struct listing *l, const struct gtid *gtid)
{
    return gtid_set_contains(l->d->errant, gtid) && !gtid_set_contains(l->r->held, gtid);
}

/* ---- events from a dump ---- */

static int examine_set_variables(const struct server *s, struct conn *conn, const char *state,
                                 struct errmsg *em)
{
    LOCAL_BUF(sql, SET_MAX);
    LOCAL_RESULT(r);
    buf_str(&sql, "SET @master_binlog_checksum = @@GLOBAL.binlog_checksum, ");
    if (s->flavour == FLAVOUR_MARIADB) {
        buf_printf(
            &sql,
            "@mariadb_slave_capability = 4, @slave_gtid_strict_mode = 0, @slave_connect_state = '%s'",
            state);
    } else {
        buf_str(&sql, "@source_binlog_checksum = @@GLOBAL.binlog_checksum");
    }
    return conn_query(conn, buf_cstr(&sql), &r, em);
}

static int examine_ask_checksum(struct listing *l, struct conn *conn, struct errmsg *em)
{
    LOCAL_RESULT(r);
    int rv = conn_query(conn, "SELECT @@GLOBAL.binlog_checksum", &r, em);
    const char *value = rv ? NULL : result_value(&r, 0, 0, NULL);
    event_format_init(&l->format, l->d->server->flavour,
                      value && strcasecmp(value, "CRC32") == 0 ? CHECKSUM_CRC32 : CHECKSUM_NONE);
    return rv;
}

/* Finds the position at which MariaDB begins the dump: after one GTID in each domain. In a domain
 * with errant transactions, this is the last GTID that the cluster holds from the server that wrote
 * them. In the other domains it is the newest GTID of the examined server. */
static int examine_find_start(const struct listing *l, struct gtid_set *state, struct errmsg *em)
{
    struct gtid pair, newest, last;
    size_t at = 0;
    while (gtid_set_next(l->d->server->has, &at, &pair, NULL)) {
        if (gtid_set_newest(l->d->server->has, pair.domain, &newest) &&
            gtid_equal(&newest, &pair)) {
            gtid_set_add(state, &newest);
        }
    }
    for (at = 0; gtid_set_next(l->d->errant, &at, &pair, NULL);) {
        if (!gtid_set_last(l->r->held, pair.domain, pair.server, &last) ||
            !gtid_set_newest(state, pair.domain, &newest)) {
            return err_set(em, E_UNSUPPORTED,
                           "the cluster has nothing of server %" PRIu32 " in domain %" PRIu32,
                           pair.server, pair.domain);
        }
        if (newest.server != pair.server || newest.gno < pair.gno) {
            return err_set(em, E_UNSUPPORTED, "several servers wrote in domain %" PRIu32,
                           pair.domain);
        }
        LOCAL_GTIDS(end) = gtid_set_new(FLAVOUR_MARIADB);
        gtid_set_add(end, &newest);
        gtid_set_subtract(state, end);
        gtid_set_add(state, &last);
    }
    return 0;
}

static int examine_ask_dump(struct listing *l, struct conn *conn, struct errmsg *em)
{
    bool mariadb = l->d->server->flavour == FLAVOUR_MARIADB;
    LOCAL_GTIDS(without) = gtid_set_new(l->d->server->flavour);
    LOCAL_BUF(b, SET_MAX);
    int rv;
    if (mariadb) {
        rv = examine_find_start(l, without, em);
        gtid_set_print_position(without, &b);
    } else {
        rv = gtid_set_union(without, l->d->server->has);
        (void)gtid_set_subtract(without, l->d->errant);
        gtid_set_encode(without, &b);
    }
    rv = rv ? rv : examine_set_variables(l->d->server, conn, mariadb ? buf_cstr(&b) : "", em);
    rv = rv ? rv
            : conn_dump(conn, !mariadb, SERVER_ID + ((uint32_t)getpid() & 0xffff),
                        mariadb ? NULL : b.data, mariadb ? 0 : b.len, em);
    return rv;
}

/* Does this event belong to a file, and not to a transaction? */
static bool examine_is_file_event(uint8_t type)
{
    return type == EVENT_FORMAT_DESCRIPTION || type == EVENT_ROTATE ||
           type == EVENT_PREVIOUS_GTIDS || type == EVENT_GTID_LIST || type == EVENT_STOP ||
           type == EVENT_BINLOG_CHECKPOINT || type == EVENT_START_ENCRYPTION ||
           type == EVENT_HEARTBEAT || type == EVENT_HEARTBEAT_V2;
}

static int examine_take_event(struct listing *l, const uint8_t *event, size_t n, struct errmsg *em)
{
    struct event_header h;
    struct event_rotate rotate;
    struct event_gtid gtid;
    int rv = event_header_read(event, n, &h, em);
    rv = rv ? rv : event_crc_check(&l->format, event, n, em);
    if (!rv && h.type == EVENT_FORMAT_DESCRIPTION) {
        return event_format_read(event, n, &l->format, em);
    }
    if (!rv && h.type == EVENT_ROTATE) {
        rv = event_rotate_read(&l->format, event, n, &rotate, em);
        snprintf(l->file, sizeof l->file, "%s", rv ? "" : rotate.name);
    }
    if (!rv && event_is_gtid(h.type)) {
        rv = event_gtid_read(&l->format, event, n, &gtid, em);
        l->errant = !rv && examine_is_errant(l, &gtid.gtid);
    }
    if (!rv && l->errant && !examine_is_file_event(h.type)) {
        LOCAL_BUF(info, SET_MAX);
        char pos[24];
        event_info(&l->format, event, n, &info);
        snprintf(pos, sizeof pos, "%" PRIu32, h.log_pos > n ? h.log_pos - (uint32_t)n : 0);
        examine_list_event(l, l->file, pos, event_type_name(h.type), buf_cstr(&info), info.len);
    }
    return rv;
}

/* A connection that has asked for a dump is of no use afterwards, so this is a second one. */
static int examine_list_by_dump(struct listing *l, struct errmsg *em)
{
    LOCAL_SERVER(second);
    const uint8_t *event;
    size_t n;
    if (!server_connect(l->r, &second, l->d->server->name)) {
        (void)err_set(em, E_IO, "%s", l->r->failure.text);
        run_recover(l->r, NULL);
        return E_IO;
    }
    struct conn *conn = second.conn;
    int rv = examine_ask_checksum(l, conn, em);
    rv = rv ? rv : examine_ask_dump(l, conn, em);
    while (!rv && l->left) {
        int next = conn_dump_next(conn, &event, &n, em);
        if (next <= 0) {
            rv = next;
            break;
        }
        rv = examine_take_event(l, event, n, em);
    }
    return rv;
}

/* ---- events from the last files ---- */

/* Reads the GTID from a row of SHOW BINLOG EVENTS. False: no transaction begins in this row. */
static bool examine_read_gtid(const struct server *s, const struct result *r, size_t row,
                              struct gtid *gtid)
{
    const char *type = rows_cell(r, row, "Event_type");
    const char *before = s->flavour == FLAVOUR_MARIADB ? "GTID " : "'";
    const char *at = strstr(rows_cell(r, row, "Info"), before);
    char text[GTID_TEXT_SIZE];
    if (!at || strncasecmp(type, "Gtid", 4) != 0 || strcasecmp(type, "Gtid_list") == 0) {
        return false;
    }
    at += strlen(before);
    snprintf(text, sizeof text, "%.*s", (int)strcspn(at, "' "), at);
    return gtid_parse(gtid, s->flavour, text, NULL) == 0;
}

/* Lists the events in one file that belong to errant transactions. */
static void examine_list_file(struct listing *l, const char *file)
{
    LOCAL_RESULT(r);
    struct errmsg em;
    LOCAL_BUF(sql, STATEMENTS_MAX);
    struct gtid gtid;
    sql_literal(&sql, "SHOW BINLOG EVENTS IN ", file);
    if (conn_query(l->d->server->conn, buf_cstr(&sql), &r, &em)) {
        run_say(l->r, "  %s cannot be listed: %s", file, em.text);
    }
    l->errant = false;
    for (size_t i = 0; i < r.nrows && l->left; i++) {
        const char *type = rows_cell(&r, i, "Event_type"), *info = rows_cell(&r, i, "Info");
        bool of_file = !strcasecmp(type, "Rotate") || !strcasecmp(type, "Stop");
        l->errant = examine_read_gtid(l->d->server, &r, i, &gtid) ? examine_is_errant(l, &gtid)
                                                                  : l->errant && !of_file;
        if (l->errant) {
            examine_list_event(l, file, rows_cell(&r, i, "Pos"), type, info, strlen(info));
        }
    }
}

static void examine_list_last_files(struct listing *l)
{
    LOCAL_RESULT(logs);
    struct errmsg em;
    if (conn_query(l->d->server->conn, "SHOW BINARY LOGS", &logs, &em)) {
        run_say(l->r, "  its files cannot be listed: %s", em.text);
    }
    for (size_t i = logs.nrows > FILES_LISTED ? logs.nrows - FILES_LISTED : 0; i < logs.nrows;
         i++) {
        const char *file = result_value(&logs, i, 0, NULL);
        examine_list_file(l, file ? file : "");
    }
}

static void examine_list_errant(struct listing *l)
{
    struct errmsg em = {""};
    run_say(l->r, "%s", "");
    run_say(l->r, "Their events:");
    if (examine_list_by_dump(l, &em) && l->left == EVENTS_LISTED) {
        run_say(l->r,
                "  (they cannot be read one by one: %s; these are the last events in its files:)",
                em.text);
        examine_list_last_files(l);
    }
    if (!l->left) {
        run_say(l->r, "  ... and more");
    } else if (l->left == EVENTS_LISTED) {
        run_say(
            l->r,
            "  none are available: its files were purged, it does not log them, or the account may not read them (REPLICATION SLAVE)");
    }
}

/* ---- the verdict ---- */

/* Appends the statements that commit an empty transaction for each GTID. The set is small. Its text
 * looks like "uuid:1-3:night:5,...". */
static void examine_put_empty_transactions(const struct gtid_set *errant, struct buf *sql)
{
    LOCAL_BUF(text, SET_MAX);
    char *next, *one, uuid[UUID_TEXT_SIZE + GTID_TAG_MAX + 2] = "";
    gtid_set_print(errant, &text);
    next = mem_str(buf_cstr(&text));
    char *all = next;
    while ((one = strsep(&next, ":,"))) {
        uint64_t first, last;
        int got = sscanf(one, "%" SCNu64 "-%" SCNu64, &first, &last);
        if (strlen(one) == UUID_TEXT_SIZE - 1) {
            snprintf(uuid, sizeof uuid, "%s", one);
        } else if (got < 1 || strspn(one, "0123456789-") != strlen(one)) {
            /* a tag: it belongs to the uuid before it */
            snprintf(uuid + UUID_TEXT_SIZE - 1, sizeof uuid - UUID_TEXT_SIZE + 1, ":%.32s", one);
        } else {
            for (uint64_t gno = first; gno <= (got == 2 ? last : first); gno++) {
                buf_printf(sql, "SET GTID_NEXT = '%s:%" PRIu64 "'\nBEGIN\nCOMMIT\n", uuid, gno);
            }
        }
    }
    buf_str(sql, "SET GTID_NEXT = 'AUTOMATIC'\n");
    mem_free(all);
}

/* Appends the statements that make the server a replica. If it has no replication account, the
 * operator has to fill one in. */
static void examine_put_rejoin(struct run *r, struct server *s, struct buf *sql)
{
    struct env_addr node = r->node->conn_addr;
    if (r->options.via) {
        (void)env_addr_parse(r->options.via, NODE_PORT, &node, NULL);
    } else if (node.is_path) {
        node = (struct env_addr){.host = "a-node", .port = NODE_PORT};
    }
    if (s->semi_sync_on || s->persists) { /* a restart might switch it on again */
        semi_sync_put_off(s, sql);
    }
    replica_put_point(s, &node, s->channels == 1 ? NULL : &(struct replica_account){"...", "..."},
                      sql);
}

/* Would the nodes refuse this server as a replica? node/admin/errant.c decides in the same way. A
 * MariaDB replica tells the nodes the position to which it has replicated. Transactions that it
 * logged itself before this position do not count. */
static bool examine_is_refused(const struct run *r, const struct difference *d)
{
    const struct server *s = d->server;
    struct gtid pair, applied;
    size_t at = 0;
    if (s->flavour == FLAVOUR_MYSQL) {
        LOCAL_GTIDS(related) = gtid_set_copy(d->errant);
        return gtid_set_keep_related(related, r->held) || !gtid_set_is_empty(related);
    }
    while (gtid_set_next(d->errant, &at, &pair, NULL)) {
        if (!s->applied || !gtid_set_newest(s->applied, pair.domain, &applied) ||
            !gtid_set_contains(r->held, &applied) || applied.gno < pair.gno) {
            return true;
        }
    }
    return false;
}

static void examine_say_empty_transactions(struct run *r, const struct difference *d)
{
    LOCAL_BUF(sql, STATEMENTS_MAX);
    examine_put_empty_transactions(d->errant, &sql);
    run_say(r,
            "Another way: on this server, run SET sql_log_bin = 0 and undo these changes by hand.");
    run_say(
        r,
        "Then run the following on the source. It creates an empty transaction for each of these GTIDs on all servers:");
    advice_say(r, &sql);
    run_say(r, "Then run holdfast source check again.");
}

static void examine_say_refused(const struct run *r)
{
    run_say(
        r,
        "It cannot rejoin as it is: it has transactions that no other server has, so the nodes refuse it.");
    run_say(
        r,
        "Check these transactions. Repeat those that you need on the source, and rebuild this server from a backup of another one.");
    run_say(
        r,
        "(A commit that returned to a client while the cluster followed this server is among them only if it returned without the cluster's ACK: holdfast alarm list.)");
}

static void examine_say_may_rejoin(const struct run *r, const struct difference *d, struct buf *sql)
{
    if (d->n_errant) {
        run_say(r, "It can rejoin as a replica; the nodes serve it. On it:");
    } else if (d->n_lacking) {
        run_say(r, "It can rejoin as a replica: it has nothing that the others lack. On it:");
    } else {
        run_say(
            r,
            "It can rejoin as a replica, or be followed: it has exactly the transactions of the cluster. On it:");
    }
    advice_say(r, sql);
    if (d->n_errant && d->server->flavour == FLAVOUR_MARIADB) {
        run_say(
            r,
            "The errant transactions were made on this server itself. If it was built from a dump, they are the load of that dump, and harmless. If it became the source, the others would not get them.");
    } else if (d->n_errant) {
        run_say(
            r,
            "The errant transactions were made on this server itself. If it became the source, the others would run them too.");
    }
}

static void examine_say_verdict(struct run *r, const struct difference *d)
{
    LOCAL_BUF(sql, STATEMENTS_MAX);
    struct server *s = d->server;
    bool may_rejoin = !d->n_errant || !examine_is_refused(r, d);
    run_say(r, "%s", "");
    if (may_rejoin) {
        examine_put_rejoin(r, s, &sql);
        examine_say_may_rejoin(r, d, &sql);
    } else {
        examine_say_refused(r);
    }
    if (s->flavour == FLAVOUR_MYSQL && d->n_errant && d->n_errant <= EMPTY_MAX) {
        examine_say_empty_transactions(r, d);
    }
    if (!s->read_only) {
        run_say(r, "It is writable. Before clients connect to it: SET GLOBAL read_only = ON");
    }
    json_bool(&r->json, "may_rejoin", may_rejoin);
    advice_put_json(r, "rejoin_statements", &sql);
}

/* Refuses a server on which commits wait for an ACK that nobody sends. These transactions are in
 * its binlog only, and not yet among its GTIDs. If semi-sync were switched off now, their clients
 * would hear that the commits succeeded. */
static void examine_refuse_waiting(struct run *r, struct server *s)
{
    struct semi_sync_counters counters = semi_sync_count(r, s);
    bool one = counters.waiting == 1;
    if (counters.waiting && !counters.clients) {
        run_fail(
            r,
            "%" PRIu64
            " commit%s on %s wait%s for an ACK that nobody sends, and no other server has %s.\n"
            "Do not switch semi-sync off there: the clients would hear that their commits succeeded.\n"
            "Keep clients away from this server, and end it with SIGKILL.\n"
            "If holdfast source promote has replaced it, run holdfast source rewind on its machine before it starts. Otherwise start it again, and run this command once more",
            counters.waiting, one ? "" : "s", s->name, one ? "s" : "", one ? "it" : "them");
    }
}

void examine_server(struct run *r, char *address)
{
    LOCAL_SERVER(s);
    server_prepare_login(r, (struct server_list){&address, 1});
    server_connect(r, &s, address);
    server_look(r, &s);
    run_look_at_status(r);
    server_check_flavour(r, &s);
    server_find_plugin(r, &s);
    examine_refuse_waiting(r, &s);
    if (!difference_check_own_id(r, &s)) {
        return;
    }
    LOCAL_DIFFERENCE(d) = difference_of(r, &s);
    difference_say(r, &d);
    difference_put_json(r, &d);
    json_open(&r->json, "events", '[');
    if (d.n_errant) {
        examine_list_errant(&(struct listing){.r = r, .d = &d, .left = EVENTS_LISTED});
    }
    json_close(&r->json, ']');
    examine_say_verdict(r, &d);
}
