/* archive_children.h: supervises the two programs through which a member uses the archive:
 * `holdfast archive push` uploads, and `holdfast archive pull` fills the cache (storage/cache.h).
 * They are separate processes, so that neither libcurl nor a slow archive can delay an ACK.
 *
 * node/failover/jobs.c owns the struct, on the loop. */
#ifndef HOLDFAST_NODE_RETENTION_ARCHIVE_CHILDREN_H
#define HOLDFAST_NODE_RETENTION_ARCHIVE_CHILDREN_H

#include "node/admin/config.h"
#include "node/child/child.h"

struct archive_children {
    const struct config *config;
    struct job_health *health;
    struct child push, pull;
    uint32_t pull_sum; /* checksum of the command line with which `pull` was started */
};

void archive_children_begin(struct archive_children *c, struct env *loop,
                            const struct config *config, struct job_health *health);
/* Starts and ends the programs, as the state demands. Call it several times a second. */
void archive_children_tend(struct archive_children *c, const struct state *state);
void archive_children_stop(struct archive_children *c);

#endif
