/* rebuild.h: replaces the data of an old source that cannot be rewound.
 *
 * The gate runs as the server's user, who must not have the credentials of the archive. So it
 * creates REBUILD_REQUEST in the data directory, and a privileged process restores the backup: the
 * wrapper, or `holdfast gate rebuild`, which a path unit of systemd starts. That process locks the
 * file, renames it to REBUILD_RECORD, and appends its result. The record names the source change,
 * and stays, so that each change causes at most one failed attempt. */
#ifndef HOLDFAST_TOOLS_HA_GATE_REBUILD_H
#define HOLDFAST_TOOLS_HA_GATE_REBUILD_H

#include "tools/ha/gate/ask.h"

#define REBUILD_REQUEST GATE_NAME ".request"
#define REBUILD_RECORD GATE_NAME ".rebuild"

/* May the server have crashed during DDL that no rewind takes back? Call it before the rewind. */
bool rebuild_finds_unfinished_ddl(const struct local_server *s);
/* The gate's side. Fails, with the reason, unless the server now has new data. */
bool rebuild_server(struct run *r, const struct local_server *s, struct asker *asker,
                    struct standing state);

/* The privileged side. `host_dir` is the value of --dir, or NULL. */
bool rebuild_is_requested(const struct local_server *s);
void rebuild_serve_request(struct run *r, const struct local_server *s, const char *host_dir);

#endif
