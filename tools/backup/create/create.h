/* create.h: `holdfast backup create` copies the server on this machine into the archive. */
#ifndef HOLDFAST_TOOLS_BACKUP_CREATE_CREATE_H
#define HOLDFAST_TOOLS_BACKUP_CREATE_CREATE_H

#include "tools/backup/archive/remote.h"
#include "tools/server/host/local_server.h"

/* NULL: not given. */
struct create_options {
    struct local_options server;
    struct archive_access access; /* only the files; the cluster knows the URL */
    const char *staging_dir;
    const char *command; /* a shell command that runs XtraBackup or mariadb-backup */
    bool if_due;
};

void backup_create(struct run *r, const struct create_options *options);
/* Makes the checks of backup_create, and changes nothing. Instead of failing the run, it appends
 * a newline and the reason to `obstacles` for each check that fails. */
void backup_find_obstacles(struct run *r, const struct create_options *options,
                           struct buf *obstacles);

#endif
