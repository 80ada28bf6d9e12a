/* local_file.c: reads a binlog file of a running node for upload to the archive.
 *
 * The scan notes the checksum at the start of each segment, so a segment that is read again later
 * can be checked independently. */
#include "tools/backup/archive/local_file.h"

#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/txn.h"
#include "storage/index.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

constexpr int WINDOW = 1 << 20; /* bytes that the scan reads at once */

struct local_file {
    char *path;
    int fd;
    uint64_t at;    /* bytes that are scanned */
    uint32_t sum;   /* their CRC32C */
    uint32_t *sums; /* the same at the start of each segment */
    struct buf window;
    size_t used; /* bytes of the window that are before `at` */
    struct event_format format;
    struct txn txn;
    struct index_builder *index;
    uint32_t begun, first_time, last_time; /* `begun`: the time of its format description */

    struct buf segment;
};

int local_file_open(const char *data_dir, const struct archive_name *name, struct local_file **out,
                    struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/binlog/%" PRIu64 "/%s", data_dir, name->era, name->file);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return err_errno(em, errno, "cannot open %s", path);
    }
    *out = MEM_NEW(struct local_file, .path = mem_str(path), .fd = fd,
                   .sums = mem_new(sizeof(uint32_t)), .window.max = EVENT_SIZE_MAX + WINDOW,
                   .segment.max = ARCHIVE_SEGMENT,
                   .index = index_builder_new_version(INDEX_VERSION_WITHOUT_TABLES, name->era,
                                                      name->file, INDEX_STEP, INDEX_BLOCK));
    event_format_init(&(*out)->format, FLAVOUR_NONE, CHECKSUM_NONE);
    txn_init(&(*out)->txn);
    return 0;
}

void local_file_close(struct local_file *f)
{
    if (f) {
        close(f->fd);
        index_builder_free(f->index);
        buf_free(&f->window);
        buf_free(&f->segment);
        mem_free(f->sums);
        mem_free(f->path);
        mem_free(f);
    }
}

[[nodiscard]] static int append_from_file(struct local_file *f, uint64_t from, size_t n,
                                          struct buf *out, struct errmsg *em)
{
    uint8_t *to = buf_extend(out, n);
    if (!to) {
        return err_set(em, out->err, "cannot read %zu bytes: %s", n, err_text(out->err));
    }
    for (size_t got = 0; got < n;) {
        ssize_t more = pread(f->fd, to + got, n - got, (off_t)(from + got));
        if (more <= 0) {
            return more ? err_errno(em, errno, "cannot read")
                        : err_set(em, E_CORRUPT, "the file ends at %" PRIu64, from + got);
        }
        got += (size_t)more;
    }
    return 0;
}

/* Gets the next n bytes into the window. It never reads beyond `end`: those bytes may change. */
[[nodiscard]] static int load_next_bytes(struct local_file *f, size_t n, uint64_t end,
                                         struct errmsg *em)
{
    if (n > end - f->at) {
        return err_set(em, E_CORRUPT, "the event is longer than the file");
    }
    if (n <= f->window.len - f->used) {
        return 0;
    }
    buf_consume(&f->window, f->used);
    f->used = 0;
    size_t wanted = n > WINDOW ? n : end - f->at < WINDOW ? (size_t)(end - f->at) : WINDOW;
    return append_from_file(f, f->at + f->window.len, wanted - f->window.len, &f->window, em);
}

static void take_next_bytes(struct local_file *f, size_t n, bool ends_txn)
{
    index_builder_bytes(f->index, f->window.data + f->used, n);
    while (n) {
        size_t room = ARCHIVE_SEGMENT - f->at % ARCHIVE_SEGMENT, part = n < room ? n : room;
        f->sum = crc32c_of(f->sum, f->window.data + f->used, part);
        f->used += part;
        f->at += part;
        n -= part;
        if (part == room) {
            size_t segment = (size_t)(f->at / ARCHIVE_SEGMENT);
            f->sums = mem_grow(f->sums, segment + 1, sizeof *f->sums);
            f->sums[segment] = f->sum;
        }
    }
    if (ends_txn) {
        index_builder_txn(f->index, &(struct store_txn){.end = f->at, .gtid = f->txn.gtid});
    }
    index_builder_settle(f->index);
}

/* The time of a transaction is that of its first event, as in `holdfast log find`. */
[[nodiscard]] static int note_time(struct local_file *f, const struct event_header *h,
                                   const uint8_t *event, struct errmsg *em)
{
    struct event_gtid g = {.time = h->timestamp};
    int rv = event_is_gtid(h->type) ? event_gtid_read(&f->format, event, h->size, &g, em) : 0;
    bool is_far_back = (uint64_t)g.time + ARCHIVE_FUTURE_S < f->first_time;
    if (g.time && (!f->first_time || (g.time < f->first_time && !is_far_back))) {
        f->first_time = g.time;
    }
    /* A time far ahead was set by a client. It must not hide the times that follow. */
    bool was_set = (uint64_t)g.time + ARCHIVE_FUTURE_S < f->last_time && g.time >= f->begun;
    f->last_time = g.time > f->last_time || was_set ? g.time : f->last_time;
    return rv;
}

[[nodiscard]] static int scan_local_event(struct local_file *f, uint64_t end, bool check,
                                          struct errmsg *em)
{
    struct event_header h;
    int rv = load_next_bytes(f, EVENT_HEADER_SIZE, end, em);
    rv = rv ? rv : event_peek(f->window.data + f->used, EVENT_HEADER_SIZE, &h, em);
    rv = rv ? rv : load_next_bytes(f, h.size, end, em);
    if (rv) {
        return rv;
    }
    const uint8_t *event = f->window.data + f->used;
    bool was_open = txn_is_open(&f->txn);
    rv = check ? event_crc_check(&f->format, event, h.size, em) : 0;
    if (!rv && h.type == EVENT_FORMAT_DESCRIPTION) {
        f->begun = h.timestamp;
        rv = event_format_read(event, h.size, &f->format, em);
    }
    int where = rv ? rv : txn_feed(&f->txn, &f->format, event, h.size, em);
    if (where < 0) {
        return where;
    }
    rv = !was_open && where != TXN_BETWEEN ? note_time(f, &h, event, em) : 0;
    take_next_bytes(f, h.size, where == TXN_END);
    return rv;
}

int local_file_scan(struct local_file *f, struct archive_file *file, uint32_t sum,
                    bool (*go_on)(void *arg), void *arg, struct errmsg *em)
{
    int rv = f->at ? 0 : load_next_bytes(f, EVENT_MAGIC_SIZE, file->size, em);
    if (!rv && !f->at) {
        take_next_bytes(f, EVENT_MAGIC_SIZE, false);
    }
    for (uint64_t asked = f->at; !rv && f->at < file->size;) {
        /* without a checksum of the whole file, only those of the events are left */
        rv = scan_local_event(f, file->size, !sum, em);
        if (f->at - asked >= WINDOW && !go_on(arg)) {
            return err_set(em, E_CANCELED, "canceled");
        }
        asked = f->at - asked >= WINDOW ? f->at : asked;
    }
    if (rv) {
        return err_wrap(em, E_CORRUPT, "%s is damaged at %" PRIu64, f->path, f->at);
    }
    if (f->at != file->size || (sum && f->sum != sum)) {
        return err_set(em, E_CORRUPT,
                       "%s is damaged: checksum mismatch with the cluster's manifest", f->path);
    }
    file->first_time = f->first_time;
    file->last_time = f->last_time;
    snprintf(file->server_version, sizeof file->server_version, "%s", f->format.version);
    return 0;
}

int local_file_segment(struct local_file *f, uint64_t from, struct span *bytes, struct errmsg *em)
{
    size_t segment = (size_t)(from / ARCHIVE_SEGMENT);
    bool is_whole = f->at - from >= ARCHIVE_SEGMENT;
    buf_reset(&f->segment);
    int rv = append_from_file(f, from, is_whole ? ARCHIVE_SEGMENT : (size_t)(f->at - from),
                              &f->segment, em);
    if (rv) {
        return err_wrap(em, rv, "%s", f->path);
    }
    if (crc32c_of(f->sums[segment], f->segment.data, f->segment.len) !=
        (is_whole ? f->sums[segment + 1] : f->sum)) {
        return err_set(em, E_CORRUPT, "%s is damaged: its bytes after %" PRIu64 " have changed",
                       f->path, from);
    }
    *bytes = (struct span){f->segment.data, f->segment.len};
    return 0;
}

int local_file_index(struct local_file *f, struct span *index, struct errmsg *em)
{
    index_builder_seal(f->index);
    const struct buf *out = index_builder_out(f->index);
    *index = (struct span){out->data, out->len};
    return out->err ? err_set(em, out->err, "cannot index %s: %s", f->path, err_text(out->err)) : 0;
}
