/* mariadb.c: the barrier as a library that is preloaded into MariaDB.
 *
 * MariaDB has no hook between its binlog and the storage engine, but each commit locks two exported
 * mutexes there:
 *
 *     write the binlog -> LOCK_after_binlog_sync -> semi-sync -> LOCK_commit_ordered -> engine
 *
 * When a thread asks for the first, it still excludes other writers, so its group ends where the
 * newest binlog file ends. Before it gets the second, it passes the barrier.
 *
 * If MariaDB cannot continue its binlog, it turns logging off and goes on committing, and those
 * commits pass neither mutex. So an armed barrier ends the server first, as MySQL itself does.
 *
 * The functions below take the place of those in libc, and pass each call on unchanged. In a
 * program that lacks MariaDB's symbols, they do nothing else. */
#undef _FORTIFY_SOURCE /* it would define open64 as an inline function */
#include "tools/barrier/barrier.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <sys/stat.h>
#include <unistd.h>

#define MSG_NO_BINLOG "ending the server, because it cannot continue its binlog"

#define OF_SERVER extern __attribute__((weak, visibility("default")))
OF_SERVER pthread_mutex_t LOCK_after_binlog_sync, LOCK_commit_ordered;
OF_SERVER const char *opt_bin_logname;
OF_SERVER volatile bool abort_loop;

/* Calls the function of this name in libc, or in a library that is preloaded after this one. */
#define NEXT(function) \
    ({ \
        static typeof(function) *_Atomic next; \
        if (!next) { \
            next = (typeof(function) *)dlsym(RTLD_NEXT, #function); \
        } \
        next; \
    })

/* This model needs no allocation, which might lock a mutex. */
#define OF_THREAD static thread_local __attribute__((tls_model("initial-exec")))

constexpr int IN_USE_FLAG_OFFSET = 21; /* in a binlog file */

static _Atomic int newest_fd = -1;    /* of the binlog file that is being written */
static _Atomic uint64_t newest_start; /* the position at which that file begins */
OF_THREAD uint64_t group_end;         /* 0: this thread is not between the two mutexes */
OF_THREAD bool awaits_space;          /* this thread's last write to the binlog has failed */
OF_THREAD int substitute_fd = -1;     /* see close */

bool server_is_shutting_down(void)
{
    return &abort_loop && abort_loop;
}

static void end_server_if(bool binlog_has_failed)
{
    if (binlog_has_failed && barrier_is_armed()) {
        barrier_end_server(MSG_NO_BINLOG);
    }
}

/* ---- commits ---- */

static uint64_t find_end_of_binlog(void)
{
    struct stat st;
    int saved_errno = errno;
    bool is_open = !fstat(newest_fd, &st);
    errno = saved_errno;
    end_server_if(!is_open || awaits_space);
    awaits_space = false;
    return is_open ? newest_start | (uint64_t)st.st_size : 0;
}

EXPORTED int pthread_mutex_lock(pthread_mutex_t *mutex)
{
    if (mutex == &LOCK_after_binlog_sync && barrier_page) {
        barrier_page->written = group_end = find_end_of_binlog();
    } else if (mutex == &LOCK_commit_ordered && group_end) {
        barrier_pass(group_end);
        group_end = 0;
    }
    return NEXT(pthread_mutex_lock)(mutex);
}

/* ---- the newest binlog file ---- */

/* A binlog file has the name of the option log_bin up to its first dot, and then a number. A relay
 * log is opened for appending, and the file of SELECT INTO OUTFILE exclusively. */
static bool creates_binlog_file(const char *path, int flags)
{
    if (!&LOCK_after_binlog_sync || !&LOCK_commit_ordered || !&opt_bin_logname ||
        !opt_bin_logname || (flags & (O_CREAT | O_APPEND | O_EXCL)) != O_CREAT) {
        return false;
    }
    const char *name = basename(path), *option = basename(opt_bin_logname);
    size_t stem = strcspn(option, ".");
    return !strncmp(name, option, stem) && name[stem] == '.' && name[stem + 1] &&
           !name[stem + 1 + strspn(name + stem + 1, "0123456789")];
}

EXPORTED int open64(const char *path, int flags, ...)
{
    va_list rest;
    va_start(rest, flags);
    bool has_mode = flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE;
    int fd = NEXT(open64)(path, flags, has_mode ? va_arg(rest, mode_t) : 0);
    va_end(rest);
    if (!creates_binlog_file(path, flags)) {
        substitute_fd = (flags & (O_ACCMODE | O_CREAT)) == O_WRONLY ? fd : substitute_fd;
    } else if (fd < 0) {
        end_server_if(errno != EINTR);
    } else {
        barrier_open(); /* by now the server runs as its own user, and has locked its data */
        newest_start = page_position(path, 0);
        newest_fd = fd;
        substitute_fd = -1;
    }
    return fd;
}

/* MariaDB 11.7 and later commit a large transaction by renaming its cache to a new binlog file. The
 * thread that has just created that file opens the cache for writing, and closes the file. */
EXPORTED int close(int fd)
{
    if (fd >= 0 && fd == newest_fd) {
        newest_fd = substitute_fd;
    }
    if (fd == substitute_fd) {
        substitute_fd = -1;
    }
    return NEXT(close)(fd);
}

/* The server clears a file's in-use flag before it closes the file. In a rotation, a newer file is
 * open by then, and in a shutdown the main thread does it. In any other case the server is turning
 * its binlog off, or is about to reset it. With the flag still set, its next start recovers. */
EXPORTED ssize_t pwrite64(int fd, const void *data, size_t size, off64_t offset)
{
    end_server_if(fd >= 0 && fd == newest_fd && offset == IN_USE_FLAG_OFFSET && size == 1 &&
                  gettid() != getpid());
    return NEXT(pwrite64)(fd, data, size, offset);
}

/* If the disk is full, the thread waits for space, and loses nothing. But KILL makes it give up,
 * and go on to commit, with a part of its group still in the server's buffer. */
EXPORTED ssize_t write(int fd, const void *data, size_t size)
{
    ssize_t written = NEXT(write)(fd, data, size);
    if (fd >= 0 && fd == newest_fd) {
        awaits_space = written < 0;
        end_server_if(written < 0 && errno != EINTR && errno != ENOSPC && errno != EDQUOT);
    }
    return written;
}

EXPORTED int fdatasync(int fd)
{
    int failed = NEXT(fdatasync)(fd);
    end_server_if(failed && fd >= 0 && fd == newest_fd && errno != EINTR);
    return failed;
}
