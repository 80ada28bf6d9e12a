/* env_uv_file.c: blocking file operations. Error messages name the path and the offset.
 *
 * Happy path: reads and writes are completed, in as many system calls as the kernel needs. A
 * durable file (ENV_DURABLE) is opened with O_DIRECT|O_DSYNC: each write makes one trip to the
 * device, and is on stable storage when it returns. A file with ENV_DIRECT has a second descriptor
 * with O_DIRECT, for aligned writes.
 *
 * Failure modes: some file systems have no direct I/O: the second open, or a write, fails with
 * EINVAL. Then the file is used normally, and a durable one gets an fdatasync after each write.
 * That is slower and just as safe. After a failed sync the kernel may have dropped the data that
 * was not written. A second sync cannot bring it back, so the caller must not continue.
 *
 * A file may be passed from one thread to another, but only one thread uses it at a time. */
#include "node/uv/env_uv_impl.h"
#include "protocol/base/mem.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

constexpr int FILE_MODE = 0600;
constexpr int DIR_MODE = 0700;

struct env_file {
    struct env_stream_head head;
    int fd;
    bool durable;
    bool direct; /* opened with O_DIRECT; a durable file without it is synced after each write */
    int uncached_fd; /* for aligned writes that bypass the page cache; -1: none */
    char *path;
};

/* ---- opening ---- */

static int open_flags(int flags)
{
    int access = (flags & ENV_WRITE) ? ((flags & ENV_READ) ? O_RDWR : O_WRONLY) : O_RDONLY;
    return access | O_CLOEXEC | O_NOCTTY | ((flags & ENV_CREATE) ? O_CREAT : 0) |
           ((flags & ENV_EXCL) ? O_EXCL : 0) | ((flags & ENV_TRUNC) ? O_TRUNC : 0);
}

[[nodiscard]] static int open_retry(const char *path, int oflags)
{
    int fd;
    do {
        fd = open(path, oflags, FILE_MODE);
    } while (fd < 0 && errno == EINTR);
    return fd;
}

/* Opens a second descriptor for direct I/O. (The first open is without it, because a file system
 * without direct I/O may create the file and then refuse.) *fd is -1 if the file system has no
 * direct I/O. Returns 0 or an errno. */
[[nodiscard]] static int open_direct(struct env *env, const struct env_file *f, int oflags, int *fd)
{
    *fd = open_retry(f->path, (oflags & ~(O_CREAT | O_EXCL | O_TRUNC)) | O_DIRECT);
    if (*fd < 0 && errno != EINVAL) {
        return errno;
    }
    if (*fd < 0 && (oflags & O_ACCMODE) != O_RDONLY) {
        env_log(env, ENV_INFO, "no direct I/O here, using fdatasync path=%s", f->path);
    }
    return 0;
}

[[nodiscard]] static int make_durable(struct env *env, struct env_file *f, int oflags)
{
    int fd, error = open_direct(env, f, oflags | O_DSYNC, &fd);
    if (fd >= 0) {
        close(f->fd);
        f->fd = fd;
        f->direct = true;
    }
    return error;
}

int file_open(struct env *env, const char *path, int flags, struct env_file **file,
              struct errmsg *em)
{
    *file = nullptr;
    int oflags = open_flags(flags);
    int fd = open_retry(path, oflags);
    if (fd < 0) {
        return err_errno(em, errno, "cannot %s %s", (flags & ENV_CREATE) ? "create" : "open", path);
    }
    struct env_file *f = MEM_NEW(struct env_file, .head.env = env, .fd = fd,
                                 .durable = (flags & ENV_DURABLE) != 0, .uncached_fd = -1,
                                 .path = mem_str(path));
    int error = f->durable           ? make_durable(env, f, oflags)
                : flags & ENV_DIRECT ? open_direct(env, f, oflags, &f->uncached_fd)
                                     : 0;
    if (error) {
        file_close(f);
        return err_errno(em, error, "cannot open %s", path);
    }
    *file = f;
    return 0;
}

void file_close(struct env_file *file)
{
    close(file->fd);
    if (file->uncached_fd >= 0) {
        close(file->uncached_fd);
    }
    mem_free(file->path);
    mem_free(file);
}

/* ---- reading and writing ---- */

static bool is_aligned(const void *data, size_t n, uint64_t at)
{
    return (uintptr_t)data % ENV_BLOCK == 0 && n % ENV_BLOCK == 0 && at % ENV_BLOCK == 0;
}

int file_pread(struct env_file *file, void *data, size_t n, uint64_t at, size_t *got,
               struct errmsg *em)
{
    size_t done = 0;
    CHECK(!file->durable || is_aligned(data, n, at));
    *got = 0;
    while (done < n) {
        ssize_t rv = pread(file->fd, (char *)data + done, n - done, (off_t)(at + done));
        if (rv < 0 && errno == EINTR) {
            continue;
        }
        if (rv < 0) {
            return err_errno(em, errno, "cannot read %s at offset %llu", file->path,
                             (unsigned long long)(at + done));
        }
        done += (size_t)rv;
        if (rv == 0 || (file->direct && done % ENV_BLOCK != 0)) {
            /* the end of the file; with O_DIRECT, a partial block also means the end */
            break;
        }
    }
    *got = done;
    return 0;
}

/* Called when a write fails with EINVAL. The kernel may have accepted O_DIRECT although the device
 * does not support it, so direct I/O is switched off. False: it was off already, and the error has
 * another reason. */
static bool give_up_direct_io(struct env_file *f)
{
    int oflags = fcntl(f->fd, F_GETFL);
    if (f->uncached_fd >= 0) {
        close(f->uncached_fd);
        f->uncached_fd = -1;
    } else if (!f->direct || oflags < 0 || fcntl(f->fd, F_SETFL, oflags & ~O_DIRECT) != 0) {
        return false;
    }
    f->direct = false;
    env_log(f->head.env, ENV_INFO, "no direct I/O here, using fdatasync path=%s", f->path);
    return true;
}

int file_pwrite(struct env_file *file, const void *data, size_t n, uint64_t at, struct errmsg *em)
{
    size_t done = 0;
    CHECK(!file->durable || is_aligned(data, n, at));
    while (done < n) {
        bool uncached = file->uncached_fd >= 0 &&
                        is_aligned((const char *)data + done, n - done, at + done);
        ssize_t rv = pwrite(uncached ? file->uncached_fd : file->fd, (const char *)data + done,
                            n - done, (off_t)(at + done));
        if (rv < 0 && (errno == EINTR || (errno == EINVAL && give_up_direct_io(file)))) {
            continue;
        }
        if (rv <= 0) {
            return err_errno(em, rv < 0 ? errno : EIO, "cannot write %s at offset %llu", file->path,
                             (unsigned long long)(at + done));
        }
        /* If a direct write stopped in the middle of a block, the rest is not aligned. It fails
         * with EINVAL, and is then written without direct I/O. */
        done += (size_t)rv;
    }
    if (file->durable && !file->direct) {
        return file_sync(file, em);
    }
    return 0;
}

void file_hint(struct env_file *file, size_t n, uint64_t at)
{
    (void)posix_fadvise(file->fd, (off_t)at, (off_t)n, POSIX_FADV_WILLNEED);
}

/* With this flag alone the call does not consume a write error, so the next sync reports it. */
void file_write_behind(struct env_file *file, uint64_t n, uint64_t at)
{
    (void)sync_file_range(file->fd, (off_t)at, (off_t)n, SYNC_FILE_RANGE_WRITE);
}

int file_sync(struct env_file *file, struct errmsg *em)
{
    int rv;
    do {
        rv = fdatasync(file->fd);
    } while (rv != 0 && errno == EINTR);
    return rv ? err_errno(em, errno, "cannot sync %s", file->path) : 0;
}

int file_truncate(struct env_file *file, uint64_t size, struct errmsg *em)
{
    int rv;
    do {
        rv = ftruncate(file->fd, (off_t)size);
    } while (rv != 0 && errno == EINTR);
    return rv ? err_errno(em, errno, "cannot truncate %s to %llu bytes", file->path,
                          (unsigned long long)size)
              : 0;
}

/* Finds out whether the file can be shortened without harm to anybody else. The test is a write
 * lease, which the kernel grants only on a file that is open nowhere else. If somebody opens the
 * file during the lease, the kernel sends a signal, which must be one that is ignored. */
bool file_is_sole_user(struct env_file *file)
{
    struct stat st;
    return !lstat(file->path, &st) && S_ISREG(st.st_mode) && st.st_nlink == 1 &&
           !fcntl(file->fd, F_SETSIG, SIGURG) && !fcntl(file->fd, F_SETLEASE, F_WRLCK) &&
           !fcntl(file->fd, F_SETLEASE, F_UNLCK);
}

int file_size(struct env_file *file, uint64_t *size, struct errmsg *em)
{
    struct stat st;
    if (fstat(file->fd, &st) != 0) {
        return err_errno(em, errno, "cannot stat %s", file->path);
    }
    *size = (uint64_t)st.st_size;
    return 0;
}

/* ---- names and directories ---- */

int file_rename(struct env *, const char *from, const char *to, struct errmsg *em)
{
    return rename(from, to) ? err_errno(em, errno, "cannot rename %s to %s", from, to) : 0;
}

int file_unlink(struct env *, const char *path, struct errmsg *em)
{
    return unlink(path) ? err_errno(em, errno, "cannot remove %s", path) : 0;
}

int file_mkdir(struct env *, const char *path, struct errmsg *em)
{
    return mkdir(path, DIR_MODE) ? err_errno(em, errno, "cannot create directory %s", path) : 0;
}

int file_sync_dir(struct env *, const char *path, struct errmsg *em)
{
    int fd = open_retry(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return err_errno(em, errno, "cannot open directory %s", path);
    }
    int rv = fsync(fd) ? err_errno(em, errno, "cannot sync directory %s", path) : 0;
    close(fd);
    return rv;
}

bool file_room(struct env *, const char *path, uint64_t *left, uint64_t *size)
{
    struct statvfs st;
    if (statvfs(path, &st) != 0) {
        return false;
    }
    *left = (uint64_t)st.f_bavail * st.f_frsize;
    *size = (uint64_t)st.f_blocks * st.f_frsize;
    return true;
}

int file_list_dir(struct env *, const char *path, void (*entry)(void *arg, const char *name),
                  void *arg, struct errmsg *em)
{
    struct dirent **list;
    /* alphasort compares bytes, because no locale is set */
    int n = scandir(path, &list, nullptr, alphasort);
    if (n < 0) {
        return err_errno(em, errno, "cannot read directory %s", path);
    }
    for (int i = 0; i < n; i++) {
        if (strcmp(list[i]->d_name, ".") != 0 && strcmp(list[i]->d_name, "..") != 0) {
            entry(arg, list[i]->d_name);
        }
        free(list[i]);
    }
    free(list);
    return 0;
}
