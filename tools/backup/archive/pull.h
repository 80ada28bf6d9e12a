/* pull.h: holdfast archive pull: downloads the blocks that the iterators of a node ask for into its
 * cache (storage/cache.h). The node runs it as a child process. For a temporary node, the restore
 * does. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_PULL_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_PULL_H

#include "tools/backup/archive/archive.h"

/* Runs until a signal ends the process. Returns only if the cache cannot be used. `with_key` is
 * for a downloader (downloader.h), which can no longer read the key file; otherwise NULL. */
[[nodiscard]] int archive_pull(const struct archive_access *access, const char *cluster,
                               const struct archive *with_key, const char *data_dir,
                               uint64_t cache_size, struct errmsg *em);

#endif
