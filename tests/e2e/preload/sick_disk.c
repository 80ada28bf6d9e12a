/* sick_disk: a library for LD_PRELOAD that makes the disk of a process slow, or lets it hang.
 *
 * The file $SICK_DISK holds one 32-bit number, which a test may change at any time. Each
 * synchronous write and each sync takes that many milliseconds longer. While the number is
 * -1, no write and no sync returns. While it is -2, writes to binlog files fail with ENOSPC. */
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { HANGS = -1, BINLOG_IS_FULL = -2 };

static const volatile int32_t *delay_ms;

__attribute__((constructor)) static void map_control_file(void)
{
    const char *path = getenv("SICK_DISK");
    int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    void *map = mmap(NULL, sizeof *delay_ms, PROT_READ, MAP_SHARED, fd, 0);
    if (map == MAP_FAILED) {
        abort();
    }
    delay_ms = map;
    close(fd);
}

static void wait_for_disk(int synchronous)
{
    while (*delay_ms == HANGS) {
        usleep(5000);
    }
    int32_t ms = *delay_ms;
    if (synchronous && ms > 0) {
        usleep((useconds_t)ms * 1000);
    }
}

ssize_t pwrite(int fd, const void *data, size_t n, off_t at)
{
    wait_for_disk(*delay_ms && (fcntl(fd, F_GETFL) & O_DSYNC));
    return syscall(SYS_pwrite64, fd, data, n, at);
}

ssize_t write(int fd, const void *data, size_t n)
{
    if (delay_ms && *delay_ms == BINLOG_IS_FULL) {
        char link[64], path[512] = "";
        snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
        if (readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/binlog/")) {
            errno = ENOSPC;
            return -1;
        }
    }
    return syscall(SYS_write, fd, data, n);
}

int fdatasync(int fd)
{
    wait_for_disk(1);
    return (int)syscall(SYS_fdatasync, fd);
}

int fsync(int fd)
{
    wait_for_disk(1);
    return (int)syscall(SYS_fsync, fd);
}
