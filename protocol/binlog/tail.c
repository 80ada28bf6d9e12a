/* tail.c: reads the end of a dead source's binlog, and determines whether it can be cut off.
 *
 * Happy path: each client of the dead source has left at most one transaction, which changes rows
 * and ends with an XID event. The tail may be torn; everything from the first unreadable event on
 * is then cut too.
 *
 * Failure modes: the tail must not be cut if the server has committed one of its transactions, or
 * would not roll one of them back. Each error below names one sign of these two cases. */
#include "protocol/binlog/tail.h"

#include "protocol/base/crc.h"
#include "protocol/binlog/probe.h"
#include "protocol/binlog/table_map.h"
#include "protocol/dialect/dialect.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* max bytes of the list of tables or sessions, and of a decompressed transaction */
constexpr int LIST_MAX = 1 << 20;
constexpr int UNPACKED_MAX = 1 << 30;

void tail_init(struct tail *t, const struct gtid_set *held)
{
    *t = (struct tail){.held = held,
                       .first = gtid_set_new(gtid_set_flavour(held)),
                       .last = gtid_set_new(gtid_set_flavour(held)),
                       .tables.max = LIST_MAX,
                       .sessions.max = LIST_MAX};
}

void tail_free(struct tail *t)
{
    gtid_set_free(t->first);
    gtid_set_free(t->last);
    buf_free(&t->tables);
    cut_rows_free(&t->rows);
    buf_free(&t->sessions);
}

int tail_read_head(const uint8_t *file, size_t n, struct event_header *h, struct errmsg *em)
{
    struct cur c = cur_of(file, n);
    const uint8_t *magic = cur_bytes(&c, EVENT_MAGIC_SIZE);
    if (cur_ok(&c) && !memcmp(magic, EVENT_MAGIC_ENCRYPTED, EVENT_MAGIC_SIZE)) {
        return err_set(em, E_UNSUPPORTED, "the binlog is encrypted");
    }
    if (!cur_ok(&c) || memcmp(magic, EVENT_MAGIC, EVENT_MAGIC_SIZE) != 0 ||
        event_peek(c.p, cur_left(&c), h, nullptr) || h->size > cur_left(&c)) {
        return err_set(em, E_MALFORMED, "a file does not begin like a binlog");
    }
    struct event_header second;
    cur_skip(&c, h->size);
    if (!event_peek(c.p, cur_left(&c), &second, nullptr) && second.type == EVENT_START_ENCRYPTION) {
        return err_set(em, E_UNSUPPORTED, "the binlog is encrypted");
    }
    return 0;
}

uint32_t tail_checksum(const uint8_t *file, size_t n)
{
    if (n <= TAIL_FLAGS_OFFSET) {
        return crc32c_of(0, file, n);
    }
    uint8_t flags = file[TAIL_FLAGS_OFFSET] & (uint8_t)~EVENT_FLAG_IN_USE;
    uint32_t crc = crc32c_of(crc32c_of(0, file, TAIL_FLAGS_OFFSET), &flags, 1);
    return crc32c_of(crc, file + TAIL_FLAGS_OFFSET + 1, n - TAIL_FLAGS_OFFSET - 1);
}

[[nodiscard]] static int tail_take_gtid(struct tail *t, const uint8_t *event,
                                        const struct event_header *h, uint64_t offset,
                                        struct errmsg *em)
{
    struct event_gtid g;
    struct gtid known;
    int rv = event_gtid_read(&t->format, event, h->size, &g, em);
    t->session_known = false;
    if (rv) {
        return rv;
    }
    if (g.gtid.flavour != gtid_set_flavour(t->held)) {
        return err_set(em, E_UNSUPPORTED, "a transaction has no GTID");
    }
    if (gtid_set_contains(t->held, &g.gtid)) {
        return t->found
                   ? err_set(em, E_CONTRADICTION,
                             "a transaction that the cluster holds comes after one that it lacks")
                   : 0;
    }
    if (t->restarted || h->server_id != t->server_id) {
        return err_set(
            em, E_CONTRADICTION,
            "the server has been used since it was the source, and has written transactions that the cluster lacks");
    }
    if (!t->found) {
        t->found = true;
        t->file = t->files - 1;
        t->offset = offset;
    }
    t->transactions++;
    cut_rows_add(&t->rows, &t->format, event, h->size);
    if (g.gtid.flavour == FLAVOUR_MARIADB) {
        if (!t->is_discarded &&
            (!(g.flags & GTID_TRANSACTIONAL) ||
             g.flags & (GTID_STANDALONE | GTID_DDL | GTID_PREPARED_XA | GTID_COMPLETED_XA))) {
            return err_set(
                em, E_UNSUPPORTED,
                "MariaDB does not roll back DDL, XA statements or changes to tables without transactions, and one of them was not acknowledged");
        }
        if (!gtid_set_last(t->first, g.gtid.domain, g.gtid.server, &known)) {
            (void)gtid_set_add(t->first, &g.gtid);
        }
    }
    return gtid_set_add(t->last, &g.gtid) ? event_malformed(event, h->size, em) : 0;
}

/* Notes the session of a transaction, and fails if that session has an earlier transaction in the
 * tail. A client begins its second transaction only after its first commit has returned, so the
 * server has committed without an ACK. Only MySQL writes the session into each transaction. */
[[nodiscard]] static int tail_take_session(struct tail *t, uint32_t session, struct errmsg *em)
{
    if (t->session_known || t->format.flavour != FLAVOUR_MYSQL) {
        return 0;
    }
    for (struct cur c = cur_of(t->sessions.data, t->sessions.len); t->found && cur_left(&c);) {
        if (cur_u32(&c) == session) {
            return err_set(
                em, E_CONTRADICTION,
                "session %" PRIu32
                " has two transactions without an ACK, so its first commit has returned to the client",
                session);
        }
    }
    t->session_known = true;
    buf_u32(&t->sessions, session);
    return 0;
}

/* Before 8.0.30, MySQL carries out XA PREPARE and XA COMMIT in InnoDB without regard to the binlog.
 * So cutting them does not take them back. */
static bool tail_rolls_back_xa(const struct event_format *f)
{
    return dialect_parse(f->flavour, f->version).recovers_xa_from_binlog;
}

[[nodiscard]] static int tail_take_query(struct tail *t, const struct event_format *f,
                                         const uint8_t *event, size_t n, struct errmsg *em)
{
    struct event_query q;
    int rv = event_query_read(f, event, n, &q, em);
    rv = rv ? rv : tail_take_session(t, q.thread, em);
    if (rv || !t->found || t->is_discarded || event_query_is(&q, "BEGIN") ||
        event_query_begins(&q, "SAVEPOINT ") ||
        (event_query_begins(&q, "XA ") && tail_rolls_back_xa(f)) || event_ddl_xid(f, event, n)) {
        return rv;
    }
    if (event_query_is(&q, "COMMIT") || event_query_begins(&q, "ROLLBACK")) {
        return err_set(
            em, E_UNSUPPORTED,
            "a change to a table without transactions, such as MyISAM, was not acknowledged, and is not rolled back");
    }
    /* Status shows the refusal, so the excerpt ends before any value or password. */
    size_t shown = 0;
    while (shown < q.text_len && shown < 80 && !strchr("'\"(=", q.text[shown])) {
        shown++;
    }
    return err_set(em, E_UNSUPPORTED,
                   "a statement was not acknowledged, and the server may not roll it back: %.*s",
                   (int)shown, q.text);
}

[[nodiscard]] static int tail_take_table(struct tail *t, const struct event_format *f,
                                         const uint8_t *event, size_t n, struct errmsg *em)
{
    struct cur body, db, table;
    LOCAL_BUF(line, LIST_MAX);
    if (table_map_read_head(f, event, n, &body, &db, &table, em) || !cur_ok(&body)) {
        return event_malformed(event, n, em);
    }
    if (probe_may_have_event(f, event, n)) {
        return 0; /* a probe leaves no row that could differ */
    }
    buf_printf(&line, "\n%.*s\t%.*s\n", (int)cur_left(&db), (const char *)db.p,
               (int)cur_left(&table), (const char *)table.p);
    const char *all = buf_cstr(&t->tables), *text = buf_cstr(&line);
    if (!strstr(all, text) && strncmp(all, text + 1, line.len - 1) != 0) {
        buf_str(&t->tables, text + 1);
    }
    return 0;
}

[[nodiscard]] static int tail_take_content(struct tail *t, const struct event_format *f,
                                           const uint8_t *event, const struct event_header *h,
                                           struct errmsg *em)
{
    if (h->type == EVENT_QUERY) {
        return tail_take_query(t, f, event, h->size, em);
    }
    if (t->found && !t->is_discarded &&
        (h->type == EVENT_QUERY_COMPRESSED || h->type == EVENT_EXECUTE_LOAD_QUERY ||
         h->type == EVENT_INCIDENT)) {
        return err_set(
            em, E_UNSUPPORTED,
            "an event of the type %s was not acknowledged, and the server may not roll it back",
            event_type_name(h->type));
    }
    if (t->found) {
        cut_rows_add(&t->rows, f, event, h->size);
    }
    return t->found && h->type == EVENT_TABLE_MAP ? tail_take_table(t, f, event, h->size, em) : 0;
}

/* Returns the next event and moves the cursor past it. NULL: no complete event is left. */
static const uint8_t *tail_next_event(struct cur *c, struct event_header *h)
{
    return event_peek(c->p, cur_left(c), h, nullptr) || h->size > cur_left(c)
               ? nullptr
               : cur_bytes(c, h->size);
}

[[nodiscard]] static int tail_take_payload(struct tail *t, const uint8_t *event, size_t n,
                                           struct errmsg *em)
{
    struct event_payload payload;
    struct event_format inner = t->format;
    struct event_header h;
    LOCAL_BUF(events, UNPACKED_MAX);
    inner.checksum = CHECKSUM_NONE;
    int rv = event_payload_read(&t->format, event, n, &payload, em);
    rv = rv ? rv : event_payload_unpack(&payload, &events, em);
    for (struct cur c = cur_of(events.data, events.len);
         !rv && (event = tail_next_event(&c, &h));) {
        rv = tail_take_content(t, &inner, event, &h, em);
    }
    return rv;
}

[[nodiscard]] static int tail_begin_file(struct tail *t, const uint8_t *file, size_t n,
                                         struct errmsg *em)
{
    struct event_header h = {};
    int rv = tail_read_head(file, n, &h, em);
    rv = rv ? rv : event_format_read(file + EVENT_MAGIC_SIZE, h.size, &t->format, em);
    if (rv) {
        return rv;
    }
    if (t->bad_checksum) {
        return err_set(em, E_CORRUPT,
                       "checksum mismatch at position %" PRIu64
                       " of a binlog file that is not the last one",
                       t->torn_at);
    }
    t->restarted = t->restarted || (t->files && t->format.created);
    t->server_id = t->files++ ? t->server_id : h.server_id;
    t->in_use = h.flags & EVENT_FLAG_IN_USE;
    txn_init(&t->txn);
    if (t->found && t->restarted) {
        return err_set(
            em, E_CONTRADICTION,
            "the server has been started since its crash, and has committed the transactions that were not acknowledged");
    }
    /* MySQL begins a new file only when all transactions of the old one are committed. */
    if (t->found && t->format.flavour == FLAVOUR_MYSQL) {
        return err_set(
            em, E_CONTRADICTION,
            "the server has committed transactions without an ACK, and then begun a new binlog file");
    }
    return 0;
}

static bool tail_is_zeros(struct cur c)
{
    while (cur_left(&c)) {
        if (cur_u8(&c)) {
            return false;
        }
    }
    return true;
}

int tail_read_file(struct tail *t, const uint8_t *file, size_t n, uint64_t from, struct errmsg *em)
{
    struct cur c = cur_of(file, n);
    struct event_header h;
    const uint8_t *event;
    int rv = tail_begin_file(t, file, n, em);
    cur_skip(&c, from);
    while (!rv && (event = tail_next_event(&c, &h))) {
        uint64_t offset = (uint64_t)(event - file);
        if (event_crc_check(&t->format, event, h.size, nullptr)) {
            t->bad_checksum = true;
            t->torn_at = offset;
            t->tables_unknown = !tail_is_zeros(c);
            return 0;
        }
        if (txn_feed(&t->txn, &t->format, event, h.size, em) < 0) {
            rv = E_MALFORMED;
        }
        if (!rv && event_is_gtid(h.type)) {
            rv = tail_take_gtid(t, event, &h, offset, em);
        } else if (!rv && h.type == EVENT_TRANSACTION_PAYLOAD) {
            rv = tail_take_payload(t, event, h.size, em);
        } else if (!rv) {
            rv = tail_take_content(t, &t->format, event, &h, em);
        }
        t->in_use = t->in_use && h.type != EVENT_STOP;
        if (!rv && t->found && t->list) {
            t->list(t->list_arg, &t->format, event, offset);
        }
    }
    if (!rv) {
        t->torn_at = cur_left(&c) ? n - cur_left(&c) : 0;
        /* An event that is merely incomplete hides no other events, but an invalid header may. */
        t->tables_unknown = h.size < EVENT_HEADER_SIZE && cur_bytes(&c, EVENT_HEADER_SIZE) &&
                            !tail_is_zeros(c);
    }
    return rv;
}

int tail_end(struct tail *t, struct errmsg *em)
{
    if (t->torn_at && !t->found) {
        if (txn_is_open(&t->txn)) {
            return err_set(em, E_CORRUPT,
                           "a transaction that the cluster holds is damaged at position %" PRIu64,
                           t->torn_at);
        }
        t->found = true;
        t->file = t->files - 1;
        t->offset = t->torn_at;
    }
    if (t->found && !t->in_use) {
        return err_set(
            em, E_CONTRADICTION,
            "the server was shut down in order, and has committed the transactions that were not acknowledged");
    }
    if (t->sessions.err) {
        /* the list of sessions is incomplete, so a session's second transaction may have gone
         * unnoticed */
        return err_set(em, E_TOOBIG, "too many sessions wrote transactions");
    }
    return t->tables.err ? err_set(em, E_TOOBIG, "too many tables were changed") : 0;
}

int tail_find_intact_end(const uint8_t *file, size_t n, uint64_t held, uint64_t *end,
                         struct errmsg *em)
{
    struct cur c = cur_of(file, n);
    struct event_format format;
    struct event_header h = {};
    struct txn txn;
    size_t events = 0;
    int rv = tail_read_head(file, n, &h, em);
    rv = rv ? rv : event_format_read(file + EVENT_MAGIC_SIZE, h.size, &format, em);
    if (rv) {
        return rv;
    }
    /* In a file with another history, whatever is at `held` would look like damage. */
    cur_skip(&c, EVENT_MAGIC_SIZE);
    while (n - cur_left(&c) < held && tail_next_event(&c, &h)) {
        events++;
    }
    if (n - cur_left(&c) != held) {
        return err_set(em, E_CONTRADICTION,
                       "it differs from the cluster's copy before position %" PRIu64, held);
    }
    *end = held;
    txn_init(&txn);
    for (const uint8_t *event;
         (event = tail_next_event(&c, &h)) && !event_crc_check(&format, event, h.size, nullptr);
         events++) {
        int place = txn_feed(&txn, &format, event, h.size, em);
        if (place < 0) {
            return place;
        }
        *end = place == TXN_INSIDE ? *end : n - cur_left(&c);
    }
    /* Crash recovery needs the format description, the GTID state and MariaDB's checkpoint. */
    if (*end < n && events < (format.flavour == FLAVOUR_MARIADB ? 3u : 2u)) {
        return err_set(em, E_CORRUPT, "its first events are damaged");
    }
    return 0;
}

bool tail_may_have_statement(const uint8_t *file, size_t n, uint64_t from, const char *words)
{
    struct cur c = cur_of(file, n);
    struct event_format format;
    struct event_header h;
    struct event_query q;
    bool has_format = !tail_read_head(file, n, &h, nullptr) &&
                      !event_format_read(file + EVENT_MAGIC_SIZE, h.size, &format, nullptr);
    cur_skip(&c, from > EVENT_MAGIC_SIZE ? from : EVENT_MAGIC_SIZE);
    struct cur rest = c;
    for (const uint8_t *event; has_format && (event = tail_next_event(&c, &h)) &&
                               !event_crc_check(&format, event, h.size, nullptr);
         rest = c) {
        if (h.type == EVENT_QUERY && !event_query_read(&format, event, h.size, &q, nullptr) &&
            event_query_begins(&q, words)) {
            return true;
        }
    }
    return cur_left(&rest) && memmem(rest.p, cur_left(&rest), words, strlen(words));
}

void tail_print_gtids(const struct tail *t, struct buf *out)
{
    struct gtid first, last;
    if (gtid_set_flavour(t->last) == FLAVOUR_MYSQL) {
        gtid_set_print(t->last, out);
        return;
    }
    for (size_t at = 0; gtid_set_next(t->first, &at, &first, nullptr) &&
                        gtid_set_last(t->last, first.domain, first.server, &last);) {
        buf_printf(out, "%s%" PRIu32 "-%" PRIu32 "-%" PRIu64 "..%" PRIu64, out->len ? "," : "",
                   first.domain, first.server, first.gno, last.gno);
    }
}
