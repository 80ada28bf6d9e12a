/* recovery.h: recovers a relaxed MySQL server from the cluster's log after a host crash.
 *
 * InnoDB then holds a prefix of the commits, and stores most of their GTIDs. The server's binlog
 * may be ahead of that, behind it, or torn, and its headers may claim commits that InnoDB is
 * missing.
 *
 *     recovery_files.c     the gate replaces the binlog with an empty one, so that the server rolls
 *                          back all prepared transactions, and believes only InnoDB
 *     recovery.c           the guard makes the schema directories match the data dictionary,
 *                          completes the GTIDs of the prefix, and replays the rest from a node
 *
 * The server stays offline throughout. After any interruption the recovery begins again. */
#ifndef HOLDFAST_TOOLS_HA_GATE_RECOVERY_H
#define HOLDFAST_TOOLS_HA_GATE_RECOVERY_H

#include "tools/server/host/unsynced.h"

#include <time.h>

#define RECOVERY_CHANNEL "holdfast_recovery"

#define RECOVERY_BYPASSED "the server was started without its gate after its host crashed"

/* Has the server started more often than its gate knows? It may then have taken writes. */
bool recovery_was_bypassed(const struct unsynced *mark);
bool recovery_prepare(struct run *r, const struct local_server *s);
/* After a failure that a retry cannot fix, the mark says so. */
bool recovery_replay(struct run *r, const struct local_server *s);

/* Any crash during CREATE or DROP DATABASE can leave an empty directory, at which replication
 * stops. The guard of a replica calls this repeatedly; it acts once after each crash. */
struct leftovers {
    struct timespec started; /* when the guard found the server's process */
    bool has_crashed, is_done;
    double watch_until;
};
void recovery_remove_leftovers(struct run *r, const struct local_server *s, struct leftovers *l);

/* Deletes the binlog files that a recovery has set aside, when the server would have purged them.
 */
void recovery_expire_files(struct run *r, const struct local_server *s);

#endif
