/* cache_file.h: private to storage/. Reads a binlog file that is only in the archive, through the
 * cache (cache.h), as if it were an ordinary open file.
 *
 * A read of bytes that are not in the cache asks for them and fails with ITERATOR_WAITS, or with
 * ITERATOR_UNAVAILABLE after a failed download. The subscriber's changed() is then called soon, and
 * the read can be repeated. Everything runs on the env of the subscriber. */
#ifndef HOLDFAST_STORAGE_CACHE_FILE_H
#define HOLDFAST_STORAGE_CACHE_FILE_H

#include "storage/fileset.h"

/* `file` must be FILE_ARCHIVED in sub->fileset. `before`: the file that the iterator comes from, if
 * any. `needs_indexes`: the iterator will want the index of each following file too. The result
 * allows env_pread, env_size and env_close. */
struct env_file *cache_file_open(struct store_sub *sub, struct fileset_file *file,
                                 struct env_file *before, bool needs_indexes);
bool cache_file_is(struct env_file *handle); /* Is it from cache_file_open? NULL is allowed. */
[[nodiscard]] int cache_file_read_index(struct env_file *handle, struct buf *index,
                                        struct errmsg *em);

#endif
