/* schema_sync.h: syncs the files that DDL leaves unsynced on a server without atomic DDL.
 *
 * MariaDB syncs neither a database's options (db.opt) nor a table's partitions (.par). Without
 * this, a power cut could empty them until the kernel writes them, half a minute after the
 * statement. */
#ifndef HOLDFAST_TOOLS_HA_GATE_SCHEMA_SYNC_H
#define HOLDFAST_TOOLS_HA_GATE_SCHEMA_SYNC_H

#include "tools/server/host/local_server.h"

/* The syncs run in a child of the guard, because they may hang. Begins zeroed. */
struct schema_sync {
    pid_t pid;
    time_t since;   /* earlier changes are synced */
    double look_at; /* clock_seconds */
};

void schema_sync_follow(struct schema_sync *w, const struct local_server *s);
void schema_sync_stop(struct schema_sync *w);

#endif
