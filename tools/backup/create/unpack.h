/* unpack.h: turns a backup in the archive into a data directory with a private server on it.
 *
 * The result has its own identity, exactly the manifest's GTID position, and no replication
 * channel, gate files or persisted variables. */
#ifndef HOLDFAST_TOOLS_BACKUP_CREATE_UNPACK_H
#define HOLDFAST_TOOLS_BACKUP_CREATE_UNPACK_H

#include "tools/backup/create/sandbox.h"

struct unpack_options {
    const struct archive_access *access;
    const char *cluster; /* see archive_open */
    bool has_cluster;    /* take a lease through r->node, and report damage there */
    struct private_server_options server;
    const struct scratch *data; /* empty, and of server.owner; in a dry run only its path is used */

    const char *id;  /* NULL: the newest recorded backup that is accepted and undamaged */
    uint64_t before; /* a hint: backups that began after this time are tried last; 0: none */
    /* Called before each download; may be NULL. To reject a backup, it fails the run with the
     * reason. The next backup is then tried, unless that is a usage error. */
    bool (*accept)(struct run *r, const struct backup_manifest *m, void *arg);
    void *arg;
    /* MySQL: are these transactions of r->held all empty in the binlog? May be NULL. */
    bool (*are_empty)(struct run *r, const char *gtids);
};

/* Begins zeroed, and must not be moved. */
struct unpacked {
    struct backup_manifest manifest;
    struct private_server private;
    struct sandbox sandbox;
    bool must_succeed; /* set by the caller: an unexplained error of a program counts as damage */
    bool is_damaged; /* after a failure: the cause is the backup, not this machine or the storage */
    bool has_bad_object; /* that damage can be found without a restore */
    struct unpack_lease *lease;
};

/* On success u->private runs; call unpack_keep to keep the data. A dry run only sets u->manifest
 * and does the checks, and the path may be any in the same file system. */
bool unpack_backup(struct run *r, const struct unpack_options *options, struct unpacked *u);
/* Lists the backups, oldest first, or only `id`. Any writer to the archive can add one, so with a
 * cluster only the recorded ones are listed. Fails if there is none. The caller frees *ids. */
size_t unpack_list(struct run *r, struct archive *archive, const char *id, bool has_cluster,
                   struct backup_id **ids);
/* Stops the server. The files then belong to the directory's owner, are durable, and include no
 * option file or link. */
bool unpack_keep(struct run *r, struct unpacked *u);
/* Kills the server if it still runs, and releases the lease. Call it before run_end. */
void unpack_free(struct unpacked *u);

#endif
