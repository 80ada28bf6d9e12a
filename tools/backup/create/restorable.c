/* restorable.c: refuses a backup that would succeed, but could not be restored. */
#include "tools/backup/create/create_impl.h"

#include "protocol/base/mem.h"
#include "tools/common/mysqld/privileges.h"
#include "tools/common/procedure/consent.h"

#include <dirent.h>

enum { NAMED = 10 };

/* Returns the first values of the column Name in the rows of a query that meet the condition, or
 * NULL. */
static char *restorable_find(struct creation *c, const char *query, const char *condition)
{
    struct run *r = c->r;
    LOCAL_BUF(names, RUN_TEXT_MAX);
    server_ask(r, &c->server, "SELECT Name FROM (%s) t WHERE %s ORDER BY 1 LIMIT %d", query,
               condition, NAMED + 1);
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        out_text(&names, i ? ", " : "", i < NAMED ? run_cell(r, i, "Name") : "and more", "");
    }
    return names.len ? mem_str(buf_cstr(&names)) : NULL;
}

static void restorable_check_engines(struct creation *c)
{
    bool clones = c->manifest.method == BACKUP_CLONE;
    LOCAL_STR(tables) = restorable_find(
        c,
        "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME, ' (', ENGINE, ')') AS Name, UPPER(ENGINE) AS Engine FROM information_schema.TABLES WHERE " IS_USER_TABLE,
        clones
            ? "Engine NOT IN ('INNODB', 'BLACKHOLE')"
            : "Engine NOT IN ('INNODB', 'BLACKHOLE', 'MYISAM', 'MRG_MYISAM', 'ARIA', 'CSV', 'ARCHIVE')");
    if (tables) {
        run_fail(
            c->r, ERROR_not_restorable,
            "the rows of these tables could not be restored from a backup by %s: %s. Convert them with ALTER TABLE ... ENGINE=InnoDB%s",
            backup_method_name(c->manifest.method), tables,
            clones ? ", or use --command xtrabackup for MyISAM" : "");
    }
}

/* A restore would write these files to their original paths, where another server may use them. */
static void restorable_check_paths(struct creation *c)
{
    LOCAL_STR(outside) = restorable_find(
        c, c->server.dialect.tablespaces_query,
        "Holds_tables AND Path NOT LIKE './%' AND INSTR(CAST(Path AS BINARY), CAST(@@datadir AS BINARY)) <> 1 AND Path LIKE '%/%' "
        "OR Name = 'innodb_system' AND @@innodb_data_file_path LIKE '%/%'");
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
    DIR *dir = c->manifest.method == BACKUP_MARIADB ? opendir(c->local.dir) : NULL;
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
    LOCAL_STR(encrypted) = restorable_find(c, c->server.dialect.encrypted_tablespaces_query,
                                           "TRUE");
    if (!encrypted &&
        server_ask(
            c->r, &c->server,
            "SHOW GLOBAL VARIABLES WHERE Value = 'ON' AND Variable_name IN ('innodb_encrypt_log', 'aria_encrypt_tables', 'innodb_redo_log_encrypt', 'innodb_undo_log_encrypt')") &&
        c->r->rows.nrows) {
        encrypted = mem_str(run_cell(c->r, 0, "Variable_name"));
    }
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

bool restorable_check(struct creation *c)
{
    privileges_need_to_see(c->r, &c->server, false);
    restorable_check_engines(c);
    restorable_check_paths(c);
    restorable_check_hidden_folders(c);
    restorable_check_encryption(c);
    if (server_value(
            c->r, &c->server,
            "SHOW GLOBAL STATUS WHERE Variable_name LIKE '%%open_temp_tables' AND Value > 0 AND @@GLOBAL.binlog_format <> 'ROW'")
            [0]) {
        run_fail(
            c->r, ERROR_not_restorable,
            "the applier has temporary tables, which later statements of the binlog may need, and no backup includes. Use binlog_format = ROW on the source and its candidates");
    }
    return run_ok(c->r);
}
