/* errant.c: reads a server's errant transactions, judges them, and fills them in on the
 * source; see errant.h.
 *
 * Example: mysqldump runs on the replica db2, and its FLUSH TABLES gets a GTID there. No row
 * differs. But if db2 became the source, each replica would ask for that transaction, even after
 * db2 has purged it. An empty transaction with that GTID on the source resolves this.
 *
 * Happy path: ask the server for a dump. MySQL leaves out all other transactions, but still
 * reads them, so a new dump begins after each file in which one was found. MariaDB cannot do
 * that, but the GTID list at the head of each file tells which files have errant transactions.
 *
 * Failure modes: the files are purged, the account may not read them, or the timeout expires. The
 * transactions are then unknown, which never counts as harmless. */
#include "tools/common/mysqld/errant.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/harmless.h"
#include "protocol/binlog/probe.h"
#include "protocol/binlog/txn.h"
#include "tools/common/procedure/known_servers.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

constexpr int SILENT_S = 10; /* a server that sends nothing for this long is taken to hang */
/* max bytes of a GTID set, or of the statements that fill it in */
constexpr int SET_MAX = 64 << 20;
/* transactions, so that the checks of other servers are not held up */
constexpr int FILL_AT_ONCE = 1000;
/* our server_id in the dump; a part of the process id is added */
constexpr int SERVER_ID = 4000000000u >> 1;

struct reading {
    struct run *r;
    struct server *s;
    /* MariaDB: a state has every lower number of a server too. So a transaction is wanted only if
     * `wanted` has it and `known` does not. */
    const struct gtid_set *wanted, *known;
    struct gtid_set *seen;
    own_visit *visit;
    void *arg;
    struct waiting time, silence;
    bool enough; /* `visit` wants no more */

    /* the present dump */
    char file[EVENT_NAME_SIZE];
    struct event_format format;
    struct txn txn;
    bool has_found, is_past_found; /* a wanted transaction; the end of the file with it */
};

/* ---- one dump ---- */

static bool own_is_done(const struct reading *g)
{
    return g->enough || gtid_set_subset(g->wanted, g->seen);
}

[[nodiscard]] static int own_check_time(struct reading *g, struct errmsg *em)
{
    if (!run_check_interrupt(g->r)) {
        return err_set(em, E_IO, "%s", g->r->failure.text);
    }
    if (clock_seconds() - g->time.began >= g->time.timeout) {
        return err_set(em, E_TIMEOUT, "its binlog could not be read within %.0f s",
                       g->time.timeout);
    }
    if (clock_seconds() - g->silence.began >= g->silence.timeout) {
        return err_set(em, E_TIMEOUT, "it has sent nothing of its binlog for %.0f s",
                       g->silence.timeout);
    }
    return 0;
}

[[nodiscard]] static int own_take_event(struct reading *g, const uint8_t *event, size_t n,
                                        struct errmsg *em)
{
    struct event_header h;
    struct event_rotate rotate;
    g->silence.began = clock_seconds();
    int rv = event_header_read(event, n, &h, em);
    rv = rv ? rv : event_crc_check(&g->format, event, n, em);
    if (rv || h.type == EVENT_HEARTBEAT || h.type == EVENT_HEARTBEAT_V2) {
        return rv;
    }
    if (h.type == EVENT_FORMAT_DESCRIPTION) {
        return event_format_read(event, n, &g->format, em);
    }
    if (h.type == EVENT_ROTATE) {
        g->is_past_found = g->has_found;
        txn_init(&g->txn); /* a crash may have torn the last transaction of a file */
        rv = event_rotate_read(&g->format, event, n, &rotate, em);
        snprintf(g->file, sizeof g->file, "%s", rv ? "" : rotate.name);
        return rv;
    }
    int place = txn_feed(&g->txn, &g->format, event, n, em);
    const struct gtid *gtid = &g->txn.gtid;
    if (place <= TXN_BETWEEN || !gtid_set_contains(g->wanted, gtid) ||
        gtid_set_contains(g->known, gtid)) {
        return place < 0 ? place : 0;
    }
    g->enough = !g->visit(g->arg, &(struct own_event){g->file, &g->format, &h, event, gtid});
    g->has_found |= place == TXN_END;
    return place == TXN_END ? gtid_set_add(g->seen, gtid) : 0;
}

/* `file` "": MySQL finds the files by itself. */
[[nodiscard]] static int own_ask_dump(struct reading *g, struct conn *conn, const char *file,
                                      struct errmsg *em)
{
    LOCAL_RESULT(answer);
    LOCAL_BUF(encoded, SET_MAX);
    int rv = conn_query(
        conn,
        "SET @master_binlog_checksum = @@GLOBAL.binlog_checksum, @source_binlog_checksum = @@GLOBAL.binlog_checksum, @mariadb_slave_capability = 4, "
        "@master_heartbeat_period = 1000000000, @source_heartbeat_period = 1000000000",
        &answer, em);
    rv = rv ? rv : conn_query(conn, "SELECT @master_binlog_checksum", &answer, em);
    const char *checksum = rv ? nullptr : result_value(&answer, 0, 0, nullptr);
    event_format_init(&g->format, g->s->dialect.flavour,
                      checksum && !strcasecmp(checksum, "CRC32") ? CHECKSUM_CRC32 : CHECKSUM_NONE);
    if (!file[0]) {
        LOCAL_GTIDS(without) = gtid_set_copy(g->s->has);
        (void)gtid_set_subtract(without, g->wanted);
        (void)gtid_set_union(without, g->seen);
        gtid_set_encode(without, &encoded);
    }
    return rv ? rv
              : conn_dump(conn, file, SERVER_ID + ((uint32_t)getpid() & 0xffff), encoded.data,
                          encoded.len, em);
}

/* Reads one file; with "", up to the end of the next file with a wanted transaction. A connection
 * that has asked for a dump is of no use afterwards, so this is a second one. */
[[nodiscard]] static int own_read_dump(struct reading *g, const char *file, struct errmsg *em)
{
    LOCAL_SERVER(second);
    const uint8_t *event;
    size_t n;
    int rv = own_check_time(g, em);
    struct attempt attempt = run_attempt(g->r);
    if (!rv && !server_connect(g->r, &second, g->s->name)) {
        rv = err_set(em, E_IO, "%s", g->r->failure.text);
        run_recover(g->r, attempt, nullptr);
    }
    rv = rv ? rv : own_ask_dump(g, second.conn, file, em);
    snprintf(g->file, sizeof g->file, "%s", file);
    g->has_found = g->is_past_found = false;
    for (unsigned count = 1;
         !rv && !own_is_done(g) && (file[0] ? !strcmp(file, g->file) : !g->is_past_found);
         count++) {
        conn_set_timeout(second.conn, 500); /* while MySQL skips, it sends only heartbeats */
        int next = conn_dump_next(second.conn, &event, &n, em);
        if (next == 0) {
            break;
        }
        rv = next == 1 ? own_take_event(g, event, n, em) : next;
        if (rv == E_TIMEOUT || (!rv && count % 256 == 0)) {
            rv = own_check_time(g, em);
        }
    }
    return rv;
}

[[nodiscard]] static int own_read_dumps(struct reading *g, struct errmsg *em)
{
    int rv;
    do {
        rv = own_read_dump(g, "", em);
    } while (!rv && !own_is_done(g) && g->is_past_found);
    return rv;
}

/* ---- MariaDB: which files ---- */

/* Like server_ask, but its failure is not that of the run. */
[[nodiscard]] static int own_ask(struct reading *g, const char *sql, struct result *answer,
                                 struct errmsg *em)
{
    int rv = own_check_time(g, em);
    struct attempt attempt = run_attempt(g->r);
    if (!rv && !server_ask(g->r, g->s, "%s", sql)) {
        rv = err_set(em, E_IO, "%s", g->r->failure.text);
        run_recover(g->r, attempt, nullptr);
    }
    if (!rv) {
        struct result unused = *answer;
        *answer = g->r->rows;
        g->r->rows = unused;
        g->silence.began = clock_seconds();
    }
    return rv;
}

/* Sets `before` to the wanted transactions that came before a file. */
[[nodiscard]] static int own_read_head(struct reading *g, const char *file, struct gtid_set *before,
                                       struct errmsg *em)
{
    LOCAL_RESULT(events);
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    sql_literal(&sql, "SHOW BINLOG EVENTS IN ", file);
    buf_str(&sql, " LIMIT 3");
    int rv = own_ask(g, buf_cstr(&sql), &events, em);
    for (size_t i = 0; !rv && i < events.nrows; i++) {
        const char *list = run_cell_in(g->r, &events, i, "Info");
        if (!strcasecmp(run_cell_in(g->r, &events, i, "Event_type"), "Gtid_list") &&
            list[0] == '[') {
            rv = gtid_set_parse(before, list + 1, strcspn(list + 1, "]"), em);
            rv = rv ? rv : gtid_set_intersect(before, g->wanted);
            return rv ? rv : gtid_set_subtract(before, g->known);
        }
    }
    return rv ? rv : err_set(em, E_MALFORMED, "%s has no GTID list", file);
}

[[nodiscard]] static int own_read_files(struct reading *g, struct errmsg *em)
{
    LOCAL_RESULT(files);
    LOCAL_GTIDS(left) = gtid_set_copy(g->wanted); /* those in the files up to `first` */
    int rv = own_ask(g, "SHOW BINARY LOGS", &files, em);
    LOCAL_STR(is_needed) = mem_new(files.nrows + 1);
    size_t first = files.nrows;
    while (!rv && first && !gtid_set_is_empty(left)) {
        LOCAL_GTIDS(before) = gtid_set_new(FLAVOUR_MARIADB);
        rv = own_read_head(g, run_cell_in(g->r, &files, --first, "Log_name"), before, em);
        is_needed[first] = !gtid_set_subset(left, before);
        rv = rv ? rv : gtid_set_intersect(left, before);
    }
    for (size_t i = first; !rv && i < files.nrows && !own_is_done(g); i++) {
        rv = is_needed[i] ? own_read_dump(g, run_cell_in(g->r, &files, i, "Log_name"), em) : 0;
    }
    if (!rv && !g->enough && !gtid_set_is_empty(left)) {
        return err_set(em, E_NOTFOUND, "the binlog files with the first of them were purged");
    }
    return rv;
}

int errant_read(struct run *r, struct server *s, const struct gtid_set *own,
                const struct gtid_set *known, unsigned seconds, own_visit *visit, void *arg,
                struct errmsg *em)
{
    if (!run_ok(r)) {
        return err_set(em, E_IO, "%s", r->failure.text);
    }
    LOCAL_GTIDS(wanted) = gtid_set_copy(own);
    LOCAL_GTIDS(seen) = gtid_set_new(s->dialect.flavour);
    struct reading g = {.r = r,
                        .s = s,
                        .wanted = wanted,
                        .known = known,
                        .seen = seen,
                        .visit = visit,
                        .arg = arg,
                        .time = run_begin_wait(r, seconds),
                        .silence = run_begin_wait(r, SILENT_S)};
    int rv = gtid_set_subtract(wanted, known);
    if (rv) {
        return err_set(em, rv, "its GTIDs cannot be compared: %s", err_text(rv));
    }
    if (!own_is_done(&g)) {
        rv = s->dialect.has_gtid_sets ? own_read_dumps(&g, em) : own_read_files(&g, em);
    }
    return rv || own_is_done(&g) ? rv
                                 : err_set(em, E_NOTFOUND, "its binlog is missing some of them");
}

/* ---- GTIDs ---- */

struct gtid_set *errant_local_gtids(const struct server *s)
{
    struct gtid gtid;
    struct gtid_set *own = s->dialect.has_gtid_sets ? server_own_gtids(s)
                                                    : gtid_set_new(s->dialect.flavour);
    (void)gtid_set_intersect(own, s->has);
    for (size_t at = 0;
         s->dialect.has_gtid_domains && gtid_set_next(s->has, &at, &gtid, nullptr);) {
        if (gtid.server == s->server_id) {
            (void)gtid_set_add(own, &gtid);
        }
    }
    return own;
}

void errant_put_gtids(const struct server *s, const struct gtid_set *gtids, size_t max,
                      struct buf *out)
{
    LOCAL_BUF(text, SET_MAX);
    gtid_set_print(gtids, &text);
    buf_printf(out, "%s%.*s%s", s->dialect.has_gtid_domains ? "up to " : "", (int)max,
               buf_cstr(&text), text.len > max ? "..." : "");
}

/* ---- harmless or not ---- */

struct judgement {
    bool changes_data;
    struct errmsg *why;
};

static bool own_judge_event(void *arg, const struct own_event *e)
{
    struct judgement *j = arg;
    struct event_query q;
    char gtid[GTID_TEXT_SIZE];
    uint8_t type = e->header->type;
    LOCAL_BUF(text, HARMLESS_UNPACKED_MAX);
    bool is_statement = (type == EVENT_QUERY || type == EVENT_QUERY_COMPRESSED) &&
                        harmless_read_statement(e->format, e->bytes, e->header->size, type, &text,
                                                &q);
    if (event_is_gtid(type) || type == EVENT_XID ||
        probe_may_have_event(e->format, e->bytes, e->header->size) ||
        (is_statement && harmless_statement(&q))) {
        return true;
    }
    LOCAL_BUF(shown, RUN_TEXT_MAX);
    if (is_statement) {
        harmless_put_verb(&q, &shown);
    }
    gtid_text(e->gtid, gtid, sizeof gtid);
    (void)err_set(j->why, E_CONTRADICTION, "%s changes data (%s)", gtid,
                  shown.len ? buf_cstr(&shown) : event_type_name(type));
    j->changes_data = true;
    return false;
}

enum errant_kind errant_classify(struct run *r, struct server *s, const struct gtid_set *own,
                                 const struct gtid_set *accepted, struct errmsg *why)
{
    struct errmsg em = {""};
    struct judgement j = {.why = why};
    LOCAL_GTIDS(known) = run_ok(r) ? gtid_set_copy(r->held) : nullptr;
    int rv = known && accepted ? gtid_set_union(known, accepted) : 0;
    rv = rv ? err_set(&em, rv, "its GTIDs cannot be compared: %s", err_text(rv))
            : errant_read(r, s, own, known, ERRANT_READ_S, own_judge_event, &j, &em);
    if (j.changes_data) {
        return ERRANT_CHANGES_DATA;
    }
    if (rv) {
        (void)err_set(why, rv, "it is unknown what they change: %s", em.text);
    }
    return rv ? ERRANT_UNKNOWN : ERRANT_HARMLESS;
}

/* ---- filling in ---- */

/* A server can invent GTIDs, and nothing removes one from the source's set. Ordinary maintenance
 * only continues one interval of the server's own UUID. That UUID is a claim too, so the bound is
 * on the cluster's set: it then holds across rounds, restarts, leaders and servers. */
struct gtid_set *errant_next_to_fill(const struct run *r, const struct server *s,
                                     const struct gtid_set *own)
{
    LOCAL_GTIDS(local) = server_own_gtids(s); /* without tags */
    LOCAL_GTIDS(next) = gtid_set_copy(own);
    struct gtid first;
    gtid_set_cut(next, 1);
    if (!gtid_set_subset(own, local) || known_server_with_same_uuid(r, s) ||
        !gtid_set_pick(next, &first)) {
        return nullptr;
    }
    uint64_t n = gtid_set_count(next);
    first.gno -= n - 1;
    gtid_set_clear(next);
    (void)gtid_set_add_range(next, &first, n < FILL_AT_ONCE ? n : FILL_AT_ONCE);

    (void)gtid_set_intersect(local, r->held);
    size_t before = gtid_set_intervals(local);
    size_t allowed = before ? before : gtid_set_intervals(r->held) < FILL_INTERVALS_MAX;
    return !gtid_set_union(local, next) && gtid_set_intervals(local) <= allowed
               ? gtid_set_copy(next)
               : nullptr;
}

void errant_put_fill(const struct gtid_set *gtids, struct buf *sql)
{
    LOCAL_GTIDS(left) = gtid_set_copy(gtids);
    struct gtid gtid;
    while (!sql->err && gtid_set_pick(left, &gtid)) {
        LOCAL_GTIDS(interval) = gtid_set_new(FLAVOUR_MYSQL);
        uint64_t last = gtid.gno;
        do {
            gtid.gno--;
        } while (gtid.gno && gtid_set_contains(left, &gtid));
        while (gtid.gno < last) {
            char text[GTID_TEXT_SIZE];
            gtid.gno++;
            gtid_text(&gtid, text, sizeof text);
            buf_printf(sql, "SET GTID_NEXT = '%s'\nBEGIN\nCOMMIT\n", text);
            (void)gtid_set_add(interval, &gtid);
        }
        (void)gtid_set_subtract(left, interval);
    }
    buf_str(sql, "SET GTID_NEXT = 'AUTOMATIC'\n");
}

bool errant_fill(struct run *r, struct server *source, const struct gtid_set *gtids)
{
    LOCAL_SERVER(second); /* after a failure, GTID_NEXT would make the session useless */
    LOCAL_BUF(sql, SET_MAX);
    if (!source->dialect.has_gtid_sets || gtid_set_is_empty(gtids) ||
        !server_connect(r, &second, source->name)) {
        return run_ok(r);
    }
    errant_put_fill(gtids, &sql);
    if (sql.err) {
        return run_fail(r, ERROR_limit_exceeded, "there are too many transactions to fill in");
    }
    LOCAL_STR(statements) = mem_str(buf_cstr(&sql));
    for (char *rest = statements; rest[0] && run_ok(r);) {
        server_change(r, &second, "%s", strsep(&rest, "\n"));
    }
    return run_ok(r);
}
