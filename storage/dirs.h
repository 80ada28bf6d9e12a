/* dirs.h: paths of binlog files, and directory functions that accept missing files. They are used
 * by operations that may continue after a crash: the first attempt may have removed some files
 * already. The calls block; any env may use them. */
#ifndef HOLDFAST_STORAGE_DIRS_H
#define HOLDFAST_STORAGE_DIRS_H

#include "protocol/base/buf.h"
#include "protocol/base/env.h"
#include "protocol/base/err.h"

/* Both free `path`. A missing file or directory is not an error. */
[[nodiscard]] int dirs_unlink(struct env *env, char *path, struct errmsg *em);
[[nodiscard]] int dirs_sync(struct env *env, char *path, struct errmsg *em);

/* The directory "dir/ERA" of an era. Free it with mem_free. */
char *dirs_era(const char *dir, uint64_t era);
/* The path "dir/ERA/NAME" of a file. Free it with mem_free. */
char *dirs_file(const char *dir, uint64_t era, const char *name);
/* The path "dir/base.index" of the text file that lists the names of an era's files. `name` is one
 * of these files. Free it with mem_free. */
char *dirs_names_path(const char *dir, const char *name);
[[nodiscard]] int dirs_make_era(struct env *env, const char *dir, uint64_t era, struct errmsg *em);
/* Syncs both directories of an era: binlog_dir/ERA and index_dir/ERA. */
[[nodiscard]] int dirs_sync_era(struct env *env, const char *binlog_dir, const char *index_dir,
                                uint64_t era, struct errmsg *em);

/* Replaces a file as env_replace_file does. If the buffer has an error, returns that. */
[[nodiscard]] int dirs_replace(struct env *env, const char *path, const struct buf *content,
                               struct errmsg *em);

/* The names in a directory; none if the directory is missing. */
struct dirs_names {
    char **name;
    size_t n;
};
[[nodiscard]] int dirs_list(struct env *env, const char *dir, struct dirs_names *names,
                            struct errmsg *em);
void dirs_names_free(struct dirs_names *names);
/* Declares a list of names that is freed at the end of its block. */
#define LOCAL_NAMES(name) \
    __attribute__((cleanup(dirs_names_free))) struct dirs_names name = {.n = 0}

#endif
