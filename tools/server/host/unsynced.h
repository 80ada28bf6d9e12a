/* unsynced.h: the mark of a server whose disk may be missing some of its commits.
 *
 * The mark is the file GATE_UNSYNCED_FILE. It is on disk before the server stops syncing, and stays
 * until everything is synced. It identifies the boot and the mounts, so a later process can tell
 * whether the page cache has survived. */
#ifndef HOLDFAST_TOOLS_SERVER_HOST_UNSYNCED_H
#define HOLDFAST_TOOLS_SERVER_HOST_UNSYNCED_H

#include "tools/server/host/local_server.h"

enum unsynced_stage {
    UNSYNCED_NONE,
    UNSYNCED_RELAXED,
    UNSYNCED_RECOVERING, /* its binlog has been replaced: see tools/ha/gate/recovery.h */
    UNSYNCED_FAILED,     /* it cannot be recovered, but may be rebuilt */
    UNSYNCED_DIVERGED    /* it may have the only copy of a commit, so an operator has to decide */
};

struct unsynced {
    enum unsynced_stage stage;
    pid_t pid;             /* of the relaxed server */
    bool is_recoverable;   /* false: version 0.3 has relaxed MariaDB or an older MySQL */
    char cache[256];       /* identifies the boot and the mounts */
    char binlog[PATH_MAX]; /* the newest file when the stage began */
    char reason[300];      /* why the mark has to stay; "": nothing has failed */
};

/* A mark that cannot be read is UNSYNCED_DIVERGED. */
struct unsynced unsynced_read(const struct local_server *s);
bool unsynced_write(struct run *r, const struct local_server *s, const struct unsynced *mark);
bool unsynced_give_up(struct run *r, const struct local_server *s, enum unsynced_stage stage,
                      const char *reason);

/* Marks the running server as relaxed. */
bool unsynced_begin(struct run *r, const struct local_server *s, pid_t pid);
/* Does the kernel still have everything that the relaxed server has written? `pid` is a server that
 * runs, or whose end the caller has witnessed; 0: there is none. */
bool unsynced_is_cached(const struct local_server *s, const struct unsynced *mark, pid_t pid);
/* Syncs the server's file systems, and removes the mark. */
bool unsynced_end(struct run *r, const struct local_server *s);

#endif
