/* restore.h: `holdfast restore`: brings a spare server from a base backup to one point of the
 * cluster's log. docs/point-in-time-recovery.md says what users see. */
#ifndef HOLDFAST_TOOLS_RESTORE_RESTORE_H
#define HOLDFAST_TOOLS_RESTORE_RESTORE_H

#include "tools/archive/remote.h"
#include "tools/run/run.h"

/* NULL, 0 and false: not given. */
struct restore_options {
    char *address;
    uint32_t until; /* seconds since 1970 */
    const char *until_gtid, *before_gtid;
    unsigned long workers;
    bool accept_crash;
    struct archive_access from; /* with a URL, no node of the cluster is needed */
    unsigned long era;          /* of the archive's histories, use the one with this era */
    const char *cluster;        /* see archive_open */
};

void restore_server(struct run *r, const struct restore_options *options);

#endif
