/* hooks.h: runs the operator's programs that move clients to a new source. jobs.c owns the struct.
 */
#ifndef HOLDFAST_NODE_FAILOVER_HOOKS_H
#define HOLDFAST_NODE_FAILOVER_HOOKS_H

#include "node/admin/control.h"
#include "node/child/child.h"

struct hooks {
    const struct config *config;
    struct control *control;
    /* Each program has its own child, so that a switchover hook that hangs delays no failover. */
    struct hook {
        struct child child;
        enum hook_call { HOOK_ANNOUNCE, HOOK_HOLD, HOOK_RELEASE } call; /* the last one */
        uint64_t change;         /* the number of the source change for which it was made */
        struct instant again_at; /* it is not repeated before this time */
    } failover, switchover;
};

void hooks_begin(struct hooks *h, const struct config *config, struct control *control);
void hooks_tend(struct hooks *h); /* call it several times a second */
void hooks_stop(struct hooks *h);

#endif
