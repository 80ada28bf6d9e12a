/* file.c: see file.h. */
#include "tools/client/file.h"

#include "protocol/base/mem.h"
#include "tools/client/out.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

bool file_sync_directory_of(const char *path)
{
    LOCAL_STR(dir) = mem_printf("%.*s/", (int)(strrchr(path, '/') - path), path);
    int fd = open(dir, O_RDONLY | O_CLOEXEC);
    bool synced = fd >= 0 && !fsync(fd);
    return fd >= 0 && !close(fd) && synced;
}

bool file_replace(const char *path, struct buf *content, uid_t uid, gid_t gid, mode_t mode)
{
    LOCAL_STR(temporary) = mem_printf("%s.new", path);
    (void)unlink(temporary); /* from a run that was interrupted */
    int fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    bool done = (geteuid() || !fchown(fd, uid, gid)) && !fchmod(fd, mode) &&
                !out_write(fd, content, NULL) && !fsync(fd) && !rename(temporary, path) &&
                file_sync_directory_of(path);
    int failure = errno;
    close(fd);
    errno = failure;
    return done;
}
