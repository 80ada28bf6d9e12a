/* from_backup.h: the steps with which `replica add` uses the newest backup instead of a donor.
 * The command then has to run on the machine of the new server. */
#ifndef HOLDFAST_TOOLS_HA_REPLICA_FROM_BACKUP_H
#define HOLDFAST_TOOLS_HA_REPLICA_FROM_BACKUP_H

#include "tools/ha/replica/add.h"

/* Finishes the replacement of this machine's data directory, if a killed command has begun it. */
bool provision_resume_swap(struct run *r, const struct add_options *options);
/* Sets *local. Warns if there is a backup, but this command cannot use it. */
bool provision_can_use_backup(struct run *r, const struct add_options *options, struct server *s,
                              struct local_server *local);
/* Stops the server, gives it the restored data, and starts it if systemd runs it. */
bool provision_swap(struct run *r, struct server *s, const struct local_server *local);

#endif
