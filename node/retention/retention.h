/* retention.h: decides which of the oldest binlog files may be removed. Without an archive, a file
 * is kept if a replica of any node is reading it, or has read it recently. With one, a file is kept
 * until it is archived; replicas then get it from there. An account's hold (holds.h) counts like a
 * replica.
 *
 * The decision is made again each time. The serving part knows what the replicas of this node read
 * (node/serve/serve.h). What the replicas of the other members read must be asked just before, with
 * cluster_poll. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_RETENTION_RETENTION_H
#define HOLDFAST_NODE_RETENTION_RETENTION_H

#include "node/admin/control.h"

/* by default replicas try to connect again after this time */
constexpr struct duration COME_BACK_TIME = SECONDS(60);

/* The result of purge_plan. The numbers count in the list of files, which may begin with files that
 * are only in the archive. */
struct purge_plan {
    size_t first;  /* the oldest local file */
    size_t wanted; /* the file that the caller wants to be the oldest local one; at least `first` */
    size_t n;      /* the files from `first` to before this one may be removed now */
    /* if n < wanted: the oldest file that must stay; `why` has the reason */
    char file[FILE_NAME_SIZE];
    char why[400];
    char replica[176];  /* the replica that needs the file; "": there is another reason */
    bool ends_soon;     /* the reason ends within a minute, so nobody needs to force the purge */
    bool is_held;       /* the reason is an account's hold */
    bool is_unarchived; /* the reason is that the archive does not have the file yet */
};

enum purge_mode {
    PURGE_USUAL,
    PURGE_DESPITE_ARCHIVE, /* only the needs of replicas count, as if there were no archive */
    PURGE_FORCED           /* all wanted files may be removed */
};

/* Decides how many of the files before number `wanted`, which must exist, may be removed. Unless
 * the purge is forced, cluster_poll must have just ended; a member that has not answered it counts
 * as unreachable. */
void purge_plan(const struct control *control, size_t wanted, enum purge_mode mode,
                struct purge_plan *plan);

/* The number of the oldest file, local or archived, that a hold or a replica of any member may
 * need. cluster_poll must have just ended. */
size_t purge_oldest_need(const struct control *control);

/* There is an alarm while a replica keeps more than replica_holds_most bytes of expired files from
 * being purged. Must this alarm begin or end now? True: `e` is the entry to propose. `plan` must be
 * for the files that have expired by age or total size (see struct retention), not for those of a
 * PURGE statement. */
bool purge_alarm(const struct control *control, const struct purge_plan *plan,
                 struct entry_alarm *e);

/* Appends to `entry` the log entry that removes the files before number n. */
void purge_entry(const struct state *state, size_t n, struct buf *entry);

/* Writes to *need the oldest file that replicas of this node need. need->era is 0 if they need
 * none. This node's report passes *need on to the other members. */
void purge_own_need(const struct control *control, struct cluster_need *need);

/* ---- removing files automatically ---- */

/* Old binlog files are removed by age and by total size (settings binlog_expire_logs_seconds and
 * max_binlog_total_size), and when a disk is almost full (disk_budget.h). The leader does this.
 * Files that replicas need stay, as with PURGE BINARY LOGS. So do files that are not archived yet,
 * but only while all disks have room: a dead archive must not stop commits. The same goes for held
 * files.
 *
 * node/services.c owns struct retention, which is the state of this whole folder. */

struct retention;

/* Free it with mem_free when cluster_close is done: searches and proposals refer to it until
 * then. */
struct retention *retention_new(struct control *control);
void retention_stop(struct retention *retention); /* makes no proposals after this */
void sql_purge_stop(struct control *control); /* ends a PURGE that has not removed anything yet */
void retention_leading(struct retention *retention, bool leading);
void retention_settings_changed(struct retention *retention);

#endif
