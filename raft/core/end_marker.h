/* end_marker.h: the file raft/end, which says how far the log is known to have been synced.
 *
 * The marker is overwritten after each write to the log, without a sync. It is exact after a crash
 * of the process, and may be stale after a power cut, but it is never ahead of an intact log. It is
 * synced at startup and at a clean shutdown.
 *
 * Owner: raft/core/io_open.c. The calls block; once libraft runs, they are made on the wal env. */
#ifndef HOLDFAST_RAFT_END_MARKER_H
#define HOLDFAST_RAFT_END_MARKER_H

#include "raft/core/floor.h"
#include "raft/wal/wal.h"

struct term_leader {
    uint64_t term, id;
};

struct end_marker {
    struct wal_mark write;
    struct term_leader leader;      /* the last leader that this node has known */
    uint64_t change;                /* index of the last change of members in the log */
    struct log_position stopped_at; /* the end of the log at a clean shutdown; otherwise zeros */
};

/* A missing or damaged marker proves nothing, and is returned as all zeros. */
struct end_marker end_marker_read(struct env *env, const char *dir);
/* Replaces the file durably, and opens it for end_marker_write. */
[[nodiscard]] int end_marker_create(struct env *env, const char *dir,
                                    const struct end_marker *marker, struct env_file **file,
                                    struct errmsg *em);
[[nodiscard]] int end_marker_write(struct env_file *file, const struct end_marker *marker,
                                   struct errmsg *em);

#endif
