/* target.c: the directory of `holdfast restore --into`.
 *
 * It may be a mount point, so it cannot be renamed into place. The data is built in a scratch
 * directory inside it, and its entries are then moved up. Meanwhile `ibdata1` is a short text file,
 * with which no server starts. The last rename replaces it, and so completes the restore
 * atomically.
 *
 * Before the first move, that marker lists the entries. A later run removes exactly those. */
#include "tools/backup/restore/restore_impl.h"

#include "protocol/base/mem.h"
#include "tools/common/client/file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>

#define MARKER "ibdata1"
#define MARKER_TEXT "holdfast restore has not completed this directory. Run the command again.\n"
#define NEW_MARKER "holdfast-marker"

constexpr int NAMES_MAX = 64 << 20; /* bytes */

/* Appends each name and a slash, the only character that a name cannot contain. */
static bool target_list(struct run *r, const char *path, struct buf *names)
{
    DIR *dir = opendir(path);
    if (!dir) {
        return run_fail(r, ERROR_file_error, "cannot read %s: %s", path, strerror(errno));
    }
    for (const struct dirent *entry; errno = 0, (entry = readdir(dir));) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
            strcmp(entry->d_name, "lost+found") != 0) {
            buf_printf(names, "%s/", entry->d_name);
        }
    }
    if (errno || names->err) {
        run_fail(r, ERROR_file_error, "cannot read all of %s", path);
    }
    closedir(dir);
    return run_ok(r);
}

/* Leaves `text` empty if the file is missing, or is not a marker. */
static void target_read_marker(const struct restore_target *t, struct buf *text)
{
    char block[4096];
    int fd = openat(t->fd, MARKER, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    for (ssize_t n; (n = read(fd, block, sizeof block)) > 0;) {
        buf_bytes(text, block, (size_t)n);
        if (strncmp(buf_cstr(text), MARKER_TEXT, strlen(MARKER_TEXT)) != 0) {
            buf_reset(text);
            break;
        }
    }
    close(fd);
}

static bool target_write_marker(struct run *r, struct restore_target *t, const char *names)
{
    LOCAL_STR(path) = mem_printf("%s/" NEW_MARKER, t->scratch.path);
    LOCAL_BUF(text, NAMES_MAX);
    buf_printf(&text, MARKER_TEXT "/" MARKER "/%s", names);
    AS_OWNER(t->owner);
    t->has_marker = true;
    return (file_replace_as_is(path, &text, 0600) &&
            !renameat(t->scratch.lock, NEW_MARKER, t->fd, MARKER) && !fsync(t->fd)) ||
           run_fail(r, ERROR_file_error, "cannot write in %s: %s", t->path, strerror(errno));
}

/* Fails if the directory has anything but the remains of a restore. */
static bool target_scan(struct run *r, const struct restore_target *t, struct owner owner,
                        bool removes)
{
    LOCAL_BUF(names, NAMES_MAX);
    LOCAL_BUF(marker, NAMES_MAX);
    AS_OWNER(owner);
    target_read_marker(t, &marker);
    target_list(r, t->path, &names);
    LOCAL_STR(list) = mem_str(buf_cstr(&names));
    for (char *rest = list; rest[0] && run_ok(r);) {
        const char *name = strsep(&rest, "/");
        LOCAL_STR(entry) = mem_printf("/%s/", name);
        LOCAL_STR(path) = mem_printf("%s/%s", t->path, name);
        if (scratch_is_name(name)) {
            continue;
        }
        if (!strstr(buf_cstr(&marker), entry)) {
            run_fail(
                r, ERROR_not_empty,
                "%s is not empty: it contains %s. A restore never overwrites data; move it away, or name another directory",
                t->path, name);
        } else if (removes && strcmp(name, MARKER) != 0 && !scratch_remove_tree(path, owner)) {
            run_fail(r, ERROR_file_error, "cannot remove %s: %s", path, strerror(errno));
        }
    }
    return run_ok(r);
}

static bool target_lock(struct run *r, struct restore_target *t, const char *path,
                        struct owner keeper)
{
    struct owner
        again; /* the keeper may have replaced a part of the path by a link, for a moment */
    errno = EPERM;
    bool is_resolved = realpath(path, t->path) && !owner_find(t->path, &again, nullptr) &&
                       again.uid == keeper.uid;
    AS_OWNER(keeper);
    if (!is_resolved || (t->fd = open(t->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0) {
        return run_fail(r, ERROR_file_error, "cannot use %s: %s", path, strerror(errno));
    }
    return !flock(t->fd, LOCK_EX | LOCK_NB) ||
           run_fail(r, ERROR_already_running, "another restore into %s is running", path);
}

/* A dry run makes no scratch directory, but asks about its owner and its file system. */
static bool target_pretend(struct restore_target *t)
{
    memcpy(t->scratch.path, t->path, sizeof t->path);
    t->scratch.owner = t->owner;
    return true;
}

bool target_open(struct run *r, struct restore_target *t, const char *path, const char *user)
{
    LOCAL_STR(copy) = mem_str(path);
    LOCAL_STR(other_copy) = mem_str(path);
    const char *parent = dirname(copy);
    LOCAL_STR(plain) = mem_printf("%s/%s", parent, basename(other_copy));
    bool is_new = access(path, F_OK) != 0;
    struct owner keeper;
    struct errmsg em;
    if (!program_choose_owner(r, user, is_new ? parent : path, &t->owner)) {
        return false;
    }
    if (is_new && r->options.dry_run) {
        return (realpath(parent, t->path) && target_pretend(t)) ||
               run_fail(r, ERROR_file_error, "cannot use %s: %s", parent, strerror(errno));
    }
    if (is_new && !(file_make_directory(plain, 0750, nullptr) && file_sync_directory_of(plain))) {
        return run_fail(r, ERROR_file_error, "cannot create %s: %s", path, strerror(errno));
    }
    if (owner_find(path, &keeper, &em)) {
        return run_fail(r, ERROR_unsafe_owner, "%s", em.text);
    }
    if (keeper.uid && keeper.uid != t->owner.uid) {
        return run_fail(r, ERROR_unsafe_owner, "%s belongs to a user other than the server's",
                        path);
    }
    if (!target_lock(r, t, path, keeper) || !target_scan(r, t, keeper, false) ||
        r->options.dry_run) {
        return run_ok(r) && target_pretend(t);
    }
    if (keeper.uid != t->owner.uid && fchown(t->fd, t->owner.uid, t->owner.gid)) {
        return run_fail(r, ERROR_file_error, "cannot change the owner of %s: %s", path,
                        strerror(errno));
    }
    return target_scan(r, t, t->owner, true) && scratch_make(r, &t->scratch, t->path, t->owner) &&
           target_write_marker(r, t, "");
}

static void target_move(struct run *r, const struct restore_target *t, const char *name)
{
    if (run_ok(r) && renameat(t->scratch.lock, name, t->fd, name)) {
        run_fail(r, ERROR_file_error, "cannot move %s/%s: %s", t->scratch.path, name,
                 strerror(errno));
    }
}

bool target_complete(struct run *r, struct restore_target *t)
{
    LOCAL_BUF(names, NAMES_MAX);
    LOCAL_STR(last) = mem_printf("%s/" MARKER, t->scratch.path);
    if (!run_check_interrupt(r)) {
        return false;
    }
    AS_OWNER(t->owner);
    if (!target_scan(r, t, t->owner, false) || !target_list(r, t->scratch.path, &names) ||
        !target_write_marker(r, t, buf_cstr(&names))) {
        return false;
    }
    /* A server with another innodb_data_file_path ignores the marker, so its catalog comes late. */
    for (int late = 0; late < 2; late++) {
        LOCAL_STR(list) = mem_str(buf_cstr(&names));
        for (char *rest = list; rest[0];) {
            const char *name = strsep(&rest, "/");
            if (strcmp(name, MARKER) != 0 &&
                late == (!strcmp(name, "mysql") || !strcmp(name, "mysql.ibd"))) {
                target_move(r, t, name);
            }
        }
    }
    if (run_ok(r) && (fsync(t->fd) ||
                      (access(last, F_OK) ? unlinkat(t->fd, MARKER, 0)
                                          : renameat(t->scratch.lock, MARKER, t->fd, MARKER)) ||
                      fsync(t->fd))) {
        run_fail(r, ERROR_file_error, "cannot complete %s: %s", t->path, strerror(errno));
    }
    return run_ok(r);
}

void target_close(struct run *r, struct restore_target *t)
{
    scratch_remove(&t->scratch);
    if (t->has_marker && !run_ok(r)) {
        struct cleanup cleanup = run_cleanup_begin(r);
        AS_OWNER(t->owner);
        if (target_scan(r, t, t->owner, true)) {
            (void)unlinkat(t->fd, MARKER, 0);
        }
        run_cleanup_end(r, &cleanup);
    }
    if (t->fd > 0) {
        close(t->fd);
    }
}
