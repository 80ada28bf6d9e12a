/* process.c: starts child processes, with posix_spawn if the options allow it, and else with fork.
 *
 * Happy path: all signals are blocked until the forked child has dropped the handlers and applied
 * its options. If one of these can fail, the parent waits on a socket, which the child closes when
 * its program or function begins.
 *
 * Failure modes: a step in the child fails. The child sends the error over that socket, and exits.
 * If a step takes longer than REPORT_MS, as on a disk that hangs, the child counts as started. It
 * then prints an error itself, and the parent sees the status PROCESS_NOT_STARTED. */
#include "node/os/process.h"

#include "node/os/no_network.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>

constexpr int REPORT_MS = 5000;
constexpr int POLL_US = 5000; /* between two checks whether a child has ended */

struct start_report {
    int code;
    struct errmsg em;
};

[[nodiscard]] static int process_cannot_start(int error, struct errmsg *em)
{
    (void)err_errno(em, error, "cannot start a process");
    return E_AGAIN;
}

static const char *process_path(const struct process_options *o)
{
    return o->path ? o->path : o->argv[0];
}

/* The exec functions do not change their arguments, but their prototypes lack the const. */
static char *const *process_words(const char *const *argv)
{
    return (char *const *)(uintptr_t)argv;
}

void process_replace(const char *path, const char *const *argv)
{
    execv(path, process_words(argv));
}

/* ---- the death signal ---- */

static struct {
    pid_t parent;
    int signal;
} death;

void process_end_with_parent(pid_t parent, int signal)
{
    death.parent = parent;
    death.signal = signal;
    process_renew_death_signal();
}

void process_renew_death_signal(void)
{
    if (death.signal) {
        prctl(PR_SET_PDEATHSIG, death.signal);
        if (getppid() != death.parent) {
            _exit(0);
        }
    }
}

/* ---- descriptors ---- */

/* Copies a descriptor to a number that the child's dup2 calls do not overwrite. One that is not
 * open, such as PROCESS_DEV_NULL, stands for /dev/null. */
[[nodiscard]] static int process_copy_fd(int fd)
{
    int copy = fcntl(fd, F_DUPFD_CLOEXEC, PROCESS_FDS_MAX);
    if (copy < 0 && errno == EBADF && (fd = open("/dev/null", O_RDWR | O_CLOEXEC)) >= 0) {
        copy = fcntl(fd, F_DUPFD_CLOEXEC, PROCESS_FDS_MAX);
        close(fd);
    }
    return copy;
}

/* Runs in the child. *report is a descriptor that has to stay open, or -1. */
[[nodiscard]] static int process_place_fds(const struct process_options *o, int *report,
                                           struct errmsg *em)
{
    for (int i = 0; i < o->n_fds; i++) {
        if (dup2(o->fds[i], i) < 0) {
            return err_errno(em, errno, "cannot pass a descriptor");
        }
    }
    if (o->closes_other_fds) {
        for (int fd = o->n_fds; fd < *report; fd++) {
            close(fd);
        }
        closefrom(*report < 0 ? o->n_fds : *report + 1);
    }
    return 0;
}

/* ---- posix_spawn ---- */

[[nodiscard]] static int process_spawn(const struct process_options *o, pid_t *pid,
                                       struct errmsg *em)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t defaults;
    int error = 0;
    posix_spawn_file_actions_init(&files);
    for (int i = 0; !error && i < o->n_fds; i++) {
        error = posix_spawn_file_actions_adddup2(&files, o->fds[i], i);
    }
    if (!error && o->closes_other_fds) {
        error = posix_spawn_file_actions_addclosefrom_np(&files, o->n_fds);
    }
    sigemptyset(&defaults);
    if (o->default_signal) {
        sigaddset(&defaults, o->default_signal);
    }
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigdefault(&attributes, &defaults);
    posix_spawnattr_setsigmask(&attributes, o->mask);
    posix_spawnattr_setflags(&attributes,
                             POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK |
                                 (o->group == PROCESS_OWN_GROUP ? POSIX_SPAWN_SETPGROUP : 0) |
                                 (o->group == PROCESS_OWN_SESSION ? POSIX_SPAWN_SETSID : 0));
    if (!error) {
        error = (o->searches_path ? posix_spawnp : posix_spawn)(
            pid, process_path(o), &files, &attributes, process_words(o->argv),
            o->environment ? o->environment : environ);
    }
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&files);
    if (!error) {
        return 0;
    }
    *pid = 0;
    int rv = err_errno(em, error, "cannot run %s", o->argv[0]);
    return error == EAGAIN ? E_AGAIN : rv;
}

/* ---- fork: the child ---- */

/* The handlers for faults stay, because only a sanitizer has any. */
static void process_drop_handlers(int default_signal)
{
    for (int number = 1; number < NSIG; number++) {
        struct sigaction action;
        if (number != SIGSEGV && number != SIGBUS && !sigaction(number, nullptr, &action) &&
            (action.sa_handler != SIG_IGN || number == default_signal)) {
            signal(number, SIG_DFL);
        }
    }
}

[[nodiscard]] static int process_apply_options(const struct process_options *o, int *report,
                                               struct errmsg *em)
{
    if ((o->group == PROCESS_OWN_SESSION && setsid() < 0) ||
        (o->group == PROCESS_OWN_GROUP && setpgid(0, 0))) {
        return err_errno(em, errno, "cannot create a process group");
    }
    int rv = o->has_no_network ? no_network_enter(em) : 0;
    process_renew_death_signal(); /* entering a user namespace may have cleared it */
    rv = rv ? rv : owner_become(o->owner, em);
    if (!rv && o->dir && chdir(o->dir)) {
        rv = err_errno(em, errno, "cannot enter %s", o->dir);
    }
    rv = rv ? rv : process_place_fds(o, report, em);
    return rv || !o->prepare ? rv : o->prepare(o->arg, em);
}

[[nodiscard]] static int process_exec(const struct process_options *o, struct errmsg *em)
{
    char *const *environment = o->environment ? o->environment : environ;
    if (o->program_fd) {
        fexecve(o->program_fd, process_words(o->argv), environment);
    } else {
        (o->searches_path ? execvpe : execve)(process_path(o), process_words(o->argv), environment);
    }
    return err_errno(em, errno, "cannot run %s", o->argv[0]);
}

/* Returns only if the child has neither a program nor a function. */
static void process_be_child(const struct process_options *o, pid_t parent, int report)
{
    struct start_report failure = {};
    process_drop_handlers(o->default_signal);
    process_end_with_parent(parent, o->death_signal);
    failure.code = process_apply_options(o, &report, &failure.em);
    if (!failure.code) {
        pthread_sigmask(SIG_SETMASK, o->mask, nullptr);
        failure.code = o->argv ? process_exec(o, &failure.em) : 0;
    }
    if (failure.code) {
        if (send(report, &failure, sizeof failure, MSG_NOSIGNAL) < 0) {
            dprintf(STDERR_FILENO, "%s\n", failure.em.text);
        }
        _exit(PROCESS_NOT_STARTED);
    }
    close(report);
    if (o->function) {
        _exit(o->function(o->arg));
    }
}

/* ---- fork: the parent ---- */

static bool process_has_steps(const struct process_options *o)
{
    return o->has_no_network || o->owner.uid || o->dir || o->prepare;
}

[[nodiscard]] static int process_read_report(int socket, pid_t *pid, struct errmsg *em)
{
    struct start_report failure;
    (void)TEMP_FAILURE_RETRY(poll(&(struct pollfd){.fd = socket, .events = POLLIN}, 1, REPORT_MS));
    shutdown(socket, SHUT_RD); /* a later report fails, so that the child prints it */
    if (recv(socket, &failure, sizeof failure, MSG_DONTWAIT) != sizeof failure) {
        return 0;
    }
    process_kill(pid);
    return err_set(em, failure.code, "%.*s", ERRMSG_MAX - 1, failure.em.text);
}

[[nodiscard]] static int process_fork(const struct process_options *o, pid_t *pid,
                                      struct errmsg *em)
{
    int ends[2] = {-1, -1};
    pid_t parent = getpid();
    sigset_t all, before;
    bool has_report = o->argv || process_has_steps(o);
    if (has_report && socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends)) {
        return process_cannot_start(errno, em);
    }
    int report = has_report ? process_copy_fd(ends[1]) : -1;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t child = has_report && report < 0 ? -1 : fork();
    int rv = child < 0 ? process_cannot_start(errno, em) : 0;
    close(ends[1]);
    if (!child) {
        close(ends[0]);
        process_be_child(o, parent, report);
        return 0;
    }
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    close(report);
    if (!rv) {
        *pid = child;
        rv = has_report ? process_read_report(ends[0], pid, em) : 0;
    }
    close(ends[0]);
    return rv;
}

/* ---- starting ---- */

int process_start(const struct process_options *options, pid_t *pid, struct errmsg *em)
{
    struct process_options o = *options;
    struct sigaction on_child;
    sigset_t mask;
    int copies[PROCESS_FDS_MAX], n_copies = 0, rv = 0;
    *pid = 0;
    if (!sigaction(SIGCHLD, nullptr, &on_child) && on_child.sa_handler == SIG_IGN) {
        signal(SIGCHLD, SIG_DFL); /* or the kernel would discard the child's status */
    }
    if (o.blocks_signals) {
        sigfillset(&mask);
    } else {
        pthread_sigmask(SIG_BLOCK, nullptr, &mask);
    }
    o.mask = o.mask ? o.mask : &mask;
    for (int i = 0; !rv && i < o.n_fds; i++) {
        if (o.fds[i] < PROCESS_FDS_MAX) {
            o.fds[i] = copies[n_copies++] = process_copy_fd(o.fds[i]);
            rv = o.fds[i] < 0 ? process_cannot_start(errno, em) : 0;
        }
    }
    if (!rv) {
        bool can_spawn = o.argv && !o.program_fd && !o.death_signal && !process_has_steps(&o);
        rv = can_spawn ? process_spawn(&o, pid, em) : process_fork(&o, pid, em);
    }
    while (n_copies) {
        close(copies[--n_copies]);
    }
    return rv;
}

int process_run(const struct process_options *options, struct errmsg *em)
{
    pid_t pid;
    int status = 0, rv = process_start(options, &pid, em);
    process_wait(&pid, PROCESS_FOREVER, &status);
    return !status      ? rv
           : status > 0 ? err_set(em, E_PEER, "exit status %d", status)
                        : err_set(em, E_PEER, "ended by signal %d", -status);
}

static int process_watch(void *arg)
{
    const struct process_options *task = arg;
    char byte;
    while (read(STDIN_FILENO, &byte, 1) > 0) {
    }
    return task->function(task->arg);
}

int process_start_watchdog(int (*function)(void *arg), void *arg, bool keeps_output, pid_t *pid,
                           int *lifeline, struct errmsg *em)
{
    int ends[2];
    *pid = 0;
    *lifeline = -1;
    if (pipe2(ends, O_CLOEXEC)) {
        return process_cannot_start(errno, em);
    }
    struct process_options task = {.function = function, .arg = arg};
    int rv = process_start(&(struct process_options){.function = process_watch,
                                                     .arg = &task,
                                                     .fds = {ends[0], STDOUT_FILENO, STDERR_FILENO},
                                                     .n_fds = keeps_output ? 3 : 1,
                                                     .closes_other_fds = true,
                                                     .blocks_signals = true,
                                                     .group = PROCESS_OWN_SESSION},
                           pid, em);
    close(ends[0]);
    if (rv) {
        close(ends[1]);
    } else {
        *lifeline = ends[1];
    }
    return rv;
}

/* ---- waiting ---- */

static int64_t process_clock_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1'000'000;
}

/* It polls, because the units of older versions of systemd forbid pidfd_open. */
bool process_has_ended(pid_t pid, int ms, int *status)
{
    /* If somebody else has reaped the child, waitid fails, and the child counts as killed. */
    siginfo_t info = {};
    int flags = WEXITED | WNOWAIT | (ms == PROCESS_FOREVER ? 0 : WNOHANG);
    if (!pid) {
        return true;
    }
    for (int64_t end = process_clock_ms() + ms;
         !TEMP_FAILURE_RETRY(waitid(P_PID, (id_t)pid, &info, flags)) && !info.si_pid;
         usleep(POLL_US)) {
        if (process_clock_ms() >= end) {
            return false;
        }
    }
    if (status) {
        *status = !info.si_pid                 ? -SIGKILL
                  : info.si_code == CLD_EXITED ? info.si_status
                                               : -info.si_status;
    }
    return true;
}

bool process_wait(pid_t *pid, int ms, int *status)
{
    if (*pid && process_has_ended(*pid, ms, status)) {
        (void)waitpid(*pid, nullptr, WNOHANG);
        *pid = 0;
    }
    return !*pid;
}

void process_kill(pid_t *pid)
{
    if (*pid) {
        (void)kill(*pid, SIGKILL);
        (void)kill(-*pid, SIGKILL);
        process_wait(pid, PROCESS_FOREVER, nullptr);
    }
}
