/* pull_cache.c: writes the files of a node's cache, and removes old ones. */
#include "tools/backup/archive/pull_cache.h"

#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "storage/cache.h"
#include "tools/common/client/clock.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

constexpr int BLOCK_KEPT_S = 600;
constexpr int ERROR_KEPT_S = 1; /* also the pause before iterators ask for the block again */
constexpr int DISK_UNIT = 4096; /* bytes; a smaller file takes as much room */
constexpr int DISK_RESERVE_PERCENT = 5;

#define DISK_RESERVE_MAX (UINT64_C(1) << 30) /* bytes */

struct cached {
    STAILQ_ENTRY(cached) link;
    char *path;
    uint64_t bytes;
    double since;
};

/* ---- removing ---- */

static bool remove_oldest(struct pull_cache *c, enum cached_kind kind)
{
    struct cached *file = STAILQ_FIRST(&c->kinds[kind].files);
    if (file) {
        STAILQ_REMOVE_HEAD(&c->kinds[kind].files, link);
        c->kinds[kind].bytes -= file->bytes;
        (void)unlink(file->path);
        mem_free(file->path);
        mem_free(file);
    }
    return file != nullptr;
}

void pull_cache_expire(struct pull_cache *c, double now)
{
    for (enum cached_kind kind = 0; kind < CACHED_KINDS; kind++) {
        double oldest = now - (kind == CACHED_ERROR ? ERROR_KEPT_S : BLOCK_KEPT_S);
        const struct cached *file;
        while ((file = STAILQ_FIRST(&c->kinds[kind].files)) && file->since < oldest) {
            remove_oldest(c, kind);
        }
    }
}

/* False: the cache has no block. */
static bool remove_a_block(struct pull_cache *c)
{
    bool has_many_lookups = c->kinds[CACHED_LOOKUP].bytes > c->limit / 2;
    return (!has_many_lookups && remove_oldest(c, CACHED_STREAM)) ||
           remove_oldest(c, CACHED_LOOKUP);
}

static bool disk_has_room(const struct pull_cache *c, uint64_t bytes)
{
    struct statvfs disk;
    if (statvfs(c->dir, &disk)) {
        return false;
    }
    uint64_t reserve = (uint64_t)disk.f_blocks * disk.f_frsize / 100 * DISK_RESERVE_PERCENT;
    reserve = reserve < DISK_RESERVE_MAX ? reserve : DISK_RESERVE_MAX;
    return (uint64_t)disk.f_bavail * disk.f_frsize >= reserve + bytes;
}

[[nodiscard]] static int make_room(struct pull_cache *c, uint64_t bytes, struct errmsg *em)
{
    while (c->kinds[CACHED_LOOKUP].bytes + c->kinds[CACHED_STREAM].bytes + bytes > c->limit) {
        if (!remove_a_block(c)) {
            return err_set(em, E_TOOBIG, "the setting archive_cache is too small");
        }
    }
    while (!disk_has_room(c, bytes)) {
        if (!remove_a_block(c)) {
            return err_set(em, E_NOSPACE, "the node's disk is too full for a cache in %s", c->dir);
        }
    }
    return 0;
}

/* ---- writing ---- */

[[nodiscard]] static int write_file(const char *path, struct span bytes, bool with_sum,
                                    struct errmsg *em)
{
    LOCAL_BUF(sum, CACHE_SUM_SIZE);
    if (with_sum) {
        buf_u32(&sum, crc32c_of(0, bytes.data, bytes.len));
    }
    struct iovec parts[] = {{(void *)(uintptr_t)bytes.data, bytes.len}, {sum.data, sum.len}};
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    ssize_t n = fd < 0 ? -1 : writev(fd, parts, 2);
    int error = n < 0 ? errno : (size_t)n < bytes.len + sum.len ? ENOSPC : 0;
    if (fd >= 0) {
        close(fd);
    }
    return error ? err_errno(em, error, "cannot write %s", path) : 0;
}

int pull_cache_put(struct pull_cache *c, enum cached_kind kind, const char *path, struct span bytes,
                   struct errmsg *em)
{
    uint64_t size = (bytes.len + CACHE_SUM_SIZE + DISK_UNIT - 1) / DISK_UNIT * DISK_UNIT;
    LOCAL_STR(temporary) = mem_printf("%s/new", c->dir);
    if (access(path, F_OK) == 0) {
        return 0;
    }
    int rv = kind == CACHED_ERROR ? 0 : make_room(c, size, em);
    rv = rv ? rv : write_file(temporary, bytes, kind != CACHED_ERROR, em);
    if (!rv && rename(temporary, path)) {
        rv = err_errno(em, errno, "cannot create %s", path);
    }
    if (rv) {
        (void)unlink(temporary);
        return rv;
    }
    struct cached *file = MEM_NEW(struct cached, .path = mem_str(path), .bytes = size,
                                  .since = clock_seconds());
    STAILQ_INSERT_TAIL(&c->kinds[kind].files, file, link);
    c->kinds[kind].bytes += size;
    return 0;
}

/* ---- the directory ---- */

[[nodiscard]] static int make_empty_dir(const char *path, struct errmsg *em)
{
    DIR *dir = mkdir(path, 0700) && errno != EEXIST ? nullptr : opendir(path);
    if (!dir) {
        return err_errno(em, errno, "cannot create %s", path);
    }
    for (const struct dirent *entry; (entry = readdir(dir));) {
        (void)unlinkat(dirfd(dir), entry->d_name, 0); /* fails for directories */
    }
    closedir(dir);
    return 0;
}

int pull_cache_open(struct pull_cache *c, const char *data_dir, uint64_t limit, struct errmsg *em)
{
    *c = (struct pull_cache){.dir = mem_printf("%s/" CACHE_DIR, data_dir), .limit = limit};
    for (size_t kind = 0; kind < CACHED_KINDS; kind++) {
        STAILQ_INIT(&c->kinds[kind].files);
    }
    LOCAL_STR(wanted) = mem_printf("%s/" CACHE_WANTED_DIR, c->dir);
    int rv = make_empty_dir(c->dir, em);
    return rv ? rv : make_empty_dir(wanted, em);
}
