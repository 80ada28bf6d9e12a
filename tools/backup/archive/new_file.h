/* new_file.h: writes a file that gets its name only when it is complete and on disk, and never
 * replaces another file.
 *
 * Where the file system allows it, the file has no name until then, so not even SIGKILL leaves
 * anything behind. Elsewhere (NFS) it has a temporary name that begins with a dot. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_NEW_FILE_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_NEW_FILE_H

#include "protocol/base/buf.h"
#include "protocol/base/err.h"

struct new_file {
    int fd;
    char *path, *temporary;
};

void new_file_close(struct new_file *file); /* a file that was not published is gone */
#define LOCAL_NEW_FILE(name) \
    __attribute__((cleanup(new_file_close))) struct new_file name = {.fd = -1}

/* Creates the missing directories of `path` that come after its first `existing` characters. */
[[nodiscard]] int new_file_open(struct new_file *file, const char *path, size_t existing,
                                struct errmsg *em);
[[nodiscard]] int new_file_write(struct new_file *file, struct span bytes, struct errmsg *em);
/* E_EXISTS: there is a file of that name. Call new_file_sync_path afterwards. */
[[nodiscard]] int new_file_publish(struct new_file *file, struct errmsg *em);
/* Syncs the directories of `path`, from the one that its first `existing` characters name. */
[[nodiscard]] int new_file_sync_path(const char *path, size_t existing, struct errmsg *em);

#endif
