/* file.c: creates, replaces and removes small files. */
#include "tools/common/client/file.h"

#include "protocol/base/mem.h"
#include "tools/common/client/input.h"
#include "tools/common/client/out.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static char *file_directory_of(const char *path)
{
    LOCAL_STR(copy) = mem_str(path);
    return mem_str(dirname(copy));
}

[[nodiscard]] static bool file_find_user(const char *path, struct owner *user)
{
    LOCAL_STR(dir) = file_directory_of(path);
    return !owner_find(dir, user, nullptr);
}

bool file_sync_directory_of(const char *path)
{
    LOCAL_STR(dir) = file_directory_of(path);
    int fd = open(dir, O_RDONLY | O_CLOEXEC);
    bool synced = fd >= 0 && !fsync(fd);
    return fd >= 0 && !close(fd) && synced;
}

[[nodiscard]] static bool file_write(const char *path, struct buf *content, uid_t uid, gid_t gid,
                                     mode_t mode)
{
    LOCAL_STR(temporary) = mem_printf("%s.new", path);
    (void)unlink(temporary); /* from a run that was interrupted */
    int fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    bool done = (geteuid() || !fchown(fd, uid, gid)) && !fchmod(fd, mode) &&
                !out_write(fd, content, nullptr) && !fsync(fd) && !rename(temporary, path) &&
                file_sync_directory_of(path);
    int failure = errno;
    close(fd);
    errno = failure;
    return done;
}

bool file_replace(const char *path, struct buf *content, uid_t uid, gid_t gid, mode_t mode)
{
    struct owner user;
    if (!file_find_user(path, &user)) {
        return false;
    }
    AS_OWNER(user);
    return file_write(path, content, uid, gid, mode);
}

bool file_replace_as_is(const char *path, struct buf *content, mode_t mode)
{
    return file_write(path, content, geteuid(), getegid(), mode);
}

int file_create(const char *path, mode_t mode)
{
    struct owner user;
    if (!file_find_user(path, &user)) {
        return -1;
    }
    AS_OWNER(user);
    return open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, mode);
}

bool file_make_directory(const char *path, mode_t mode, const struct owner *owner)
{
    if (!access(path, F_OK)) {
        return true;
    }
    struct owner user;
    if (!file_find_user(path, &user)) {
        return false;
    }
    AS_OWNER(user);
    if (owner && user.uid && user.uid != owner->uid) {
        errno = EPERM;
        return false;
    }
    if (mkdir(path, mode)) {
        return errno == EEXIST;
    }
    return !chmod(path, mode) && (!owner || user.uid || !lchown(path, owner->uid, owner->gid)) &&
           file_sync_directory_of(path);
}

bool file_remove(const char *path)
{
    struct owner user;
    if (!file_find_user(path, &user)) {
        return false;
    }
    AS_OWNER(user);
    return !unlink(path);
}

bool file_resolve(const char *path, char resolved[PATH_MAX])
{
    struct owner before, after;
    if (owner_find(path, &before, nullptr) || !realpath(path, resolved) ||
        owner_find(resolved, &after, nullptr)) {
        return false;
    }
    errno = EPERM;
    return before.uid == after.uid;
}

bool file_read_config(const char *path, struct buf *text, struct owner *owner)
{
    int fd = owner_open(path, owner);
    if (fd < 0) {
        return false;
    }
    int rv = input_read_all(fd, text), failure = errno;
    close(fd);
    errno = failure;
    return !rv;
}
