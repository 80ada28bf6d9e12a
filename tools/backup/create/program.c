/* program.c: starts a vendor's program, and supervises it.
 *
 * The program leads a process group. The kernel's parent-death signal does not reach its children,
 * so a watchdog process kills the group when a pipe from this process is closed. The log is an
 * anonymous file in memory, which can still report that the disk is full. */
#include "tools/backup/create/program.h"

#include "node/os/descriptors.h"
#include "node/os/process.h"
#include "protocol/base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

/* clang-format off */
#define MSG_NO_LANDLOCK \
    "Landlock is not available (it needs Linux 5.19, and must be enabled). The programs that read the archive are not confined to their directory: they can use all files of their user"
/* clang-format on */

constexpr int LOG_LINE_MAX = 64 << 10;
constexpr int LINES_SHOWN = 4;
constexpr int LINE_SHOWN_MAX = 400;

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

[[nodiscard]] static int program_confine(const struct program_options *o, struct errmsg *em)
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

[[nodiscard]] static int program_prepare(void *arg, struct errmsg *em)
{
    const struct program_options *o = arg;
    umask(0027);
    descriptors_raise_limit(); /* a backup tool keeps the files of all tables open */
    program_set_environment(o->env);
    return o->confinement ? program_confine(o, em) : 0;
}

static int program_kill_group(void *pid)
{
    return kill(-*(pid_t *)pid, SIGKILL);
}

[[nodiscard]] static int program_start_processes(struct program *p, struct program_options o,
                                                 struct errmsg *em)
{
    if (p->log < 0 || fcntl(p->log, F_SETFL, O_APPEND)) {
        (void)err_errno(em, errno, "cannot create the log of %s", p->name);
        return E_AGAIN;
    }
    struct process_options options = {
        o.argv,
        PROCESS_FDS(o.in ? o.in : PROCESS_DEV_NULL, o.out ? o.out : p->log, p->log),
        .closes_other_fds = true,
        .mask = &(sigset_t){},
        .default_signal = SIGPIPE,
        .death_signal = SIGKILL,
        .group = PROCESS_OWN_SESSION,
        .has_no_network = o.confinement,
        .owner = o.owner,
        .dir = o.dir ? o.dir : "/",
        .prepare = program_prepare,
        .arg = &o};
    int rv = process_start(&options, &p->pid, em);
    return rv ? rv
              : process_start_watchdog(program_kill_group, &p->pid, false, &p->watchdog,
                                       &p->lifeline, em);
}

struct program *program_start(struct run *r, const struct program_options *o)
{
    struct program *p = MEM_NEW(struct program, .lifeline = -1,
                                .log = memfd_create("log", MFD_CLOEXEC));
    struct errmsg em;
    snprintf(p->name, sizeof p->name, "%s", basename(o->argv[0]));
    int rv = run_check_interrupt(r) ? program_start_processes(p, *o, &em) : 0;
    if (rv) {
        run_fail(r, rv == E_AGAIN ? ERROR_system_error : ERROR_program_failed, "%s", em.text);
    }
    if (!p->watchdog) {
        program_free(&p);
    }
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
    int status = 0;
    if (!p || p->has_ended) {
        return true;
    }
    if (!process_has_ended(p->pid, ms, &status)) {
        return false;
    }
    p->has_ended = true;
    p->has_exited = status >= 0 && status < 126;
    if (run_ok(r) && status) {
        run_fail(r, ERROR_program_failed, "%s %s %d:", p->name,
                 status > 0 ? "failed with exit status" : "was ended by signal", abs(status));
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

void program_free(struct program **p)
{
    if (*p) {
        process_kill(&(*p)->pid);
        process_kill(&(*p)->watchdog);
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
