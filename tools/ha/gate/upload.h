/* upload.h: gives the cluster the unacknowledged transactions of a crashed source, before the
 * server starts and commits them. node/source/source_tail.c says why. */
#ifndef HOLDFAST_TOOLS_HA_GATE_UPLOAD_H
#define HOLDFAST_TOOLS_HA_GATE_UPLOAD_H

#include "tools/ha/gate/ask.h"

/* `state` is the cluster's last answer, and is updated. A failure is recorded in the run, but the
 * server may start anyway: the leader then reads those transactions from it. */
bool upload_tail(struct run *r, const struct local_server *s, struct asker *asker,
                 struct standing *state);

#endif
