/* upstream.h: chooses the era that another Holdfast cluster reads next, if it follows this node.
 *
 * The function only reads its arguments. Call it on the loop, like everything that uses the
 * state. */
#ifndef HOLDFAST_NODE_COMPAT_UPSTREAM_H
#define HOLDFAST_NODE_COMPAT_UPSTREAM_H

#include "raft/state/state.h"

/* The facts that the other cluster has sent about itself. A field is NULL if it sent nothing. */
struct upstream_asker {
    /* "SERVER_ID UUID" of the source that its newest files came from; "0 ": it has no files */
    const char *origin;
    const char *at; /* the end of its newest file: "FILE:POSITION" */
    /* where to begin if it has no files: oldest, now, a file name or a GTID set */
    const char *start;
};

/* Returns NULL if this node has no files yet. */
const struct state_era *upstream_era(const struct state *state, const struct upstream_asker *asker);

#endif
