/* downloader.h: keeps a restore from downloading, decrypting and decompressing the archive as root.
 *
 * A *downloader* is a child process that does this work. It has a user of its own
 * (owner_of_downloaders), is confined (node/os/confine.h), and gets files and credentials from an
 * opener (opener.h). */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_DOWNLOADER_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_DOWNLOADER_H

#include "node/os/process.h"
#include "tools/backup/archive/archive.h"

/* The process_options of a child that becomes a downloader. Without its own session, it could type
 * into the operator's terminal. */
#define DOWNLOADER_OPTIONS \
    .blocks_signals = true, .death_signal = SIGKILL, .group = PROCESS_OWN_SESSION

/* Opens an archive like archive_open, and turns such a child into a downloader. It may write in
 * `dir` (nullptr: nowhere), which becomes its working directory. *access is changed, so that
 * archive_open_beside works with it. */
[[nodiscard]] int downloader_become(struct archive_access *access, const char *cluster,
                                    const char *dir, struct archive **out, struct errmsg *em);

/* Like archive_open, but only for reading, and this process keeps its privileges. A downloader does
 * the listings and the downloads, and passes on the names and the contents of the objects. */
[[nodiscard]] int downloader_open(const struct archive_access *access, const char *cluster,
                                  struct archive **out, struct errmsg *em);

#endif
