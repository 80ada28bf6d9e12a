/* command.c: reads and builds the commands of a client, and the packets of a running dump: events
 * with or without the semi-sync bytes, the end of the dump, and ACKs.
 *
 * Happy path: one cursor reads the fields in order, and the packet ends where the last field ends.
 * Failure modes: any other packet is E_MALFORMED, with the name of the command. If a text in a
 * replica's registration is too long, the result is E_TOOBIG with MySQL's own message. */
#include "protocol/wire/command.h"

#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"
#include "protocol/wire/result.h"
#include "protocol/wire/statement.h"
#include "protocol/wire/wire.h"

#include <string.h>

int command_malformed(struct errmsg *em, const char *what)
{
    return err_set(em, E_MALFORMED, "malformed %s packet", what);
}

int command_put(struct wire *w, enum command command)
{
    uint8_t byte = command;
    wire_seq_reset(w);
    return wire_put(w, &byte, 1);
}

/* ---- COM_QUERY ---- */

/* Skips the query attributes, which Holdfast does not use. They look like the parameters of a
 * prepared statement: a NULL bitmap, 01, the types and names, and the values. */
static void skip_attributes(struct cur *c, uint64_t count)
{
    constexpr int SMALLEST = 3; /* min bytes of one attribute's type and name */
    struct cur typed = *c;
    cur_skip(&typed, (count + 7) / 8);
    if (count > cur_left(c) / SMALLEST || cur_u8(&typed) != 1) {
        cur_fail(c);
    } else {
        statement_read_values(c, CAP_QUERY_ATTRIBUTES, nullptr, 0, count);
    }
}

int command_query(const struct packet *p, uint32_t caps, const char **text, size_t *n,
                  struct errmsg *em)
{
    struct cur c = packet_body(p);
    if (caps & CAP_QUERY_ATTRIBUTES) {
        uint64_t count = cur_lenenc(&c);
        uint64_t sets = cur_lenenc(&c);
        if (sets != 1) {
            cur_fail(&c);
        }
        if (count) {
            skip_attributes(&c, count);
        }
    }
    *text = (const char *)cur_rest(&c, n);
    return cur_ok(&c) ? 0 : command_malformed(em, "COM_QUERY");
}

int command_put_query(struct wire *w, uint32_t caps, const char *text, size_t n)
{
    /* the bytes 0, 1 say: no query attributes, one parameter set */
    static const uint8_t head[] = {COM_QUERY, 0, 1};
    wire_seq_reset(w);
    return wire_put2(w, head, caps & CAP_QUERY_ATTRIBUTES ? 3 : 1, text, n);
}

/* ---- small ones ---- */

int command_init_db(const struct packet *p, char *db, size_t size, struct errmsg *em)
{
    struct cur c = packet_body(p);
    cur_text(&c, cur_left(&c), db, size);
    return cur_done(&c) ? 0 : command_malformed(em, "COM_INIT_DB");
}

int command_set_option(const struct packet *p, bool *off, struct errmsg *em)
{
    struct cur c = packet_body(p);
    unsigned option = cur_u16(&c);
    *off = option == 1;
    return cur_done(&c) && option <= 1 ? 0 : command_malformed(em, "COM_SET_OPTION");
}

int command_kill(const struct packet *p, uint32_t *thread_id, struct errmsg *em)
{
    struct cur c = packet_body(p);
    *thread_id = cur_u32(&c);
    return cur_done(&c) ? 0 : command_malformed(em, "COM_PROCESS_KILL");
}

/* ---- COM_REGISTER_SLAVE ---- */

[[nodiscard]] static int read_short_text(struct cur *c, char *to, size_t size, const char *name,
                                         struct errmsg *em)
{
    /* A server sends a length above 250 in three bytes. */
    size_t n = cur_u8(c);
    n = n == 0xfc ? cur_u16(c) : n;
    if (cur_left(c) >= n && n >= size) {
        return err_set(em, E_TOOBIG, "Failed to register replica: too long '%s'", name);
    }
    cur_text(c, n, to, size);
    return 0;
}

int command_register_slave(const struct packet *p, struct register_slave *r, struct errmsg *em)
{
    struct cur c = packet_body(p);
    memset(r, 0, sizeof(*r));
    r->server_id = cur_u32(&c);
    int rc = read_short_text(&c, r->host, sizeof(r->host), "report-host", em);
    rc = rc ? rc : read_short_text(&c, r->user, sizeof(r->user), "report-user", em);
    rc = rc ? rc : read_short_text(&c, r->password, sizeof(r->password), "report-password", em);
    if (rc) {
        return rc;
    }
    r->port = cur_u16(&c);
    r->rank = cur_u32(&c);
    r->master_id = cur_u32(&c);
    return cur_done(&c) ? 0 : command_malformed(em, "COM_REGISTER_SLAVE");
}

static void put_short_text(struct buf *b, const char *text)
{
    size_t n = strnlen(text, 255);
    buf_lenenc(b, n);
    buf_bytes(b, text, n);
}

int command_put_register_slave(struct wire *w, const struct register_slave *r)
{
    wire_seq_reset(w);
    struct buf *b = wire_begin(w);
    buf_u8(b, COM_REGISTER_SLAVE);
    buf_u32(b, r->server_id);
    put_short_text(b, r->host);
    put_short_text(b, r->user);
    put_short_text(b, r->password);
    buf_u16(b, r->port);
    buf_u32(b, r->rank);
    buf_u32(b, r->master_id);
    return wire_end(w);
}

/* ---- COM_BINLOG_DUMP, COM_BINLOG_DUMP_GTID ---- */

/* Reads a file name of n bytes. Some clients add a NUL to it. A 5.6 replica that reconnects
 * even sends one NUL for each character of the file name that it had before. */
static void read_file_name(struct cur *c, uint64_t n, char to[DUMP_FILE_MAX + 1])
{
    struct cur name = cur_sub(c, n);
    size_t left = cur_left(&name);
    while (left && name.p[left - 1] == 0) {
        left--;
    }
    cur_text(&name, left, to, DUMP_FILE_MAX + 1);
    if (!cur_ok(&name)) {
        cur_fail(c);
    }
}

static void read_dump_by_gtid(struct cur *c, struct binlog_dump *d)
{
    d->by_gtid = true;
    d->flags = cur_u16(c);
    d->server_id = cur_u32(c);
    read_file_name(c, cur_u32(c), d->file);
    d->pos = cur_u64(c);
    uint32_t n = cur_u32(c);
    d->gtids = cur_bytes(c, n);
    d->ngtids = d->gtids ? n : 0;
}

int command_binlog_dump(const struct packet *p, struct binlog_dump *d, struct errmsg *em)
{
    struct cur c = packet_body(p);
    memset(d, 0, sizeof(*d));
    if (packet_kind(p) == COM_BINLOG_DUMP_GTID) {
        read_dump_by_gtid(&c, d);
    } else {
        d->pos = cur_u32(&c);
        d->flags = cur_u16(&c);
        d->server_id = cur_u32(&c);
        read_file_name(&c, cur_left(&c), d->file);
    }
    return cur_done(&c)
               ? 0
               : command_malformed(em, d->by_gtid ? "COM_BINLOG_DUMP_GTID" : "COM_BINLOG_DUMP");
}

int command_put_binlog_dump(struct wire *w, const struct binlog_dump *d)
{
    if ((!d->by_gtid && d->pos > UINT32_MAX) || d->ngtids > UINT32_MAX) {
        return E_INVALID;
    }
    size_t nfile = strnlen(d->file, DUMP_FILE_MAX);
    wire_seq_reset(w);
    struct buf *b = wire_begin(w);
    if (d->by_gtid) {
        buf_u8(b, COM_BINLOG_DUMP_GTID);
        buf_u16(b, d->flags);
        buf_u32(b, d->server_id);
        buf_u32(b, (uint32_t)nfile);
        buf_bytes(b, d->file, nfile);
        buf_u64(b, d->pos);
        buf_u32(b, (uint32_t)d->ngtids);
        buf_bytes(b, d->gtids, d->ngtids);
    } else {
        buf_u8(b, COM_BINLOG_DUMP);
        buf_u32(b, (uint32_t)d->pos);
        buf_u16(b, d->flags);
        buf_u32(b, d->server_id);
        buf_bytes(b, d->file, nfile);
    }
    return wire_end(w);
}

/* ---- a running dump ---- */

/* Happy path: an event is 00 event, or 00 ef 00|01 event if both sides use semi-sync. fe ends a
 * non-blocking dump, and ff is an error of the source. The replica's ACK is ef pos:8 file, with
 * sequence number 0. Failure modes: E_MALFORMED for any other packet, and for an event without the
 * semi-sync bytes that were agreed on. */

constexpr int EVENT_HEADER_MIN = 19;

[[nodiscard]] static int parse_event(const struct packet *p, bool semisync, struct stream_packet *s,
                                     struct errmsg *em)
{
    struct cur c = packet_body(p);
    if (semisync) {
        uint8_t magic = cur_u8(&c);
        uint8_t ask = cur_u8(&c);
        if (!cur_ok(&c) || magic != SEMISYNC_MAGIC || ask > 1) {
            return err_set(em, E_MALFORMED, "event without the semi-sync header");
        }
        s->wants_ack = ask == 1;
    }
    s->event = cur_rest(&c, &s->n);
    if (!cur_ok(&c) || s->n < EVENT_HEADER_MIN) {
        return err_set(em, E_MALFORMED, "event shorter than its header");
    }
    s->kind = STREAM_EVENT;
    return 0;
}

int stream_parse(const struct packet *p, bool semisync, struct stream_packet *s, struct errmsg *em)
{
    /* max bytes of an EOF packet, or of the OK packet that replaces it */
    constexpr int END_MAX = 64;
    /* Clearing the whole message would take as long as all else that is done with a small event. */
    s->kind = STREAM_EVENT;
    s->event = nullptr;
    s->n = s->code = 0;
    s->wants_ack = false;
    s->sqlstate[0] = s->message[0] = 0;
    if (p->len == 0) {
        return err_set(em, E_MALFORMED, "empty packet in the stream");
    }
    switch (packet_kind(p)) {
    case 0x00: return parse_event(p, semisync, s, em);
    case 0xff:
        s->kind = STREAM_ERROR;
        if (err_packet_parse(p, &s->code, s->sqlstate, s->message, sizeof(s->message))) {
            return err_set(em, E_MALFORMED, "malformed error packet");
        }
        return 0;
    case 0xfe:
        if (p->len <= END_MAX) {
            s->kind = STREAM_END;
            return 0;
        }
        /* fall through */
    default:
        return err_set(em, E_MALFORMED, "unexpected packet 0x%02x in the stream", packet_kind(p));
    }
}

int stream_put_event(struct wire *w, bool semisync, bool ask, const void *event, size_t n)
{
    uint8_t head[] = {0, SEMISYNC_MAGIC, ask};
    int rc = wire_put2(w, head, semisync ? sizeof(head) : 1, event, n);
    if (!rc && semisync && ask) {
        wire_seq_set(w, 1);
    }
    return rc;
}

int stream_put_events(struct wire *w, bool semisync, const uint8_t *events, const uint32_t *sizes,
                      size_t count)
{
    static const uint8_t head[] = {0, SEMISYNC_MAGIC, 0};
    return wire_put_many(w, head, semisync ? sizeof head : 1, events, sizes, count);
}

int stream_open_event(struct wire *w, bool semisync, size_t n)
{
    static const uint8_t head[] = {0, SEMISYNC_MAGIC, 0};
    size_t nhead = semisync ? sizeof head : 1;
    int rc = wire_open(w, nhead + n);
    return rc ? rc : wire_more(w, head, nhead);
}

int semisync_ack_put(struct wire *w, const char *file, uint64_t pos)
{
    wire_seq_set(w, 0);
    struct buf *b = wire_begin(w);
    buf_u8(b, SEMISYNC_MAGIC);
    buf_u64(b, pos);
    buf_str(b, file);
    return wire_end(w);
}
