/* rewind.h: cuts the unacknowledged tail from the binlog of an old source. The caller calls
 * run_begin before and run_end after a procedure (tools/common/procedure/run.h). */
#ifndef HOLDFAST_TOOLS_HA_GATE_REWIND_H
#define HOLDFAST_TOOLS_HA_GATE_REWIND_H

#include "tools/common/mysqld/server_config.h"

struct rewind_options {
    const char *data_dir;
    const char *server_config; /* NULL: the usual files */
    /* Only the gate sets this: the configuration, which it has read already. The gate starts the
     * server itself, so the rewind does not say how to. */
    const struct server_config *gate_config;
    /* Changes nothing, and succeeds if no client has seen a commit that only this server has. */
    bool only_proves_unacknowledged;
};

/* Returns false if the cluster did not answer: then the failure of the run is not a refusal. */
bool rewind_server(struct run *r, const struct rewind_options *options);

#endif
