/* txn.c: finds the boundaries of transactions.
 *
 * Happy path: a GTID event opens a transaction, its other events follow, and one of them ends it.
 * Which one depends on the kind of transaction. The first events show the kind: BEGIN, XA START, a
 * single QUERY, or a payload; in MariaDB, the flags of the GTID event. Each event type belongs to
 * one `enum kind`, and the table `meanings` says what each kind means in each state.
 *
 * Failure modes: E_MALFORMED if an event is not valid at its position, or if the transaction does
 * not end where its GTID event said. E_UNSUPPORTED if an event of an unknown type comes outside of
 * a transaction, because it might open one. */
#include "protocol/binlog/txn.h"

#include "protocol/base/check.h"

#include <inttypes.h>

enum kind {
    KIND_UNKNOWN,
    KIND_BETWEEN,
    KIND_HEARTBEAT,
    KIND_IGNORABLE,
    KIND_GTID,
    KIND_LOAD_QUERY,
    KIND_PRELUDE, /* an event that prepares the next statement, such as INTVAR or USER_VAR */
    KIND_ROWS,    /* only possible inside a transaction */
    KIND_XID,
    KIND_XA_PREPARE,
    KIND_PAYLOAD,
    KIND_INCIDENT,
    KIND_QUERY, /* also QUERY_COMPRESSED; only the text of a QUERY is read */
    /* the next four kinds are QUERY events with the statement that the name says */
    KIND_BEGIN,
    KIND_COMMIT, /* COMMIT or ROLLBACK */
    KIND_XA_START,
    KIND_XA_FINISH /* XA COMMIT, XA ROLLBACK */
};

static const uint8_t kinds[256] = {
#define EVENT_KIND(name, number, text, kind) [number] = KIND_##kind,
    EVENT_TABLE(EVENT_KIND)
#undef EVENT_KIND
};

/* The meaning of each kind of event in an open transaction: it is part of it (ADD), it ends it
 * (END), or it is not possible there (BAD).
 *
 * An XA transaction normally ends with XA_PREPARE. If it was rolled back, but a part of it could
 * not be undone, it is written too and ends with a statement such as XA ROLLBACK. */
constexpr int BAD = 0;
constexpr int ADD = TXN_INSIDE;
constexpr int END = TXN_END;

/* clang-format off */
static const uint8_t meanings[][5] = {
    /* columns:          TXN_STARTED, TXN_GROUP, TXN_XA, TXN_STANDALONE, TXN_MARIADB */
    [KIND_UNKNOWN] =    {ADD, ADD, ADD, ADD, ADD},
    [KIND_LOAD_QUERY] = {END, ADD, ADD, END, ADD},
    [KIND_PRELUDE] =    {ADD, ADD, ADD, ADD, ADD},
    [KIND_ROWS] =       {BAD, ADD, ADD, BAD, ADD},
    [KIND_XID] =        {BAD, END, END, BAD, END},
    [KIND_XA_PREPARE] = {BAD, BAD, END, BAD, END},
    [KIND_PAYLOAD] =    {END, BAD, BAD, BAD, BAD},
    [KIND_INCIDENT] =   {END, BAD, BAD, BAD, BAD},
    [KIND_QUERY] =      {END, ADD, ADD, END, ADD},
    [KIND_BEGIN] =      {ADD, BAD, BAD, END, ADD},
    [KIND_COMMIT] =     {END, END, END, END, END},
    [KIND_XA_START] =   {ADD, BAD, BAD, END, ADD},
    [KIND_XA_FINISH] =  {END, ADD, END, END, ADD},
};
/* clang-format on */

/* An event of n bytes, of which the first `there` are available. */
struct partial_event {
    const uint8_t *event;
    size_t there, n;
};

/* Since 5.7, every transaction of MySQL begins with a GTID event. The file's format description
 * shows whether the server is that new: it gives this size, in bytes, for the fixed fields of a
 * GTID event. */
constexpr int GTID_POST_HEADER_57 = 42;

static const char *state_text(enum txn_state state)
{
    static const char *const texts[] = {
        [TXN_IDLE] = "outside of a transaction",
        [TXN_STARTED] = "at the beginning of a transaction",
        [TXN_GROUP] = "in a transaction begun by BEGIN",
        [TXN_XA] = "in an XA transaction",
        [TXN_STANDALONE] = "in a standalone transaction",
        [TXN_MARIADB] = "in a transaction",
    };
    return texts[state];
}

[[nodiscard]] static int misplaced(const struct txn *t, uint8_t type, struct errmsg *em)
{
    return err_set(em, E_MALFORMED, "%s event %s", event_type_name(type), state_text(t->state));
}

/* Finds the kind of a QUERY by its text. The texts that matter, such as BEGIN, are short. So the
 * beginning of a long text is enough to see that it is another one. */
[[nodiscard]] static int read_query_kind(const struct event_format *f,
                                         const struct partial_event *fed, enum kind *kind,
                                         struct errmsg *em)
{
    struct event_query q;
    const uint8_t *event = fed->event;
    int rc = fed->there < fed->n ? event_query_read_head(f, event, fed->there, &q, em)
                                 : event_query_read(f, event, fed->n, &q, em);
    if (rc || event[4] != EVENT_QUERY) {
        return rc;
    }
    if (event_query_is(&q, "BEGIN")) {
        *kind = KIND_BEGIN;
    } else if (event_query_is(&q, "COMMIT") || event_query_is(&q, "ROLLBACK")) {
        *kind = KIND_COMMIT;
    } else if (event_query_begins(&q, "XA START ")) {
        *kind = KIND_XA_START;
    } else if (event_query_begins(&q, "XA COMMIT ") || event_query_begins(&q, "XA ROLLBACK ")) {
        *kind = KIND_XA_FINISH;
    }
    return 0;
}

/* ---- opening, ending ---- */

[[nodiscard]] static int open_with_gtid(struct txn *t, const struct event_format *f,
                                        const uint8_t *event, size_t n, struct errmsg *em)
{
    struct event_gtid g;
    if (txn_is_open(t)) {
        return misplaced(t, event[4], em);
    }
    int rc = event_gtid_read(f, event, n, &g, em);
    if (rc) {
        return rc;
    }
    *t = (struct txn){.state = TXN_STARTED, .gtid = g.gtid, .length = g.transaction_length};
    if (g.gtid.flavour == FLAVOUR_MARIADB) {
        t->state = g.flags & GTID_STANDALONE ? TXN_STANDALONE : TXN_MARIADB;
    }
    return TXN_INSIDE;
}

/* May an event of this kind begin a transaction without a GTID event? An INCIDENT always may; other
 * kinds only before MySQL 5.7. */
static bool may_open(const struct event_format *f, enum kind kind)
{
    if (kind == KIND_INCIDENT) {
        return true;
    }
    return !txn_always_has_gtid(f) &&
           (kind == KIND_QUERY || kind == KIND_LOAD_QUERY || kind == KIND_PRELUDE);
}

/* Adds the event's size, compares it with the length in the GTID event, and closes the transaction
 * at its end. */
[[nodiscard]] static int count_event(struct txn *t, int result, size_t n, struct errmsg *em)
{
    t->size += n;
    if (t->length && (result == TXN_END ? t->size != t->length : t->size >= t->length)) {
        return err_set(em, E_MALFORMED,
                       "transaction %s after %" PRIu64 " bytes, its GTID event says %" PRIu64,
                       result == TXN_END ? "ends" : "goes on", t->size, t->length);
    }
    if (result == TXN_END) {
        t->state = TXN_IDLE;
    }
    return result;
}

[[nodiscard]] static int feed_content(struct txn *t, const struct event_format *f,
                                      const struct partial_event *fed, enum kind kind,
                                      struct errmsg *em)
{
    uint8_t type = fed->event[4];
    if (!txn_is_open(t)) {
        if (kind == KIND_UNKNOWN) {
            return err_set(em, E_UNSUPPORTED, "event of unknown type %u outside of a transaction",
                           type);
        }
        if (!may_open(f, kind)) {
            return misplaced(t, type, em);
        }
        *t = (struct txn){.state = TXN_STARTED};
    }
    if (kind == KIND_QUERY) {
        int rc = read_query_kind(f, fed, &kind, em);
        if (rc) {
            return rc;
        }
    }
    int result = meanings[kind][t->state - TXN_STARTED];
    if (result == BAD) {
        return misplaced(t, type, em);
    }
    if (t->state == TXN_STARTED && result == ADD && kind >= KIND_BEGIN) {
        t->state = kind == KIND_BEGIN ? TXN_GROUP : TXN_XA;
    }
    return result;
}

[[nodiscard]] static int feed_event(struct txn *t, const struct event_format *f,
                                    const struct partial_event *fed, struct errmsg *em)
{
    struct event_header h;
    const uint8_t *event = fed->event;
    size_t n = fed->n;
    int rc = fed->there < n ? event_peek(event, fed->there, &h, em)
                            : event_header_read(event, n, &h, em);
    if (rc) {
        return rc;
    }
    CHECK(h.size == n && fed->there >= txn_head(h.type, n));
    enum kind kind = (enum kind)kinds[h.type];
    if (kind == KIND_UNKNOWN && h.flags & EVENT_FLAG_IGNORABLE) {
        kind = KIND_IGNORABLE;
    }
    switch (kind) {
    case KIND_HEARTBEAT: return txn_is_open(t) ? TXN_INSIDE : TXN_BETWEEN;
    case KIND_IGNORABLE: return txn_is_open(t) ? count_event(t, TXN_INSIDE, n, em) : TXN_BETWEEN;
    case KIND_BETWEEN: return txn_is_open(t) ? misplaced(t, h.type, em) : TXN_BETWEEN;
    case KIND_GTID: rc = open_with_gtid(t, f, event, n, em); break;
    default: rc = feed_content(t, f, fed, kind, em); break;
    }
    return rc < 0 ? rc : count_event(t, rc, n, em);
}

/* ---- outside ---- */

void txn_init(struct txn *t)
{
    *t = (struct txn){.state = TXN_IDLE};
}

size_t txn_head(uint8_t type, size_t n)
{
    switch ((enum kind)kinds[type]) {
    case KIND_QUERY:
    case KIND_LOAD_QUERY:
    case KIND_PRELUDE:
    case KIND_ROWS:
    case KIND_PAYLOAD: return n < TXN_HEAD ? n : TXN_HEAD;
    default: return n;
    }
}

int txn_feed(struct txn *t, const struct event_format *f, const uint8_t *event, size_t n,
             struct errmsg *em)
{
    return txn_feed_head(t, f, event, n, n, em);
}

int txn_feed_head(struct txn *t, const struct event_format *f, const uint8_t *event, size_t there,
                  size_t n, struct errmsg *em)
{
    struct partial_event fed = {event, there, n};
    if (!txn_is_open(t)) {
        struct txn before = *t;
        int rc = feed_event(t, f, &fed, em);
        if (rc < 0) {
            *t = before;
        }
        return rc;
    }
    /* An event changes only these two fields of an open transaction. */
    enum txn_state state = t->state;
    uint64_t size = t->size;
    int rc = feed_event(t, f, &fed, em);
    if (rc < 0) {
        t->state = state;
        t->size = size;
    }
    return rc;
}

bool txn_always_has_gtid(const struct event_format *f)
{
    return f->flavour == FLAVOUR_MARIADB || f->post_header[EVENT_GTID] >= GTID_POST_HEADER_57;
}

const bool TXN_BETWEEN_TYPES[256] = {
#define IS_BETWEEN(name, number, text, kind) [number] = KIND_##kind == KIND_BETWEEN,
    EVENT_TABLE(IS_BETWEEN)
#undef IS_BETWEEN
};

bool txn_is_open(const struct txn *t)
{
    return t->state != TXN_IDLE;
}
