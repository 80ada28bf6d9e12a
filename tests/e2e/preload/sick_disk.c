/* sick_disk: a library for LD_PRELOAD that makes the disk of a process slow, or lets it hang.
 *
 * The file $SICK_DISK begins with a 32-bit number, which a test may change at any time. Each
 * synchronous write and each sync takes that many milliseconds longer. While the number is
 * -1, no write and no sync returns. While it is -2, writes to binlog files fail with ENOSPC. While
 * it is -3, a node's writes to them do not return. While it is -4, they are limited to 20 MB/s. A
 * second number counts the delayed calls.
 *
 * Asynchronous I/O is not delayed. With their default flush methods, MySQL and MariaDB follow it
 * with a sync, which is delayed. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

constexpr int HANGS = -1;
constexpr int BINLOG_IS_FULL = -2;
constexpr int BINLOG_HANGS = -3;
constexpr int BINLOG_IS_NARROW = -4;

static const volatile int32_t *delay_ms = &(int32_t){}; /* other constructors may run first */
static _Atomic int32_t *delayed_calls;

__attribute__((constructor)) static void map_control_file(void)
{
    const char *path = getenv("SICK_DISK");
    int fd = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    void *map = mmap(nullptr, 2 * sizeof *delay_ms, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (map == MAP_FAILED) {
        abort();
    }
    delayed_calls = (_Atomic int32_t *)map + 1;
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
        atomic_fetch_add(delayed_calls, 1);
        usleep((useconds_t)ms * 1000);
    }
}

/* O_SYNC includes the bit of O_DSYNC. */
static int writes_through(int fd)
{
    int flags = fcntl(fd, F_GETFL);
    return flags >= 0 && (flags & O_DSYNC);
}

static int is_binlog(int fd)
{
    char link[64], path[512] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/binlog/");
}

ssize_t pwrite(int fd, const void *data, size_t n, off_t at)
{
    while (*delay_ms == BINLOG_HANGS && is_binlog(fd)) {
        usleep(5000);
    }
    if (*delay_ms == BINLOG_IS_NARROW && is_binlog(fd)) {
        usleep((useconds_t)(n / 20));
    }
    wait_for_disk(*delay_ms && writes_through(fd));
    return syscall(SYS_pwrite64, fd, data, n, at);
}

ssize_t pwrite64(int fd, const void *data, size_t n, off64_t at)
{
    if (*delay_ms > 0 && writes_through(fd)) {
        wait_for_disk(1);
    }
    return syscall(SYS_pwrite64, fd, data, n, at);
}

ssize_t write(int fd, const void *data, size_t n)
{
    if (*delay_ms > 0 && writes_through(fd)) {
        wait_for_disk(1);
    } else if (*delay_ms == BINLOG_IS_FULL && is_binlog(fd)) {
        errno = ENOSPC;
        return -1;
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
