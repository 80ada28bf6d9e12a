/* host.h: the backup configuration of this host, in the directory backup.d of /etc/holdfast or
 * of --dir. Only the user who ran `holdfast backup install`, normally root, can read it.
 *
 *     account, nodes.pem, *.password         the account on the nodes (tools/server/host/enrol.h)
 *     credentials, key, ca, db-password      copies of the files that were given
 *     options                                the other options, as lines of "name = value" */
#ifndef HOLDFAST_TOOLS_BACKUP_CREATE_HOST_H
#define HOLDFAST_TOOLS_BACKUP_CREATE_HOST_H

#include "protocol/admin/token.h"
#include "tools/backup/archive/remote.h"
#include "tools/common/procedure/run.h"

/* NULL: not configured. */
struct backup_host {
    struct archive_access access; /* only the files */
    const char *db_user, *db_password_file, *server_config, *staging_dir, *command;
    const char *assumed, *wait; /* for backup create; `wait` is in seconds */
};

/* `dir` is always the value of --dir, or NULL. The strings that these functions store are static.
 */

/* Sets the fields that are NULL. False: this user has no configuration on this host. */
[[nodiscard]] bool backup_host_load(const char *dir, struct backup_host *host);
/* Gives `node` the host's account and the nodes' addresses. False: there is no account. */
[[nodiscard]] bool backup_host_use_account(const char *dir, struct node *node);
/* Asks the cluster for its current nodes and stores them, and replaces the host's password during a
 * rotation. Call backup_host_use_account first. A failure does not fail the command. */
void backup_host_renew_nodes(struct node *node);
/* Likewise adds the keys of rotations to this host's key file, for a restore without the cluster.
 */
void backup_host_renew_keys(const char *dir, struct node *node);

char *backup_host_path(const char *dir, const char *name); /* a new string; "": the directory */
/* Copies the files, and writes the options. */
bool backup_host_store(struct run *r, const char *dir, struct backup_host host);

/* install.c. `token` NULL: the host has its account already. */
void backup_install(struct run *r, const char *dir, const struct token *token,
                    struct backup_host host, bool is_spare);

#endif
