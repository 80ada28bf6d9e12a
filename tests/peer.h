/* peer.h: reads and writes what only the peers of a node read and write: its source and its
 * replicas. Tests play these peers. */
#ifndef TESTS_PEER_H
#define TESTS_PEER_H

#include "protocol/wire/command.h"
#include "protocol/binlog/event.h"
#include "protocol/wire/result.h"

#include <stdarg.h>
#include <string.h>

/* ---- a source reads the ACKs of semi-sync ---- */

struct semisync_ack {
    uint64_t pos;
    char file[DUMP_FILE_MAX + 1];
};

/* E_MALFORMED also if the sequence number is not 0. */
static inline int semisync_ack_parse(const struct packet *p, struct semisync_ack *ack,
                                     struct errmsg *em)
{
    struct cur c = cur_of(p->data, p->len);
    uint8_t magic = cur_u8(&c);
    ack->pos = cur_u64(&c);
    size_t n = cur_left(&c);
    if (n && c.p[n - 1] == 0) {
        n--; /* real sources also accept a NUL at the end */
        c.end--;
    }
    cur_text(&c, n, ack->file, sizeof(ack->file));
    if (!cur_done(&c) || magic != SEMISYNC_MAGIC || n == 0 || p->seq != 0) {
        return err_set(em, E_MALFORMED, "malformed semi-sync acknowledgement");
    }
    return 0;
}

/* ---- a source writes result sets ---- */

#define COLUMN_I64(name_) \
    {.name = (name_), .type = TYPE_LONGLONG, .length = 21, .flags = COLUMN_NOT_NULL | COLUMN_BINARY}

static inline void rowset_str(struct rowset *rs, const char *s) /* NULL: same as rowset_null */
{
    if (s) {
        rowset_bytes(rs, s, strlen(s));
    } else {
        rowset_null(rs);
    }
}

__attribute__((format(printf, 2, 3))) static inline void rowset_printf(struct rowset *rs,
                                                                       const char *fmt, ...)
{
    LOCAL_BUF(text, 1 << 20);
    va_list ap;
    va_start(ap, fmt);
    buf_vprintf(&text, fmt, ap);
    va_end(ap);
    rowset_bytes(rs, text.data, text.len);
}

static inline void rowset_u64(struct rowset *rs, uint64_t v)
{
    rowset_printf(rs, "%llu", (unsigned long long)v);
}

static inline int rowset_end(struct rowset *rs)
{
    return rowset_end_with(rs, STATUS_AUTOCOMMIT, 0);
}

/* ---- a replica reads heartbeats ---- */

/* Reads the fields of a HEARTBEAT_V2: type, length, value. A type of 0 ends them; it has neither
 * length nor value. */
static inline void read_heartbeat_fields(struct cur *c, struct event_rotate *at)
{
    while (cur_ok(c)) {
        uint64_t field = cur_lenenc(c);
        if (field == 0) {
            return;
        }
        struct cur value = cur_sub(c, cur_lenenc(c));
        if (field == 1) {
            cur_text(&value, cur_left(&value), at->name, sizeof at->name);
        } else if (field == 2) {
            at->pos = cur_lenenc(&value);
        }
        if (!cur_ok(&value)) {
            cur_fail(c);
        }
    }
}

/* Reads HEARTBEAT, whose position is the header's log_pos, and HEARTBEAT_V2. */
static inline int event_heartbeat_read(const struct event_format *f, const uint8_t *event, size_t n,
                                       struct event_rotate *at, struct errmsg *em)
{
    struct cur c;
    struct event_header h;
    int rc = event_body(f, event, n, &c, em);
    rc = rc ? rc : event_header_read(event, n, &h, em);
    if (!rc && h.type != EVENT_HEARTBEAT && h.type != EVENT_HEARTBEAT_V2) {
        rc = err_set(em, E_MALFORMED, "%s event instead of Heartbeat", event_type_name(h.type));
    }
    if (rc) {
        return rc;
    }
    at->pos = h.log_pos;
    at->name[0] = 0;
    if (h.type == EVENT_HEARTBEAT) {
        cur_text(&c, cur_left(&c), at->name, sizeof at->name);
    } else {
        read_heartbeat_fields(&c, at);
    }
    return cur_ok(&c) && at->name[0] ? 0 : event_malformed(event, n, em);
}

#endif
