/* long_binlog: makes a long MySQL binlog from a short real one, as fast as the disk writes.
 *
 *     long_binlog SAMPLE DIRECTORY FILES BYTES GTIDS [KEPT]
 *
 * Writes DIRECTORY/mysql-bin.000001 and so on, and their index. Each file is filled to BYTES by
 * repeating the transactions of the file SAMPLE with new GTIDs, positions and checksums. GTIDS is a
 * file with the set that precedes the first transaction. Prints the number of transactions. KEPT
 * is the number of files that the directory has already; the new ones follow them.
 *
 * Each BIGINT in an inserted row whose upper half is 0x5a5b5c5d is replaced by a serial number, so
 * that a server can replay the result without duplicate keys. */
#include "protocol/binlog/event.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define OWN_GTID "ffffffff-0000-0000-0000-000000000001:1"
#define KEY_MARK "\x5d\x5c\x5b\x5a"

enum {
    INPUT_MAX = 256 << 20, /* bytes */
    SERVER_ID = 99,
    PARALLEL = 16, /* a replica may apply this many transactions at once */
    /* offsets in an event's header, and in a GTID event */
    AT_TYPE = 4,
    AT_SERVER_ID = 5,
    AT_SIZE = 9,
    AT_END = 13,
    AT_FLAGS = 17,
    AT_UUID = EVENT_HEADER_SIZE + 1,
    AT_GNO = AT_UUID + 16,
    AT_LAST_COMMITTED = AT_GNO + 9,
    AT_SEQUENCE = AT_LAST_COMMITTED + 8
};

struct writer {
    struct buf sample;
    size_t first, end, next; /* offsets of the sample's transactions */
    struct buf event;
    struct gtid gtid; /* the last one that was written */
    uint64_t key;
    FILE *out;
    uint64_t size; /* of the file so far */
};

static void need(bool is_true, const char *what)
{
    if (!is_true) {
        fprintf(stderr, "long_binlog: cannot %s\n", what);
        exit(1);
    }
}

static struct buf read_file(const char *path)
{
    struct buf content = {.max = INPUT_MAX};
    FILE *in = fopen(path, "rb");
    need(in, "open an input file");
    uint8_t block[65536];
    for (size_t n; (n = fread(block, 1, sizeof block, in)) > 0;) {
        buf_bytes(&content, block, n);
    }
    need(!content.err && !fclose(in), "read an input file");
    return content;
}

static void begin_event(struct writer *w, uint8_t type, uint16_t flags)
{
    buf_reset(&w->event);
    buf_bytes(&w->event, w->sample.data + EVENT_MAGIC_SIZE, AT_FLAGS);
    buf_u16(&w->event, flags);
    buf_put_u8(&w->event, AT_TYPE, type);
}

static void copy_event(struct writer *w, size_t at)
{
    buf_reset(&w->event);
    buf_bytes(&w->event, w->sample.data + at, event_size(w->sample.data + at) - EVENT_CRC_SIZE);
}

static void write_event(struct writer *w)
{
    struct buf *e = &w->event;
    buf_u32(e, 0);
    w->size += e->len;
    buf_put_u32(e, AT_SERVER_ID, SERVER_ID);
    buf_put_u32(e, AT_SIZE, (uint32_t)e->len);
    buf_put_u32(e, AT_END, (uint32_t)w->size);
    event_crc_set(e->data, e->len);
    need(!e->err && fwrite(e->data, e->len, 1, w->out) == 1, "write an event");
}

static void write_transaction(struct writer *w, uint64_t sequence)
{
    struct buf *e = &w->event;
    do {
        copy_event(w, w->next);
        w->next += e->len + EVENT_CRC_SIZE;
        if (e->data[AT_TYPE] == EVENT_GTID) {
            memcpy(e->data + AT_UUID, w->gtid.uuid, sizeof w->gtid.uuid);
            buf_put_u64(e, AT_GNO, ++w->gtid.gno);
            buf_put_u64(e, AT_LAST_COMMITTED, sequence > PARALLEL ? sequence - PARALLEL : 0);
            buf_put_u64(e, AT_SEQUENCE, sequence);
        } else if (e->data[AT_TYPE] == EVENT_WRITE_ROWS) {
            uint8_t *p = e->data + EVENT_HEADER_SIZE + 4, *end = e->data + e->len;
            while ((p = memmem(p, (size_t)(end - p), KEY_MARK, 4))) {
                p = le_put(p - 4, ++w->key, 8);
            }
        }
        write_event(w);
    } while (e->data[AT_TYPE] != EVENT_XID);
    w->next = w->next == w->end ? w->first : w->next;
}

static void write_file(struct writer *w, struct gtid_set *executed, uint64_t bytes)
{
    w->size = fwrite(EVENT_MAGIC, 1, EVENT_MAGIC_SIZE, w->out);
    copy_event(w, EVENT_MAGIC_SIZE);
    write_event(w);
    begin_event(w, EVENT_PREVIOUS_GTIDS, EVENT_FLAG_IGNORABLE);
    gtid_set_encode(executed, &w->event);
    write_event(w);
    for (uint64_t sequence = 1; w->size < bytes; sequence++) {
        need(w->end, "find a transaction in the sample");
        write_transaction(w, sequence);
        need(!gtid_set_add(executed, &w->gtid), "add a GTID");
    }
}

int main(int argc, char **argv)
{
    need(argc == 6 || argc == 7, "run without the arguments SAMPLE DIRECTORY FILES BYTES GTIDS");
    static struct writer w = {.event.max = INPUT_MAX};
    w.sample = read_file(argv[1]);
    for (size_t at = EVENT_MAGIC_SIZE; at < w.sample.len; at += event_size(w.sample.data + at)) {
        uint8_t type = w.sample.data[at + AT_TYPE];
        w.first = !w.first && type == EVENT_GTID ? at : w.first;
        w.end = type == EVENT_XID ? at + event_size(w.sample.data + at) : w.end;
    }
    w.next = w.first;

    struct errmsg em;
    static struct buf text;
    text = read_file(argv[5]);
    LOCAL_GTIDS(executed) = gtid_set_new(FLAVOUR_MYSQL);
    need(!gtid_set_parse(executed, buf_cstr(&text), text.len, &em), "read the GTID set");
    need(!gtid_parse(&w.gtid, FLAVOUR_MYSQL, OWN_GTID, &em), "read a GTID");
    w.gtid.gno = 0;

    char path[4096];
    snprintf(path, sizeof path, "%s/mysql-bin.index", argv[2]);
    unsigned kept = argc == 7 ? (unsigned)atoi(argv[6]) : 0;
    FILE *index = fopen(path, kept ? "a" : "w");
    need(index, "create the index");
    for (unsigned n = kept + 1, files = kept + (unsigned)atoi(argv[3]); n <= files; n++) {
        snprintf(path, sizeof path, "%s/mysql-bin.%06u", argv[2], n);
        fprintf(index, "%s\n", path);
        w.out = fopen(path, "wb");
        need(w.out, "create a file");
        static char pending[1 << 20];
        setvbuf(w.out, pending, _IOFBF, sizeof pending);
        write_file(&w, executed, strtoull(argv[4], NULL, 10));
        begin_event(&w, n < files ? EVENT_ROTATE : EVENT_STOP, 0);
        if (n < files) {
            buf_u64(&w.event, EVENT_MAGIC_SIZE);
            buf_printf(&w.event, "mysql-bin.%06u", n + 1);
        }
        write_event(&w);
        need(!fclose(w.out), "write a file");
    }
    need(!fclose(index), "write the index");
    printf("%" PRIu64 "\n", w.gtid.gno);
    return 0;
}
