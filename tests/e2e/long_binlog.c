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
#include "tests/e2e/sample_binlog.h"

#include <inttypes.h>

#define KEY_MARK "\x5d\x5c\x5b\x5a"

struct writer {
    struct sample sample;
    size_t next; /* offset of the sample's next event */
    struct buf event;
    struct gtid gtid; /* the last one that was written */
    uint64_t key;
    FILE *out;
    uint64_t size; /* of the file so far */
};

static void write_event(struct writer *w)
{
    sample_end_event(&w->event, &w->size);
    need(fwrite(w->event.data, w->event.len, 1, w->out) == 1, "write an event");
}

static void write_transaction(struct writer *w, uint64_t sequence)
{
    struct buf *e = &w->event;
    do {
        sample_copy_event(&w->sample, w->next, e);
        w->next += e->len + EVENT_CRC_SIZE;
        if (e->data[AT_TYPE] == EVENT_GTID) {
            w->gtid.gno++;
            sample_set_gtid(e, &w->gtid, sequence);
        } else if (e->data[AT_TYPE] == EVENT_WRITE_ROWS) {
            uint8_t *p = e->data + EVENT_HEADER_SIZE + 4, *end = e->data + e->len;
            while ((p = memmem(p, (size_t)(end - p), KEY_MARK, 4))) {
                p = le_put(p - 4, ++w->key, 8);
            }
        }
        write_event(w);
    } while (e->data[AT_TYPE] != EVENT_XID);
    w->next = w->next == w->sample.end ? w->sample.first : w->next;
}

static void write_file(struct writer *w, struct gtid_set *executed, uint64_t bytes)
{
    w->size = fwrite(EVENT_MAGIC, 1, EVENT_MAGIC_SIZE, w->out);
    sample_copy_event(&w->sample, EVENT_MAGIC_SIZE, &w->event);
    write_event(w);
    sample_begin_event(&w->sample, EVENT_PREVIOUS_GTIDS, EVENT_FLAG_IGNORABLE, &w->event);
    gtid_set_encode(executed, &w->event);
    write_event(w);
    for (uint64_t sequence = 1; w->size < bytes; sequence++) {
        need(w->sample.end, "find a transaction in the sample");
        write_transaction(w, sequence);
        need(!gtid_set_add(executed, &w->gtid), "add a GTID");
    }
}

int main(int argc, char **argv)
{
    need(argc == 6 || argc == 7, "run without the arguments SAMPLE DIRECTORY FILES BYTES GTIDS");
    static struct writer w = {.event.max = SAMPLE_MAX};
    w.sample = sample_read(argv[1]);
    w.next = w.sample.first;

    struct errmsg em;
    static struct buf text;
    text = read_file(argv[5]);
    LOCAL_GTIDS(executed) = gtid_set_new(FLAVOUR_MYSQL);
    need(!gtid_set_parse(executed, buf_cstr(&text), text.len, &em), "read the GTID set");
    need(!gtid_parse(&w.gtid, FLAVOUR_MYSQL, SAMPLE_UUID ":1", &em), "read a GTID");
    w.gtid.gno = 0;

    char path[4096];
    snprintf(path, sizeof path, "%s/mysql-bin.index", argv[2]);
    unsigned kept = argc == 7 ? (unsigned)strtoul(argv[6], nullptr, 10) : 0;
    FILE *index = fopen(path, kept ? "a" : "w");
    need(index, "create the index");
    for (unsigned n = kept + 1, files = kept + (unsigned)strtoul(argv[3], nullptr, 10); n <= files;
         n++) {
        snprintf(path, sizeof path, "%s/mysql-bin.%06u", argv[2], n);
        fprintf(index, "%s\n", path);
        w.out = fopen(path, "wb");
        need(w.out, "create a file");
        static char pending[1 << 20];
        setvbuf(w.out, pending, _IOFBF, sizeof pending);
        write_file(&w, executed, strtoull(argv[4], nullptr, 10));
        if (n < files) {
            sample_rotate_event(&w.sample, n + 1, &w.event);
        } else {
            sample_begin_event(&w.sample, EVENT_STOP, 0, &w.event);
        }
        write_event(&w);
        need(!fclose(w.out), "write a file");
    }
    need(!fclose(index), "write the index");
    printf("%" PRIu64 "\n", w.gtid.gno);
    return 0;
}
