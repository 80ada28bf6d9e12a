/* backups.h: what nodes and commands must agree on about base backups. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_BACKUPS_H
#define HOLDFAST_PROTOCOL_ADMIN_BACKUPS_H

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

/* An id is the start time in UTC, and eight random hexadecimal digits: 20261229T140310Z-5f3a09c1.
 */
enum { BACKUP_ID_SIZE = sizeof "20261229T140310Z-5f3a09c1" };

static inline bool backup_id_is_valid(const char *id)
{
    return strlen(id) == BACKUP_ID_SIZE - 1 && !id[strspn(id, "0123456789abcdefTZ-")];
}

/* A host's account on the nodes: this prefix, and its server_id. A host without a server has "at_"
 * and its name instead. */
#define BACKUP_USER_PREFIX "backup_"

/* Stored in manifests. The stream is in the format of mbstream, tar and xbstream, respectively. */
enum backup_method { BACKUP_MARIADB, BACKUP_CLONE, BACKUP_XTRABACKUP, BACKUP_METHODS };

static inline const char *backup_method_name(enum backup_method method)
{
    return (const char *const[]){"mariadb-backup", "clone", "xtrabackup"}[method];
}

#endif
