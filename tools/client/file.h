/* file.h: writes small files so that a crash leaves either the old or the new content. Both
 * functions return false with errno. */
#ifndef HOLDFAST_TOOLS_CLIENT_FILE_H
#define HOLDFAST_TOOLS_CLIENT_FILE_H

#include "protocol/base/buf.h"

#include <sys/types.h>

/* Empties `content`. The owner is set only if root runs the program. */
bool file_replace(const char *path, struct buf *content, uid_t uid, gid_t gid, mode_t mode);
bool file_sync_directory_of(const char *path); /* `path` has to contain a slash */

#endif
