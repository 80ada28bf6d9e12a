/* service.c: starts and stops the nodes and the holdfast-watch of this machine.
 *
 * A detached process holds a POSIX lock on its file `pid`. The lock survives exec, is not inherited
 * by children, and ends with the process. So the kernel tells which process is ours, and a pid that
 * has been reused by another process never gets a signal. The number in the file is only for
 * people.
 *
 * Failure modes: a program that exits during startup is reported with the end of its log. One that
 * ignores SIGTERM is reported too, and is not killed: it may be waiting for its disk. */
#include "tools/setup/service.h"

#include "node/os/owner.h"
#include "node/os/process.h"
#include "protocol/admin/ports.h"
#include "protocol/base/mem.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/conn.h"
#include "tools/common/client/holdfastd.h"

#include <errno.h>
#include <fcntl.h>
#include <ini.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

constexpr int START_S = 90;    /* time limit for a start, as in systemd */
constexpr int STOP_S = 30;     /* time limit for a stop, as in holdfast.service */
constexpr int LOOK_US = 10000; /* pause between two checks whether a process has started or ended */
constexpr int LOG_END = 2048;  /* bytes of the log that are shown after a failed start */

static struct service service_named(const char *dir_option, const char *name)
{
    struct service s = {.dir = ""};
    const char *dir = local_clusters_own_dir(dir_option);
    char absolute[PATH_MAX];
    if (dir) {
        snprintf(s.dir, sizeof s.dir, "%.*s", (int)sizeof s.dir - 1,
                 realpath(dir, absolute) ? absolute : dir);
    }
    snprintf(s.name, sizeof s.name, "%s", name);
    return s;
}

struct service service_of_node(const char *dir_option, const struct local_cluster *cluster)
{
    struct service s = service_named(dir_option, cluster->name);
    bool plain = !strcmp(s.name, SERVICE_PLAIN);
    snprintf(s.unit, sizeof s.unit, "holdfast%s%s.service", plain ? "" : "@",
             plain ? "" : cluster->name);
    s.listens = cluster->socket;
    return s;
}

static int take_watch_key(void *arg, const char *section, const char *key, const char *value)
{
    if (!strcmp(section, "http") && !strcmp(key, "listen")) {
        (void)env_addr_parse(value, PORT_HTTP, arg, nullptr);
    }
    return 1;
}

struct service service_of_watch(const char *dir_option)
{
    struct service s = service_named(dir_option, SERVICE_WATCH);
    LOCAL_STR(path) = mem_printf("%s/" SERVICE_WATCH_FILE, local_clusters_dir(dir_option));
    snprintf(s.unit, sizeof s.unit, "holdfast-watch.service");
    s.listens = (struct env_addr){.host = "127.0.0.1", .port = PORT_HTTP};
    (void)ini_parse(path, take_watch_key, &s.listens);
    return s;
}

char *service_path(const struct service *s, const char *file)
{
    return mem_printf("%s/%s/%s", s->dir, s->name, file);
}

char *service_log_command(const struct service *s)
{
    return s->dir[0] ? mem_printf("tail %s/%s/log", s->dir, s->name)
                     : mem_printf("journalctl -eu %s", s->unit);
}

/* ---- systemd ---- */

static bool systemctl_succeeds(const struct service *s, const char *verb, struct errmsg *em)
{
    const char *argv[] = {"systemctl", "--quiet", verb, s->unit, nullptr};
    return !process_run(&(struct process_options){argv, .searches_path = true}, em);
}

[[nodiscard]] static int systemctl(const struct service *s, const char *verb)
{
    LOCAL_STR(log) = service_log_command(s);
    struct errmsg em;
    return systemctl_succeeds(s, verb, &em)
               ? OUTCOME_OK
               : report_error(ERROR_program_failed, "systemctl %s %s failed (%s); see: %s", verb,
                              s->unit, em.text, log);
}

/* 0: the service does not run, or systemd does not answer. */
static pid_t systemctl_main_pid(const struct service *s)
{
    const char *argv[] = {"systemctl", "show", "--value", "--property=MainPID", s->unit, nullptr};
    char text[32] = "";
    int ends[2];
    if (pipe2(ends, O_CLOEXEC)) {
        return 0;
    }
    int rv = process_run(
        &(struct process_options){argv, .searches_path = true, PROCESS_FDS(STDIN_FILENO, ends[1])},
        nullptr);
    close(ends[1]);
    bool answered = !rv && read(ends[0], text, sizeof text - 1) > 0;
    close(ends[0]);
    return answered ? (pid_t)strtol(text, nullptr, 10) : 0;
}

/* ---- a detached process ---- */

/* 0: the process does not run. */
static pid_t detached_pid(const struct service *s)
{
    LOCAL_STR(path) = service_path(s, "pid");
    struct flock lock = {.l_type = F_WRLCK};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return 0;
    }
    bool locked = !fcntl(fd, F_GETLK, &lock) && lock.l_type != F_UNLCK;
    close(fd);
    return locked && lock.l_pid > 0 ? lock.l_pid : 0;
}

/* Runs in the child. */
[[nodiscard]] static int detached_lock(void *pid_path, struct errmsg *em)
{
    umask(077);
    int pid_file = open(pid_path, O_WRONLY | O_CREAT, 0644);
    if (pid_file < 0 || fcntl(pid_file, F_SETLK, &(struct flock){.l_type = F_WRLCK}) ||
        ftruncate(pid_file, 0) || dprintf(pid_file, "%d\n", (int)getpid()) < 0) {
        return err_errno(em, errno, "cannot lock and write %s", (char *)pid_path);
    }
    return 0;
}

/* The process keeps none of the caller's descriptors. Otherwise a script that reads our output, or
 * holds a lock, would wait for the end of the node. */
[[nodiscard]] static int detached_start_process(const struct service *s, int log, pid_t *pid,
                                                struct errmsg *em)
{
    LOCAL_STR(pid_path) = service_path(s, "pid");
    LOCAL_STR(config) = mem_printf("%s/%s.conf", s->dir, s->name);
    const char *node[] = {"holdfastd", "--config", config, nullptr};
    const char *watch[] = {"holdfast-watch", "--all", "--dir", s->dir, nullptr};
    const char *const *argv = s->listens.is_path ? node : watch;
    LOCAL_STR(path) = holdfastd_find(argv[0], em);
    struct process_options options = {
        argv,
        path,
        PROCESS_FDS(PROCESS_DEV_NULL, log, log),
        .closes_other_fds = true,
        .default_signal = SIGINT, /* a shell ignores it in its background commands */
        .group = PROCESS_OWN_SESSION,
        .dir = "/",
        .prepare = detached_lock,
        .arg = pid_path};
    return path ? process_start(&options, pid, em) : E_NOTFOUND;
}

/* `from`: the size of the log before the start. */
static int detached_report_end(const struct service *s, int log, off_t from)
{
    char text[LOG_END + 1];
    off_t end = lseek(log, 0, SEEK_END);
    ssize_t n = pread(log, text, LOG_END, end - from > LOG_END ? end - LOG_END : from);
    text[n > 0 ? n - 1 : 0] = 0;
    return report_error(ERROR_node_exited, "%s exited during startup; %s/%s/log says:\n%s",
                        s->listens.is_path ? "holdfastd" : "holdfast-watch", s->dir, s->name, text);
}

[[nodiscard]] static int detached_wait_ready(const struct service *s, pid_t child, int log,
                                             off_t from)
{
    for (double begin = clock_seconds(); clock_seconds() - begin < START_S; usleep(LOOK_US)) {
        bool ready = detached_pid(s) && conn_is_listening(&s->listens);
        if (process_wait(&child, 0, nullptr) && !detached_pid(s)) {
            return detached_report_end(s, log, from);
        }
        if (ready) {
            return OUTCOME_OK;
        }
    }
    return report_error(ERROR_timeout, "%s did not start within %d s; see %s/%s/log", s->name,
                        START_S, s->dir, s->name);
}

/* Root has become the owner of DIR, unless that is root. Then no part of the service may belong to
 * another user, who would get root's privileges through a hook or a link. */
[[nodiscard]] static int detached_check_owner(const struct service *s)
{
    LOCAL_STR(home) = service_path(s, "");
    LOCAL_STR(config) = mem_printf("%s/%s.%s", s->dir, s->name,
                                   s->listens.is_path ? "conf" : "ini");
    const char *paths[] = {home, config};
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        struct owner owner;
        if (owner_find(paths[i], &owner, nullptr) ? errno != ENOENT : owner.uid != geteuid()) {
            return report_error(ERROR_unsafe_owner,
                                "%s and %s have different owners; give both to the same user",
                                s->dir, paths[i]);
        }
    }
    return OUTCOME_OK;
}

[[nodiscard]] static int detached_start(const struct service *s)
{
    LOCAL_STR(dir) = service_path(s, "");
    LOCAL_STR(path) = service_path(s, "log");
    if (detached_pid(s)) {
        return OUTCOME_OK;
    }
    if (detached_check_owner(s)) {
        return OUTCOME_FAILED;
    }
    (void)mkdir(dir, 0700);
    int log = open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (log < 0) {
        return report_error(ERROR_file_error, "cannot open %s: %s", path, strerror(errno));
    }
    off_t from = lseek(log, 0, SEEK_END);
    struct errmsg em;
    pid_t child = 0;
    /* Another command may have started the program at the same time, and have taken the lock. */
    int rv = detached_start_process(s, log, &child, &em) && !detached_pid(s)
                 ? report_error(ERROR_program_failed, "cannot start %s: %s", s->name, em.text)
                 : detached_wait_ready(s, child, log, from);
    close(log);
    return rv;
}

[[nodiscard]] static int detached_stop(const struct service *s)
{
    pid_t pid = detached_pid(s);
    if (pid && kill(pid, SIGTERM) && errno != ESRCH) {
        return report_error(ERROR_system_error, "cannot stop %s (pid %d): %s", s->name, (int)pid,
                            strerror(errno));
    }
    for (double begin = clock_seconds(); pid && detached_pid(s) == pid; usleep(LOOK_US)) {
        if (clock_seconds() - begin > STOP_S) {
            return report_error(ERROR_timeout,
                                "%s (pid %d) did not stop within %d s; see %s/%s/log", s->name,
                                (int)pid, STOP_S, s->dir, s->name);
        }
    }
    return OUTCOME_OK;
}

static int detached_stop_and_start(void *s)
{
    int rv = detached_check_owner(s);
    rv = rv ? rv : detached_stop(s);
    return rv ? rv : detached_start(s);
}

/* A child in a session of its own does the work, so that it is finished even if this command is
 * interrupted. Otherwise the program would stay down, and look as if somebody had stopped it on
 * purpose. */
[[nodiscard]] static int detached_restart(struct service s)
{
    struct errmsg em;
    struct process_options options = {
        .function = detached_stop_and_start, .arg = &s, .group = PROCESS_OWN_SESSION};
    return !process_run(&options, &em)
               ? OUTCOME_OK
               : report_error(ERROR_program_failed, "cannot restart %s (%s); see %s/%s/log", s.name,
                              em.text, s.dir, s.name);
}

/* ---- both ways ---- */

bool service_runs(const struct service *s)
{
    return s->dir[0] ? detached_pid(s) != 0 : systemctl_succeeds(s, "is-active", nullptr);
}

/* After an upgrade, the link reads "/usr/sbin/holdfastd (deleted)". */
bool service_is_current(const struct service *s)
{
    char program[PATH_MAX] = "";
    LOCAL_STR(link) = mem_printf("/proc/%d/exe",
                                 (int)(s->dir[0] ? detached_pid(s) : systemctl_main_pid(s)));
    return readlink(link, program, sizeof program - 1) > 0 && !strstr(program, " (deleted)");
}

int service_enable(const struct service *s)
{
    return s->dir[0] ? OUTCOME_OK : systemctl(s, "enable");
}

int service_start(const struct service *s)
{
    return s->dir[0] ? detached_start(s) : systemctl(s, "start");
}

int service_restart(const struct service *s)
{
    return s->dir[0] ? detached_restart(*s) : systemctl(s, "restart");
}
