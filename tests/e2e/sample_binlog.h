/* sample_binlog.h: repeats the transactions of a real MySQL binlog file with new GTIDs, positions
 * and checksums. For programs that need more binlog than a server could write in the time. */
#ifndef HOLDFAST_TESTS_SAMPLE_BINLOG_H
#define HOLDFAST_TESTS_SAMPLE_BINLOG_H

#include "protocol/binlog/event.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SAMPLE_UUID "ffffffff-0000-0000-0000-000000000001"

constexpr int SAMPLE_MAX = 256 << 20; /* bytes */
constexpr int SAMPLE_SERVER_ID = 99;
constexpr int SAMPLE_PARALLEL = 16; /* a replica may apply this many transactions at once */
/* offsets in an event's header, and in a GTID event */
constexpr int AT_TYPE = 4;
constexpr int AT_SERVER_ID = 5;
constexpr int AT_SIZE = 9;
constexpr int AT_END = 13;
constexpr int AT_FLAGS = 17;
constexpr int AT_UUID = EVENT_HEADER_SIZE + 1;
constexpr int AT_GNO = AT_UUID + 16;
constexpr int AT_LAST_COMMITTED = AT_GNO + 9;
constexpr int AT_SEQUENCE = AT_LAST_COMMITTED + 8;
constexpr int AT_COMMIT_TIME = AT_SEQUENCE + 8;

struct sample {
    struct buf bytes;
    size_t first, end; /* offsets of its transactions; 0: it has none */
};

static inline void need(bool is_true, const char *what)
{
    if (!is_true) {
        fprintf(stderr, "%s: cannot %s\n", program_invocation_short_name, what);
        exit(1);
    }
}

static inline struct buf read_file(const char *path)
{
    struct buf content = {.max = SAMPLE_MAX};
    FILE *in = fopen(path, "rb");
    need(in, "open an input file");
    uint8_t block[65536];
    for (size_t n; (n = fread(block, 1, sizeof block, in)) > 0;) {
        buf_bytes(&content, block, n);
    }
    need(!content.err && !fclose(in), "read an input file");
    return content;
}

static inline struct sample sample_read(const char *path)
{
    struct sample s = {.bytes = read_file(path)};
    for (size_t at = EVENT_MAGIC_SIZE; at < s.bytes.len; at += event_size(s.bytes.data + at)) {
        uint8_t type = s.bytes.data[at + AT_TYPE];
        s.first = !s.first && type == EVENT_GTID ? at : s.first;
        s.end = type == EVENT_XID ? at + event_size(s.bytes.data + at) : s.end;
    }
    return s;
}

/* The next three functions replace the content of `e` with an event that has no checksum yet. */

static inline void sample_copy_event(const struct sample *s, size_t at, struct buf *e)
{
    buf_reset(e);
    buf_bytes(e, s->bytes.data + at, event_size(s->bytes.data + at) - EVENT_CRC_SIZE);
}

static inline void sample_begin_event(const struct sample *s, uint8_t type, uint16_t flags,
                                      struct buf *e)
{
    buf_reset(e);
    buf_bytes(e, s->bytes.data + EVENT_MAGIC_SIZE, AT_FLAGS);
    buf_u16(e, flags);
    buf_put_u8(e, AT_TYPE, type);
}

static inline void sample_rotate_event(const struct sample *s, unsigned next_file, struct buf *e)
{
    sample_begin_event(s, EVENT_ROTATE, 0, e);
    buf_u64(e, EVENT_MAGIC_SIZE);
    buf_printf(e, "mysql-bin.%06u", next_file);
}

/* `sequence` is the number of the transaction in its file, from 1. */
static inline void sample_set_gtid(struct buf *e, const struct gtid *gtid, uint64_t sequence)
{
    memcpy(e->data + AT_UUID, gtid->uuid, sizeof gtid->uuid);
    buf_put_u64(e, AT_GNO, gtid->gno);
    buf_put_u64(e, AT_LAST_COMMITTED, sequence > SAMPLE_PARALLEL ? sequence - SAMPLE_PARALLEL : 0);
    buf_put_u64(e, AT_SEQUENCE, sequence);
}

/* Completes an event that begins at *position, and moves *position to its end. */
static inline void sample_end_event(struct buf *e, uint64_t *position)
{
    buf_u32(e, 0);
    need(!e->err, "make an event");
    *position += e->len;
    buf_put_u32(e, AT_SERVER_ID, SAMPLE_SERVER_ID);
    buf_put_u32(e, AT_SIZE, (uint32_t)e->len);
    buf_put_u32(e, AT_END, (uint32_t)*position);
    event_crc_set(e->data, e->len);
}

#endif
