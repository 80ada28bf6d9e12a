/* pull.c: `holdfast archive pull`: downloads requested blocks into a node's cache.
 *
 * Happy path: the main thread watches the directory of requests, and starts a download for each one
 * that is neither in the cache nor under way. Other threads do the downloads, each with a dedicated
 * connection. A download for which an iterator waits starts immediately. Prefetches are limited,
 * both in total and per file. So a download that stalls delays only the iterators of its own
 * blocks.
 *
 * Failure modes: after a failed download, its iterators find the reason in the cache, and ask again
 * a second later. The thread then opens the archive again, which reads changed credentials too. */
#include "tools/backup/archive/pull.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/cache.h"
#include "storage/index.h"
#include "tools/backup/archive/archive.h"
#include "tools/backup/archive/pull_cache.h"
#include "tools/common/client/clock.h"

#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

static_assert(CACHE_BLOCK == (int)ARCHIVE_FRAME && CACHE_GROUP * CACHE_BLOCK == ARCHIVE_SEGMENT,
              "a request must be for whole frames of one segment");

constexpr int THREADS_MAX = 48;
constexpr int AHEAD_MAX = 12; /* downloads in advance start only while fewer than this many run */
constexpr int AHEAD_OF_FILE_MAX = 3; /* the same, counting those of one file */
/* further requests are dropped; an iterator that waits repeats its own */
constexpr int DOWNLOADS_MAX = 1024;
constexpr int LOOK_MS = 250; /* longest time between two looks into the directory */

struct download {
    TAILQ_ENTRY(download) link;
    struct cache_request request;
    bool is_running;
};

struct pull {
    const struct archive_access *access;
    const char *cluster;
    const struct archive *with_key;
    pthread_mutex_t lock; /* for everything below */
    pthread_cond_t has_work;
    struct pull_cache cache;
    TAILQ_HEAD(, download) downloads; /* oldest first */
    size_t n_downloads, n_running, n_threads;
    char last_error[ERRMSG_MAX];
};

static bool is_same_file(const struct cache_request *a, const struct cache_request *b)
{
    return a->era == b->era && strcmp(a->name, b->name) == 0;
}

static char *block_path(const struct pull *p, const struct cache_request *r, uint32_t i)
{
    return cache_block_path(p->cache.dir, r->era, r->name, r->block + i);
}

/* ---- a thread that downloads ---- */

static bool may_start(const struct pull *p, const struct download *d)
{
    const struct download *other;
    size_t of_file = 0;
    if (d->is_running || d->request.use != CACHE_AHEAD || p->n_running >= AHEAD_MAX) {
        return !d->is_running && d->request.use != CACHE_AHEAD;
    }
    TAILQ_FOREACH(other, &p->downloads, link)
    {
        of_file += other->is_running && is_same_file(&other->request, &d->request);
    }
    return of_file < AHEAD_OF_FILE_MAX;
}

static struct download *next_download(const struct pull *p)
{
    struct download *d;
    TAILQ_FOREACH(d, &p->downloads, link)
    {
        if (may_start(p, d)) {
            return d;
        }
    }
    return nullptr;
}

[[nodiscard]] static int get_bytes(const struct pull *p, struct archive **archive,
                                   const struct cache_request *r, struct buf *bytes,
                                   struct errmsg *em)
{
    struct archive_name name = {.era = r->era};
    snprintf(name.file, sizeof name.file, "%s", r->name);
    int rv = *archive      ? 0
             : p->with_key ? archive_open_beside(p->with_key, p->access, archive, em)
                           : archive_open(p->access, p->cluster, archive, em);
    if (!rv && r->block == CACHE_INDEX) {
        rv = archive_get_index(*archive, &name, bytes, em);
        rv = rv ? rv : index_check_sealed(bytes->data, bytes->len, r->era, r->name, r->size, em);
    } else if (!rv) {
        size_t n = cache_bytes(r->size, r->block, r->count);
        rv = archive_get_frames(*archive, &name, r->size, (uint64_t)r->block * CACHE_BLOCK, n,
                                bytes, em);
        CHECK(rv || bytes->len == n);
    }
    if (rv) {
        archive_close(*archive);
        *archive = nullptr;
    }
    return rv;
}

[[nodiscard]] static int put_blocks(struct pull *p, const struct cache_request *r,
                                    struct span bytes, struct errmsg *em)
{
    enum cached_kind kind = r->use == CACHE_LOOKUP ? CACHED_LOOKUP : CACHED_STREAM;
    int rv = 0;
    for (uint32_t i = 0; i < r->count && !rv; i++) {
        LOCAL_STR(path) = block_path(p, r, i);
        size_t n = r->block == CACHE_INDEX ? bytes.len : cache_bytes(r->size, r->block + i, 1);
        rv = pull_cache_put(&p->cache, kind, path,
                            (struct span){bytes.data + (size_t)i * CACHE_BLOCK, n}, em);
    }
    return rv;
}

/* Any of the blocks may be the one for which an iterator waits. */
static void put_error(struct pull *p, const struct cache_request *r, const char *text)
{
    for (uint32_t i = 0; i < r->count && r->use != CACHE_AHEAD; i++) {
        LOCAL_STR(block) = block_path(p, r, i);
        LOCAL_STR(path) = mem_printf("%s" CACHE_ERROR_SUFFIX, block);
        (void)pull_cache_put(&p->cache, CACHED_ERROR, path,
                             (struct span){(const uint8_t *)text, strlen(text)}, nullptr);
    }
    if (strcmp(text, p->last_error) != 0) {
        fprintf(stderr, "download failed: %s\n", text);
        snprintf(p->last_error, sizeof p->last_error, "%s", text);
    }
}

static void wake_a_thread(struct pull *p);

static void *download_thread(void *arg)
{
    struct pull *p = arg;
    struct archive *archive = nullptr;
    pthread_mutex_lock(&p->lock);
    for (;;) {
        struct download *d = next_download(p);
        if (!d) {
            pthread_cond_wait(&p->has_work, &p->lock);
            continue;
        }
        struct cache_request request = d->request;
        struct errmsg em = {""};
        LOCAL_BUF(bytes, INDEX_MAX);
        d->is_running = true;
        p->n_running++;
        wake_a_thread(p);

        pthread_mutex_unlock(&p->lock);
        int rv = get_bytes(p, &archive, &request, &bytes, &em);
        pthread_mutex_lock(&p->lock);

        rv = rv ? rv : put_blocks(p, &d->request, (struct span){bytes.data, bytes.len}, &em);
        if (rv) {
            put_error(p, &d->request, em.text);
        }
        TAILQ_REMOVE(&p->downloads, d, link);
        p->n_downloads--;
        p->n_running--;
        mem_free(d);
    }
    return nullptr;
}

/* Lets one more download start, if there is one. That thread does the same. */
static void wake_a_thread(struct pull *p)
{
    pthread_t thread;
    if (!next_download(p)) {
        return;
    }
    if (p->n_threads > p->n_running) {
        pthread_cond_signal(&p->has_work);
    } else if (p->n_threads < THREADS_MAX &&
               !pthread_create(&thread, nullptr, download_thread, p)) {
        p->n_threads++;
    }
}

/* ---- requests ---- */

static void take_request(struct pull *p, struct cache_request *r)
{
    struct download *d;
    for (; r->count; r->block++, r->count--) {
        LOCAL_STR(path) = block_path(p, r, 0);
        if (access(path, F_OK)) {
            break;
        }
    }
    if (!r->count) {
        return;
    }
    TAILQ_FOREACH(d, &p->downloads, link)
    {
        if (is_same_file(&d->request, r) && r->block - d->request.block < d->request.count &&
            r->block >= d->request.block) {
            d->request.use = d->request.use == CACHE_AHEAD && r->use != CACHE_AHEAD
                                 ? CACHE_READING
                                 : d->request.use;
            return;
        }
    }
    if (p->n_downloads < (r->use == CACHE_AHEAD ? DOWNLOADS_MAX / 2 : DOWNLOADS_MAX)) {
        d = MEM_NEW(struct download, .request = *r);
        TAILQ_INSERT_TAIL(&p->downloads, d, link);
        p->n_downloads++;
    }
}

/* by name, so that the blocks of a file are mostly taken in their order */
[[nodiscard]] static int take_requests(struct pull *p, const char *wanted, struct errmsg *em)
{
    struct dirent **names;
    int n = scandir(wanted, &names, nullptr, versionsort);
    if (n < 0) {
        return err_errno(em, errno, "cannot read %s", wanted);
    }
    pthread_mutex_lock(&p->lock);
    pull_cache_expire(&p->cache, clock_seconds());
    for (int i = 0; i < n; i++) {
        struct cache_request request;
        LOCAL_STR(path) = mem_printf("%s/%s", wanted, names[i]->d_name);
        if (!unlink(path) && cache_request_read(names[i]->d_name, &request)) {
            take_request(p, &request);
        }
        free(names[i]);
    }
    free(names);
    wake_a_thread(p);
    pthread_mutex_unlock(&p->lock);
    return 0;
}

int archive_pull(const struct archive_access *access, const char *cluster,
                 const struct archive *with_key, const char *data_dir, uint64_t cache_size,
                 struct errmsg *em)
{
    /* static, because the threads outlive this call if it fails */
    static struct pull p = {.lock = PTHREAD_MUTEX_INITIALIZER,
                            .has_work = PTHREAD_COND_INITIALIZER};
    p.access = access;
    p.cluster = cluster;
    p.with_key = with_key;
    TAILQ_INIT(&p.downloads);
    int rv = pull_cache_open(&p.cache, data_dir, cache_size, em);
    LOCAL_STR(wanted) = mem_printf("%s/" CACHE_WANTED_DIR, p.cache.dir);
    struct pollfd watch = {.fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC), .events = POLLIN};
    /* A user has only some dozen inotify instances. Without one, look often. */
    bool is_watching = watch.fd >= 0 && inotify_add_watch(watch.fd, wanted, IN_CREATE) >= 0;
    while (!rv) {
        char events[4096];
        while (is_watching && read(watch.fd, events, sizeof events) > 0) {
        }
        rv = take_requests(&p, wanted, em);
        (void)poll(&watch, is_watching, is_watching ? LOOK_MS : LOOK_MS / 25);
    }
    return rv;
}
