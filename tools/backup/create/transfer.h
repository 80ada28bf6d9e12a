/* transfer.h: moves the stream of a backup between a file descriptor and the archive.
 *
 * A child process does the work, in several threads. The command itself therefore stays
 * single-threaded, and can supervise the backup tool even while the storage hangs. */
#ifndef HOLDFAST_TOOLS_BACKUP_CREATE_TRANSFER_H
#define HOLDFAST_TOOLS_BACKUP_CREATE_TRANSFER_H

#include "tools/backup/archive/backup.h"
#include "tools/common/procedure/run.h"

struct transfer;

/* Both take over `fd`, and return NULL after a failure. `cluster`: see archive_open. */
struct transfer *transfer_upload(struct run *r, const struct archive_access *access,
                                 const char *cluster, const char *id, int fd);
/* With fd -1, the backup is only verified. */
struct transfer *transfer_download(struct run *r, const struct archive_access *access,
                                   const char *cluster, const struct backup_manifest *m, int fd);

void transfer_limit(struct transfer *t, uint64_t rate); /* stream bytes per second; 0: no limit */
/* Waits for up to `ms`. Returns true when the transfer has ended; its failure is the run's. */
bool transfer_poll(struct run *r, struct transfer *t, int ms);
uint64_t transfer_bytes(const struct transfer *t);              /* of the stream, so far */
struct backup_stream transfer_result(const struct transfer *t); /* after a successful end */
/* Did it fail because the backup is damaged, and not because of the storage or the downloader? */
bool transfer_found_damage(const struct transfer *t);

void transfer_free(struct transfer **t); /* kills it if necessary; *t may be NULL */
#define LOCAL_TRANSFER(name) __attribute__((cleanup(transfer_free))) struct transfer *name

#endif
