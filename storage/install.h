/* install.h: replaces binlog files by files that were fetched from another member.
 *
 * A fetched file is fetch/ERA/NAME, complete and synced. Its index, if there is one, is NAME.idx
 * beside it. Files that this node already has completely are not in fetch/.
 *
 * Of this node's own newest file, fetch/ may have only the *tail*: NAME.tail has the missing bytes
 * at their true offsets, after a hole. They are not appended to the file while they are fetched,
 * because a binlog file that is ahead of the log is taken as proof that the log has lost entries
 * (raft/repair/start.c).
 *
 * After install_mark, the caller may decide durably to use the files (raft does it by storing the
 * snapshot of that index). From then on the installation must be completed. store_install does it,
 * or after a crash install_resume, before store_open. Repeated calls do no harm.
 *
 * The calls block; any env that may block can use them. */
#ifndef HOLDFAST_STORAGE_INSTALL_H
#define HOLDFAST_STORAGE_INSTALL_H

#include "protocol/base/buf.h"
#include "protocol/base/env.h"
#include "protocol/base/err.h"

struct filelist;

/* The content of the checkpoint after the installation (storage/checkpoint.h). `files` are all
 * files that there will be; the sizes are those of the newest one. */
struct install {
    uint64_t index;
    uint64_t boundary, size;
    struct filelist *files;
};

/* The path "data_dir/fetch/ERA/NAME". Free it with mem_free. */
char *install_path(const char *data_dir, uint64_t era, const char *name);

char *install_tail_path(const char *data_dir, uint64_t era, const char *name);

/* A file is fetched either whole or as a tail. Removes what an earlier fetch has left of the other
 * kind. */
[[nodiscard]] int install_choose(struct env *env, const char *data_dir, uint64_t era,
                                 const char *name, bool is_tail, struct errmsg *em);

/* Writes the index of a fetched file. The file must not change any more before it is installed. If
 * `index` is empty, removes the index. */
[[nodiscard]] int install_put_index(struct env *env, const char *data_dir, uint64_t era,
                                    const char *name, const struct buf *index, struct errmsg *em);

/* Cleans the directories fetch/ERA. A file and its index stay only if the list `files` has that
 * file at position `from` or later. Otherwise files that are left from an earlier fetch could be
 * installed too. */
[[nodiscard]] int install_remove_others(struct env *env, const char *data_dir,
                                        const struct filelist *files, size_t from,
                                        struct errmsg *em);

/* Makes the directories in fetch/ durable, then marks fetch/ as complete for this raft index. */
[[nodiscard]] int install_mark(struct env *env, const char *data_dir, uint64_t index,
                               struct errmsg *em);
/* Reads the raft index that install_mark has stored; 0: fetch/ is not marked as complete. */
[[nodiscard]] int install_marked(struct env *env, const char *data_dir, uint64_t *index,
                                 struct errmsg *em);

/* For the start of the daemon: installs the files if the checkpoint is older than `install`,
 * otherwise only empties fetch/. */
[[nodiscard]] int install_resume(struct env *env, const char *data_dir,
                                 const struct install *install, struct errmsg *em);

/* Removes the files in fetch/, beginning with fetch/ready, which marks them as complete. The
 * directories stay. */
[[nodiscard]] int install_drop(struct env *env, const char *data_dir, struct errmsg *em);

#endif
