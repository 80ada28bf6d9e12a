/* program.c: starts a vendor's program, and supervises it.
 *
 * The program leads a process group. The kernel's parent-death signal does not reach its children,
 * so a watchdog process kills the group when a pipe from this process is closed. The log is an
 * anonymous file in memory, which can still report that the disk is full. */
#include "tools/backup/create/program.h"

#include "node/os/descriptors.h"
#include "node/os/no_network.h"
#include "protocol/base/mem.h"
#include "tools/common/client/parent.h"

#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>

/* clang-format off */
#define MSG_NO_LANDLOCK \
    "Landlock is not available (it needs Linux 5.19, and must be enabled). The programs that read the archive are not confined to their directory: they can use all files of their user"
/* clang-format on */

enum { POLL_US = 5000, LOG_LINE_MAX = 64 << 10, LINES_SHOWN = 4, LINE_SHOWN_MAX = 400 };

struct program {
    char name[64];
    pid_t pid, watchdog;
    bool has_ended, has_exited;
    int lifeline, log;
    off_t read_at;
    char line[LOG_LINE_MAX];
};

/* ---- finding the program and its user ---- */

static bool is_executable(const char *path)
{
    struct stat st;
    return !stat(path, &st) && S_ISREG(st.st_mode) && !access(path, X_OK);
}

bool program_find(const char *names, char path[PATH_MAX])
{
    if (strchr(names, '/')) {
        char here[PATH_MAX];
        LOCAL_STR(whole) = names[0] != '/' && getcwd(here, sizeof here)
                               ? mem_printf("%s/%s", here, names)
                               : mem_str(names);
        return snprintf(path, PATH_MAX, "%s", whole) < PATH_MAX && is_executable(path);
    }
    const char *given = getenv("PATH");
    LOCAL_STR(dirs) = mem_printf("%s:/usr/sbin:/usr/bin:/usr/libexec:/usr/local/mysql/bin",
                                 given ? given : "");
    for (char *more_dirs = dirs, *dir; (dir = strsep(&more_dirs, ":"));) {
        LOCAL_STR(list) = mem_str(names);
        for (char *rest = list, *name; dir[0] == '/' && (name = strsep(&rest, " "));) {
            if (snprintf(path, PATH_MAX, "%s/%s", dir, name) < PATH_MAX && is_executable(path)) {
                return true;
            }
        }
    }
    return false;
}

bool program_need(struct run *r, const char *names, char path[PATH_MAX])
{
    if (!program_find(names, path)) {
        run_fail(r, ERROR_program_missing,
                 "cannot find the program %.*s. Install it, or add its directory to PATH",
                 (int)strcspn(names, strchr(names, '/') ? "" : " "), names);
    }
    return run_ok(r);
}

bool program_choose_owner(struct run *r, const char *user, const char *dir, struct owner *owner)
{
    *owner = (struct owner){geteuid(), getegid()};
    if (!user && (owner->uid || (dir && !owner_find(dir, owner, nullptr) && owner->uid))) {
        return run_ok(r);
    }
    const struct passwd *found = getpwnam(user ? user : "mysql");
    if (!found) {
        return run_fail_usage(
            r,
            "the system user %s does not exist. Run this command on a database host, or name the user of the database server with --server-user",
            user ? user : "mysql");
    }
    if (geteuid() && found->pw_uid != geteuid()) {
        return run_fail_usage(r, "only root can run a server as user %s", found->pw_name);
    }
    *owner = (struct owner){found->pw_uid, found->pw_gid};
    return run_ok(r);
}

/* ---- confinement ---- */

void program_warn_if_unconfined(void)
{
    static bool has_warned;
    if (!has_warned && !confine_has_landlock()) {
        report_warn(MSG_NO_LANDLOCK);
    }
    if (!has_warned && !owner_of_downloaders().uid) {
        report_warn("the archive is read as root, because this container allows no other user");
    }
    has_warned = true;
}

/* For PREFIX/bin/NAME that is PREFIX. A script may start a program anywhere. */
static void program_find_installation(const char *program, char path[PATH_MAX])
{
    char start[2] = "";
    int fd = open(program, O_RDONLY | O_CLOEXEC);
    bool is_script = fd >= 0 && read(fd, start, 2) == 2 && !memcmp(start, "#!", 2);
    close(fd);
    if (is_script || !realpath(program, path)) {
        snprintf(path, PATH_MAX, "/");
        return;
    }
    for (int i = 0; i < 2 && strrchr(path, '/') > path; i++) {
        *strrchr(path, '/') = 0;
    }
}

static int program_confine(const struct program_options *o, struct errmsg *em)
{
    struct confinement c = *o->confinement;
    char installation[PATH_MAX];
    program_find_installation(o->argv[0], installation);
    c.readable[CONFINE_PATHS - 1] = installation;
    c.writable[CONFINE_PATHS - 1] = o->dir;
    setenv("TMPDIR", strchr(o->dir, ':') ? "." : o->dir, 1); /* servers read it as a list */
    return confine(&c, em);
}

/* ---- the processes ---- */

static void program_set_environment(const char *const *extra)
{
    static const char *const names[] = {"PATH", "TZ"};
    char *values[sizeof names / sizeof *names];
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        values[i] = mem_str(getenv(names[i]));
    }
    clearenv();
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (values[i]) {
            setenv(names[i], values[i], 1);
        }
    }
    while (extra && *extra) {
        putenv(mem_str(*extra++));
    }
}

[[noreturn]] static void program_exec(const struct program_options *o, int log, pid_t parent)
{
    struct errmsg em;
    sigset_t none;
    char **argv;
    memcpy(&argv, &o->argv, sizeof argv); /* execv lacks the const */
    sigemptyset(&none);
    (void)setsid();
    (void)signal(SIGPIPE, SIG_DFL);
    (void)sigprocmask(SIG_SETMASK, &none, nullptr);
    (void)dup2(o->in ? o->in : open("/dev/null", O_RDONLY), STDIN_FILENO);
    (void)dup2(o->out ? o->out : log, STDOUT_FILENO);
    (void)dup2(log, STDERR_FILENO);
    int rv = o->confinement ? no_network_enter(&em) : 0;
    closefrom(STDERR_FILENO + 1);
    umask(0027);
    descriptors_raise_limit(); /* a backup tool keeps the files of all tables open */
    if (!rv && !owner_become(o->owner, &em)) {
        end_with_parent(parent, SIGKILL); /* a change of user would clear it */
        program_set_environment(o->env);
        if (o->dir ? chdir(o->dir) : chdir("/")) {
            err_errno(&em, errno, "cannot enter %s", o->dir ? o->dir : "/");
        } else if (!o->confinement || !program_confine(o, &em)) {
            execv(argv[0], argv);
            err_errno(&em, errno, "cannot run %s", argv[0]);
        }
    }
    fprintf(stderr, "%s\n", em.text);
    _exit(127);
}

[[noreturn]] static void program_watch(pid_t group, int lifeline)
{
    sigset_t all;
    char byte;
    sigfillset(&all);
    (void)sigprocmask(SIG_BLOCK, &all, nullptr);
    (void)setsid();
    (void)dup2(lifeline, STDIN_FILENO);
    closefrom(STDOUT_FILENO);
    while (read(STDIN_FILENO, &byte, 1) > 0) {
    }
    (void)kill(-group, SIGKILL);
    _exit(0);
}

struct program *program_start(struct run *r, const struct program_options *o)
{
    struct program *p = mem_new(sizeof *p);
    pid_t parent = getpid();
    int ends[2] = {-1, -1};
    p->log = memfd_create("log", MFD_CLOEXEC);
    if (run_check_interrupt(r) && p->log >= 0 && !fcntl(p->log, F_SETFL, O_APPEND) &&
        !pipe2(ends, O_CLOEXEC)) {
        snprintf(p->name, sizeof p->name, "%s", basename(o->argv[0]));
        if (!(p->pid = fork())) {
            program_exec(o, p->log, parent);
        }
        if (p->pid > 0 && !(p->watchdog = fork())) {
            program_watch(p->pid, ends[0]);
        }
    }
    p->lifeline = ends[1];
    if (p->watchdog <= 0) {
        run_fail(r, ERROR_system_error, "cannot start a process: %s", strerror(errno));
        program_free(&p);
    }
    close(ends[0]);
    if (o->in) {
        close(o->in);
    }
    if (o->out) {
        close(o->out);
    }
    return p;
}

/* The process is reaped only in program_free, so that its id cannot be reused before. */
bool program_poll(struct run *r, struct program *p, int ms)
{
    siginfo_t info = {.si_pid = 0};
    if (!p || p->has_ended) {
        return true;
    }
    for (double end = clock_seconds() + ms / 1e3;
         !waitid(P_PID, (id_t)p->pid, &info, WEXITED | WNOHANG | WNOWAIT) && !info.si_pid;
         usleep(POLL_US)) {
        if (clock_seconds() >= end) {
            return false;
        }
    }
    p->has_ended = true;
    p->has_exited = info.si_code == CLD_EXITED && info.si_status < 126;
    if (run_ok(r) && (info.si_code != CLD_EXITED || info.si_status)) {
        run_fail(r, ERROR_program_failed, "%s %s %d:", p->name,
                 info.si_code == CLD_EXITED ? "failed with exit status" : "was ended by signal",
                 info.si_status);
        program_explain(r, p);
    }
    return true;
}

bool program_wait(struct run *r, struct program *p)
{
    while (run_check_interrupt(r) && !program_poll(r, p, 100)) {
    }
    return run_ok(r);
}

bool program_has_exited(const struct program *p)
{
    return p && p->has_exited;
}

static void kill_and_reap(pid_t pid)
{
    if (pid > 0) {
        (void)kill(pid, SIGKILL);
        (void)kill(-pid, SIGKILL);
        while (waitpid(pid, nullptr, 0) < 0 && errno == EINTR) {
        }
    }
}

void program_free(struct program **p)
{
    if (*p) {
        kill_and_reap((*p)->pid);
        kill_and_reap((*p)->watchdog);
        close((*p)->lifeline);
        close((*p)->log);
        mem_free(*p);
        *p = nullptr;
    }
}

/* ---- the log ---- */

const char *program_read_line(struct program *p)
{
    ssize_t n = p ? pread(p->log, p->line, sizeof p->line - 1, p->read_at) : 0;
    const char *end = n > 0 ? memchr(p->line, '\n', (size_t)n) : nullptr;
    if (n <= 0 || (!end && !p->has_ended && n < LOG_LINE_MAX - 1)) {
        return nullptr;
    }
    n = end ? end - p->line : n;
    p->line[n] = 0;
    p->read_at += n + !!end;
    return p->line;
}

bool program_log_has(const struct program *p, const char *text)
{
    struct program reader = {.log = p ? p->log : -1, .has_ended = true};
    for (const char *line; (line = program_read_line(&reader));) {
        if (strcasestr(line, text)) {
            return true;
        }
    }
    return false;
}

/* The cause of a server's crash is followed by a long report, so the end alone would not show it.
 */
void program_explain(struct run *r, const struct program *p)
{
    struct program *reader = MEM_NEW(struct program, .log = p ? p->log : -1, .has_ended = true);
    size_t left = 0, errors = 0;
    while (program_read_line(reader)) {
        left++;
    }
    reader->read_at = 0;
    for (const char *line; left && (line = program_read_line(reader)); left--) {
        if (line[0] &&
            (left <= LINES_SHOWN || (strcasestr(line, "error") && errors++ < 2 * LINES_SHOWN))) {
            run_explain(r, "  %.*s", LINE_SHOWN_MAX, line);
        }
    }
    mem_free(reader);
}
