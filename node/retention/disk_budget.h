/* disk_budget.h: limits a cluster's use of a disk that is shared with nodes of other clusters.
 *
 * While the disk has enough free space, a cluster uses as much as it needs. When the disk is almost
 * full, each cluster purges its oldest files until it is within its budget. The cluster that filled
 * the disk is therefore the one that frees space, and no other cluster loses files. If a cluster
 * cannot purge enough, because a replica needs the files, it stops reading from its source to leave
 * some space for the others.
 *
 * Each node checks its own disk, and reports the result. The leader acts on it (retention.c).
 * Everything runs on the loop. */
#ifndef HOLDFAST_NODE_RETENTION_DISK_BUDGET_H
#define HOLDFAST_NODE_RETENTION_DISK_BUDGET_H

#include "node/admin/control.h"

/* in bytes */
struct disk_use {
    uint64_t size, left; /* of the disk; both 0 if they are unknown */
    uint64_t budget;     /* for this node's binlog files */
    bool is_shared;      /* with other nodes */
};

struct disk_use disk_use(const struct control *control);
/* The rules, for a node whose binlog files have `own` bytes. */
struct disk_need disk_judge(struct disk_use disk, uint64_t own);
/* The bytes that the binlog files can grow by before the disk is almost full. */
uint64_t disk_spare_bytes(struct disk_use disk);
/* Will the disk be almost full within two hours, if `hourly` bytes come each hour? `most` is
 * max_binlog_total_size. This only causes a warning. */
bool disk_fills_soon(struct disk_use disk, uint64_t own, uint64_t most, uint64_t hourly);
/* May a node with `own` bytes fetch the `next` of the `missing` bytes from the other members? */
bool disk_allows_fetch(struct disk_use disk, uint64_t own, uint64_t missing, uint64_t next);
struct disk_need disk_own_need(const struct control *control);
/* The largest need for space among the members. `is_out_of_room` is set only if the other voters
 * are no majority: the cluster must not stop for a member that it can do without. */
struct disk_need disk_cluster_need(const struct control *control);

uint64_t disk_binlog_bytes(const struct state *state); /* of the files that are on the nodes */

#endif
