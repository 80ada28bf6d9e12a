/* event_info.c: describes an event as the servers do in SHOW BINLOG EVENTS.
 *
 * Happy path: each type with a description has a function or a case here. For the other types the
 * text is empty, as on the servers. Failure modes: if the body of an event cannot be read, its
 * description says what is wrong. */
#include "protocol/binlog/event.h"

#include <inttypes.h>
#include <string.h>

/* flag in the header: the statement needs no USE before it */
constexpr int QUERY_SUPPRESS_USE = 0x8;
constexpr int ROWS_STMT_END = 1; /* the two ROWS_... flags are in the body of a rows event */
constexpr int ROWS_SQL_FOREIGN_KEY = 0x10;
constexpr int XA_PART_MAX = 64;   /* max bytes of each of the two parts of an XA name */
constexpr int TEXT_MAX = 1 << 20; /* texts are cut after this many bytes */

static void info_put_text(struct buf *out, struct cur text)
{
    size_t n = cur_left(&text);
    buf_bytes(out, text.p, n < TEXT_MAX ? n : TEXT_MAX);
}

static uint64_t table_id(const struct event_format *f, uint8_t type, struct cur *body)
{
    return cur_le(body, f->post_header[type] == 6 ? 4 : 6);
}

static void info_put_table_map(const struct event_format *f, struct cur *body, struct buf *out)
{
    uint64_t id = table_id(f, EVENT_TABLE_MAP, body);
    cur_skip(body, 2);
    struct cur db = cur_sub(body, cur_u8(body));
    cur_skip(body, 1);
    struct cur table = cur_sub(body, cur_u8(body));
    buf_printf(out, "table_id: %" PRIu64 " (", id);
    info_put_text(out, db);
    buf_str(out, ".");
    info_put_text(out, table);
    buf_str(out, ")");
}

static void info_put_rows(const struct event_format *f, uint8_t type, struct cur *body,
                          struct buf *out)
{
    uint64_t id = table_id(f, type, body);
    uint16_t flags = cur_u16(body);
    buf_printf(out, "table_id: %" PRIu64 "%s%s%s", id,
               flags & (ROWS_STMT_END | ROWS_SQL_FOREIGN_KEY) ? " flags:" : "",
               flags & ROWS_STMT_END ? " STMT_END_F" : "",
               flags & ROWS_SQL_FOREIGN_KEY ? " USE_SQL_FOREIGN_KEY_F" : "");
}

/* Bytes after the code of each status variable in MySQL's QUERY event. 0: the variable has its own
 * length, see skip_status. */
static const uint8_t status_sizes[] = {4, 8, 0, 4, 6, 0, 0, 2, 2, 8, 4,
                                       0, 0, 3, 8, 8, 1, 8, 2, 1, 1};

constexpr int STATUS_CATALOG = 2;
constexpr int STATUS_INVOKER = 11;
constexpr int STATUS_DB_NAMES = 12;
constexpr int STATUS_DDL_XID = 17;
/* as the number of database names, this means: too many, so the event lists none */
constexpr int DB_NAMES_OVER = 254;

/* Skips one status variable of a QUERY event. Returns false if the variable is unknown: its length
 * is unknown too, so the later ones cannot be found. */
[[nodiscard]] static bool skip_status(struct cur *c, uint8_t code)
{
    size_t n;
    if (code >= sizeof status_sizes) {
        return false;
    }
    if (status_sizes[code]) {
        cur_skip(c, status_sizes[code]);
        return true;
    }
    if (code == STATUS_DB_NAMES) {
        uint8_t count = cur_u8(c);
        for (; count != DB_NAMES_OVER && count > 0 && cur_ok(c); count--) {
            (void)cur_str_nul(c, &n);
        }
        return true;
    }
    cur_skip(c, cur_u8(c));
    if (code == STATUS_INVOKER) {
        cur_skip(c, cur_u8(c));
    }
    cur_skip(c, code == STATUS_CATALOG);
    return true;
}

struct event_session event_query_session(const struct event_query *q)
{
    /* codes of status variables, in the order of the event */
    constexpr int SQL_MODE = 1;
    constexpr int CHARSETS = 4;
    struct event_session session = {};
    struct cur status = cur_of(q->status.data, q->status.len);
    while (cur_left(&status) > 0) {
        uint8_t code = cur_u8(&status);
        if (code == SQL_MODE) {
            session.sql_mode = cur_u64(&status);
        } else if (code == CHARSETS) {
            session.collation = cur_u16(&status);
            break;
        } else if (!skip_status(&status, code)) {
            break;
        }
    }
    return session;
}

struct span event_query_databases(const struct event_query *q)
{
    struct cur status = cur_of(q->status.data, q->status.len);
    while (cur_left(&status) > 0) {
        uint8_t code = cur_u8(&status);
        const uint8_t *value = status.p;
        if (!skip_status(&status, code) || !cur_ok(&status)) {
            break;
        }
        if (code == STATUS_DB_NAMES) { /* their number comes first */
            return (struct span){value + 1, (size_t)(status.p - value) - 1};
        }
    }
    return (struct span){nullptr, 0};
}

uint64_t event_ddl_xid(const struct event_format *f, const uint8_t *event, size_t n)
{
    struct cur body;
    if (f->flavour != FLAVOUR_MYSQL || event[4] != EVENT_QUERY ||
        event_body(f, event, n, &body, nullptr)) {
        return 0;
    }
    cur_skip(&body, 4 + 4 + 1 + 2);
    struct cur status = cur_sub(&body, cur_u16(&body));
    while (cur_left(&status) > 0) {
        uint8_t code = cur_u8(&status);
        if (code == STATUS_DDL_XID) {
            return cur_u64(&status);
        }
        if (!skip_status(&status, code)) {
            return 0;
        }
    }
    return 0;
}

[[nodiscard]] static int info_put_query(const struct event_format *f, const uint8_t *event,
                                        size_t n, uint16_t flags, struct buf *out,
                                        struct errmsg *em)
{
    struct event_query q;
    int rv = event_query_read(f, event, n, &q, em);
    if (rv) {
        return rv;
    }
    if (!(flags & QUERY_SUPPRESS_USE) && q.db_len > 0) {
        buf_str(out, "use `");
        info_put_text(out, cur_of(q.db, q.db_len));
        buf_str(out, "`; ");
    }
    if (event[4] == EVENT_QUERY_COMPRESSED) {
        buf_printf(out, "(compressed statement, %zu bytes)", q.text_len);
    } else {
        info_put_text(out, cur_of(q.text, q.text_len));
    }
    uint64_t xid = event_ddl_xid(f, event, n);
    if (xid) {
        buf_printf(out, " /* xid=%" PRIu64 " */", xid);
    }
    return 0;
}

[[nodiscard]] static int put_gtid(const struct event_format *f, const uint8_t *event, size_t n,
                                  struct buf *out, struct errmsg *em)
{
    struct event_gtid g;
    char text[GTID_TEXT_SIZE];
    int rv = event_gtid_read(f, event, n, &g, em);
    if (rv) {
        return rv;
    }
    gtid_text(&g.gtid, text, sizeof text);
    if (g.gtid.flavour != FLAVOUR_MARIADB) {
        buf_printf(out, "SET @@SESSION.GTID_NEXT= '%s'", text);
        return 0;
    }
    buf_printf(out, "%sGTID %s", g.flags & GTID_STANDALONE ? "" : "BEGIN ", text);
    if (g.flags & GTID_GROUP_COMMIT_ID) {
        buf_printf(out, " cid=%" PRIu64, g.commit_id);
    }
    return 0;
}

/* Prints a GTID list as the servers do: MySQL with a line for each UUID, MariaDB in brackets ([] if
 * empty). */
[[nodiscard]] static int info_put_gtid_list(const struct event_format *f, const uint8_t *event,
                                            size_t n, struct buf *out, struct errmsg *em)
{
    bool mariadb = event[4] == EVENT_GTID_LIST;
    LOCAL_GTIDS(set) = gtid_set_new(mariadb ? FLAVOUR_MARIADB : FLAVOUR_MYSQL);
    int rv = event_gtid_list_read(f, event, n, set, nullptr, em);
    LOCAL_BUF(text, TEXT_MAX);
    if (!rv) {
        gtid_set_print(set, &text);
        buf_str(out, mariadb ? "[" : "");
        for (size_t i = 0; i < text.len; i++) {
            buf_u8(out, text.data[i]);
            buf_str(out, text.data[i] == ',' ? (mariadb ? " " : "\n") : "");
        }
        buf_str(out, mariadb ? "]" : "");
    }
    return rv;
}

[[nodiscard]] static int info_put_rotate(const struct event_format *f, const uint8_t *event,
                                         size_t n, struct buf *out, struct errmsg *em)
{
    struct event_rotate r;
    int rv = event_rotate_read(f, event, n, &r, em);
    if (!rv) {
        buf_printf(out, "%s;pos=%" PRIu64, r.name, r.pos);
    }
    return rv;
}

static void put_hex(struct buf *out, struct cur bytes)
{
    buf_str(out, "X'");
    while (cur_left(&bytes) > 0) {
        buf_printf(out, "%02x", cur_u8(&bytes));
    }
    buf_str(out, "'");
}

static void put_xa(struct cur *body, struct buf *out)
{
    bool one_phase = cur_u8(body) != 0;
    unsigned long format_id = cur_u32(body);
    uint32_t n_gtrid = cur_u32(body), n_bqual = cur_u32(body);
    if (n_gtrid > XA_PART_MAX || n_bqual > XA_PART_MAX) {
        cur_fail(body);
    }
    buf_str(out, one_phase ? "XA COMMIT " : "XA PREPARE ");
    put_hex(out, cur_sub(body, n_gtrid));
    buf_str(out, ",");
    put_hex(out, cur_sub(body, n_bqual));
    buf_printf(out, ",%lu%s", format_id, one_phase ? " ONE PHASE" : "");
}

/* The bytes after the text are ignored, because MySQL 9.7 has 4 extra bytes there. */
static void put_incident(struct cur *body, struct buf *out)
{
    unsigned number = cur_u16(body);
    struct cur text = cur_sub(body, cur_u8(body));
    buf_printf(out, "#%u (%s)%s", number, number == 1 ? "LOST_EVENTS" : "NOTHING",
               cur_left(&text) ? ": " : "");
    info_put_text(out, text);
}

[[nodiscard]] static int put_payload(const struct event_format *f, const uint8_t *event, size_t n,
                                     struct buf *out, struct errmsg *em)
{
    struct event_payload p;
    int rv = event_payload_read(f, event, n, &p, em);
    if (!rv) {
        buf_printf(out, "compression='%s', decompressed_size=%" PRIu64 " bytes",
                   p.compression == 0 ? "ZSTD" : "NONE", p.size);
    }
    return rv;
}

/* Prints a text or a decimal as hexadecimal bytes, without the name of its character set. */
static void put_user_var(struct cur *body, struct buf *out)
{
    constexpr int TYPE_REAL = 1;
    constexpr int TYPE_INT = 2;
    struct cur name = cur_sub(body, cur_u32(body));
    bool null = cur_u8(body);
    uint8_t type = null ? 0 : cur_u8(body);
    cur_skip(body, null ? 0 : 4);
    struct cur value = cur_sub(body, null ? 0 : cur_u32(body));
    bool is_unsigned = cur_peek_u8(body) & 1;
    buf_str(out, "@`");
    info_put_text(out, name);
    buf_str(out, "`=");
    if (null) {
        buf_str(out, "NULL");
    } else if (type == TYPE_INT) {
        uint64_t v = cur_u64(&value);
        buf_printf(out, is_unsigned ? "%" PRIu64 : "%" PRId64, v);
    } else if (type == TYPE_REAL) {
        uint64_t v = cur_u64(&value);
        double real;
        memcpy(&real, &v, sizeof real);
        buf_printf(out, "%.14g", real);
    } else {
        buf_str(out, "0x");
        for (size_t i = 0; cur_left(&value) > 0 && i < TEXT_MAX / 2; i++) {
            buf_printf(out, "%02X", cur_u8(&value));
        }
    }
}

/* Appends the Info text for event types with a simple body. Returns false if the body is
 * malformed. */
static bool info_put_body(const struct event_format *f, uint8_t type, struct cur *body,
                          struct buf *out)
{
    switch (type) {
    case EVENT_TABLE_MAP: info_put_table_map(f, body, out); break;
    case EVENT_WRITE_ROWS_V1:
    case EVENT_UPDATE_ROWS_V1:
    case EVENT_DELETE_ROWS_V1:
    case EVENT_WRITE_ROWS:
    case EVENT_UPDATE_ROWS:
    case EVENT_DELETE_ROWS:
    case EVENT_PARTIAL_UPDATE_ROWS:
    case EVENT_WRITE_ROWS_COMPRESSED:
    case EVENT_UPDATE_ROWS_COMPRESSED:
    case EVENT_DELETE_ROWS_COMPRESSED: info_put_rows(f, type, body, out); break;
    case EVENT_INTVAR:
        buf_str(out, cur_u8(body) == 1 ? "LAST_INSERT_ID=" : "INSERT_ID=");
        buf_printf(out, "%" PRIu64, cur_u64(body));
        break;
    case EVENT_RAND: {
        uint64_t seed1 = cur_u64(body), seed2 = cur_u64(body);
        buf_printf(out, "rand_seed1=%" PRIu64 ",rand_seed2=%" PRIu64, seed1, seed2);
        break;
    }
    case EVENT_USER_VAR: put_user_var(body, out); break;
    case EVENT_XID:
        buf_printf(out, "COMMIT /* xid=%" PRIu64 " */", cur_u64(body));
        return cur_done(body);
    case EVENT_XA_PREPARE: put_xa(body, out); return cur_done(body);
    case EVENT_INCIDENT: put_incident(body, out); break;
    case EVENT_BINLOG_CHECKPOINT: info_put_text(out, cur_sub(body, cur_u32(body))); break;
    case EVENT_ROWS_QUERY: /* skip the length, which is one byte and too small for long texts */
        cur_skip(body, 1);
        buf_str(out, "# ");
        info_put_text(out, *body);
        break;
    case EVENT_ANNOTATE_ROWS: info_put_text(out, *body); break;
    case EVENT_BEGIN_LOAD_QUERY:
    case EVENT_APPEND_BLOCK: {
        uint32_t id = cur_u32(body);
        buf_printf(out, ";file_id=%lu;block_len=%zu", (unsigned long)id, cur_left(body));
        break;
    }
    case EVENT_DELETE_FILE: buf_printf(out, ";file_id=%lu", (unsigned long)cur_u32(body)); break;
    default: break;
    }
    return cur_ok(body);
}

void event_info(const struct event_format *f, const uint8_t *event, size_t n, struct buf *out)
{
    struct event_header h;
    struct event_format own;
    struct errmsg em = {""};
    struct cur body;
    size_t start = out->len;
    int rv = event_header_read(event, n, &h, &em);
    rv = rv ? rv : event_body(f, event, n, &body, &em);
    switch (rv ? EVENT_STOP : h.type) {
    case EVENT_FORMAT_DESCRIPTION:
        rv = event_format_read(event, n, &own, &em);
        if (!rv) {
            buf_printf(out, "Server ver: %s, Binlog ver: 4", own.version);
        }
        break;
    case EVENT_QUERY:
    case EVENT_EXECUTE_LOAD_QUERY:
    case EVENT_QUERY_COMPRESSED: rv = info_put_query(f, event, n, h.flags, out, &em); break;
    case EVENT_GTID:
    case EVENT_ANONYMOUS_GTID:
    case EVENT_GTID_TAGGED:
    case EVENT_MARIADB_GTID: rv = put_gtid(f, event, n, out, &em); break;
    case EVENT_PREVIOUS_GTIDS:
    case EVENT_GTID_LIST: rv = info_put_gtid_list(f, event, n, out, &em); break;
    case EVENT_ROTATE: rv = info_put_rotate(f, event, n, out, &em); break;
    case EVENT_TRANSACTION_PAYLOAD: rv = put_payload(f, event, n, out, &em); break;
    default:
        if (!rv && !info_put_body(f, h.type, &body, out)) {
            rv = event_malformed(event, n, &em);
        }
        break;
    }
    if (rv && start <= out->len) {
        out->len = start;
        buf_printf(out, "(%s)", em.text);
    }
}
