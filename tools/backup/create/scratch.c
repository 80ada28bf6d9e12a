/* scratch.c: creates and removes scratch directories.
 *
 * A directory may hold terabytes of decrypted data, so a second process removes it as soon as a
 * pipe from this one is closed. If both are killed, the next run finds the directory unlocked. */
#include "tools/backup/create/scratch.h"

#include "node/os/process.h"
#include "protocol/base/mem.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

constexpr int DEPTH_MAX = 64;
constexpr int TRIES = 20;
constexpr int PAUSE_US = 100000;

const char *scratch_default_parent(void)
{
    const char *parent = getenv("TMPDIR");
    return parent && parent[0] == '/' ? parent : "/var/tmp";
}

uint64_t scratch_free_space(const char *path)
{
    struct statvfs fs;
    return statvfs(path, &fs) ? 0 : (uint64_t)fs.f_bavail * fs.f_frsize;
}

/* ---- lending ---- */

/* A program of the borrower may still be running. So each step is relative to an open directory
 * and follows no link, and a directory is made inaccessible to the borrower before it is listed.
 * Returns 0 or an errno value. */
[[nodiscard]] static int reclaim_entry(int parent, const char *name, uid_t borrower,
                                       struct owner owner, unsigned depth)
{
    struct stat st;
    int fd = openat(parent, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    LOCAL_STR(path) = mem_printf("/proc/self/fd/%d", fd);
    int failure = fstat(fd, &st) ? errno : 0;
    mode_t mode = failure ? 0 : (st.st_mode & 0750) | (S_ISDIR(st.st_mode) ? 0700 : 0600);
    if (!failure && st.st_uid == borrower &&
        (fchownat(fd, "", owner.uid, owner.gid, AT_EMPTY_PATH) ||
         (!S_ISLNK(st.st_mode) && chmod(path, mode)))) {
        failure = errno;
    }
    if (!failure && S_ISDIR(st.st_mode) && (st.st_uid == borrower || st.st_uid == owner.uid)) {
        DIR *dir = depth < DEPTH_MAX ? opendir(path) : nullptr;
        failure = dir ? 0 : depth < DEPTH_MAX ? errno : ELOOP;
        for (const struct dirent *entry; dir && (entry = readdir(dir));) {
            if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
                int inner = reclaim_entry(fd, entry->d_name, borrower, owner, depth + 1);
                failure = failure ? failure : inner;
            }
        }
        if (dir) {
            closedir(dir);
        }
    }
    close(fd);
    return failure;
}

[[nodiscard]] static int reclaim_tree(int dir, struct owner owner)
{
    uid_t borrower = owner_of_sandbox().uid;
    return borrower == geteuid() ? 0 : reclaim_entry(dir, ".", borrower, owner, 0);
}

bool scratch_lend(const struct scratch *s)
{
    struct owner borrower = owner_of_sandbox();
    return !fchown(s->lock, borrower.uid, borrower.gid);
}

bool scratch_reclaim(const struct scratch *s)
{
    return !(errno = reclaim_tree(s->lock, s->owner));
}

/* ---- removal ---- */

/* A program from a forged backup may still be renaming things here. So each step is relative to an
 * open directory, and follows no link. */
static void remove_contents(int parent, const char *name, unsigned depth)
{
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *dir = fd < 0 ? nullptr : fdopendir(fd);
    for (const struct dirent *entry; dir && (entry = readdir(dir));) {
        const char *inner = entry->d_name;
        if (strcmp(inner, ".") != 0 && strcmp(inner, "..") != 0 && unlinkat(fd, inner, 0) &&
            errno == EISDIR && depth < DEPTH_MAX) {
            (void)!fchmodat(fd, inner, S_IRWXU, AT_SYMLINK_NOFOLLOW);
            remove_contents(fd, inner, depth + 1);
            (void)unlinkat(fd, inner, AT_REMOVEDIR);
        }
    }
    if (dir) {
        closedir(dir);
    } else if (fd >= 0) {
        close(fd);
    }
}

void scratch_empty_directory(const char *path, struct owner owner)
{
    AS_OWNER(owner);
    remove_contents(AT_FDCWD, path, 0);
}

bool scratch_remove_tree(const char *path, struct owner owner)
{
    scratch_empty_directory(path, owner);
    AS_OWNER(owner);
    return !remove(path) || errno == ENOENT;
}

[[nodiscard]] static int scratch_find_as(const char *path, struct owner user)
{
    AS_OWNER(user);
    return open(path, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

[[nodiscard]] static int scratch_open_as(int found, struct owner user)
{
    AS_OWNER(user);
    return openat(found, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* `keeper` controls the parent directory, to which the owner may have no access. Returns -1 if the
 * directory is neither the owner's nor lent. */
[[nodiscard]] static int scratch_open(const char *path, struct owner owner, struct owner keeper)
{
    struct stat st;
    int found = scratch_find_as(path, owner), fd = -1;
    found = found < 0 && errno == EACCES ? scratch_find_as(path, keeper) : found;
    if (found < 0) {
        return -1;
    }
    if (!fstat(found, &st) && (st.st_uid == owner.uid || st.st_uid == owner_of_sandbox().uid)) {
        fd = scratch_open_as(found, st.st_uid == owner.uid ? owner : (struct owner){0, 0});
    }
    close(found);
    return fd;
}

[[nodiscard]] static bool scratch_delete(const char *path, struct owner owner, struct owner keeper)
{
    if (scratch_remove_tree(path, owner)) {
        return true;
    }
    int fd = scratch_open(path, owner, keeper);
    if (fd >= 0) {
        (void)reclaim_tree(fd, owner);
        LOCAL_STR(inside) = mem_printf("/proc/self/fd/%d/.", fd);
        scratch_empty_directory(inside, owner);
        close(fd);
    }
    AS_OWNER(keeper);
    return !rmdir(path) || errno == ENOENT;
}

/* Returns -1 if the directory is in use, has just been removed, or is another user's. */
[[nodiscard]] static int scratch_lock(const char *path, struct owner owner, struct owner keeper)
{
    int fd = scratch_open(path, owner, keeper), again = -1;
    if (fd >= 0 &&
        (flock(fd, LOCK_EX | LOCK_NB) || (again = scratch_open(path, owner, keeper)) < 0)) {
        close(fd);
        return -1;
    }
    if (again >= 0) {
        close(again);
    }
    return fd;
}

static void scratch_sweep(const char *parent, struct owner owner, struct owner keeper)
{
    DIR *dir = opendir(parent);
    for (const struct dirent *entry; dir && (entry = readdir(dir));) {
        LOCAL_STR(path) = mem_printf("%s/%s", parent, entry->d_name);
        int lock = scratch_is_name(entry->d_name) ? scratch_lock(path, owner, keeper) : -1;
        if (lock >= 0) {
            (void)scratch_delete(path, owner, keeper); /* the next sweep tries again */
            close(lock);
        }
    }
    if (dir) {
        closedir(dir);
    }
}

struct removal {
    const struct scratch *s;
    struct owner keeper;
};

static int scratch_remove_unused(void *arg)
{
    const struct removal *job = arg;
    /* A program that is being killed may still create files for a moment. */
    for (int i = 0; i < TRIES && !scratch_delete(job->s->path, job->s->owner, job->keeper); i++) {
        usleep(PAUSE_US);
    }
    return EXIT_SUCCESS;
}

void scratch_remove(struct scratch *s)
{
    if (s->remover) {
        close(s->in_use);
        process_wait(&s->remover, PROCESS_FOREVER, nullptr);
        close(s->lock);
    }
}

/* ---- creation ---- */

bool scratch_is_name(const char *name)
{
    return strlen(name) == strlen(SCRATCH_PREFIX "XXXXXX") &&
           !strncmp(name, SCRATCH_PREFIX, strlen(SCRATCH_PREFIX));
}

[[nodiscard]] static bool scratch_create_as(struct scratch *s, const char *parent,
                                            struct owner creator)
{
    AS_OWNER(creator);
    errno = ENAMETOOLONG;
    return snprintf(s->path, sizeof s->path, "%s/" SCRATCH_PREFIX "XXXXXX", parent) < PATH_MAX &&
           mkdtemp(s->path);
}

static bool scratch_is_reachable(const struct scratch *s)
{
    AS_OWNER(s->owner);
    return !access(s->path, X_OK);
}

[[nodiscard]] static bool scratch_create(struct scratch *s, const char *parent, struct owner keeper)
{
    /* Another run may sweep the directory away before it is locked. */
    for (int i = 0; i < TRIES; i++) {
        if (!scratch_create_as(s, parent, s->owner) &&
            (errno != EACCES || keeper.uid || !scratch_create_as(s, parent, keeper) ||
             lchown(s->path, s->owner.uid, s->owner.gid))) {
            return false;
        }
        if ((s->is_entered_by_root || scratch_is_reachable(s)) &&
            (s->lock = scratch_lock(s->path, s->owner, keeper)) >= 0) {
            return true;
        }
        int failure = errno;
        (void)scratch_delete(s->path, s->owner, keeper);
        errno = failure;
    }
    return false;
}

bool scratch_make(struct run *r, struct scratch *s, const char *parent, struct owner owner)
{
    const char *advice = parent ? "" : ". TMPDIR names another place";
    char real[PATH_MAX];
    struct owner keeper;
    struct errmsg em;
    parent = parent ? parent : scratch_default_parent();
    s->owner = owner;
    if (!run_ok(r)) {
        return false;
    }
    if (owner_find(parent, &keeper, &em)) {
        return run_fail(r, ERROR_unsafe_owner, "%s%s", em.text, advice);
    }
    if (!geteuid() && keeper.uid && keeper.uid != owner.uid) {
        return run_fail(r, ERROR_unsafe_owner, "another user controls %s%s", parent, advice);
    }
    if (!realpath(parent, real)) {
        return run_fail(r, ERROR_file_error, "cannot use %s: %s%s", parent, strerror(errno),
                        advice);
    }
    scratch_sweep(real, owner, keeper);
    if (!scratch_create(s, real, keeper)) {
        return run_fail(r, ERROR_file_error, "cannot create a directory for user %u in %s: %s%s",
                        (unsigned)owner.uid, parent, strerror(errno), advice);
    }
    return !process_start_watchdog(scratch_remove_unused, &(struct removal){s, keeper}, false,
                                   &s->remover, &s->in_use, &em) ||
           run_fail(r, ERROR_system_error, "%s", em.text);
}

char *scratch_inner_path(const struct scratch *s, const char *name)
{
    return mem_printf("/proc/self/fd/%d/%s", s->lock, name);
}

bool scratch_write(struct run *r, const struct scratch *s, const char *name,
                   const struct buf *content)
{
    if (!run_ok(r)) {
        return false;
    }
    LOCAL_STR(path) = mem_printf("%s/%s", s->path, name);
    AS_OWNER(s->owner);
    int fd = content->err ? -1
                          : openat(s->lock, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    FILE *file = fd < 0 ? nullptr : fdopen(fd, "w");
    bool written = file && (!content->len || fwrite(content->data, content->len, 1, file));
    if ((file && fclose(file)) || !written) {
        run_fail(r, ERROR_file_error, "cannot write %s: %s", path, strerror(errno));
    }
    return run_ok(r);
}
