/* restore.h: `holdfast restore`: rolls a base backup forward to a recovery target in the cluster's
 * log. docs/recovery.md describes the user-visible behaviour. */
#ifndef HOLDFAST_TOOLS_BACKUP_RESTORE_RESTORE_H
#define HOLDFAST_TOOLS_BACKUP_RESTORE_RESTORE_H

#include "tools/backup/archive/remote.h"
#include "tools/common/procedure/run.h"

/* NULL, 0 and false: not given. */
struct restore_options {
    char *address;
    uint32_t until; /* seconds since 1970 */
    const char *until_gtid, *before_gtid;
    unsigned long workers;
    bool accept_crash;
    struct archive_access from; /* with a URL, no node of the cluster is needed */
    unsigned long era;          /* of the archive's histories, use the one with this era */
    const char *cluster;        /* see archive_open */

    /* for restore_tables */
    const char *tables; /* see protocol/binlog/pattern.h */
    const char *as, *output;

    /* for a restore from a backup in the archive */
    const char *into;        /* the data directory to create */
    const char *scratch_dir; /* where restore_scratch works; default: TMPDIR or /var/tmp */
    const char *backup;      /* its id */
    const char *server_user, *server_program, *server_config;
    bool is_replacement; /* the caller starts the server: see replacement.h */
    uint32_t server_id;  /* of that server, whose accounts the data gets; 0: there is none */
    bool is_rehearsal;   /* `backup verify --restore` */
};

void restore_tables(struct run *r, const struct restore_options *options);
void restore_server(struct run *r, const struct restore_options *options);
void restore_into(struct run *r, const struct restore_options *options);
void restore_verify_backup(struct run *r, const struct restore_options *options);

struct server;
/* Restores to the point in a scratch directory, calls `visit` with a session on the result, and
 * discards it. The result may lack its routines. During the visit and afterwards r->node is the
 * caller's node again, but r->held and r->status must be read again. A dry run does not visit. */
bool restore_scratch(struct run *r, const struct restore_options *options,
                     bool (*visit)(struct run *r, struct server *restored, void *arg), void *arg);

#endif
