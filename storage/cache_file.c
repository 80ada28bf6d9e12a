/* cache_file.c: reads an archived binlog file through the cache, like an ordinary file.
 *
 * Happy path: the block of a read is in the cache. Its checksum is compared once, and it stays open
 * while the iterator is in it. An iterator that goes from block to block prefetches the next ones,
 * including those of the following files. One that only looks for its starting point gets single
 * blocks.
 *
 * Failure modes: a block with a wrong checksum, such as after a power cut, is removed and
 * downloaded again. A file that expires in the archive meanwhile is ITERATOR_PURGED. */
#include "storage/cache_file.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "storage/cache.h"
#include "storage/impl.h"
#include "storage/iterator.h"

#include <inttypes.h>
#include <stdio.h>

constexpr int STREAK_READING = 2; /* an iterator that has gone on to this many blocks reads on */
constexpr int AHEAD_BYTES = 24 << 20; /* the most that an iterator asks for in advance */
constexpr int AHEAD_REQUESTS = 16;    /* the same, as a number of requests */
constexpr int CHECK_PART = 64 << 10;  /* bytes to read at once for a checksum */
/* time until a waiting iterator looks again; it grows by half */
constexpr struct duration POLL_MIN = MICROSECONDS(2000);
constexpr struct duration POLL_MAX = MICROSECONDS(200000);

/* The beginning of a group of blocks. */
struct group {
    uint64_t ordinal;
    uint32_t block;
};

struct cache_file {
    struct env_stream_head head;
    struct store_sub *sub;
    struct fileset_file *file;
    uint64_t size;
    bool needs_indexes;
    struct env_file *open; /* the block that was read last; NULL: none */
    uint32_t block;
    unsigned streak;    /* blocks in a row that followed each other */
    struct group asked; /* the last group that was asked for in advance */
};

static struct cache_file *cache_file_of(struct env_file *handle)
{
    return (struct cache_file *)(void *)handle;
}

/* ---- asking ---- */

/* A request that cannot be written is made again at the next attempt to read. */
static void put_request(const struct cache_file *f, const struct filelist_file *file,
                        uint32_t block, enum cache_use use)
{
    struct cache_request request = {
        .era = file->era, .size = file->size, .block = block, .count = 1, .use = use};
    snprintf(request.name, sizeof request.name, "%s", file->name);
    if (block != CACHE_INDEX && use != CACHE_LOOKUP) {
        uint32_t in_file = cache_blocks(file->size) - block;
        uint32_t in_group = CACHE_GROUP - block % CACHE_GROUP;
        request.count = in_file < in_group ? in_file : in_group;
    }
    LOCAL_STR(path) = cache_request_path(f->sub->store->cache_dir, &request);
    LOCAL_FILE(created);
    struct errmsg em;
    int rv = env_open(f->sub->env, path, ENV_WRITE | ENV_CREATE, &created, &em);
    if (rv && rv != E_NOTFOUND) { /* the directory appears when the downloads can begin */
        env_log(f->sub->env, ENV_WARN, "cannot ask for a file of the archive why=\"%s\"", em.text);
    }
}

/* Asks for the groups of blocks after the current one. The longer the streak, the more. */
static void ask_ahead(struct cache_file *f)
{
    const struct fileset *fileset = f->sub->fileset;
    struct group at = {f->file->ordinal, f->block - f->block % CACHE_GROUP};
    struct filelist_walk w;
    uint64_t bytes = 0;
    if (f->streak < STREAK_READING || at.ordinal < fileset->first) {
        return;
    }
    filelist_walk_begin(&w, fileset->files, (size_t)(at.ordinal - fileset->first));
    bool more = filelist_walk_next(&w);
    for (unsigned i = 0; more && i < f->streak && i < AHEAD_REQUESTS && bytes < AHEAD_BYTES; i++) {
        at.block += CACHE_GROUP;
        if (at.block >= cache_blocks(w.file.size)) {
            at = (struct group){at.ordinal + 1, 0};
            if (!filelist_walk_next(&w) || w.file.place != FILE_ARCHIVED) {
                return;
            }
        }
        bytes += cache_bytes(w.file.size, at.block, CACHE_GROUP);
        if (at.ordinal > f->asked.ordinal ||
            (at.ordinal == f->asked.ordinal && at.block > f->asked.block)) {
            f->asked = at;
            put_request(f, &w.file, at.block, CACHE_AHEAD);
            if (!at.block && f->needs_indexes && w.file.size >= f->sub->store->options.index_step) {
                put_request(f, &w.file, CACHE_INDEX, CACHE_AHEAD);
            }
        }
    }
}

static void poll_timer_fired(struct env_timer *timer)
{
    struct store_sub *sub = CONTAINER_OF(timer, struct store_sub, poll);
    sub->polls = false;
    sub->poll_time = time_lt(sub->poll_time, POLL_MAX)
                         ? time_add(sub->poll_time, duration_div(sub->poll_time, 2))
                         : POLL_MAX;
    sub->changed(sub);
}

static void poll_soon(struct store_sub *sub)
{
    if (!sub->poll.impl) {
        env_timer_open(sub->env, &sub->poll, poll_timer_fired);
    }
    if (!sub->polls || !time_is_set(sub->poll_time)) {
        sub->polls = true;
        sub->poll_time = time_is_set(sub->poll_time) ? sub->poll_time : POLL_MIN;
        env_timer_start(&sub->poll, sub->poll_time);
    }
}

/* The block at `path` is not in the cache. Returns the error for the iterator. */
[[nodiscard]] static int ask_for_block(struct cache_file *f, const char *path, uint32_t block,
                                       enum cache_use use, struct errmsg *em)
{
    const struct fileset_entry *end;
    struct filelist_file file;
    uint64_t offset;
    (void)store_sub_visible_end(f->sub, &end, &offset); /* takes the newest file set */
    const struct fileset *fileset = f->sub->fileset;
    if (fileset_place(fileset, f->file->ordinal) != FILE_ARCHIVED) {
        return err_set(em, ITERATOR_PURGED, "%s is no longer in the archive", f->file->name);
    }
    poll_soon(f->sub);
    LOCAL_STR(error_path) = mem_printf("%s" CACHE_ERROR_SUFFIX, path);
    LOCAL_BUF(error, 2 * ERRMSG_MAX);
    if (!env_read_file(f->sub->env, error_path, &error, nullptr)) {
        return err_set(em, ITERATOR_UNAVAILABLE, "cannot read %" PRIu64 "/%s from the archive: %s",
                       f->file->era, f->file->name, buf_cstr(&error));
    }
    filelist_get(fileset->files, (size_t)(f->file->ordinal - fileset->first), &file);
    put_request(f, &file, block, use);
    return err_set(em, ITERATOR_WAITS, "%" PRIu64 "/%s is still being downloaded from the archive",
                   f->file->era, f->file->name);
}

/* ---- reading ---- */

/* Does the file end with the checksum of the bytes before? *n is their number. */
static bool has_right_sum(struct env_file *file, uint64_t *n)
{
    uint8_t *part = mem_array(CHECK_PART, 1);
    uint32_t sum = 0;
    size_t got = 0;
    bool ok = !env_size(file, n, nullptr) && *n >= CACHE_SUM_SIZE;
    *n -= CACHE_SUM_SIZE;
    for (uint64_t at = 0; ok && at < *n; at += got) {
        size_t want = *n - at < CHECK_PART ? (size_t)(*n - at) : CHECK_PART;
        ok = !env_pread(file, part, want, at, &got, nullptr) && got == want;
        sum = ok ? crc32c_of(sum, part, got) : 0;
    }
    ok = ok && !env_pread(file, part, CACHE_SUM_SIZE, *n, &got, nullptr) && got == CACHE_SUM_SIZE &&
         le_u32(part) == sum;
    mem_free(part);
    return ok;
}

/* Opens a block or the index, which has *n bytes. */
[[nodiscard]] static int open_block(struct cache_file *f, uint32_t block, enum cache_use use,
                                    struct env_file **file, uint64_t *n, struct errmsg *em)
{
    struct env *env = f->sub->env;
    LOCAL_STR(path) = cache_block_path(f->sub->store->cache_dir, f->file->era, f->file->name,
                                       block);
    int rv = env_open(env, path, ENV_READ, file, em);
    if (rv) {
        return rv == E_NOTFOUND ? ask_for_block(f, path, block, use, em) : rv;
    }
    if (has_right_sum(*file, n) && (block == CACHE_INDEX || *n == cache_bytes(f->size, block, 1))) {
        f->sub->poll_time = DURATION_ZERO;
        return 0;
    }
    env_log(env, ENV_WARN, "removing a damaged file from the cache file=%s", path);
    env_close(*file);
    *file = nullptr;
    (void)env_unlink(env, path, nullptr);
    return ask_for_block(f, path, block, use, em);
}

[[nodiscard]] static int enter_block(struct cache_file *f, uint32_t block, struct errmsg *em)
{
    struct env_file *file;
    uint64_t n;
    if (f->open && block == f->block) {
        return 0;
    }
    /* A file's first block continues the streak of the file before. A step back by one block
     * belongs to an event that begins there. */
    unsigned streak = !f->open || block + 1 == f->block ? f->streak
                      : block == f->block + 1           ? f->streak + 1
                                                        : 0;
    int rv = open_block(f, block, streak < STREAK_READING ? CACHE_LOOKUP : CACHE_READING, &file, &n,
                        em);
    if (!rv) {
        env_close(f->open);
        f->open = file;
        f->block = block;
        f->streak = streak;
        ask_ahead(f);
    }
    return rv;
}

/* After an error, *got bytes have been read all the same; see scan_window_load. */
[[nodiscard]] static int cache_pread(struct env_file *handle, void *data, size_t n, uint64_t at,
                                     size_t *got, struct errmsg *em)
{
    struct cache_file *f = cache_file_of(handle);
    for (*got = 0; *got < n && at < f->size;) {
        uint32_t block = (uint32_t)(at / CACHE_BLOCK);
        size_t want = cache_bytes(f->size, block, 1) - at % CACHE_BLOCK, part = 0;
        want = want < n - *got ? want : n - *got;
        int rv = enter_block(f, block, em);
        rv = rv ? rv
                : env_pread(f->open, (uint8_t *)data + *got, want, at % CACHE_BLOCK, &part, em);
        if (rv || part != want) {
            return rv ? rv : err_set(em, E_IO, "a file in the cache has become shorter");
        }
        *got += part;
        at += part;
    }
    return 0;
}

int cache_file_read_index(struct env_file *handle, struct buf *index, struct errmsg *em)
{
    struct cache_file *f = cache_file_of(handle);
    LOCAL_FILE(file);
    uint64_t n = 0;
    size_t got = 0;
    int rv = open_block(f, CACHE_INDEX, CACHE_LOOKUP, &file, &n, em);
    if (rv) {
        return rv;
    }
    uint8_t *to = n <= index->max ? buf_reserve(index, (size_t)n) : nullptr;
    rv = to ? env_pread(file, to, (size_t)n, 0, &got, em)
            : err_set(em, E_TOOBIG, "the index of %s is too large", f->file->name);
    index->len += rv ? 0 : got;
    return rv;
}

/* ---- the file ---- */

[[nodiscard]] static int cache_size(struct env_file *handle, uint64_t *size, struct errmsg *)
{
    *size = cache_file_of(handle)->size;
    return 0;
}

static void cache_close(struct env_file *handle)
{
    struct cache_file *f = cache_file_of(handle);
    env_close(f->open);
    fileset_file_unref(f->file);
    mem_free(f);
}

static const struct env_ops cache_ops = {
    .pread = cache_pread, .size = cache_size, .close = cache_close};
static const struct env cache_env = {.ops = &cache_ops, .name = "cache"};

bool cache_file_is(struct env_file *handle)
{
    return handle && ENV_OF(handle) == &cache_env;
}

struct env_file *cache_file_open(struct store_sub *sub, struct fileset_file *file,
                                 struct env_file *before, bool needs_indexes)
{
    struct cache_file *f = MEM_NEW(struct cache_file,
                                   .head.env = (struct env *)(uintptr_t)&cache_env, .sub = sub,
                                   .file = fileset_file_ref(file), .needs_indexes = needs_indexes);
    (void)fileset_sealed_size(sub->fileset, file->ordinal, &f->size);
    if (cache_file_is(before)) {
        f->streak = cache_file_of(before)->streak + 1;
        f->asked = cache_file_of(before)->asked;
    }
    return (struct env_file *)(void *)f;
}
