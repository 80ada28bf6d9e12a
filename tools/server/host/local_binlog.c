/* local_binlog.c: reads how the binlog of the server on this machine ends, and removes a torn end.
 *
 * Failure modes: the binlog may be missing, encrypted or torn. None of these is an error, because
 * the server may well be able to start. Such a binlog cannot be rewound, so waiting for the cluster
 * would gain nothing. */
#include "tools/server/host/local_server.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/tail.h"
#include "tools/common/client/input.h"
#include "tools/server/checks/release_mark.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

constexpr int INDEX_MAX = 64 << 20; /* bytes */

/* Goes through the files, from the newest to the oldest. */
struct binlog_walk {
    const struct local_server *server;
    struct buf index; /* the lines of the files that are still to come */
    uint8_t *bytes;   /* the present file (mmap); NULL: it is empty, or cannot be read */
    size_t n;
    char *path; /* of the present file */
};

static void walk_unmap(struct binlog_walk *w)
{
    if (w->bytes) {
        munmap(w->bytes, w->n);
    }
    w->bytes = nullptr;
    w->n = 0;
}

static void walk_end(struct binlog_walk *w)
{
    walk_unmap(w);
    buf_free(&w->index);
    mem_free(w->path);
}

#define LOCAL_WALK(name, s) \
    __attribute__((cleanup(walk_end))) struct binlog_walk name = walk_begin(s)

/* Without a name in its configuration, the server uses binlog.index or HOST-bin.index. There are
 * several if the host was renamed; the one that was changed last is in use. */
static char *walk_guess_index(const struct local_server *s)
{
    LOCAL_STR(pattern) = mem_printf("%s/*bin*.index", s->dir);
    const char *best = nullptr;
    time_t newest = 0;
    glob_t found = {};
    (void)glob(pattern, 0, nullptr, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        struct stat st;
        const char *path = found.gl_pathv[i];
        if (!strstr(strrchr(path, '/'), "relay") && !stat(path, &st) && st.st_mtime >= newest) {
            newest = st.st_mtime;
            best = path;
        }
    }
    char *copy = mem_str(best);
    globfree(&found);
    return copy;
}

char *local_binlog_index(const struct local_server *s)
{
    char *path = server_config_binlog_index(&s->config, s->dir);
    return path ? path : walk_guess_index(s);
}

static struct binlog_walk walk_begin(const struct local_server *s)
{
    struct binlog_walk w = {.server = s, .index.max = INDEX_MAX};
    LOCAL_STR(path) = local_binlog_index(s);
    if (path && input_read_path(path, &w.index)) {
        buf_reset(&w.index);
    }
    return w;
}

/* Returns false if no file is left. */
[[nodiscard]] static bool walk_to_older_name(struct binlog_walk *w)
{
    struct buf *index = &w->index;
    walk_unmap(w);
    while (index->len && index->data[index->len - 1] == '\n') {
        index->len--;
    }
    if (!index->len) {
        return false;
    }
    const char *all = buf_cstr(index), *newline = strrchr(all, '\n');
    mem_free(w->path);
    w->path = server_config_path(w->server->dir, newline ? newline + 1 : all, "");
    index->len = newline ? (size_t)(newline - all) : 0;
    return true;
}

/* The same, and maps that file. */
[[nodiscard]] static bool walk_to_older_file(struct binlog_walk *w)
{
    struct stat st;
    if (!walk_to_older_name(w)) {
        return false;
    }
    int fd = open(w->path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return true;
    }
    void *bytes = fstat(fd, &st) ? MAP_FAILED
                                 : mmap(nullptr, (size_t)st.st_size, PROT_READ, MAP_SHARED, fd, 0);
    if (bytes != MAP_FAILED) {
        w->bytes = bytes;
        w->n = (size_t)st.st_size;
    }
    close(fd);
    return true;
}

/* Unlike tail_read_head, also reads MariaDB's encrypted files: their first event is plain. */
[[nodiscard]] static bool walk_read_head(const struct binlog_walk *w, struct event_header *h)
{
    struct cur c = cur_of(w->bytes, w->n);
    const uint8_t *magic = cur_bytes(&c, EVENT_MAGIC_SIZE);
    return cur_ok(&c) && !memcmp(magic, EVENT_MAGIC, EVENT_MAGIC_SIZE) &&
           !event_peek(c.p, cur_left(&c), h, nullptr);
}

char *local_binlog_file_after(const struct local_server *s, const char *path)
{
    LOCAL_WALK(w, s);
    LOCAL_STR(newest) = nullptr;
    LOCAL_STR(next) = nullptr;
    while ((path[0] || !newest) && walk_to_older_name(&w)) {
        if (!strcmp(w.path, path)) {
            return mem_str(next);
        }
        mem_free(next);
        next = mem_str(w.path);
        newest = newest ? newest : mem_str(w.path);
    }
    return mem_str(newest);
}

uint32_t local_binlog_server_id(const struct local_server *s)
{
    LOCAL_WALK(w, s);
    struct event_header h;
    while (walk_to_older_file(&w)) {
        if (walk_read_head(&w, &h)) {
            return h.server_id;
        }
    }
    return 0;
}

bool local_binlog_has_crashed(const struct local_server *s)
{
    LOCAL_WALK(w, s);
    struct event_header h;
    return walk_to_older_file(&w) && (!walk_read_head(&w, &h) || h.flags & EVENT_FLAG_IN_USE);
}

bool local_binlog_ends_with_own(const struct local_server *s)
{
    LOCAL_WALK(w, s);
    while (walk_to_older_file(&w)) {
        struct event_header head, h;
        struct cur c = cur_of(w.bytes, w.n);
        bool has_transaction = false, own = false;
        int rv = tail_read_head(w.bytes, w.n, &head, nullptr);
        if (rv == E_MALFORMED) { /* the server has crashed while it began this file */
            continue;
        }
        /* A file with another server_id came with a copy of that server's data directory. */
        if (rv || head.server_id != s->server_id) {
            return false;
        }
        cur_skip(&c, EVENT_MAGIC_SIZE);
        while (!event_peek(c.p, cur_left(&c), &h, nullptr) && cur_bytes(&c, h.size)) {
            if (event_is_gtid(h.type)) {
                has_transaction = true;
                own = h.server_id == s->server_id;
            }
        }
        if (has_transaction) {
            return own;
        }
    }
    return false;
}

static const char *walk_file_name(const struct binlog_walk *w)
{
    return strrchr(w->path, '/') + 1;
}

/* ---- crash recovery ---- */

/* A name alone would also match a later file, after the binlog has been reset. */
static char *recovery_note(const char *name, const struct event_header *head)
{
    return mem_printf("%s of server %" PRIu32 ", begun at %" PRIu32 "\n", name, head->server_id,
                      head->timestamp);
}

bool local_binlog_note_recovery(struct run *r, const struct local_server *s)
{
    LOCAL_WALK(w, s);
    LOCAL_BUF(content, PATH_MAX);
    struct event_header head;
    while (walk_to_older_file(&w)) {
        if (walk_read_head(&w, &head)) {
            LOCAL_STR(note) = recovery_note(walk_file_name(&w), &head);
            buf_str(&content, note);
            return local_server_write(r, s, GATE_CRASH_FILE, &content);
        }
    }
    return run_ok(r);
}

bool local_binlog_is_recovered(const char *dir, const char *name, const struct event_header *head)
{
    LOCAL_STR(path) = server_config_path(dir, GATE_CRASH_FILE, "");
    LOCAL_STR(note) = recovery_note(name, head);
    LOCAL_BUF(content, INDEX_MAX);
    if (access(path, F_OK) && errno == ENOENT) {
        return false;
    }
    return input_read_path(path, &content) || !strcmp(buf_cstr(&content), note);
}

/* ---- a torn end ---- */

/* Fails unless the binlog includes the cluster's position, and has no mark of a release after it.
 * The cluster may never have heard of a release without a majority. */
static bool torn_check_unacked(struct run *r, const struct local_server *s, const char *acked_file,
                               uint64_t acked_position)
{
    LOCAL_WALK(w, s);
    while (walk_to_older_file(&w) && w.bytes) {
        bool is_acked_file = !strcmp(walk_file_name(&w), acked_file);
        uint64_t from = is_acked_file ? acked_position : 0;
        if (from > w.n) {
            break;
        }
        if (tail_may_have_statement(w.bytes, w.n, from, RELEASED_STATEMENT)) {
            return run_fail(r, ERROR_source_released,
                            "its torn end may contain commits, because the source was released");
        }
        if (is_acked_file) {
            return true;
        }
    }
    return run_fail(r, ERROR_binlog_too_short,
                    "it is torn, and is missing %s:%" PRIu64 ", where the cluster's copy ends",
                    acked_file, acked_position);
}

static void torn_truncate(struct run *r, const struct binlog_walk *w, uint64_t end)
{
    const struct local_server *s = w->server;
    const char *name = walk_file_name(w);
    LOCAL_STR(saved) = mem_printf("%.*storn-%" PRIu64 "-%s", (int)(name - w->path), w->path, end,
                                  name);
    LOCAL_BUF(removed, SIZE_MAX);
    buf_bytes(&removed, w->bytes + end, w->n - end);
    int fd = open(w->path, O_WRONLY | O_CLOEXEC);
    if (fd < 0) {
        run_fail(r, ERROR_file_error, "cannot open %s: %s", w->path, strerror(errno));
        return;
    }
    if (removed.err) {
        run_fail(r, ERROR_system_error, "cannot save the end of %s: out of memory", w->path);
    } else if (!local_server_write(r, s, saved, &removed)) {
        LOCAL_STR(partial) = mem_printf("%s.new", saved);
        (void)unlink(partial); /* it may have filled the disk */
    } else if (ftruncate(fd, (off_t)end) || fsync(fd)) {
        run_fail(r, ERROR_file_error, "cannot truncate %s: %s", w->path, strerror(errno));
    }
    close(fd);
    run_say(r,
            "Truncated the torn binlog file %s at position %" PRIu64
            ". The removed bytes were never acknowledged, and are saved in %s.",
            name, end, saved);
}

void local_binlog_cut_torn_end(struct run *r, const struct local_server *s, const char *acked_file,
                               uint64_t acked_position)
{
    LOCAL_WALK(w, s);
    struct errmsg em;
    uint64_t end;
    if (!walk_to_older_file(&w)) {
        return;
    }
    uint64_t held = strcmp(walk_file_name(&w), acked_file) ? EVENT_MAGIC_SIZE : acked_position;
    if (tail_find_intact_end(w.bytes, w.n, held, &end, &em)) {
        run_fail(r, ERROR_binlog_damaged, "cannot check the end of %s: %s", w.path, em.text);
    } else if (end < w.n && torn_check_unacked(r, s, acked_file, acked_position)) {
        CHECK(end >= held);
        torn_truncate(r, &w, end);
    }
}
