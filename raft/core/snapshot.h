/* snapshot.h: the last snapshot on disk: the file raft/snapshot, which is always replaced as a
 * whole. It contains the manifest (raft/state/state.h), never binlog data. All calls block: the
 * file is written on the wal env and read at startup. */
#ifndef HOLDFAST_RAFT_SNAPSHOT_H
#define HOLDFAST_RAFT_SNAPSHOT_H

#include "protocol/admin/limits.h"
#include "protocol/base/buf.h"
#include "protocol/base/env.h"

#include <raft.h>

/* SNAPSHOT_MAX limits the whole file. */
constexpr int SNAPSHOT_DATA_MAX = SNAPSHOT_MAX - (1 << 20); /* bytes of the manifest */

struct snapshot {
    uint64_t index;
    uint64_t term;
    uint64_t configuration_index;
    bool replaces_log; /* the snapshot came from a leader and replaces this node's own log */
    struct raft_configuration members;
    struct buf data;
};

/* The log is useless without the snapshot, so there are two copies. The second is written first. */
#define SNAPSHOT_FILE "snapshot"
#define SNAPSHOT_COPY_FILE "snapshot-copy"

void snapshot_free(struct snapshot *s);
[[nodiscard]] int snapshot_write(struct env *env, const char *dir, const char *name,
                                 const struct snapshot *s, struct errmsg *em);
/* Returns E_NOTFOUND if `dir` has no snapshot. */
[[nodiscard]] int snapshot_read(struct env *env, const char *dir, const char *name,
                                struct snapshot *s, struct errmsg *em);

#endif
