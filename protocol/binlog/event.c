/* event.c: the header, the format description, the checksum and simple event types, and the
 * events that we make ourselves. GTID events are in event_gtid.c.
 *
 * Happy path: event_header_read, event_crc_check, then the parser for the type. Failure modes: all
 * lengths are checked against the event. A missing or invalid field is E_MALFORMED, a wrong
 * checksum is E_CORRUPT, and an unknown format is E_UNSUPPORTED. */
#include "protocol/binlog/event.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"

#include <zstd.h>

#include <inttypes.h>
#include <string.h>
#include <strings.h>

/* offsets in an event */
constexpr int TYPE_OFFSET = 4;
constexpr int SERVER_ID_OFFSET = 5;
constexpr int SIZE_OFFSET = 9;
constexpr int LOG_POS_OFFSET = 13;
constexpr int FLAGS_OFFSET = 17;
/* offset of `created` in a format description event (FDE) */
constexpr int CREATED_OFFSET = EVENT_HEADER_SIZE + 2 + 50;
constexpr int BINLOG_VERSION = 4;
constexpr int VERSION_FIELD = 50; /* bytes of the server version in an FDE */
constexpr int FDE_FIXED = 57;     /* bytes of an FDE's body before the post header lengths */
constexpr int FDE_TAIL = 5;       /* bytes at the end of an FDE: checksum algorithm and checksum */
constexpr int QUERY_POST_HEADER = 13;

/* ---- types ---- */

static const char *const type_names[256] = {
#define EVENT_NAME(name, number, text, kind) [number] = text,
    EVENT_TABLE(EVENT_NAME)
#undef EVENT_NAME
};

const char *event_type_name(uint8_t type)
{
    return type_names[type] ? type_names[type] : "Unknown";
}

bool event_type_is_known(uint8_t type)
{
    return type_names[type] != nullptr;
}

/* ---- header ---- */

int event_peek(const uint8_t *p, size_t n, struct event_header *h, struct errmsg *em)
{
    if (n < EVENT_HEADER_SIZE) {
        *h = (struct event_header){};
        return err_set(em, E_MALFORMED, "event header cut after %zu bytes", n);
    }
    h->timestamp = le_u32(p);
    h->type = p[TYPE_OFFSET];
    h->server_id = le_u32(p + SERVER_ID_OFFSET);
    h->size = event_size(p);
    h->log_pos = le_u32(p + LOG_POS_OFFSET);
    h->flags = le_u16(p + FLAGS_OFFSET);
    if (h->size < EVENT_HEADER_SIZE) {
        return err_set(em, E_MALFORMED, "event of type %u with a size of %" PRIu32, h->type,
                       h->size);
    }
    return 0;
}

int event_header_read(const uint8_t *event, size_t n, struct event_header *h, struct errmsg *em)
{
    int rc = event_peek(event, n, h, em);
    if (!rc && h->size != n) {
        rc = err_set(em, E_MALFORMED, "%s event of %zu bytes, but its header says %" PRIu32,
                     event_type_name(h->type), n, h->size);
    }
    return rc;
}

/* ---- format ---- */

void event_format_init(struct event_format *f, enum flavour flavour, enum event_checksum checksum)
{
    *f = (struct event_format){.flavour = flavour, .checksum = checksum};
}

/* The flavour cannot always be seen in the version, which can be any text (--version=...). But
 * MariaDB's own event types begin at 160, while MySQL's end at 42. */
static enum flavour format_flavour(const struct event_format *f)
{
    return f->post_header_count >= EVENT_ANNOTATE_ROWS || strcasestr(f->version, "mariadb")
               ? FLAVOUR_MARIADB
               : FLAVOUR_MYSQL;
}

int event_format_read(const uint8_t *event, size_t n, struct event_format *f, struct errmsg *em)
{
    struct event_header h;
    int rc = event_header_read(event, n, &h, em);
    if (rc) {
        return rc;
    }
    if (h.type != EVENT_FORMAT_DESCRIPTION || n > EVENT_FORMAT_MAX ||
        n < EVENT_HEADER_SIZE + FDE_FIXED + FDE_TAIL) {
        return err_set(em, E_MALFORMED, "%s event of %zu bytes instead of a format description",
                       event_type_name(h.type), n);
    }
    struct event_format made = {.flavour = FLAVOUR_NONE};
    struct cur c = cur_of(event + EVENT_HEADER_SIZE, n - EVENT_HEADER_SIZE);
    uint16_t binlog_version = cur_u16(&c);
    cur_copy(&c, made.version, VERSION_FIELD);
    made.created = cur_u32(&c);
    uint8_t header_size = cur_u8(&c);
    if (binlog_version != BINLOG_VERSION || header_size != EVENT_HEADER_SIZE) {
        return err_set(em, E_UNSUPPORTED, "binlog version %u with event headers of %u bytes",
                       binlog_version, header_size);
    }
    size_t count = cur_left(&c) - FDE_TAIL;
    if (count < EVENT_FORMAT_DESCRIPTION || count > 255) {
        return err_set(em, E_MALFORMED, "format description with %zu event types", count);
    }
    made.post_header_count = (uint8_t)count;
    cur_copy(&c, made.post_header + 1, count);
    made.checksum = cur_u8(&c);
    /* The FDE's own post header length shows whether its last 5 bytes are a checksum algorithm and
     * a checksum. */
    if (made.post_header[EVENT_FORMAT_DESCRIPTION] != (uint8_t)(FDE_FIXED + count)) {
        return err_set(em, E_UNSUPPORTED,
                       "format description without a checksum (server version '%s')", made.version);
    }
    if (made.checksum > CHECKSUM_CRC32) {
        return err_set(em, E_UNSUPPORTED, "unknown checksum algorithm %u", made.checksum);
    }
    made.flavour = format_flavour(&made);
    *f = made;
    return 0;
}

/* ---- checksum ---- */

size_t event_crc_size(const struct event_format *f, uint8_t type)
{
    return f->checksum == CHECKSUM_CRC32 || type == EVENT_FORMAT_DESCRIPTION ? EVENT_CRC_SIZE : 0;
}

/* The CRC of all bytes but the last 4. The in-use bit of an FDE counts as 0. */
static uint32_t event_crc(const uint8_t *event, size_t n)
{
    uint8_t head[EVENT_HEADER_SIZE];
    if (event[4] != EVENT_FORMAT_DESCRIPTION) {
        return crc32_of(0, event, n - EVENT_CRC_SIZE);
    }
    memcpy(head, event, sizeof head);
    head[FLAGS_OFFSET] &= (uint8_t)~EVENT_FLAG_IN_USE;
    uint32_t crc = crc32_of(0, head, sizeof head);
    return crc32_of(crc, event + EVENT_HEADER_SIZE, n - EVENT_HEADER_SIZE - EVENT_CRC_SIZE);
}

int event_crc_check(const struct event_format *f, const uint8_t *event, size_t n, struct errmsg *em)
{
    struct cur body;
    int rc = event_body(f, event, n, &body, em);
    if (rc || !event_crc_size(f, event[TYPE_OFFSET])) {
        return rc;
    }
    uint32_t stored = le_u32(event + n - EVENT_CRC_SIZE);
    uint32_t computed = event_crc(event, n);
    if (stored != computed) {
        return err_set(em, E_CORRUPT,
                       "%s event of %zu bytes ending at %" PRIu32
                       ": checksum mismatch: stored %08" PRIx32 ", computed %08" PRIx32,
                       event_type_name(event[TYPE_OFFSET]), n, le_u32(event + LOG_POS_OFFSET),
                       stored, computed);
    }
    return 0;
}

void event_crc_set(uint8_t *event, size_t n)
{
    CHECK(n >= EVENT_HEADER_SIZE + EVENT_CRC_SIZE);
    le_put(event + n - EVENT_CRC_SIZE, event_crc(event, n), EVENT_CRC_SIZE);
}

int event_body(const struct event_format *f, const uint8_t *event, size_t n, struct cur *body,
               struct errmsg *em)
{
    if (n < EVENT_HEADER_SIZE || event_size(event) != n) {
        struct event_header h;
        return event_header_read(event, n, &h, em); /* it says what is wrong */
    }
    size_t crc = event_crc_size(f, event[TYPE_OFFSET]);
    if (n - EVENT_HEADER_SIZE < crc) {
        return err_set(em, E_MALFORMED, "%s event too short for its checksum",
                       event_type_name(event[TYPE_OFFSET]));
    }
    *body = cur_of(event + EVENT_HEADER_SIZE, n - EVENT_HEADER_SIZE - crc);
    return 0;
}

/* ---- parsers ---- */

int event_malformed(const uint8_t *event, size_t n, struct errmsg *em)
{
    return err_set(em, E_MALFORMED, "malformed %s event of %zu bytes", event_type_name(event[4]),
                   n);
}

int event_rotate_read(const struct event_format *f, const uint8_t *event, size_t n,
                      struct event_rotate *r, struct errmsg *em)
{
    struct cur c = cur_of(nullptr, 0);
    int rc = event_body(f, event, n, &c, em);
    if (!rc && event[TYPE_OFFSET] != EVENT_ROTATE) {
        rc = err_set(em, E_MALFORMED, "%s event instead of Rotate",
                     event_type_name(event[TYPE_OFFSET]));
    }
    c.bad = rc; /* after an error all fields are read as zeros */
    r->pos = cur_u64(&c);
    cur_text(&c, cur_left(&c), r->name, sizeof r->name);
    if (!rc && (!cur_done(&c) || !r->name[0])) {
        rc = event_malformed(event, n, em);
    }
    return rc;
}

/* `c` is a cursor over the event's body, or over only the first part of the body. */
[[nodiscard]] static int read_query_body(const struct event_format *f, const uint8_t *event,
                                         size_t n, struct cur c, struct event_query *q,
                                         struct errmsg *em)
{
    uint8_t type = event[4];
    if (type != EVENT_QUERY && type != EVENT_QUERY_COMPRESSED && type != EVENT_EXECUTE_LOAD_QUERY) {
        return err_set(em, E_MALFORMED, "%s event instead of a query", event_type_name(type));
    }
    size_t post_header = f->post_header[type];
    if (!post_header) {
        post_header = type == EVENT_EXECUTE_LOAD_QUERY ? 2 * QUERY_POST_HEADER : QUERY_POST_HEADER;
    }
    if (post_header < QUERY_POST_HEADER) {
        return event_malformed(event, n, em);
    }
    q->thread = cur_u32(&c);
    cur_skip(&c, 4); /* execution time */
    q->db_len = cur_u8(&c);
    q->error = cur_u16(&c);
    uint16_t variables = cur_u16(&c);
    cur_skip(&c, post_header - QUERY_POST_HEADER);
    q->status.data = cur_bytes(&c, variables);
    q->status.len = q->status.data ? variables : 0;
    q->db = (const char *)cur_bytes(&c, q->db_len);
    if (cur_u8(&c) != 0) {
        cur_fail(&c);
    }
    q->text = (const char *)cur_rest(&c, &q->text_len);
    return cur_done(&c) ? 0 : event_malformed(event, n, em);
}

int event_query_read(const struct event_format *f, const uint8_t *event, size_t n,
                     struct event_query *q, struct errmsg *em)
{
    struct cur c;
    int rc = event_body(f, event, n, &c, em);
    return rc ? rc : read_query_body(f, event, n, c, q, em);
}

int event_query_read_head(const struct event_format *f, const uint8_t *event, size_t there,
                          struct event_query *q, struct errmsg *em)
{
    struct event_header h;
    int rc = event_peek(event, there, &h, em);
    return rc ? rc
              : read_query_body(f, event, h.size,
                                cur_of(event + EVENT_HEADER_SIZE, there - EVENT_HEADER_SIZE), q,
                                em);
}

bool event_query_is(const struct event_query *q, const char *word)
{
    return strlen(word) == q->text_len && !strncasecmp(q->text, word, q->text_len);
}

bool event_query_begins(const struct event_query *q, const char *words)
{
    size_t n = strlen(words);
    return n <= q->text_len && !strncasecmp(q->text, words, n);
}

/* ---- compressed transactions ---- */

/* MySQL: binlog_transaction_compression. The event has a list of fields, each with a type, a length
 * and a value. A type of 0 ends the list, and the compressed events follow. Failure modes:
 * E_MALFORMED if a field does not fit, or if the uncompressed events do not have the size that the
 * event gives. */

int event_payload_read(const struct event_format *f, const uint8_t *event, size_t n,
                       struct event_payload *p, struct errmsg *em)
{
    struct cur body;
    int rv = event_body(f, event, n, &body, em);
    if (rv) {
        return rv;
    }
    *p = (struct event_payload){.compression = PAYLOAD_PLAIN};
    uint64_t packed_size = UINT64_MAX;
    for (uint64_t field = cur_lenenc(&body); cur_ok(&body) && field != PAYLOAD_FIELD_END;
         field = cur_lenenc(&body)) {
        struct cur value = cur_sub(&body, cur_lenenc(&body));
        uint64_t v = cur_lenenc(&value);
        p->compression = field == PAYLOAD_FIELD_COMPRESSION ? v : p->compression;
        p->size = field == PAYLOAD_FIELD_SIZE ? v : p->size;
        packed_size = field == PAYLOAD_FIELD_PACKED_SIZE ? v : packed_size;
    }
    p->data = cur_rest(&body, &p->n);
    p->n = p->n < packed_size ? p->n : packed_size; /* a filter may have added zeros */
    return cur_ok(&body)
               ? 0
               : err_set(em, E_MALFORMED,
                         "the fields of a compressed transaction do not fit in its event");
}

int event_payload_unpack(const struct event_payload *p, struct buf *out, struct errmsg *em)
{
    if (p->compression == PAYLOAD_PLAIN) {
        buf_bytes(out, p->data, p->n);
        return out->err;
    }
    if (p->compression != PAYLOAD_ZSTD) {
        return err_set(em, E_UNSUPPORTED, "unknown compression %llu of a transaction",
                       (unsigned long long)p->compression);
    }
    uint8_t *to = buf_reserve(out, p->size);
    if (!to) {
        return err_set(em, E_TOOBIG, "a compressed transaction is too large: %llu bytes",
                       (unsigned long long)p->size);
    }
    size_t got = ZSTD_decompress(to, p->size, p->data, p->n);
    if (ZSTD_isError(got) || got != p->size) {
        return err_set(em, E_MALFORMED, "cannot decompress a compressed transaction");
    }
    out->len += got;
    return 0;
}

/* ---- builders ---- */

/* The few events that a source makes for its stream only. They are never in a binlog file.
 *
 * Happy path: the header is written with a size of 0, then the body, then the size and the checksum
 * are filled in. Failure modes: the buffer has its sticky error, and nothing is filled in. */

/* Writes the header. Returns the offset in `out` where the event begins. */
static size_t build_begin(struct buf *out, uint8_t type, uint32_t server_id, uint64_t log_pos,
                          uint16_t flags)
{
    size_t start = out->len;
    buf_u32(out, 0); /* timestamp */
    buf_u8(out, type);
    buf_u32(out, server_id);
    buf_u32(out, 0);
    buf_u32(out, (uint32_t)log_pos);
    buf_u16(out, flags);
    return start;
}

static void build_finish(struct buf *out, size_t start, enum event_checksum checksum)
{
    if (checksum == CHECKSUM_CRC32) {
        buf_zero(out, EVENT_CRC_SIZE);
    }
    if (out->err) {
        return;
    }
    size_t n = out->len - start;
    if (n > UINT32_MAX) {
        out->err = E_TOOBIG;
        return;
    }
    buf_put_u32(out, start + SIZE_OFFSET, (uint32_t)n);
    if (checksum == CHECKSUM_CRC32) {
        event_crc_set(out->data + start, n);
    }
}

void event_build_rotate(struct buf *out, uint32_t server_id, enum event_checksum checksum,
                        const char *name, uint64_t pos)
{
    size_t start = build_begin(out, EVENT_ROTATE, server_id, 0, EVENT_FLAG_ARTIFICIAL);
    buf_u64(out, pos);
    buf_str(out, name);
    build_finish(out, start, checksum);
}

static size_t lenenc_size(uint64_t v)
{
    return v < 251 ? 1 : v <= 0xffff ? 3 : v <= 0xffffff ? 4 : 9;
}

void event_build_heartbeat(struct buf *out, uint32_t server_id, enum event_checksum checksum,
                           bool v2, const char *name, uint64_t pos)
{
    size_t start = build_begin(out, v2 ? EVENT_HEARTBEAT_V2 : EVENT_HEARTBEAT, server_id, pos, 0);
    if (v2) {
        buf_u8(out, 1);
        buf_lenenc_str(out, name);
        buf_u8(out, 2);
        buf_lenenc(out, lenenc_size(pos));
        buf_lenenc(out, pos);
        buf_u8(out, 0);
    } else {
        buf_str(out, name);
    }
    build_finish(out, start, checksum);
}

void event_build_gtid_list(struct buf *out, uint32_t server_id, enum event_checksum checksum,
                           const struct gtid_set *state, uint8_t flags, uint64_t pos)
{
    CHECK(gtid_set_flavour(state) == FLAVOUR_MARIADB && flags < 16);
    size_t start = build_begin(out, EVENT_GTID_LIST, server_id, pos, EVENT_FLAG_ARTIFICIAL);
    size_t count_at = out->len;
    gtid_set_encode(state, out);
    buf_put_u32(out, count_at, (uint32_t)gtid_set_intervals(state) | (uint32_t)flags << 28);
    build_finish(out, start, checksum);
}

int event_build_format(struct buf *out, const uint8_t *fde, size_t n, unsigned how,
                       struct errmsg *em)
{
    struct event_format f;
    int rc = event_format_read(fde, n, &f, em);
    if (rc) {
        return rc;
    }
    size_t start = out->len;
    buf_bytes(out, fde, n);
    if (out->err) {
        return err_set(em, out->err, "cannot copy a format description: %s", err_text(out->err));
    }
    buf_put_u8(out, start + FLAGS_OFFSET, (uint8_t)(fde[FLAGS_OFFSET] & ~EVENT_FLAG_IN_USE));
    if (how & EVENT_FDE_CREATED_0) {
        buf_put_u32(out, start + CREATED_OFFSET, 0);
    }
    if (how & EVENT_FDE_LOG_POS_0) {
        buf_put_u32(out, start + LOG_POS_OFFSET, 0);
    }
    event_crc_set(out->data + start, n);
    return 0;
}

void event_build_crashed_file(struct buf *out, const uint8_t *fde, const struct event_format *f,
                              uint32_t server_id)
{
    constexpr int EMPTY_SET_SIZE = 8;
    size_t file = out->len;
    buf_bytes(out, EVENT_MAGIC, EVENT_MAGIC_SIZE);
    (void)event_build_format(out, fde, event_size(fde), EVENT_FDE_CREATED_0, nullptr);
    size_t end = out->len - file + EVENT_HEADER_SIZE + EMPTY_SET_SIZE +
                 event_crc_size(f, EVENT_PREVIOUS_GTIDS);
    size_t start = build_begin(out, EVENT_PREVIOUS_GTIDS, server_id, end, EVENT_FLAG_IGNORABLE);
    buf_zero(out, EMPTY_SET_SIZE);
    build_finish(out, start, f->checksum);
    if (!out->err) { /* the checksum does not cover this flag */
        out->data[file + EVENT_MAGIC_SIZE + FLAGS_OFFSET] |= EVENT_FLAG_IN_USE;
    }
}
