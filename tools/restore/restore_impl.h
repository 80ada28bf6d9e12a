/* restore_impl.h: the steps of a restore, shared by the files of this folder. restore.c has their
 * order. Errors are those of the run (run.h). */
#ifndef HOLDFAST_TOOLS_RESTORE_RESTORE_IMPL_H
#define HOLDFAST_TOOLS_RESTORE_RESTORE_IMPL_H

#include "tools/log/reader.h"
#include "tools/ops/server.h"
#include "tools/restore/restore.h"

enum { RESTORE_SHOWN = 3 /* transactions on each side of the point */, RESTORE_USER_SIZE = 97 };

/* The end of a prefix of the log. */
struct point {
    struct gtid_set *gtids; /* all transactions up to it; MariaDB: a state */
    uint64_t lacking;       /* how many of them the backup lacks */
    /* the last transactions before it, the newest first; fewer where the log begins */
    struct log_txn last[RESTORE_SHOWN];
    size_t n_last;
    struct log_txn next; /* the first transaction after it */
    bool has_next;
};

struct restore {
    struct run *r;
    const struct restore_options *options;
    struct server server;
    /* The server's transactions before the restore. MariaDB: a position. */
    struct gtid_set *backup;
    struct point point;
    char gap[LOG_NAME_SIZE]; /* the first file after the backup that is lost; "": none */

    char user[RESTORE_USER_SIZE]; /* the account on the nodes; "": there is none to remove */
    bool has_channel;             /* the server has, or may have, a channel with that account */
};

/* ---- spare.c: the server ---- */

/* Refuses a server that is in use, or that would leave out transactions. */
bool spare_check(struct restore *x);
/* Sets x->backup. Needs r->held. */
bool spare_read_backup(struct restore *x);
/* Refuses a server that has the identity of one that the cluster knows. Needs run_look. */
bool spare_check_unknown(struct restore *x);

/* ---- point.c ---- */

/* Reads the log from the backup up to the point of the options, and sets x->point. */
bool point_find(struct restore *x);
/* Prints the transactions around the point, and adds its fields to the JSON. */
void point_show(struct restore *x);

/* ---- tuning.c: the server's settings during a restore ---- */

/* Decides which settings to change. Appends their present values to `note`, as letters, digits and
 * underscores. Appends the statements that change them to `sql`, each with a newline. */
bool tuning_plan(struct restore *x, struct buf *note, struct buf *sql);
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
/* Are some of the point's transactions missing in `has`? Returns how many; for MariaDB, whose
 * numbers may have gaps, at most how many. */
uint64_t channel_count_missing(const struct restore *x, const struct gtid_set *has);

#endif
