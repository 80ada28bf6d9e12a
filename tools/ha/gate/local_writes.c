/* local_writes.c: finds local data changes in the binlog of a running server.
 *
 * Happy path: read the new bytes, which are in the page cache. Of a replicated transaction only the
 * event headers are looked at. A local one has the server's own server_id in its GTID event.
 *
 * Failure modes: an incomplete event is read again at the next call. A file that is torn, purged or
 * unreadable is left as soon as there is a later one. */
#include "tools/ha/gate/local_writes.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/harmless.h"
#include "tools/common/mysqld/errant.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

constexpr int BLOCK_SIZE = 32 << 10; /* bytes of a usual read */
/* bytes; a larger statement counts as a change without being read */
constexpr int EVENT_MAX = 4 << 20;

/* The part of a file that was read last. */
struct window {
    int fd;
    uint64_t offset;
    size_t n;
    uint8_t *bytes;
};

/* Returns n bytes of the file, or NULL if it does not have them yet. */
[[nodiscard]] static const uint8_t *window_get(struct window *w, uint64_t offset, size_t n)
{
    if (offset < w->offset || offset + n > w->offset + w->n) {
        size_t wanted = n > BLOCK_SIZE ? n : BLOCK_SIZE;
        w->bytes = mem_grow(w->bytes, wanted, 1);
        ssize_t got = pread(w->fd, w->bytes, wanted, (off_t)offset);
        w->offset = offset;
        w->n = got > 0 ? (size_t)got : 0;
    }
    return offset + n <= w->offset + w->n ? w->bytes + (offset - w->offset) : nullptr;
}

[[nodiscard]] static bool window_header(struct window *w, uint64_t offset, struct event_header *h)
{
    const uint8_t *bytes = window_get(w, offset, EVENT_HEADER_SIZE);
    return bytes && !event_peek(bytes, EVENT_HEADER_SIZE, h, nullptr);
}

[[nodiscard]] static bool writes_read_format(struct window *w, struct binlog_cursor *at,
                                             struct event_format *f)
{
    struct event_header h;
    const uint8_t *bytes = window_get(w, 0, EVENT_MAGIC_SIZE);
    at->is_encrypted = bytes && !memcmp(bytes, EVENT_MAGIC_ENCRYPTED, EVENT_MAGIC_SIZE);
    if (at->is_encrypted || !window_header(w, EVENT_MAGIC_SIZE, &h) || h.size > EVENT_FORMAT_MAX ||
        !(bytes = window_get(w, EVENT_MAGIC_SIZE, h.size)) ||
        event_format_read(bytes, h.size, f, nullptr)) {
        return false;
    }
    at->is_encrypted = window_header(w, EVENT_MAGIC_SIZE + h.size, &h) &&
                       h.type == EVENT_START_ENCRYPTION;
    return !at->is_encrypted;
}

static void writes_describe(struct local_write *found, const struct gtid *gtid, struct buf *what,
                            const char *file)
{
    gtid_text(gtid, found->gtid, sizeof found->gtid);
    snprintf(found->text, sizeof found->text, "%.200s, in %.90s", buf_cstr(what), file);
}

/* Returns true if the event at the cursor changes data. */
static bool writes_judge(struct window *w, const struct event_format *f,
                         const struct event_header *h, struct binlog_cursor *at,
                         struct local_write *found)
{
    LOCAL_BUF(what, RUN_TEXT_MAX);
    struct event_gtid first = {.flags = 0};
    const uint8_t *event = h->size <= EVENT_MAX ? window_get(w, at->offset, h->size) : nullptr;
    if (event_is_gtid(h->type)) {
        at->in_local = event && !event_crc_check(f, event, h->size, nullptr) &&
                       !event_gtid_read(f, event, h->size, &first, nullptr);
        at->gtid = first.gtid;
        return false;
    }
    if (h->size > EVENT_MAX) {
        buf_str(&what, "a large change");
    } else if (!event || harmless_event(f, event, h->size, &what)) {
        return false;
    }
    writes_describe(found, &at->gtid, &what, strrchr(at->path, '/') + 1);
    at->in_local = false;
    return true;
}

/* Returns a number that depends on the bytes before `offset`, which end with the checksum of an
 * event. It is 0 if the file is shorter. */
static uint64_t writes_fingerprint(struct window *w, uint64_t offset)
{
    uint64_t print = 0;
    const uint8_t *bytes = offset < sizeof print
                               ? nullptr
                               : window_get(w, offset - sizeof print, sizeof print);
    if (bytes) {
        memcpy(&print, bytes, sizeof print);
    }
    return print;
}

static bool writes_read_events(const struct local_server *s, struct window *w,
                               struct binlog_cursor *at, struct local_write *found)
{
    struct event_format format;
    struct event_header h;
    struct stat st;
    bool has_found = false;
    if (fstat(w->fd, &st) || !writes_read_format(w, at, &format)) {
        return false;
    }
    uint64_t size = (uint64_t)st.st_size;
    /* RESET MASTER begins a file of the same name, which may already be longer than the old one. */
    if (size < at->offset ||
        (at->fingerprint && at->fingerprint != writes_fingerprint(w, at->offset))) {
        at->offset = at->began_at = EVENT_MAGIC_SIZE;
    }
    /* The server may have been in the middle of an event at local_writes_end. */
    if (!at->is_aligned && at->offset + EVENT_HEADER_SIZE <= size) {
        if (!window_header(w, at->offset, &h) || h.log_pos != (uint32_t)(at->offset + h.size)) {
            at->offset = EVENT_MAGIC_SIZE;
        }
        at->is_aligned = true;
    }
    for (; window_header(w, at->offset, &h) && at->offset + h.size <= size; at->offset += h.size) {
        if (event_is_gtid(h.type)) {
            at->in_local = h.server_id == s->server_id && at->offset >= at->began_at;
        }
        if (at->in_local && (event_is_gtid(h.type) || harmless_must_judge(h.type))) {
            has_found |= writes_judge(w, &format, &h, at, found);
        }
    }
    at->fingerprint = writes_fingerprint(w, at->offset);
    return has_found;
}

static struct binlog_cursor writes_cursor(const char *path, uint64_t offset)
{
    struct binlog_cursor at = {.offset = offset, .began_at = offset};
    snprintf(at.path, sizeof at.path, "%s", path ? path : "");
    return at;
}

struct binlog_cursor local_writes_end(const struct local_server *s)
{
    LOCAL_STR(path) = local_binlog_file_after(s, "");
    struct stat st;
    return writes_cursor(path, path && !stat(path, &st) ? (uint64_t)st.st_size : EVENT_MAGIC_SIZE);
}

bool local_writes_read(const struct local_server *s, struct binlog_cursor *at,
                       struct local_write *found)
{
    for (bool has_found = false;;) {
        /* Look for the next file first: if there is one, this one is complete. */
        LOCAL_STR(next) = local_binlog_file_after(s, at->path);
        struct window w = {.fd = open(at->path, O_RDONLY | O_CLOEXEC)};
        if (w.fd >= 0) {
            has_found |= writes_read_events(s, &w, at, found);
            mem_free(w.bytes);
            close(w.fd);
        }
        if (!next || strlen(next) >= sizeof at->path) {
            return has_found;
        }
        *at = writes_cursor(next, EVENT_MAGIC_SIZE);
    }
}

/* ---- an encrypted binlog ---- */

static bool writes_visit(void *arg, const struct own_event *e)
{
    LOCAL_BUF(what, RUN_TEXT_MAX);
    if (!harmless_event(e->format, e->bytes, e->header->size, &what)) {
        writes_describe(arg, e->gtid, &what, e->file);
    }
    return true;
}

void local_writes_ask(struct run *r, const struct local_server *s, struct gtid_set **seen,
                      struct local_write *found)
{
    LOCAL_SERVER(session);
    struct errmsg em;
    if (!local_server_log_in(r, s, &session) || !server_identify(r, &session) ||
        !server_look(r, &session)) {
        return;
    }
    LOCAL_GTIDS(own) = errant_local_gtids(&session);
    if (*seen && errant_read(r, &session, own, *seen, ERRANT_GLANCE_S, writes_visit, found, &em)) {
        report_warn("cannot read the server's local transactions: %s", em.text);
    }
    gtid_set_free(*seen);
    *seen = gtid_set_copy(own);
}
