/* scan.c: reads a binlog file in steps, checks each event, and feeds an index builder.
 *
 * Happy path: the format description at the beginning of the file is read first, wherever the scan
 * begins. For each event, the scan checks the length, the checksum, and the end position that the
 * event gives for itself. Then the transaction tracker gets the event (protocol/binlog/txn.h). If
 * the file is still growing, an incomplete event waits for the next step.
 *
 * Failure modes: invalid data is E_CORRUPT with path and offset. A file that ends inside an event,
 * or inside a transaction (`to` is a transaction end), is E_CORRUPT too. */
#include "storage/scan.h"
#include "storage/iterator.h"

#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/event.h"
#include "protocol/binlog/txn.h"

#include <string.h>

/* if a large event has made the buffer larger than this many bytes, a smaller one replaces it
 * later */
constexpr int WINDOW_KEEP = 4 << 20;
/* max bytes kept of an incomplete event, whose size may be wrong */
constexpr int GIVEN_MAX = 16 << 20;
constexpr int NOT_YET = 1;

struct scan {
    struct env_file *file;
    char *path;
    struct index_builder *builder; /* NULL: the scan fills in `found` instead */
    struct scan_found *found;
    uint64_t at, to;
    bool grows;   /* more bytes will come after `to` */
    bool trusted; /* the checksums of events are not checked */
    struct scan_window window;
    struct event_format format;
    struct txn txn;
    uint64_t events;
    uint32_t sum;
};

int scan_magic(struct env_file *file, const char *path, struct errmsg *em)
{
    uint8_t magic[EVENT_MAGIC_SIZE];
    size_t got;
    int rv = env_pread(file, magic, sizeof magic, 0, &got, em);
    if (!rv && (got != sizeof magic || memcmp(magic, EVENT_MAGIC, sizeof magic) != 0)) {
        rv = err_set(em, E_CORRUPT, "%s is not a binlog file", path);
    }
    return rv;
}

int scan_window_load(struct scan_window *window, struct env_file *file, uint64_t at, size_t n,
                     uint64_t end, const uint8_t **bytes, struct errmsg *em)
{
    struct buf *w = &window->bytes;
    bool inside = window->at <= at && at - window->at < w->len;
    size_t used = inside ? (size_t)(at - window->at) : w->len, got = 0;
    if (n <= w->len - used) {
        *bytes = w->data + used;
        return 0;
    }
    buf_consume(w, used);
    window->at = at;
    if (w->cap > WINDOW_KEEP && n <= SCAN_WINDOW) {
        struct buf smaller = {.max = w->max};
        buf_bytes(&smaller, w->data, w->len);
        buf_move(w, &smaller);
    }
    uint64_t there = end - at - w->len;
    size_t want = (n > SCAN_WINDOW ? n : SCAN_WINDOW) - w->len;
    want = want < there ? want : (size_t)there;
    uint8_t *to = buf_reserve(w, want);
    int rv = to ? env_pread(file, to, want, at + w->len, &got, em)
                : err_set(em, w->err, "cannot allocate %zu bytes", want);
    /* A file in the archive may have only the first of these bytes yet. They stay, so that an event
     * that is larger than the cache can be read too. */
    w->len += rv && !iterator_may_retry(rv) ? 0 : got;
    rv = w->len < n ? rv : 0;
    if (!rv && w->len < n) {
        rv = err_set(em, E_CORRUPT, "the file ends before %llu", (unsigned long long)end);
    }
    *bytes = w->data;
    return rv;
}

[[nodiscard]] static int scan_bytes(struct scan *s, size_t n, const uint8_t **bytes,
                                    struct errmsg *em)
{
    return scan_window_load(&s->window, s->file, s->at, n, s->to, bytes, em);
}

/* Loads the part of the event that the file has already. Bytes that are given later (scan_give) are
 * appended to that part. */
[[nodiscard]] static int scan_wait_for_more(struct scan *s, const uint8_t **event,
                                            struct errmsg *em)
{
    uint64_t there = s->to - s->at;
    int rv = there > 0 && there <= GIVEN_MAX ? scan_bytes(s, (size_t)there, event, em) : 0;
    return rv ? rv : NOT_YET;
}

/* NOT_YET: the file still grows, and the event is not complete. */
[[nodiscard]] static int scan_load_event(struct scan *s, struct event_header *h,
                                         const uint8_t **event, struct errmsg *em)
{
    if (s->to - s->at < EVENT_HEADER_SIZE) {
        return s->grows ? scan_wait_for_more(s, event, em)
                        : err_set(em, E_CORRUPT, "incomplete event: only %llu bytes are left",
                                  (unsigned long long)(s->to - s->at));
    }
    int rv = scan_bytes(s, EVENT_HEADER_SIZE, event, em);
    rv = rv ? rv : event_peek(*event, EVENT_HEADER_SIZE, h, em);
    if (!rv && h->size > s->to - s->at) {
        return s->grows
                   ? scan_wait_for_more(s, event, em)
                   : err_set(em, E_CORRUPT,
                             "an event of %lu bytes is longer than the %llu bytes that are left",
                             (unsigned long)h->size, (unsigned long long)(s->to - s->at));
    }
    return rv ? rv : scan_bytes(s, h->size, event, em);
}

[[nodiscard]] static int scan_check_event(struct scan *s, const struct event_header *h,
                                          const uint8_t *event, struct errmsg *em)
{
    uint64_t end = s->at + h->size;
    if (s->at == STORE_MAGIC && h->type != EVENT_FORMAT_DESCRIPTION) {
        return err_set(em, E_CORRUPT, "the file does not begin with a format description");
    }
    int rv = s->trusted ? 0 : event_crc_check(&s->format, event, h->size, em);
    if (!rv && h->type == EVENT_FORMAT_DESCRIPTION) {
        rv = event_format_read(event, h->size, &s->format, em);
    }
    if (!rv && s->builder && h->log_pos && h->log_pos != (uint32_t)end) {
        rv = err_set(em, E_CORRUPT, "the event names %lu as its end, but it ends at %llu",
                     (unsigned long)h->log_pos, (unsigned long long)end);
    }
    return rv;
}

static void scan_note_transaction(struct scan *s)
{
    struct scan_found *found = s->found;
    found->end = s->at;
    if (s->txn.gtid.flavour != FLAVOUR_NONE) {
        found->gtids = found->gtids ? found->gtids : gtid_set_new(s->txn.gtid.flavour);
        (void)gtid_set_add(found->gtids, &s->txn.gtid);
    }
}

[[nodiscard]] static int scan_next_event(struct scan *s, struct errmsg *em)
{
    struct event_header h;
    const uint8_t *event = nullptr;
    int rv = scan_load_event(s, &h, &event, em);
    if (rv == NOT_YET) {
        return rv;
    }
    rv = rv ? rv : scan_check_event(s, &h, event, em);
    int where = rv ? rv : txn_feed(&s->txn, &s->format, event, h.size, em);
    if (where < 0) {
        bool damage = where == E_MALFORMED || where == E_UNSUPPORTED || where == E_INVALID;
        return err_wrap(em, damage ? E_CORRUPT : where, "%s at %llu", s->path,
                        (unsigned long long)s->at);
    }
    if (!s->builder) {
        s->at += h.size;
        if (where == TXN_END) {
            scan_note_transaction(s);
        }
        return 0;
    }
    uint64_t had = index_builder_at(s->builder);
    size_t skip = had < s->at ? 0 : had - s->at < h.size ? (size_t)(had - s->at) : h.size;
    s->at += h.size;
    s->events++;
    s->sum = s->trusted ? 0 : crc32c_of(s->sum, event, h.size);
    index_builder_bytes(s->builder, event + skip, h.size - skip);
    if (where == TXN_END) {
        struct store_txn txn = {.end = s->at, .gtid = s->txn.gtid};
        index_builder_txn(s->builder, &txn);
    }
    index_builder_settle(s->builder);
    return 0;
}

int scan_step(struct scan *s, uint64_t bytes, struct errmsg *em)
{
    uint64_t until = s->to - s->at > bytes ? s->at + bytes : s->to;
    while (s->at < until) {
        int rv = scan_next_event(s, em);
        if (rv) {
            return rv == NOT_YET ? 0 : rv;
        }
    }
    if (s->at == s->to && !s->grows && txn_is_open(&s->txn)) {
        return err_set(em, E_CORRUPT, "%s ends inside a transaction", s->path);
    }
    return s->at < s->to;
}

int scan_raw(struct env_file *file, const char *path, struct index_builder *b, uint64_t to,
             struct errmsg *em)
{
    int rv = 0;
    LOCAL_BUF(window, SCAN_WINDOW);
    while (index_builder_at(b) < to && !rv) {
        uint64_t left = to - index_builder_at(b);
        size_t n = left < SCAN_WINDOW ? (size_t)left : SCAN_WINDOW, got = 0;
        uint8_t *bytes = buf_reserve(&window, n);
        rv = bytes ? env_pread(file, bytes, n, index_builder_at(b), &got, em)
                   : err_set(em, window.err, "cannot allocate %zu bytes", n);
        if (!rv && got != n) {
            rv = err_set(em, E_CORRUPT, "%s ends before %llu", path, (unsigned long long)to);
        }
        if (!rv) {
            index_builder_bytes(b, bytes, n);
            index_builder_settle(b);
        }
    }
    return rv;
}

/* ---- open and close ---- */

[[nodiscard]] static int scan_read_format(struct scan *s, uint64_t from, struct errmsg *em)
{
    struct event_header h;
    const uint8_t *event;
    int rv = scan_magic(s->file, s->path, em);
    if (rv || from == STORE_MAGIC) {
        return rv;
    }
    rv = scan_load_event(s, &h, &event, em);
    rv = rv ? rv : scan_check_event(s, &h, event, em);
    return rv ? err_wrap(em, rv, "%s at 4", s->path) : 0;
}

int scan_open(struct env *env, const char *path, struct index_builder *b, uint64_t from,
              uint64_t to, struct scan **out, struct errmsg *em)
{
    *out = nullptr;
    struct scan *s = MEM_NEW(struct scan, .path = mem_str(path), .builder = b, .at = STORE_MAGIC,
                             .to = to, .window.bytes.max = UINT32_MAX,
                             .sum = crc32c_of(0, EVENT_MAGIC, EVENT_MAGIC_SIZE));
    txn_init(&s->txn);
    event_format_init(&s->format, FLAVOUR_NONE, CHECKSUM_NONE);
    int rv = env_open(env, path, ENV_READ, &s->file, em);
    rv = rv ? rv : scan_read_format(s, from, em);
    if (!rv) {
        buf_reset(&s->window.bytes);
        s->at = s->window.at = from;
        rv = b ? scan_raw(s->file, path, b, from, em) : 0;
    }
    if (rv) {
        scan_close(s);
    } else {
        *out = s;
    }
    return rv;
}

int scan_transactions(struct env *env, const char *path, uint64_t from, struct scan_found *found,
                      struct errmsg *em)
{
    struct scan *s;
    found->head = found->end = 0;
    int rv = scan_open(env, path, nullptr, STORE_MAGIC, 0, &s, em);
    if (rv) {
        return rv;
    }
    s->found = found;
    rv = env_size(s->file, &s->to, em);
    rv = rv ? rv : scan_next_event(s, em);
    found->head = s->at;
    s->at = from > s->at ? from : s->at;
    while (!rv && s->at < s->to) {
        rv = scan_next_event(s, em);
    }
    scan_close(s);
    return rv;
}

void scan_close(struct scan *s)
{
    if (s) {
        env_close(s->file);
        buf_free(&s->window.bytes);
        mem_free(s->path);
        mem_free(s);
    }
}

uint64_t scan_at(const struct scan *s)
{
    return s->at;
}

uint32_t scan_sum(const struct scan *s)
{
    return s->sum;
}

uint64_t scan_events(const struct scan *s)
{
    return s->events;
}

/* ---- the index of a file that still grows ---- */

/* Happy path: index_ahead_step reads the events that are complete so far. index_ahead_end hashes
 * the remaining bytes. If the file grows after that, index_ahead_continue keeps only the records up
 * to the last transaction end, because the file may have been cut there.
 *
 * Failure modes: a file with events that cannot be read has no index. Its iterators will find out
 * why. */
struct index_ahead {
    struct env *env;
    char *path, *name;
    uint64_t era;
    uint32_t step, block;
    struct index_builder *builder;
    struct scan *scan; /* NULL: not started */
    struct buf head;   /* the beginning of the index; the builder has the rest */
    uint64_t boundary;
    bool trusted;
};

struct index_ahead *index_ahead_new(struct env *env, const char *path, uint64_t era,
                                    const char *name, uint32_t step, uint32_t block)
{
    return MEM_NEW(struct index_ahead, .env = env, .path = mem_str(path), .name = mem_str(name),
                   .era = era, .step = step, .block = block, .head.max = INDEX_MAX,
                   .builder = index_builder_new(era, name, step, block));
}

void index_ahead_free(struct index_ahead *a)
{
    if (a) {
        scan_close(a->scan);
        index_builder_free(a->builder);
        buf_free(&a->head);
        mem_free(a->path);
        mem_free(a->name);
        mem_free(a);
    }
}

void index_ahead_trust(struct index_ahead *a, bool trust)
{
    a->trusted = trust;
}

uint64_t index_ahead_boundary(const struct index_ahead *a)
{
    return a->boundary;
}

/* Gives the scan `n` bytes of the file, which begin at `at`. The scan reads from the file whatever
 * it was not given, or could not use. */
static void scan_give(struct scan *s, uint64_t at, const uint8_t *bytes, size_t n)
{
    struct buf *w = &s->window.bytes;
    size_t used = (size_t)(s->at - s->window.at);
    if (used > w->len / 2) {
        /* Removing the scanned bytes moves the rest, so do it only when the rest is the smaller
         * part. */
        buf_consume(w, used);
        s->window.at = s->at;
    }
    uint64_t had = s->window.at + w->len;
    if (had >= at && had - at < n && w->len + n <= GIVEN_MAX) {
        buf_bytes(w, bytes + (had - at), n - (size_t)(had - at));
    }
}

int index_ahead_step(struct index_ahead *a, uint64_t there, const uint8_t *last, size_t n,
                     uint64_t bytes, struct errmsg *em)
{
    uint64_t from = index_builder_place(a->builder);
    if (there < from) {
        return 0;
    }
    int rv = a->scan ? 0 : scan_open(a->env, a->path, a->builder, from, there, &a->scan, em);
    if (!rv) {
        a->scan->trusted = a->scan->trusted || a->trusted;
        a->scan->to = there > a->scan->to ? there : a->scan->to;
        a->scan->grows = true;
        scan_give(a->scan, there - n, last, n);
        rv = scan_step(a->scan, bytes, em);
    }
    return rv;
}

int index_ahead_end(struct index_ahead *a, uint64_t boundary, uint64_t size, bool sealed,
                    struct buf *out, struct errmsg *em)
{
    LOCAL_FILE(file);
    int rv = a->scan ? 0 : err_set(em, E_CORRUPT, "%s: not scanned yet", a->path);
    if (!rv && sealed) {
        a->scan->to = size;
        a->scan->grows = false;
        rv = scan_step(a->scan, UINT64_MAX, em);
    }
    if (!rv && a->scan->at < boundary) {
        rv = err_set(em, E_CORRUPT, "%s: no event ends at %llu", a->path,
                     (unsigned long long)boundary);
    }
    rv = rv ? rv : env_open(a->env, a->path, ENV_READ, &file, em);
    rv = rv ? rv : scan_raw(file, a->path, a->builder, size, em);
    if (rv) {
        return rv;
    }
    if (sealed) {
        index_builder_seal(a->builder);
    } else {
        index_builder_put_hashes(a->builder);
    }
    struct buf *made = index_builder_out(a->builder);
    a->boundary = sealed ? 0 : boundary;
    buf_bytes(out, a->head.data, a->head.len);
    buf_bytes(out, made->data, made->len);
    rv = made->err ? made->err : out->err;
    return rv ? err_set(em, rv, "%s: cannot build its index: %s", a->path, err_text(rv)) : 0;
}

int index_ahead_continue(struct index_ahead *a, struct errmsg *em)
{
    struct buf *made = index_builder_out(a->builder);
    size_t kept = 0;
    buf_bytes(&a->head, made->data, made->len);
    scan_close(a->scan);
    a->scan = nullptr;
    index_builder_free(a->builder);
    a->builder = a->head.err
                     ? nullptr
                     : index_builder_load(a->head.data, a->head.len, a->era, a->name, a->step,
                                          a->block, a->boundary, a->boundary, &kept);
    a->boundary = 0;
    if (!a->builder) {
        return err_set(em, E_CORRUPT, "%s: cannot continue its index", a->path);
    }
    a->head.len = kept;
    return 0;
}
