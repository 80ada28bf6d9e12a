/* pull_cache.h: private to pull.c: writes the files of a node's cache, and removes old ones.
 *
 * The cache stays below its limit, and never uses the last free space on the disk. Half of the
 * limit is reserved for the blocks of lookups: a search starts again after each download, and would
 * never end if a fast iterator pushed its first blocks out.
 *
 * The caller makes sure that one thread at a time uses the struct. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_PULL_CACHE_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_PULL_CACHE_H

#include "protocol/base/buf.h"
#include "protocol/base/err.h"

#include <sys/queue.h>

enum cached_kind { CACHED_LOOKUP, CACHED_STREAM, CACHED_ERROR, CACHED_KINDS };

struct cached;

struct pull_cache {
    char *dir;
    uint64_t limit;
    struct {
        STAILQ_HEAD(, cached) files; /* oldest first */
        uint64_t bytes;
    } kinds[CACHED_KINDS];
};

/* Creates the directories, and removes the files of an earlier run. */
[[nodiscard]] int pull_cache_open(struct pull_cache *cache, const char *data_dir, uint64_t limit,
                                  struct errmsg *em);
/* Writes a file that iterators see either whole or not at all. A block gets its checksum. */
[[nodiscard]] int pull_cache_put(struct pull_cache *cache, enum cached_kind kind, const char *path,
                                 struct span bytes, struct errmsg *em);
/* Removes the files that have been there for long. `now` is from clock_seconds. */
void pull_cache_expire(struct pull_cache *cache, double now);

#endif
