/* confine.h: restricts a process that reads untrusted data to its own directories.
 *
 * Afterwards neither the process nor its children can gain a privilege, for example through a
 * setuid program. With Landlock (Linux 5.19), they can write only in the given directories, and can
 * otherwise read only the system's programs and configuration. With version 6 of Landlock they
 * cannot signal other processes, and with version 9 they cannot connect to other Unix sockets. The
 * network is not restricted; see no_network.h.
 *
 * This adds to the permissions of files, so change the user first (owner.h). It applies only to the
 * calling thread and to those that it starts later. */
#ifndef HOLDFAST_NODE_OS_CONFINE_H
#define HOLDFAST_NODE_OS_CONFINE_H

#include "protocol/base/err.h"

constexpr int CONFINE_PATHS = 4;

/* Each path is a file, or a directory with all that is below it. NULL and missing ones are skipped.
 */
struct confinement {
    const char *writable[CONFINE_PATHS];
    const char *readable[CONFINE_PATHS]; /* and executable */
    bool makes_links;                    /* symbolic links and FIFOs */
};

/* Without Landlock it succeeds, but the files are not restricted. */
[[nodiscard]] int confine(const struct confinement *c, struct errmsg *em);
bool confine_has_landlock(void);

#endif
