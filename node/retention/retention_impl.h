/* retention_impl.h: private to node/retention: its state, and what its handlers give each other. */
#ifndef HOLDFAST_NODE_RETENTION_RETENTION_IMPL_H
#define HOLDFAST_NODE_RETENTION_RETENTION_IMPL_H

#include "node/retention/retention.h"
#include "node/retention/uploaders.h"
#include "storage/store.h"

struct backup_leases {
    uint64_t term;
    struct instant renewed_at[BASE_BACKUPS_MAX]; /* by slot */
    struct instant hurry_until; /* a command is waiting for the archive to reach a position */
};

struct retention {
    struct control *control;

    struct uploaders uploaders;         /* uploaders.c */
    struct backup_leases backup_leases; /* inventory.c */
    unsigned storing_places;            /* holds.c: its proposals that are under way */
    struct purge_find *purges;          /* sql_purge.c: PURGE statements that wait */

    /* capacity.c */
    uint64_t counted_bytes; /* the part of lag_total that needs no record any more */
    struct instant store_history_at;
    bool is_storing_history;

    /* retention.c */
    struct env_timer timer, disk_timer;
    uint64_t keep; /* of struct disk_need, at the beginning of the present check */
    struct store_age_search older;
    /* busy: a search, a question to the members or a proposal is under way */
    bool leading, busy, stopped;
    bool is_hurried;              /* the archive is behind, or a disk is almost full */
    struct filelist_file awaited; /* the newest file at the time `awaited_since` */
    struct instant awaited_since;
    struct filelist_file stays;     /* the oldest file that age and total size allow to stay */
    char warned_of[FILE_NAME_SIZE]; /* the last warning was about this file */
};

/* sql_backup_external.c. After a failure, `reply` has the error. The caller frees the set. */
bool sql_archive_is_running(const struct state *state, struct reply *reply);
struct gtid_set *sql_parse_backup_gtids(const struct state *state, const char *text,
                                        struct reply *reply);
/* Finds the file at which a server with these GTIDs begins. Fails if a gap follows. */
bool sql_find_file_after(const struct state *state, struct gtid_set *gtids,
                         struct filelist_file *file, struct reply *reply);

#endif
