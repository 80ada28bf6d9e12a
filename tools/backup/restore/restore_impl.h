/* restore_impl.h: the steps of a restore, shared by the files of this folder. restore.c has their
 * order. Errors are recorded in the run (run.h). */
#ifndef HOLDFAST_TOOLS_BACKUP_RESTORE_RESTORE_IMPL_H
#define HOLDFAST_TOOLS_BACKUP_RESTORE_RESTORE_IMPL_H

#include "tools/backup/create/unpack.h"
#include "tools/backup/restore/restore.h"
#include "tools/common/procedure/server.h"
#include "tools/rows/log/decoder.h"

#include <limits.h>
#include <unistd.h>

constexpr int RESTORE_SHOWN = 3; /* transactions on each side of the point */
constexpr int RESTORE_USER_SIZE = 97;

#define IF_A_COPY \
    "If it is a copy of that server, start it with another server_id (MySQL: and without the file auto.cnf)"

/* The end of a prefix of the log. */
struct point {
    struct gtid_set *gtids; /* all transactions up to it; MariaDB: a state */
    uint64_t lacking;       /* how many of them the backup lacks */
    struct log_txn last;    /* the last transaction before it */
    bool has_last;
    /* where the last transactions begin, the newest first; without probes, which no list shows */
    struct log_place shown[RESTORE_SHOWN];
    size_t n_shown;
    struct log_txn next; /* the first transaction after it */
    bool has_next;
};

/* What `restore --table` learns about the tables that its own depend on; see related.c. */
struct related {
    struct buf links;              /* pairs of names */
    struct buf altered;            /* names */
    char doubt[2 * LOG_NAME_SIZE]; /* why all rows have to be replayed; "": no reason so far */
    struct buf replayed;
};

struct restore {
    struct run *r;
    const struct restore_options *options;
    struct server *server;
    char backup_name[SERVER_NAME_SIZE + 16]; /* for messages */
    /* The server's transactions before the restore. MariaDB: a position. */
    struct gtid_set *backup;
    uint64_t backup_time;   /* when its copy ended; 0: unknown */
    const char *excluded;   /* the tables that are empty in the backup, and stay so; NULL: none */
    struct related related; /* only with options->tables */
    const char *replayed;   /* the tables whose rows are replayed; NULL: all but `excluded` */
    struct point point;
    char gap[LOG_NAME_SIZE]; /* the first file after the backup that is lost; "": none */

    bool needs_other_backup; /* point_find has failed, but might not with another backup */

    struct from_archive *from; /* NULL: the binlog comes from the cluster's nodes */
    bool is_current;    /* the archive has every commit that had returned when --until was over */
    uint64_t usual_era; /* without --era, use the history nearest to this era; 0: there must be only
                           one */

    char user[RESTORE_USER_SIZE]; /* the account on the nodes; "": there is none to remove */
    bool has_channel;             /* the server has, or may have, a channel with that account */
};

/* ---- restore.c ---- */

/* Fails unless the server is exactly at the point. `logged`: its s->has before the restore. */
bool restore_prove(struct restore *x, const struct gtid_set *logged);
void restore_warn_of_leftovers(struct restore *x);

/* ---- target.c: the directory of --into ---- */

/* Begins zeroed. */
struct restore_target {
    char path[PATH_MAX]; /* in a dry run, its parent if it does not exist */
    struct owner owner;
    struct scratch scratch; /* where the data is built; not in a dry run */
    int fd;
    bool has_marker;
};

/* Creates and locks the directory, and refuses one with data. Close it in any case. */
bool target_open(struct run *r, struct restore_target *t, const char *path, const char *user);
bool target_complete(struct run *r, struct restore_target *t);
void target_close(struct run *r, struct restore_target *t); /* after a failure, empties it again */

/* ---- spare.c: the server ---- */

/* Refuses a server that is in use, or that would leave out transactions. */
bool spare_check(struct restore *x);
/* Sets x->backup. Needs r->held. */
bool spare_read_backup(struct restore *x);
/* Refuses a server that has the identity of one that the cluster knows. Needs run_read_cluster. */
bool spare_check_unknown(struct restore *x);

/* ---- point.c ---- */

/* Reads the log from the backup up to the point of the options, and sets x->point. */
bool point_find(struct restore *x);
bool point_await_second(struct run *r, uint32_t until); /* until that second is over */
bool point_are_all_empty(struct run *r, const char *gtids);
/* Prints the transactions around the point, and adds its fields to the JSON. */
void point_show(struct restore *x);

/* ---- related.c ---- */

void related_begin(struct related *t);
void related_free(struct related *t); /* it may also be zeroed */
/* Takes each LOG_QUERY between the backup and the point. */
void related_note(struct related *t, const struct log_item *item);
/* Asks the server, which must still be as in the backup. Returns x->replayed, and reports it. */
const char *related_choose(struct restore *x);

/* ---- tuning.c: the server's settings during a restore ---- */

/* Decides which settings to change. Appends their present values to `note`, as letters, digits and
 * underscores. Appends the statements that change them to `sql`, each with a newline. */
bool tuning_plan(struct restore *x, struct buf *note, struct buf *sql);
/* Has a restart brought back parallel appliers, although the restore needed a single one? */
bool tuning_restart_may_reorder(struct restore *x, const char *note);
/* A restart brings back the semi-sync of a source's copy, and its applier then waits for an ACK and
 * cannot be stopped. Switches it off, if tuning_take_back will switch it on. */
bool tuning_release_commits(struct restore *x, const char *note);
/* Sets the values of a note again, and makes all commits durable. */
bool tuning_take_back(struct restore *x, const char *note);

/* ---- channel.c: the replication ---- */

/* If an interrupted restore has left its channel, does channel_close. Fails if the server may have
 * lost commits since. */
bool channel_close_leftover(struct restore *x);
/* Lets the server replicate until it has x->point. */
bool channel_run(struct restore *x);
/* Takes back all that channel_run has changed. Works after a failure too, which it keeps. */
void channel_close(struct restore *x);
void channel_close_private(struct restore *x); /* its settings end with the server */
/* Are some of the point's transactions missing in `has`? Returns how many; for MariaDB, whose
 * numbers may have gaps, at most how many. */
uint64_t channel_count_missing(const struct restore *x, const struct gtid_set *has);

/* ---- from_archive.c ---- */

/* Opens the archive, and sets r->held. Close it in any case. */
bool from_archive_open(struct restore *x);
bool from_archive_has_era(const struct restore *x, uint64_t era); /* in the chosen history */
/* Refuses the server that wrote the newest file. */
bool from_archive_check_server(struct restore *x);
/* The version of the server that wrote the last transaction before the point; "": unknown. */
const char *from_archive_version_at_point(const struct restore *x);
/* Starts a node that serves the archive from x->backup on. It becomes the node of the run. */
bool from_archive_serve(struct restore *x);
void from_archive_close(struct restore *x);

/* ---- temporary_node.c ---- */

/* Begins zeroed. */
struct temporary_node {
    struct scratch dir;         /* its data directory */
    char via[SERVER_NAME_SIZE]; /* where the server reaches it */
    pid_t pid, cache_filler;
};

/* Needs a seed in the directory (storage/seed.h). Points r->node and --via at the node. */
bool temporary_node_start(struct run *r, struct temporary_node *t, const struct server *s);
/* Starts the process that downloads what the node's readers need from files that it does not have.
 */
bool temporary_node_fill_cache(struct run *r, struct temporary_node *t,
                               const struct archive_access *access, const char *cluster);
void temporary_node_end(struct run *r, struct temporary_node *t);

#endif
