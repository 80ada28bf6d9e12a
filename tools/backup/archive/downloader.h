/* downloader.h: keeps a restore from downloading, decrypting and decompressing the archive as root.
 *
 * A *downloader* is a child process that does this work. It has a user of its own
 * (owner_of_downloaders), is confined (node/os/confine.h), and gets files and credentials from an
 * opener (opener.h). */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_DOWNLOADER_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_DOWNLOADER_H

#include "tools/backup/archive/archive.h"

#include <sys/types.h>

/* Opens an archive like archive_open, and turns this process into a downloader. Call it directly
 * after fork; the process is killed when `parent` ends. It may write in `dir` (NULL: nowhere),
 * which becomes its working directory. *access is changed, so that archive_open_beside works with
 * it. */
int downloader_become(struct archive_access *access, const char *cluster, const char *dir,
                      pid_t parent, struct archive **out, struct errmsg *em);

/* Like archive_open, but only for reading, and this process keeps its privileges. A downloader does
 * the listings and the downloads, and passes on the names and the contents of the objects. */
int downloader_open(const struct archive_access *access, const char *cluster, struct archive **out,
                    struct errmsg *em);

#endif
