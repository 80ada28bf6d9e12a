/* add.h: `holdfast replica add` builds a replica from a copy of another server. The caller calls
 * run_begin before and run_end after a procedure (tools/common/procedure/run.h). */
#ifndef HOLDFAST_TOOLS_HA_REPLICA_ADD_H
#define HOLDFAST_TOOLS_HA_REPLICA_ADD_H

#include "tools/server/host/local_server.h"

struct add_options {
    char *address;
    const char *donor; /* NULL: choose one */
    bool replace, no_checksum;
    /* for a copy from a backup, on the machine of the server */
    struct local_options local;
    const char *host_dir;
};

void add_replica(struct run *r, const struct add_options *options);

#endif
