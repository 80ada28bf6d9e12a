/* swap.h: replaces the data of a stopped server, and keeps the old data.
 *
 * A data directory is often a mount point, so everything happens inside of it, in SWAP_DIR:
 *
 *     new        being restored; the server is still untouched
 *     ready      the same, complete; the old files are being moved to `aside`
 *     moving     the same; its files are being moved to the data directory
 *     old-TIME   the former `aside`, when all is done
 *
 * Each step is a rename, so a later process can finish the work from any point. Keys, certificates,
 * persisted variables and the gate's files stay in place. All functions act as the server's user.
 */
#ifndef HOLDFAST_TOOLS_SERVER_HOST_SWAP_H
#define HOLDFAST_TOOLS_SERVER_HOST_SWAP_H

#include "tools/server/host/local_server.h"

/* MariaDB would take a directory at the top level for a database, and MySQL looks for tablespaces
 * in all that are not hidden. */
#define SWAP_PARENT "mysql"
#define SWAP_DIR SWAP_PARENT "/.holdfast"
#define SWAP_NEW SWAP_DIR "/new"

/* Fails if the server keeps data files outside of its data directory. */
bool swap_check(struct run *r, const struct local_server *s);
/* Makes SWAP_NEW the server's data. */
bool swap_commit(struct run *r, const struct local_server *s);
/* Is the file in the data directory, or on its way there? */
bool swap_finds(const struct local_server *s, const char *name);
bool swap_is_interrupted(const struct local_server *s);
bool swap_resume(struct run *r, const struct local_server *s); /* does nothing otherwise */

#endif
