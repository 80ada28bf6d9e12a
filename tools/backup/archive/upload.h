/* upload.h: the commands that fill the archive. Both return an enum outcome, and have reported a
 * failure. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_UPLOAD_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_UPLOAD_H

#include "tools/backup/archive/remote.h"
#include "tools/common/client/node.h"

struct set_options {
    bool dry_run;
    bool force; /* give up what the present archive has, and begin with the oldest local file */
};

/* set.c: lets all members try the place, and makes it the archive. *members: how many they are. */
[[nodiscard]] int upload_set(struct node *node, const struct archive_access *access,
                             const struct set_options *options, size_t *members);

/* push.c: does the work of one member, until its node ends. */
[[nodiscard]] int upload_push(struct node *node, const char *data_dir);

#endif
