/* backups.h: what nodes and commands must agree on about base backups. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_BACKUPS_H
#define HOLDFAST_PROTOCOL_ADMIN_BACKUPS_H

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* An id is the start time in UTC, and the server_id in hexadecimal: 20261229T140310Z-00000002. So a
 * bucket policy can confine a host to its own backups. Version 0.3 wrote random digits instead. */
constexpr int BACKUP_ID_SIZE = sizeof "20261229T140310Z-00000002";
constexpr int BACKUP_ID_SERVER_AT = BACKUP_ID_SIZE - 9;
constexpr int BACKUP_HASH_SIZE = 65; /* SHA-256 in hexadecimal, and a NUL */

static inline void backup_id_set_server(char id[BACKUP_ID_SIZE], uint32_t server_id)
{
    snprintf(id + BACKUP_ID_SERVER_AT, BACKUP_ID_SIZE - BACKUP_ID_SERVER_AT, "%08" PRIx32,
             server_id);
}

static inline bool backup_id_is_valid(const char *id)
{
    return strlen(id) == BACKUP_ID_SIZE - 1 && !id[strspn(id, "0123456789abcdefTZ-")];
}

/* A host's account on the nodes: this prefix, and its server_id. A host without a server has "at_"
 * and its name instead. */
#define BACKUP_USER_PREFIX "backup_"

/* Stored in manifests. The stream is in the format of mbstream, tar and xbstream, respectively. */
enum backup_method : uint8_t { BACKUP_MARIADB, BACKUP_CLONE, BACKUP_XTRABACKUP, BACKUP_METHODS };

static inline const char *backup_method_name(enum backup_method method)
{
    return (const char *const[]){"mariadb-backup", "clone", "xtrabackup"}[method];
}

#endif
