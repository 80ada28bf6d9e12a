/* unpack_files.c: downloads, extracts and prepares the files of one backup, with the vendor's
 * programs.
 *
 * The stream is untrusted, so these programs run in the sandbox. A backup supplies only data: its
 * option files, which could name a library to load, are deleted before a program can read them. */
#include "tools/backup/create/unpack_impl.h"

#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/backup/create/transfer.h"
#include "tools/common/client/file.h"
#include "tools/common/client/progress.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>

#define OPTION_FILE "backup-my.cnf"

constexpr int POLL_MS = 50;
constexpr int OPEN_FOLDERS = 16;

static const struct {
    const char *extractor, *preparer;
} METHODS[BACKUP_METHODS] = {
    [BACKUP_MARIADB] = {"mbstream", "mariadb-backup mariabackup"},
    [BACKUP_CLONE] = {"tar", nullptr},
    [BACKUP_XTRABACKUP] = {"xbstream", "xtrabackup"},
};

/* Files that configure a server or a backup tool. */
static const char *const OPTION_FILES[] = {"*.cnf*", "*.ini", "*.my", nullptr};

/* At the top of a data directory, these are the only names with a dot that hold data. */
static const char *const DATA_FILES[] = {"*.ibd",      "*.ibu",         "#ib_*.dblwr",
                                         "aria_log.*", "debian-*.flag", nullptr};

/* Files that belong to the copied server, or that would soon state a wrong position. */
static const char *const INHERITED[] = {
    ".*",           "*.index",          "*.info",        "*.pem",
    "xtrabackup_*", "mariadb_backup_*", (GATE_NAME "*"), nullptr};

bool unpack_check_tools(struct run *r, const struct backup_manifest *m, struct owner owner,
                        struct unpack_programs *found)
{
    static const char label[] = "based on MariaDB server ";
    struct dialect data = dialect_of_greeting(m->server_version);
    const char *names = METHODS[m->method].preparer;
    found->preparer[0] = 0;
    if (!program_need(r, METHODS[m->method].extractor, found->extractor) || !names ||
        !program_need(r, names, found->preparer) || m->method != BACKUP_MARIADB) {
        return run_ok(r);
    }
    const char *argv[] = {found->preparer, "--no-defaults", "--version", nullptr};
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
[[nodiscard]] static int unpack_walk(const char *dir, struct owner owner,
                                     int (*visit)(const char *, const struct stat *, int,
                                                  struct FTW *))
{
    AS_OWNER(owner);
    return nftw(dir, visit, OPEN_FOLDERS, FTW_PHYS);
}

/* This process keeps both ends of the pipe open. So a failure of one side does not make the other
 * fail, and the first error is the cause. */
static bool unpack_extract(struct run *r, const struct unpack_options *o, struct unpacked *u)
{
    const struct backup_manifest *m = &u->manifest;
    char path[PATH_MAX];
    const char *stream[] = {path, "-x", nullptr};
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
                         nullptr};
    struct confinement confinement = {.makes_links = true}; /* find_link reports them as damage */
    int ends[2];
    if (!program_need(r, METHODS[m->method].extractor, path) || pipe2(ends, O_CLOEXEC)) {
        return run_fail(r, ERROR_system_error, "cannot create a pipe: %s", strerror(errno));
    }
    LOCAL_PROGRAM(p) = program_start(
        r, &(struct program_options){m->method == BACKUP_CLONE ? tar : stream,
                                     .owner = u->sandbox.user, .dir = u->sandbox.dir,
                                     .in = dup(ends[0]), .confinement = &confinement});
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

[[nodiscard]] static int find_link(const char *path, const struct stat *st, int type,
                                   struct FTW *ftw)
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
            (void)gtid_set_parse(noted, text, strlen(text), nullptr);
        }
        if (file) {
            fclose(file);
        }
    }
}

/* Writes what the backup tool needs to know about the data. private_server_check has checked the
 * manifest's values: none is a path, so a plugin can only come from this machine's directory.
 * mariadb-backup looks for plugin_load in this very file, and not in those that it includes. */
static bool unpack_write_option_file(struct run *r, const struct server_config *config,
                                     const struct unpacked *u)
{
    static const char *const names[] = {"innodb_page_size=", "innodb_data_file_path=",
                                        "innodb_undo_tablespaces=", "aria_block_size="};
    static const char provider[] = "plugin_load_add=provider_"; /* of a compression algorithm */
    LOCAL_BUF(text, RUN_TEXT_MAX);
    LOCAL_BUF(plugins, RUN_TEXT_MAX);
    if (config && config->key_plugin[0]) {
        buf_printf(&text, "!include %s\n", config->last_file);
        buf_str(&plugins, config->key_plugin);
    }
    buf_str(&text, "[mysqld]\n");
    LOCAL_STR(settings) = mem_str(u->manifest.settings);
    for (char *rest = settings, *line; (line = strsep(&rest, "\n"));) {
        for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
            if (!strncmp(line, names[i], strlen(names[i]))) {
                buf_printf(&text, "%s\n", line);
            }
        }
        if (!strncmp(line, provider, strlen(provider))) {
            buf_printf(&plugins, "%s%s", plugins.len ? ";" : "", strchr(line, '=') + 1);
        }
    }
    if (plugins.len) {
        buf_printf(&text, "plugin_load=%s\n", buf_cstr(&plugins));
    }
    if (config && config->plugin_dir[0]) {
        buf_printf(&text, "plugin_dir=%s\n", config->plugin_dir);
    }
    LOCAL_STR(path) = mem_printf("%s/" OPTION_FILE, u->sandbox.dir);
    AS_OWNER(u->sandbox.user);
    return file_replace_as_is(path, &text, 0600) ||
           run_fail(r, ERROR_file_error, "cannot write %s: %s", path, strerror(errno));
}

/* XtraBackup takes its keyring options from the operator's file, and always reads ours too. */
static bool unpack_prepare(struct run *r, const struct unpack_options *o, struct unpacked *u)
{
    const char *dir = u->sandbox.dir;
    enum backup_method method = u->manifest.method;
    char path[PATH_MAX], keyring[PATH_MAX];
    if (!METHODS[method].preparer || !program_need(r, METHODS[method].preparer, path) ||
        !unpack_write_option_file(r, o->server.config, u)) {
        return run_ok(r);
    }
    LOCAL_STR(defaults) = method == BACKUP_XTRABACKUP && o->server.config
                              ? mem_printf("--defaults-file=%s", o->server.config->last_file)
                              : mem_printf("--defaults-file=%s/" OPTION_FILE, dir);
    LOCAL_STR(target) = mem_printf("--target-dir=%s", dir);
    const char *argv[] = {path, defaults, "--prepare", target, nullptr};
    struct confinement confinement = private_server_confinement(&o->server, keyring);
    LOCAL_PROGRAM(p) = program_start(r, &(struct program_options){argv, .owner = u->sandbox.user,
                                                                  .dir = dir,
                                                                  .confinement = &confinement});
    while (run_check_interrupt(r) && !program_poll(r, p, POLL_MS)) {
        progress_show(0, 0, "preparing the backup");
    }
    unpack_judge_failure(r, u, p);
    return run_ok(r);
}

static bool matches_any(const char *const *patterns, const char *name)
{
    while (*patterns && fnmatch(*patterns, name, 0)) {
        patterns++;
    }
    return *patterns;
}

[[nodiscard]] static int remove_option_file(const char *path, const struct stat *, int type,
                                            struct FTW *ftw)
{
    return type == FTW_F && matches_any(OPTION_FILES, path + ftw->base) ? unlink(path) : 0;
}

/* The system tablespace can have any name, as in "data.001:1G;data.002:1G:autoextend". */
static bool is_system_tablespace(const struct backup_manifest *m, const char *name)
{
    static const char setting[] = "innodb_data_file_path=";
    const char *at = strstr(m->settings, setting);
    at = at && strstr(at + 1, setting) ? nullptr : at; /* the server would use only one of them */
    LOCAL_STR(files) = at ? mem_printf(";%.*s", (int)strcspn(at + strlen(setting), "\n"),
                                       at + strlen(setting))
                          : nullptr;
    LOCAL_STR(item) = mem_printf(";%s:", name);
    return files && strstr(files, item);
}

/* Does this entry at the top of a data directory hold data? A list of the configuration files would
 * never be complete: the server reads names such as mysqld-auto.cnf.backup, and the directory is
 * often its user's home. All those names contain a dot, which a database's directory never does. */
static bool is_data(const struct backup_manifest *m, const struct stat *st, const char *name)
{
    if (S_ISDIR(st->st_mode)) {
        return !strchr(name, '.');
    }
    return matches_any(DATA_FILES, name) ||
           (!matches_any(INHERITED, name) && (!strchr(name, '.') || is_system_tablespace(m, name)));
}

/* Until the backup is prepared, its tool needs files of its own at the top. */
static bool unpack_remove_all_but_data(struct run *r, const char *dir, struct owner owner,
                                       const struct backup_manifest *m, bool is_prepared)
{
    AS_OWNER(owner);
    DIR *top = unpack_walk(dir, owner, remove_option_file) ? nullptr : opendir(dir);
    bool is_clean = top;
    for (const struct dirent *entry; is_clean && (errno = 0, entry = readdir(top));) {
        LOCAL_STR(path) = mem_printf("%s/%s", dir, entry->d_name);
        struct stat st;
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            is_clean = !lstat(path, &st) &&
                       (is_data(m, &st, entry->d_name) || (S_ISREG(st.st_mode) && !is_prepared) ||
                        scratch_remove_tree(path, owner));
        }
    }
    if (!is_clean || errno) {
        run_fail(r, ERROR_file_error, "cannot remove a file in %s: %s", dir, strerror(errno));
    }
    if (top) {
        closedir(top);
    }
    return run_ok(r);
}

/* A link could lead to the files of a running server. */
static bool unpack_refuse_links(struct run *r, const char *dir, struct owner owner,
                                struct unpacked *u)
{
    int found = unpack_walk(dir, owner, find_link);
    u->is_damaged = found > 0;
    return !found ||
           run_fail(r, found > 0 ? ERROR_backup_damaged : ERROR_file_error, "%s",
                    found > 0 ? "the backup contains a link or a special file" : strerror(errno));
}

bool unpack_files(struct run *r, const struct unpack_options *o, struct unpacked *u,
                  struct gtid_set *noted)
{
    const char *dir = u->sandbox.dir;
    struct owner user = u->sandbox.user;
    if (!unpack_extract(r, o, u) || !unpack_refuse_links(r, dir, user, u) ||
        !unpack_remove_all_but_data(r, dir, user, &u->manifest, false)) {
        return false;
    }
    unpack_read_noted_position(dir, user, noted);
    return unpack_prepare(r, o, u) && unpack_remove_all_but_data(r, dir, user, &u->manifest, true);
}

[[nodiscard]] static int sync_entry(const char *path, const struct stat *, int, struct FTW *)
{
    progress_show(0, 0, "writing the data to disk");
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    int failure = fd < 0 || fsync(fd) ? errno : 0;
    close(fd);
    return failure;
}

/* A trigger in the backup can make the private server write any file in its directory, for example
 * as its general log. So the files are checked again before the live server gets them. */
bool unpack_keep(struct run *r, struct unpacked *u)
{
    const char *dir = u->sandbox.data->path;
    struct owner owner = u->sandbox.data->owner;
    if (!private_server_stop(r, &u->private)) {
        return false;
    }
    program_free(&u->private.process);
    if (!sandbox_close(&u->sandbox)) {
        return run_fail(r, ERROR_file_error, "cannot change the owner of %s: %s", dir,
                        strerror(errno));
    }
    if (!unpack_refuse_links(r, dir, owner, u) ||
        !unpack_remove_all_but_data(r, dir, owner, &u->manifest, true)) {
        return false;
    }
    int failure = unpack_walk(dir, owner, sync_entry);
    if (failure) {
        run_fail(r, ERROR_file_error, "cannot sync %s: %s", dir,
                 strerror(failure < 0 ? errno : failure));
    }
    progress_clear();
    return run_ok(r);
}
