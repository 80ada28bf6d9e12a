/* unpack_files.c: downloads, extracts and prepares the files of one backup, with the vendor's
 * programs. They run as the owner of the directory and are confined to it, because the stream is
 * untrusted. */
#include "tools/backup/create/unpack_impl.h"

#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/backup/create/transfer.h"
#include "tools/common/client/progress.h"
#include "tools/common/mysqld/server_config.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>

enum { POLL_MS = 50, OPEN_FOLDERS = 16 };

static const struct {
    const char *extractor, *preparer;
} METHODS[BACKUP_METHODS] = {
    [BACKUP_MARIADB] = {"mbstream", "mariadb-backup mariabackup"},
    [BACKUP_CLONE] = {"tar", NULL},
    [BACKUP_XTRABACKUP] = {"xbstream", "xtrabackup"},
};

/* Files that belong to the copied server, or that would soon state a wrong position. */
static const char *const INHERITED[] = {
    "*.cnf",        "*.info",       "*.pid",
    "*.pem",        "*.index",      "*.[0-9][0-9][0-9][0-9][0-9][0-9]",
    "mysqld.my",    "xtrabackup_*", "mariadb_backup_*",
    (GATE_NAME "*")};

bool unpack_check_tools(struct run *r, const struct backup_manifest *m, struct owner owner)
{
    static const char label[] = "based on MariaDB server ";
    struct dialect data = dialect_of_greeting(m->server_version);
    const char *preparer = METHODS[m->method].preparer;
    char path[PATH_MAX];
    if (!program_need(r, METHODS[m->method].extractor, path) || !preparer ||
        !program_need(r, preparer, path) || m->method != BACKUP_MARIADB) {
        return run_ok(r);
    }
    const char *argv[] = {path, "--no-defaults", "--version", NULL};
    LOCAL_PROGRAM(p) = program_start(r, &(struct program_options){argv, .owner = owner});
    program_wait(r, p);
    for (const char *line; (line = program_read_line(p));) {
        const char *at = strstr(line, label);
        struct dialect tool = at ? dialect_parse(data.flavour, at + strlen(label)) : data;
        if (!dialect_is_same_series(&tool, &data)) {
            run_fail(
                r, ERROR_wrong_server_version,
                "the backup is of version %s, and needs the mariadb-backup of that series, not %s",
                m->server_version, line);
        }
    }
    return run_ok(r);
}

/* The programs tell only in words whether the data or this machine is at fault. In doubt it is the
 * machine, since a wrong option must not condemn one backup after the other. A rehearsal tests only
 * one backup, so there it is the data. A missing key looks like corruption. */
void unpack_judge_failure(const struct run *r, struct unpacked *u, struct program *p)
{
    static const char *const signs[] = {
        "page corruption",           "Data structure corruption",
        "checksum mismatch",         "invalid checksum",
        "wrong chunk magic",         "does not look like a tar archive",
        "Unexpected EOF in archive", "invalid filename"};
    if (run_ok(r) || u->manifest.is_encrypted || program_log_has(p, strerror(ENOSPC)) ||
        program_log_has(p, strerror(EIO))) {
        return;
    }
    u->is_damaged = u->is_damaged || (u->must_succeed && program_has_exited(p));
    for (size_t i = 0; i < sizeof signs / sizeof *signs; i++) {
        u->is_damaged = u->is_damaged || program_log_has(p, signs[i]);
    }
}

/* The function of `visit` returns 0 to continue. Returns its last result, or -1. */
static int unpack_walk(const char *dir, struct owner owner,
                       int (*visit)(const char *, const struct stat *, int, struct FTW *))
{
    AS_OWNER(owner);
    return nftw(dir, visit, OPEN_FOLDERS, FTW_PHYS);
}

/* This process keeps both ends of the pipe open. So a failure of one side does not make the other
 * fail, and the first error is the cause. */
static bool unpack_extract(struct run *r, const struct unpack_options *o, const char *dir,
                           struct unpacked *u)
{
    const struct backup_manifest *m = &u->manifest;
    char path[PATH_MAX];
    const char *stream[] = {path, "-x", NULL};
    const char *tar[] = {path,
                         "-x",
                         "-f",
                         "-",
                         "-b",
                         "512",
                         "--ignore-zeros",
                         "--no-same-owner",
                         "--no-same-permissions",
                         "--no-overwrite-dir",
                         NULL};
    struct confinement confinement = {.makes_links = true}; /* find_link reports them as damage */
    int ends[2];
    if (!program_need(r, METHODS[m->method].extractor, path) || pipe2(ends, O_CLOEXEC)) {
        return run_fail(r, ERROR_system_error, "cannot create a pipe: %s", strerror(errno));
    }
    LOCAL_PROGRAM(p) = program_start(
        r, &(struct program_options){m->method == BACKUP_CLONE ? tar : stream,
                                     .owner = o->server.owner, .dir = dir, .in = dup(ends[0]),
                                     .confinement = &confinement});
    LOCAL_TRANSFER(t) = transfer_download(r, o->access, o->cluster, m, dup(ends[1]));
    while (run_check_interrupt(r) && !transfer_poll(r, t, POLL_MS)) {
        if (program_poll(r, p, 0) && run_ok(r)) {
            run_fail(r, ERROR_program_failed, "%s did not read the whole backup", path);
            program_explain(r, p);
        }
        progress_show(transfer_bytes(t), m->stream.size, "%s of %s unpacked",
                      units_size_text(transfer_bytes(t)).text,
                      units_size_text(m->stream.size).text);
    }
    u->is_damaged = u->has_bad_object = transfer_found_damage(t);
    unpack_judge_failure(r, u, p);
    close(ends[0]);
    close(ends[1]);
    if (run_ok(r) && !program_wait(r, p)) {
        unpack_judge_failure(r, u, p);
    }
    return run_ok(r);
}

static int find_link(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    return type == FTW_NS || type == FTW_DNR || !(S_ISREG(st->st_mode) || S_ISDIR(st->st_mode)) ||
           !fnmatch("*.isl", path + ftw->base, 0);
}

/* mariadb-backup notes "FILE\tOFFSET\tGTIDS". */
static void unpack_read_noted_position(const char *dir, struct owner owner, struct gtid_set *noted)
{
    static const char *const tools[] = {"xtrabackup", "mariadb_backup"};
    AS_OWNER(owner);
    for (size_t i = 0; i < sizeof tools / sizeof *tools; i++) {
        LOCAL_STR(path) = mem_printf("%s/%s_binlog_info", dir, tools[i]);
        FILE *file = fopen(path, "re");
        char text[8192];
        if (file && fscanf(file, "%*[^\t]\t%*s %8191s", text) == 1) {
            (void)gtid_set_parse(noted, text, strlen(text), NULL);
        }
        if (file) {
            fclose(file);
        }
    }
}

/* backup-my.cnf has the page size, and MariaDB's keyring options. XtraBackup always reads it, and
 * needs its keyring options from the operator. */
static bool unpack_prepare(struct run *r, const struct unpack_options *o, const char *dir,
                           struct unpacked *u)
{
    enum backup_method method = u->manifest.method;
    char path[PATH_MAX], config[PATH_MAX], keyring[PATH_MAX];
    if (!METHODS[method].preparer || !program_need(r, METHODS[method].preparer, path)) {
        return run_ok(r);
    }
    LOCAL_STR(defaults) = method == BACKUP_XTRABACKUP && o->server.config &&
                                  realpath(o->server.config, config)
                              ? mem_printf("--defaults-file=%s", config)
                              : mem_printf("--defaults-file=%s/backup-my.cnf", dir);
    LOCAL_STR(target) = mem_printf("--target-dir=%s", dir);
    const char *argv[] = {path, defaults, "--prepare", target, NULL};
    struct confinement confinement = private_server_confinement(&o->server, keyring);
    LOCAL_PROGRAM(p) = program_start(r, &(struct program_options){argv, .owner = o->server.owner,
                                                                  .dir = dir,
                                                                  .confinement = &confinement});
    while (run_check_interrupt(r) && !program_poll(r, p, POLL_MS)) {
        progress_show(0, 0, "preparing the backup");
    }
    unpack_judge_failure(r, u, p);
    return run_ok(r);
}

static int remove_inherited(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    const char *name = path + ftw->base;
    (void)st;
    if (type != FTW_F || ftw->level != 1 || !fnmatch("*.ib[du]", name, 0)) {
        return 0;
    }
    for (size_t i = 0; i < sizeof INHERITED / sizeof *INHERITED; i++) {
        if (!fnmatch(INHERITED[i], name, 0)) {
            return unlink(path);
        }
    }
    return 0;
}

bool unpack_files(struct run *r, const struct unpack_options *o, const char *dir,
                  struct unpacked *u, struct gtid_set *noted)
{
    struct owner owner = o->server.owner;
    if (!unpack_extract(r, o, dir, u)) {
        return false;
    }
    int found = unpack_walk(dir, owner, find_link);
    if (found) { /* it could lead to the files of a running server */
        u->is_damaged = found > 0;
        return run_fail(r, found > 0 ? ERROR_backup_damaged : ERROR_file_error, "%s",
                        found > 0 ? "the backup contains a link or a special file"
                                  : strerror(errno));
    }
    unpack_read_noted_position(dir, owner, noted);
    if (unpack_prepare(r, o, dir, u) && unpack_walk(dir, owner, remove_inherited)) {
        run_fail(r, ERROR_file_error, "cannot remove a file in %s: %s", dir, strerror(errno));
    }
    return run_ok(r);
}

static int sync_entry(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)st, (void)type, (void)ftw;
    progress_show(0, 0, "writing the data to disk");
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    int failure = fd < 0 || fsync(fd) ? errno : 0;
    close(fd);
    return failure;
}

bool unpack_sync(struct run *r, const char *dir, struct owner owner)
{
    int failure = run_ok(r) ? unpack_walk(dir, owner, sync_entry) : 0;
    if (failure) {
        run_fail(r, ERROR_file_error, "cannot sync %s: %s", dir,
                 strerror(failure < 0 ? errno : failure));
    }
    progress_clear();
    return run_ok(r);
}
