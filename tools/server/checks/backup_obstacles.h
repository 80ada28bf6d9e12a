/* backup_obstacles.h: finds the data of a server that a base backup could not bring back. `backup
 * create` refuses it, and the check `backups` reports it beforehand. The queries read the whole
 * catalog. */
#ifndef HOLDFAST_TOOLS_SERVER_CHECKS_BACKUP_OBSTACLES_H
#define HOLDFAST_TOOLS_SERVER_CHECKS_BACKUP_OBSTACLES_H

#include "protocol/admin/backups.h"
#include "tools/common/procedure/server.h"

const char *obstacles_read_exclusions(struct run *r); /* the setting backup_exclude */

/* Each of these returns a few names for a message, which the caller frees, or NULL. */

/* The tables whose rows the method does not copy. Those that the setting backup_exclude names are
 * appended to `excluded` instead, as a list for protocol/binlog/pattern.h. */
char *obstacles_find_tables(struct run *r, struct server *s, enum backup_method method,
                            struct buf *excluded);
/* The tablespaces outside of the data directory. A restore would write them to their original
 * paths, where another server may use them. */
char *obstacles_find_outside(struct run *r, struct server *s);
/* The tablespaces that are encrypted, or else a variable that encrypts a log. */
char *obstacles_find_encrypted(struct run *r, struct server *s);

#endif
