/* restorable.c: refuses a backup that would succeed, but could not be restored. */
#include "tools/backup/create/create_impl.h"

#include "protocol/base/mem.h"
#include "tools/common/mysqld/privileges.h"
#include "tools/common/procedure/consent.h"
#include "tools/server/checks/backup_obstacles.h"

#include <dirent.h>

/* clang-format off */
#define MSG_TABLES_NOT_COPIED \
    "the rows of these tables could not be restored from a backup by %s: %s.\n" \
    "Convert them with ALTER TABLE ... ENGINE=InnoDB%s. If their rows are expendable: holdfast setting set backup_exclude=DATABASE.TABLE,..."
#define MSG_TEMPORARY_TABLES \
    "the applier has temporary tables, which later statements of the binlog may need, and no backup includes. Use binlog_format = ROW on the source and its candidates"
/* clang-format on */

/* Sets the excluded tables of the manifest, or after the copy compares them. A table that was
 * converted meanwhile may be empty in the backup, or not. */
static void restorable_check_engines(struct creation *c)
{
    struct backup_manifest *m = &c->manifest;
    LOCAL_BUF(excluded, sizeof m->excluded - 1);
    LOCAL_STR(tables) = obstacles_find_tables(c->r, &c->server, m->method, &excluded);
    if (tables) {
        run_fail(c->r, ERROR_not_restorable, MSG_TABLES_NOT_COPIED, backup_method_name(m->method),
                 tables,
                 m->method == BACKUP_CLONE ? ", or use --command xtrabackup for MyISAM" : "");
    } else if (excluded.err) {
        run_fail(c->r, ERROR_limit_exceeded,
                 "backup_exclude matches too many tables: their names have more than %zu bytes",
                 sizeof m->excluded - 1);
    } else if (m->started && strcmp(m->excluded, buf_cstr(&excluded)) != 0) {
        run_fail(c->r, ERROR_not_restorable, "the excluded tables have changed during the backup");
    } else {
        snprintf(m->excluded, sizeof m->excluded, "%s", buf_cstr(&excluded));
    }
}

static void restorable_check_paths(struct creation *c)
{
    LOCAL_STR(outside) = obstacles_find_outside(c->r, &c->server);
    if (outside) {
        run_fail(
            c->r, ERROR_not_restorable,
            "these tablespaces are outside of the data directory, and could not be restored: %s",
            outside);
    }
}

static bool restorable_is_folder_without_files(const char *path)
{
    DIR *dir = opendir(path);
    bool has_file = false;
    for (const struct dirent *entry; dir && (entry = readdir(dir));) {
        has_file |= entry->d_type == DT_REG;
    }
    return dir && !closedir(dir) && !has_file;
}

/* mariadb-backup invents a db.opt for each directory without files, and mbstream stops at a hidden
 * one. No option excludes such a name. */
static void restorable_check_hidden_folders(struct creation *c)
{
    AS_OWNER(c->local.user);
    DIR *dir = c->manifest.method == BACKUP_MARIADB ? opendir(c->local.dir) : nullptr;
    for (const struct dirent *entry; dir && (entry = readdir(dir));) {
        LOCAL_STR(path) = server_config_path(c->local.dir, entry->d_name, "");
        if (entry->d_name[0] == '.' && strcmp(entry->d_name, "..") != 0 &&
            restorable_is_folder_without_files(path)) {
            run_fail(
                c->r, ERROR_not_restorable,
                "a backup could not be restored, because mariadb-backup mistakes %s for a database. Remove that directory, or create an empty file in it",
                path);
        }
    }
    if (dir) {
        closedir(dir);
    }
}

static void restorable_check_encryption(struct creation *c)
{
    LOCAL_STR(encrypted) = obstacles_find_encrypted(c->r, &c->server);
    if (!encrypted || c->manifest.is_encrypted) {
        return;
    }
    /* The private server would have to share the live keyring, and MySQL writes to it. */
    if (c->manifest.method == BACKUP_CLONE) {
        run_fail(
            c->r, ERROR_needs_keyring,
            "the server has encrypted data (%s), and a clone would not include its keyring. Use XtraBackup: --command xtrabackup",
            encrypted);
        return;
    }
    c->manifest.is_encrypted = consent_fact(
        c->r, FACT_KEYRING_SAVED, "Is a copy of the keyring kept on another machine?",
        "the server has encrypted data (%s). The backup does not include the keyring, and cannot be restored without it",
        encrypted);
}

static void restorable_check_temporary_tables(struct creation *c)
{
    if (server_value(
            c->r, &c->server,
            "SHOW GLOBAL STATUS WHERE Variable_name LIKE '%%open_temp_tables' AND Value > 0 AND @@GLOBAL.binlog_format <> 'ROW'")
            [0]) {
        run_fail(c->r, ERROR_not_restorable, MSG_TEMPORARY_TABLES);
    }
}

bool restorable_check(struct creation *c)
{
    privileges_need_to_see(c->r, &c->server, false);
    create_require(c, restorable_check_engines);
    create_require(c, restorable_check_paths);
    create_require(c, restorable_check_hidden_folders);
    create_require(c, restorable_check_encryption);
    create_require(c, restorable_check_temporary_tables);
    return run_ok(c->r);
}
