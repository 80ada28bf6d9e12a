/* file.h: creates, replaces and removes small files. Root does that with the privileges of the user
 * who owns the file's directory (node/os/owner.h).
 *
 * A failure returns false or -1, with errno. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_FILE_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_FILE_H

#include "node/os/owner.h"
#include "protocol/base/buf.h"

#include <limits.h>
#include <sys/types.h>

/* A crash leaves either the old or the new content. Empties `content`. The owner is set only if
 * root writes in a directory of its own. */
[[nodiscard]] bool file_replace(const char *path, struct buf *content, uid_t uid, gid_t gid,
                                mode_t mode);
/* The same as the present user, for a caller that has chosen that user already. */
[[nodiscard]] bool file_replace_as_is(const char *path, struct buf *content, mode_t mode);
/* opens it for writing; it may exist */
[[nodiscard]] int file_create(const char *path, mode_t mode);
/* Does nothing if the directory exists. The umask does not apply. `owner` NULL: whoever makes it.
 */
[[nodiscard]] bool file_make_directory(const char *path, mode_t mode, const struct owner *owner);
[[nodiscard]] bool file_remove(const char *path);
[[nodiscard]] bool file_sync_directory_of(const char *path);
/* realpath(3), unless a link leads out of what the path's owner controls. */
[[nodiscard]] bool file_resolve(const char *path, char resolved[PATH_MAX]);
/* Reads a file with owner_open. */
[[nodiscard]] bool file_read_config(const char *path, struct buf *text, struct owner *owner);

#endif
