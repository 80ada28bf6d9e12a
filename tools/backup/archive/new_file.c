/* new_file.c: creates a file atomically and durably, without replacing an existing one. */
#include "tools/backup/archive/new_file.h"

#include "protocol/base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

void new_file_close(struct new_file *file)
{
    if (file->fd >= 0) {
        close(file->fd);
        if (file->temporary) {
            unlink(file->temporary);
        }
    }
    mem_free(file->path);
    mem_free(file->temporary);
    *file = (struct new_file){.fd = -1};
}

int new_file_open(struct new_file *file, const char *path, size_t existing, struct errmsg *em)
{
    LOCAL_STR(dir) = mem_str(path);
    for (char *slash = dir + existing; (slash = strchr(slash + 1, '/'));) {
        *slash = 0;
        if (mkdir(dir, 0750) && errno != EEXIST) {
            return err_errno(em, errno, "cannot create %s", dir);
        }
        *slash = '/';
    }
    *strrchr(dir, '/') = 0;
    file->path = mem_str(path);
    if (access("/proc/self/fd", X_OK) == 0) {
        file->fd = open(dir, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0640);
    }
    if (file->fd < 0) {
        file->temporary = mem_printf("%s/.unfinished-XXXXXX", dir);
        file->fd = mkostemp(file->temporary, O_CLOEXEC);
    }
    return file->fd < 0 ? err_errno(em, errno, "cannot create a file in %s", dir) : 0;
}

int new_file_write(struct new_file *file, struct span bytes, struct errmsg *em)
{
    for (size_t done = 0; done < bytes.len;) {
        ssize_t n = write(file->fd, bytes.data + done, bytes.len - done);
        if (n < 0 && errno != EINTR) {
            return err_errno(em, errno, "cannot write %s", file->path);
        }
        done += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

int new_file_publish(struct new_file *file, struct errmsg *em)
{
    if (fsync(file->fd)) {
        return err_errno(em, errno, "cannot sync %s", file->path);
    }
    LOCAL_STR(unnamed) = mem_printf("/proc/self/fd/%d", file->fd);
    const char *from = file->temporary ? file->temporary : unnamed;
    int failed = linkat(AT_FDCWD, from, AT_FDCWD, file->path, AT_SYMLINK_FOLLOW);
    if (failed && errno != EEXIST && file->temporary) { /* a file system without hard links */
        failed = renameat2(AT_FDCWD, from, AT_FDCWD, file->path, RENAME_NOREPLACE);
    }
    if (failed && errno == EEXIST) {
        return err_set(em, E_EXISTS, "%s exists already", file->path);
    }
    return failed ? err_errno(em, errno, "cannot create %s", file->path) : 0;
}

int new_file_sync_path(const char *path, size_t existing, struct errmsg *em)
{
    LOCAL_STR(dir) = mem_str(path);
    for (char *slash; (slash = strrchr(dir, '/')) && slash >= dir + existing;) {
        *slash = 0;
        int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        /* EINVAL: a network file system that has no such call, and does not need it */
        int failure = fd < 0 || (fsync(fd) && errno != EINVAL) ? errno : 0;
        if (fd >= 0) {
            close(fd);
        }
        if (failure) {
            return err_errno(em, failure, "cannot sync %s", dir);
        }
    }
    return 0;
}
