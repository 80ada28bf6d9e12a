/* private_server.h: a database server that runs on a copied data directory, for this command only.
 *
 * It has a random server_id and no network port. It writes no binlog, ignores this machine's option
 * files and persisted variables, and starts no events, replication or semi-sync. It is confined to
 * its directory (node/os/confine.h). */
#ifndef HOLDFAST_TOOLS_BACKUP_CREATE_PRIVATE_SERVER_H
#define HOLDFAST_TOOLS_BACKUP_CREATE_PRIVATE_SERVER_H

#include "tools/backup/archive/backup.h"
#include "tools/backup/create/program.h"
#include "tools/backup/create/scratch.h"
#include "tools/common/mysqld/server_config.h"
#include "tools/common/procedure/server.h"

struct private_server_options {
    struct owner owner;
    const char *program; /* NULL: mariadbd or mysqld, by program_find */
    /* The operator's option file (last_file, an absolute path), for keys and plugins; or NULL. */
    const struct server_config *config;
};

/* Begins zeroed, and must not be moved. */
struct private_server {
    struct server server; /* a session with all privileges but EXECUTE, and no timeout */
    struct program *process;
    struct scratch scratch; /* for the socket */
    char dir[PATH_MAX];
    char user[32], password[PASSWORD_SIZE];
};

/* Of the manifest, these functions use only server_version, settings and restored_size. */

bool private_server_check_settings(struct run *r, const struct backup_manifest *m);
bool private_server_find_program(struct run *r, const struct private_server_options *options,
                                 const struct backup_manifest *m, char path[PATH_MAX]);
/* Fails unless the settings are valid, and the server program can open such data. */
bool private_server_check(struct run *r, const struct private_server_options *options,
                          const struct backup_manifest *m);
/* What a program with these options may use outside its directory. The result points to `keyring`.
 */
struct confinement private_server_confinement(const struct private_server_options *options,
                                              char keyring[PATH_MAX]);
/* `dir` is absolute. Also does server_identify and server_look. */
bool private_server_start(struct run *r, struct private_server *p,
                          const struct private_server_options *options,
                          const struct backup_manifest *m, const char *dir);
/* Drops the session's account, and shuts the server down cleanly. Relay logs are removed. */
bool private_server_stop(struct run *r, struct private_server *p);
/* Kills the server if it still runs; its data must then be discarded. Leaves *p zeroed. */
void private_server_free(struct private_server *p);
#define LOCAL_PRIVATE_SERVER(name) \
    __attribute__((cleanup(private_server_free))) struct private_server name = {.process = nullptr}

#endif
