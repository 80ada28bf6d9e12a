/* replacement.h: restores new data for the server on this machine, beside its present data. */
#ifndef HOLDFAST_TOOLS_BACKUP_RESTORE_REPLACEMENT_H
#define HOLDFAST_TOOLS_BACKUP_RESTORE_REPLACEMENT_H

#include "tools/server/host/swap.h"

/* Restores the newest backup, and all of the binlog after it, into SWAP_NEW. The server may be
 * running. Uses this host's backup configuration; `host_dir` is the value of --dir, or NULL.
 *
 * The binlog is not left to the server's own replication, because a replica skips the transactions
 * that it once wrote as the source. */
bool replacement_restore(struct run *r, const struct local_server *s, const char *host_dir);

#endif
