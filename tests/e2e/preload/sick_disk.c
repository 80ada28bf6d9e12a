/* sick_disk: a library for LD_PRELOAD that makes the disk of a process slow, or lets it hang.
 *
 * The file $SICK_DISK holds one 32-bit number, which a test may change at any time. Each
 * synchronous write and each sync takes that many milliseconds longer. While the number is
 * negative, no write and no sync returns. */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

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
    while (*delay_ms < 0) {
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
