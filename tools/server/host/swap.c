/* swap.c: moves a server's files aside, and restored ones into their place. */
#include "tools/server/host/swap.h"

#include "protocol/base/mem.h"
#include "tools/common/client/file.h"
#include "tools/common/client/input.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define READY SWAP_DIR "/ready"
#define MOVING SWAP_DIR "/moving"
#define ASIDE SWAP_DIR "/aside"

constexpr int INDEX_MAX = 64 << 20; /* bytes */

static const char *const STAYING[] = {
    ".*", SWAP_PARENT, "lost+found", "*.pem", "mysqld-auto.cnf", GATE_NAME "*", nullptr};
/* These files belong to the old data, even if the new data has none of that name. */
static const char *const DATA_FILES[] = {
    "ibdata*",   "ib_*",          "ibtmp*", "#*",     "undo*",   "*.ibd",    "*.ibu",
    "aria_log*", "ddl_recovery*", "tc.log", "*.info", "*relay*", "auto.cnf", nullptr};

static bool swap_matches(const char *const *patterns, const char *name)
{
    while (*patterns && fnmatch(*patterns, name, 0)) {
        patterns++;
    }
    return *patterns;
}

static bool swap_has(const struct local_server *s, const char *name)
{
    LOCAL_STR(path) = server_config_path(s->dir, name, "");
    return !access(path, F_OK);
}

static bool swap_is_same_file(const char *a, const char *b)
{
    struct stat x, y;
    return !stat(a, &x) && !stat(b, &y) && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

static bool swap_rename(struct run *r, const struct local_server *s, const char *from,
                        const char *to)
{
    LOCAL_STR(a) = server_config_path(s->dir, from, "");
    LOCAL_STR(b) = server_config_path(s->dir, to, "");
    if (run_ok(r) && (rename(a, b) || !file_sync_directory_of(b) || !file_sync_directory_of(a))) {
        run_fail(r, ERROR_file_error, "cannot move %s to %s: %s", a, b, strerror(errno));
    }
    return run_ok(r);
}

/* Calls visit() for each entry of a directory, which may change meanwhile. */
static bool swap_each(struct run *r, const struct local_server *s, const char *dir,
                      void (*visit)(struct run *r, const struct local_server *s, const char *name))
{
    LOCAL_STR(path) = server_config_path(s->dir, dir, "");
    struct dirent **entries;
    int n = scandir(path, &entries, nullptr, alphasort);
    if (n < 0) {
        return run_fail(r, ERROR_file_error, "cannot read %s: %s", path, strerror(errno));
    }
    for (int i = 0; i < n; i++) {
        if (run_ok(r) && strcmp(entries[i]->d_name, ".") != 0 &&
            strcmp(entries[i]->d_name, "..") != 0) {
            visit(r, s, entries[i]->d_name);
        }
        free(entries[i]);
    }
    free(entries);
    return run_ok(r);
}

static bool swap_folder_has(const struct local_server *s, const char *folder,
                            const char *const *patterns)
{
    LOCAL_STR(path) = server_config_path(s->dir, folder, "");
    DIR *dir = opendir(path);
    bool found = false;
    for (const struct dirent *entry; dir && !found && (entry = readdir(dir));) {
        found = swap_matches(patterns, entry->d_name);
    }
    return dir && !closedir(dir) && found;
}

/* A directory for logs, keys or temporary files stays, because the server would not create it
 * again. */
static bool swap_is_data(const struct local_server *s, const char *name)
{
    static const char *const database_files[] = {"db.opt", "*.frm", "*.ib[du]", "*.sdi", nullptr};
    static const char *const any[] = {"[!.]*", nullptr};
    LOCAL_STR(path) = server_config_path(s->dir, name, "");
    LOCAL_STR(replacement) = mem_printf(READY "/%s", name);
    LOCAL_STR(tmpdir) = server_config_path(s->dir, s->config.tmpdir, "");
    LOCAL_STR(binlog_dir) = server_config_path(s->dir, s->config.log_bin, "");
    struct stat st;
    *strrchr(binlog_dir, '/') = 0;
    if (swap_matches(STAYING, name)) {
        return false;
    }
    if (stat(path, &st) || !S_ISDIR(st.st_mode) || name[0] == '#') {
        return swap_matches(DATA_FILES, name) || swap_has(s, replacement);
    }
    if (swap_folder_has(s, replacement,
                        database_files + 1)) { /* the tool may have invented a db.opt */
        return true;
    }
    return !swap_is_same_file(path, tmpdir) && !swap_is_same_file(path, binlog_dir) &&
           (swap_folder_has(s, name, database_files) || !swap_folder_has(s, name, any));
}

static void swap_check_entry(struct run *r, const struct local_server *s, const char *name)
{
    LOCAL_STR(path) = server_config_path(s->dir, name, "");
    struct stat dir, entry;
    if ((swap_is_data(s, name) || !strcmp(name, SWAP_PARENT)) && !stat(s->dir, &dir) &&
        !lstat(path, &entry) &&
        (S_ISLNK(entry.st_mode) || (S_ISDIR(entry.st_mode) && entry.st_dev != dir.st_dev))) {
        run_fail(r, ERROR_data_not_replaceable, "%s is a symbolic link or a mount point", path);
    }
}

bool swap_check(struct run *r, const struct local_server *s)
{
    const char *dirs[] = {s->config.innodb_home, s->config.redo_dir, s->config.undo_dir,
                          s->config.aria_dir};
    AS_OWNER(s->user);
    for (size_t i = 0; i < sizeof dirs / sizeof *dirs; i++) {
        LOCAL_STR(path) = server_config_path(s->dir, dirs[i], "");
        if (!swap_is_same_file(path, s->dir)) {
            run_fail(r, ERROR_data_not_replaceable,
                     "the server keeps files in %s, outside of its data directory", path);
        }
    }
    return swap_each(r, s, ".", swap_check_entry);
}

static void swap_move_out(struct run *r, const struct local_server *s, const char *name)
{
    LOCAL_STR(to) = mem_printf(ASIDE "/%s", name);
    if (swap_is_data(s, name)) {
        swap_rename(r, s, name, to);
    }
}

static void swap_move_in(struct run *r, const struct local_server *s, const char *name)
{
    LOCAL_STR(from) = mem_printf(MOVING "/%s", name);
    LOCAL_STR(unused) = mem_printf(ASIDE "/.unused-%s", name);
    swap_rename(r, s, from, swap_has(s, name) || swap_matches(STAYING, name) ? unused : name);
}

/* SWAP_PARENT itself cannot move, so its entries do. */
static void swap_move_system_out(struct run *r, const struct local_server *s, const char *name)
{
    LOCAL_STR(from) = mem_printf(SWAP_PARENT "/%s", name);
    LOCAL_STR(to) = mem_printf(ASIDE "/%s", from);
    if (strcmp(from, SWAP_DIR) != 0) {
        swap_rename(r, s, from, to);
    }
}

static void swap_move_system_in(struct run *r, const struct local_server *s, const char *name)
{
    LOCAL_STR(to) = mem_printf(SWAP_PARENT "/%s", name);
    LOCAL_STR(from) = mem_printf(MOVING "/%s", to);
    if (strcmp(to, SWAP_DIR) != 0) {
        swap_rename(r, s, from, to);
    }
}

/* On another file system, the file only gets a prefix that hides it from the server. */
static void swap_move_log_file(struct run *r, const struct local_server *s, const char *stem,
                               const char *ending, const char *old)
{
    LOCAL_STR(path) = server_config_path(s->dir, stem, ending);
    const char *name = strrchr(path, '/') + 1;
    LOCAL_STR(aside) = mem_printf(ASIDE "/%s", name);
    LOCAL_STR(beside) = mem_printf("%.*s%s-%s", (int)(name - path), path, old, name);
    struct attempt attempt = run_attempt(r);
    if (swap_has(s, path) && !swap_rename(r, s, path, aside) && run_recover(r, attempt, nullptr)) {
        swap_rename(r, s, path, beside);
    }
}

/* With its old binlog, the server would claim transactions that the new data lacks. */
static void swap_move_binlog(struct run *r, const struct local_server *s, const char *old)
{
    LOCAL_STR(index) = local_binlog_index(s);
    LOCAL_BUF(text, INDEX_MAX);
    if (!index || !swap_has(s, index)) {
        return;
    }
    if (input_read_path(index, &text)) {
        run_fail(r, ERROR_file_error, "cannot read %s", index);
    }
    LOCAL_STR(lines) = mem_str(buf_cstr(&text));
    for (char *rest = lines, *line; (line = strsep(&rest, "\n")) && strchr(line, '.');) {
        swap_move_log_file(r, s, line, "", old);
        swap_move_log_file(r, s, line, ".idx", old);
        *strrchr(line, '.') = 0;
        swap_move_log_file(r, s, line, ".state", old);
    }
    swap_move_log_file(r, s, index, "", old);
}

bool swap_finds(const struct local_server *s, const char *name)
{
    LOCAL_STR(ready) = mem_printf(READY "/%s", name);
    LOCAL_STR(moving) = mem_printf(MOVING "/%s", name);
    return swap_has(s, name) || swap_has(s, ready) || swap_has(s, moving);
}

bool swap_is_interrupted(const struct local_server *s)
{
    AS_OWNER(s->user);
    return swap_has(s, READY) || swap_has(s, MOVING) || swap_has(s, ASIDE);
}

bool swap_resume(struct run *r, const struct local_server *s)
{
    LOCAL_STR(aside) = server_config_path(s->dir, ASIDE, "");
    LOCAL_STR(moving) = server_config_path(s->dir, MOVING, "");
    LOCAL_STR(system) = server_config_path(aside, SWAP_PARENT, "");
    char old[64];
    time_t now = time(nullptr);
    struct tm tm;
    strftime(old, sizeof old, SWAP_DIR "/old-%Y%m%dT%H%M%SZ", gmtime_r(&now, &tm));
    if (!run_ok(r) || !swap_is_interrupted(s)) {
        return run_ok(r);
    }
    if (local_server_locker(s)) {
        return run_fail(
            r, ERROR_server_running,
            "a server was started on %s while its data was being replaced. Stop it, and try again",
            s->dir);
    }
    AS_OWNER(s->user);
    if ((mkdir(aside, 0700) && errno != EEXIST) || (mkdir(system, 0700) && errno != EEXIST)) {
        return run_fail(r, ERROR_file_error, "cannot create %s: %s", aside, strerror(errno));
    }
    if (swap_has(s, READY)) {
        if (local_server_is_remembered(s)) {
            local_news_keep(r, s, &(struct start_news){.rebuilt = true});
        }
        swap_each(r, s, SWAP_PARENT, swap_move_system_out);
        swap_each(r, s, ".", swap_move_out);
        swap_move_binlog(r, s, strrchr(old, '/') + 1);
        local_server_remove(r, s, GATE_UNSYNCED_FILE);
        swap_rename(r, s, READY, MOVING);
    }
    if (swap_has(s, MOVING "/" SWAP_PARENT)) {
        swap_each(r, s, MOVING "/" SWAP_PARENT, swap_move_system_in);
    }
    if (swap_has(s, MOVING) && swap_each(r, s, MOVING, swap_move_in) && rmdir(moving)) {
        run_fail(r, ERROR_file_error, "cannot remove %s: %s", moving, strerror(errno));
    }
    swap_rename(r, s, ASIDE, old);
    run_say(r, "The old data is in %s/%s. Delete it when you no longer need it.", s->dir, old);
    return run_ok(r);
}

bool swap_commit(struct run *r, const struct local_server *s)
{
    if (local_server_locker(s)) {
        return run_fail(r, ERROR_server_running, "a server is running on %s", s->dir);
    }
    AS_OWNER(s->user);
    return swap_rename(r, s, SWAP_NEW, READY) && swap_resume(r, s);
}
