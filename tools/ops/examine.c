/* examine.c: `holdfast source check HOST` examines a server, for example an old master that came
 * back. It shows which transactions only this server has, and their events. It says whether the
 * server may rejoin, and prints the statements for that. Nothing is changed.
 *
 * Happy path: ask the server for a dump that contains only its errant transactions, so the size of
 * its binlog does not matter. List their events as SHOW BINLOG EVENTS does, EVENTS_LISTED at most.
 *
 * Failure modes: the server refuses the dump, because the account lacks the privilege or the files
 * are purged. Or MariaDB cannot be told where to begin. Then the events in its last files are
 * listed, and the reason is printed. */
#include "tools/ops/server.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/event.h"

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
    struct work *w;
    const struct difference *d;
    struct json *json; /* NULL: print text */
    /* output for people; with JSON, a buffer without room that drops everything */
    struct buf *text;
    unsigned left; /* how many more events may be listed */
    bool errant;   /* the current transaction is errant */
    char file[EVENT_NAME_SIZE];
    struct event_format format;
};

/* ---- one event ---- */

static void examine_list_event(struct listing *l, const char *file, const char *pos,
                               const char *type, const char *info, size_t n)
{
    if (l->json) {
        json_open(l->json, NULL, '{');
        json_str(l->json, "file", file);
        json_number(l->json, "pos", pos);
        json_str(l->json, "type", type);
        json_text(l->json, "info", info, n);
        json_close(l->json, '}');
    } else {
        buf_printf(l->text, "  %s %10s  %-16s ", file, pos, type);
        out_plain(l->text, info, n < INFO_MAX ? n : INFO_MAX);
        buf_str(l->text, "\n");
    }
    l->left--;
}

/* Is this one of the errant transactions that were found when the command started? Those that a
 * running server has committed since then do not count. (A MariaDB set contains every GTID up to
 * its last sequence number. So exclude what the cluster holds.) */
static bool examine_is_errant(const struct listing *l, const struct gtid *gtid)
{
    return gtid_set_contains(l->d->errant, gtid) && !gtid_set_contains(l->w->held, gtid);
}

/* ---- events from a dump ---- */

static int examine_set_variables(const struct target *t, struct conn *conn, const char *state,
                                 struct errmsg *em)
{
    LOCAL_BUF(sql, SET_MAX);
    LOCAL_RESULT(r);
    buf_str(&sql, "SET @master_binlog_checksum = @@GLOBAL.binlog_checksum, ");
    if (t->flavour == FLAVOUR_MARIADB) {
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
    event_format_init(&l->format, l->d->t->flavour,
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
    while (gtid_set_next(l->d->t->has, &at, &pair, NULL)) {
        if (gtid_set_newest(l->d->t->has, pair.domain, &newest) && gtid_equal(&newest, &pair)) {
            gtid_set_add(state, &newest);
        }
    }
    for (at = 0; gtid_set_next(l->d->errant, &at, &pair, NULL);) {
        if (!gtid_set_last(l->w->held, pair.domain, pair.server, &last) ||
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
    bool mariadb = l->d->t->flavour == FLAVOUR_MARIADB;
    LOCAL_GTIDS(without) = gtid_set_new(l->d->t->flavour);
    LOCAL_BUF(b, SET_MAX);
    int rv;
    if (mariadb) {
        rv = examine_find_start(l, without, em);
        gtid_set_print_position(without, &b);
    } else {
        rv = gtid_set_union(without, l->d->t->has);
        (void)gtid_set_subtract(without, l->d->errant);
        gtid_set_encode(without, &b);
    }
    rv = rv ? rv : examine_set_variables(l->d->t, conn, mariadb ? buf_cstr(&b) : "", em);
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

static int examine_list_by_dump(struct listing *l, struct errmsg *em)
{
    struct conn *conn = NULL;
    const uint8_t *event;
    size_t n;
    int rv = work_connect(l->w, &conn, em);
    rv = rv ? rv : examine_ask_checksum(l, conn, em);
    rv = rv ? rv : examine_ask_dump(l, conn, em);
    while (!rv && l->left) {
        int next = conn_dump_next(conn, &event, &n, em);
        if (next <= 0) {
            rv = next;
            break;
        }
        rv = examine_take_event(l, event, n, em);
    }
    conn_close(conn);
    return rv;
}

/* ---- events from the last files ---- */

/* Reads the GTID from a row of SHOW BINLOG EVENTS. False: no transaction begins in this row. */
static bool examine_read_gtid(const struct target *t, const struct result *r, size_t row,
                              struct gtid *gtid)
{
    const char *type = rows_cell(r, row, "Event_type");
    const char *before = t->flavour == FLAVOUR_MARIADB ? "GTID " : "'";
    const char *at = strstr(rows_cell(r, row, "Info"), before);
    char text[GTID_TEXT_SIZE];
    if (!at || strncasecmp(type, "Gtid", 4) != 0 || strcasecmp(type, "Gtid_list") == 0) {
        return false;
    }
    at += strlen(before);
    snprintf(text, sizeof text, "%.*s", (int)strcspn(at, "' "), at);
    return gtid_parse(gtid, t->flavour, text, NULL) == 0;
}

/* Lists the events in one file that belong to errant transactions. */
static void examine_list_file(struct listing *l, const char *file)
{
    LOCAL_RESULT(r);
    struct errmsg em;
    LOCAL_BUF(sql, STATEMENTS_MAX);
    struct gtid gtid;
    sql_literal(&sql, "SHOW BINLOG EVENTS IN ", file);
    if (conn_query(l->d->t->conn, buf_cstr(&sql), &r, &em)) {
        buf_printf(l->text, "  %s cannot be listed: %s\n", file, em.text);
    }
    l->errant = false;
    for (size_t i = 0; i < r.nrows && l->left; i++) {
        const char *type = rows_cell(&r, i, "Event_type"), *info = rows_cell(&r, i, "Info");
        bool of_file = !strcasecmp(type, "Rotate") || !strcasecmp(type, "Stop");
        l->errant = examine_read_gtid(l->d->t, &r, i, &gtid) ? examine_is_errant(l, &gtid)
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
    if (conn_query(l->d->t->conn, "SHOW BINARY LOGS", &logs, &em)) {
        buf_printf(l->text, "  its files cannot be listed: %s\n", em.text);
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
    buf_printf(l->text, "\nTheir events:\n");
    if (examine_list_by_dump(l, &em) && l->left == EVENTS_LISTED) {
        buf_printf(
            l->text,
            "  (they cannot be read one by one: %s; these are the last events in its files:)\n",
            em.text);
        examine_list_last_files(l);
    }
    if (!l->left) {
        buf_printf(l->text, "  ... and more\n");
    } else if (l->left == EVENTS_LISTED) {
        buf_printf(
            l->text,
            "  none are available: its files were purged, it does not log them, or the account may not read them (REPLICATION SLAVE)\n");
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

static void examine_put_statements(const struct work *w, struct target *t, struct buf *sql)
{
    struct env_addr via = w->cli->node.conn_addr;
    bool known = w->cli->via ? env_addr_parse(w->cli->via, NODE_PORT, &via, NULL) == 0
                             : !via.is_path;
    target_rejoin(t, known ? via.host : "a-node", known ? via.port : NODE_PORT, sql);
}

/* Would the nodes refuse this server as a replica? node/admin/errant.c decides in the same way. A
 * MariaDB replica tells the nodes the position to which it has replicated. Transactions that it
 * logged itself before this position do not count. */
static bool examine_is_refused(const struct work *w, const struct difference *d)
{
    const struct target *t = d->t;
    struct gtid pair, applied;
    size_t at = 0;
    if (t->flavour == FLAVOUR_MYSQL) {
        LOCAL_GTIDS(related) = gtid_set_copy(d->errant);
        return gtid_set_keep_related(related, w->held) || !gtid_set_is_empty(related);
    }
    while (gtid_set_next(d->errant, &at, &pair, NULL)) {
        if (!t->applied || !gtid_set_newest(t->applied, pair.domain, &applied) ||
            !gtid_set_contains(w->held, &applied) || applied.gno < pair.gno) {
            return true;
        }
    }
    return false;
}

static void examine_print_empty_transactions(struct buf *b, const struct difference *d,
                                             struct buf *sql)
{
    buf_reset(sql);
    examine_put_empty_transactions(d->errant, sql);
    buf_str(
        b,
        "Another way: on this server, run SET sql_log_bin = 0 and undo these changes by hand. Then run the following on the source. It creates an empty transaction for each of these GTIDs on all servers:\n");
    work_print_statements(b, "", sql);
    buf_str(b, "Then run holdfast source check again.\n");
}

static void examine_print_verdict(struct buf *b, const struct work *w, const struct difference *d,
                                  struct buf *sql)
{
    struct target *t = d->t;
    bool mariadb = t->flavour == FLAVOUR_MARIADB;
    if (d->n_errant && examine_is_refused(w, d)) {
        buf_str(
            b,
            "\nIt cannot rejoin as it is: it has transactions that no other server has, so the nodes refuse it. Check these transactions. (A commit that returned to a client while the cluster followed this server is among them only if it returned without the cluster's ACK: holdfast alarm list.) Repeat those that you need on the source, and rebuild this server from a backup of another one.\n");
    } else {
        buf_printf(b, "\nIt can rejoin as a replica%s. On it:\n",
                   d->n_errant ? "; the nodes serve it"
                   : d->n_lacking
                       ? ": it has nothing that the others lack"
                       : ", or be followed: it has exactly the transactions of the cluster");
        examine_put_statements(w, t, sql);
        work_print_statements(b, "", sql);
        if (d->n_errant) {
            buf_printf(
                b,
                "The errant transactions were made on this server itself%s. If it became the source, the others would %s.\n",
                mariadb
                    ? ". If it was built from a dump, they are the load of that dump, and harmless"
                    : "",
                mariadb ? "not get them" : "run them too");
        }
    }
    if (!mariadb && d->n_errant && d->n_errant <= EMPTY_MAX) {
        examine_print_empty_transactions(b, d, sql);
    }
    if (!t->read_only) {
        buf_printf(b, "It is writable. Before clients connect to it: SET GLOBAL read_only = ON\n");
    }
}

static void examine_print_json(struct listing *l, struct buf *sql)
{
    struct json j = json_begin(&l->w->cli->out, '{');
    bool may_rejoin = !l->d->n_errant || !examine_is_refused(l->w, l->d);
    work_json_difference(&j, l->w, l->d);
    json_bool(&j, "may_rejoin", may_rejoin);
    json_open(&j, "events", '[');
    l->json = &j;
    if (l->d->n_errant) {
        examine_list_errant(l);
    }
    if (may_rejoin) {
        examine_put_statements(l->w, l->d->t, sql);
    }
    json_close(&j, ']');
    work_json_statements(&j, "statements", sql);
    json_end(&j, '}');
}

/* Refuses a server on which commits wait for an ACK that nobody sends. These transactions are in
 * its binlog only, and not yet among its GTIDs. If semi-sync were switched off now, their clients
 * would hear that the commits succeeded. */
static int examine_refuse_waiting(const struct target *t)
{
    LOCAL_RESULT(r);
    unsigned long clients = 0, waiting = 0;
    int rv = target_ask(t, "SHOW GLOBAL STATUS LIKE 'Rpl\\_semi\\_sync\\_%'", &r);
    for (size_t i = 0; !rv && i < r.nrows; i++) {
        const char *name = result_value(&r, i, 0, NULL), *value = result_value(&r, i, 1, NULL);
        unsigned long n = value ? strtoul(value, NULL, 10) : 0;
        clients += name && strstr(name, "_clients") ? n : 0;
        waiting += name && strstr(name, "_wait_sessions") ? n : 0;
    }
    if (rv || clients || !waiting) {
        return rv;
    }
    return report_error(
        "%lu commit%s on %s wait%s for an acknowledgement that nobody sends, and no other server has %s. Do not switch semi-sync off there: the clients would hear that their commits succeeded. Keep clients away from this server, and end it with SIGKILL. If holdfast source promote has replaced it, run holdfast source rewind on its machine before it starts. Otherwise start it again, and run this command once more",
        waiting, waiting == 1 ? "" : "s", t->name, waiting == 1 ? "s" : "",
        waiting == 1 ? "it" : "them");
}

int examine_server(struct work *w)
{
    struct errmsg em;
    int rv = examine_refuse_waiting(&w->targets[0]);
    if (rv) {
        return rv;
    }
    if (work_check_own_id(w, &w->targets[0], &em)) {
        return report_error("%s", em.text);
    }
    struct difference d = work_compare(w, &w->targets[0]);
    LOCAL_BUF(sql, STATEMENTS_MAX);
    struct buf nowhere = {.max = 0};
    struct listing l = {
        .w = w, .d = &d, .text = w->cli->json ? &nowhere : &w->cli->out, .left = EVENTS_LISTED};
    if (w->cli->json) {
        examine_print_json(&l, &sql);
    } else {
        work_say_difference(&w->cli->out, w, &d);
        if (d.n_errant) {
            examine_list_errant(&l);
        }
        examine_print_verdict(&w->cli->out, w, &d, &sql);
    }
    difference_free(&d);
    return OUTCOME_OK;
}
