/* opener.h: opens the archive's files, and gets its credentials, for a process that has dropped its
 * privileges (downloader.h).
 *
 * They cannot all be opened in advance: a directory has many objects, and credentials change during
 * a long restore. So a small process keeps the privileges. It reads no object. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_OPENER_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_OPENER_H

#include "tools/backup/archive/remote.h"
#include "tools/backup/archive/s3_sign.h"

#include <sys/stat.h>

/* Call it once, while there is only one thread. The opener ends with this process. */
[[nodiscard]] int opener_start(const struct archive_access *access, struct errmsg *em);

/* Any thread may call these. Without an opener they do the work themselves. */

/* Like open(2) for reading, and stat(2). The opener refuses paths outside the archive. */
[[nodiscard]] int opener_open(const char *path, int flags);
[[nodiscard]] int opener_stat(const char *path, struct stat *st);
/* Like s3_credentials_load. The opener uses the file and the profile of its own archive. */
[[nodiscard]] int opener_credentials(const char *path, const char *profile,
                                     struct s3_credentials *out, struct errmsg *em);

#endif
