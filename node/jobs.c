/* jobs.c: starts the programs with which the leader changes the master; see watcher.h.
 *
 * Happy path: node/monitor/failover.c names a job. The node runs `holdfast source ...` for it, with
 * the account in [failover], just as a person would. When a new master takes writes, the node runs
 * the operator's [failover] command, and records in the cluster that it has succeeded. The output
 * of both programs goes to the node's log.
 *
 * Failure modes: a job that fails is tried again. So is the operator's command, which is killed
 * after TELL_LIMIT_S. If the leader dies before the success is recorded, the next leader runs the
 * command once more. */
#include "node/watcher.h"

#include "node/monitor/failover.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    LOOK_MS = 100,           /* time between two checks for a new job or an ended child */
    TELL_LIMIT_S = 30,       /* time limit of the operator's [failover] command */
    TELL_RETRY_S = 10,       /* pause after that command has failed */
    PIPE_BYTES_MAX = 1 << 20 /* the most that a pipe holds, with Linux's default limits */
};

extern char **environ;

struct child {
    pid_t pid;      /* 0: the child is not running */
    int output;     /* a pipe from its standard output and standard error */
    uint64_t since; /* when it was started, ns */
    char line[1024];
    size_t n;        /* bytes in `line` */
    char last[1024]; /* the last error that it printed; without one, its last line */
    bool has_error;
    bool inspects; /* runs JOB_INSPECT: its output is not logged, because that job repeats often */
};

static struct {
    struct env *loop;
    const struct config *config;
    struct daemon *daemon;
    struct env_timer timer;
    struct child runner, teller;
    /* id of the handover for which `teller`, the operator's [failover] command, was last started */
    uint64_t telling;
    uint64_t tell_at; /* earliest time to start `teller` again for that handover, ns */
} jobs;

/* False: the program could not be started; child->last says why. */
static bool child_start(struct child *child, const char *const *argv, char **environment)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    int ends[2];
    *child = (struct child){.since = env_now(jobs.loop)};
    int rv = pipe2(ends, O_CLOEXEC) ? errno : 0;
    if (!rv) {
        posix_spawn_file_actions_init(&files);
        posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
        posix_spawn_file_actions_adddup2(&files, ends[1], STDOUT_FILENO);
        posix_spawn_file_actions_adddup2(&files, ends[1], STDERR_FILENO);
        posix_spawnattr_init(&attributes);
        posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP);
        rv = posix_spawn(&child->pid, argv[0], &files, &attributes, (char **)(uintptr_t)argv,
                         environment);
        posix_spawnattr_destroy(&attributes);
        posix_spawn_file_actions_destroy(&files);
        close(ends[1]);
        child->output = ends[0];
        (void)(rv ? close(ends[0]) : fcntl(ends[0], F_SETFL, O_NONBLOCK));
    }
    if (rv) {
        child->pid = 0;
        snprintf(child->last, sizeof child->last, "cannot start %s: %s", argv[0], strerror(rv));
        env_log(jobs.loop, ENV_ERROR, "failover: %s", child->last);
    }
    return !rv;
}

static void child_log_line(struct child *child)
{
    static const char prefix[] = "holdfast: ";
    child->line[child->n] = 0;
    bool warns = !strncmp(child->line, prefix, strlen(prefix));
    const char *text = child->line + (warns ? strlen(prefix) : 0);
    bool error = warns && strncmp(text, "warning", strlen("warning")) != 0;
    if (child->n && !child->inspects) {
        env_log(jobs.loop, warns ? ENV_WARN : ENV_INFO, "failover: %s", text);
    }
    if (child->n && (error || !child->has_error)) {
        snprintf(child->last, sizeof child->last, "%s", text);
        child->has_error = error;
    }
    child->n = 0;
}

/* Logs the child's new output. True: the child has ended; *ok is true if its exit status was 0. */
static bool child_has_ended(struct child *child, bool *ok)
{
    char bytes[16384];
    int status = 0;
    bool ended = waitpid(child->pid, &status, WNOHANG) == child->pid;
    /* Empty the pipe: the last line of a child that has ended says why it failed. The limit keeps
     * a process that never stops writing from blocking the loop. */
    for (ssize_t n, total = 0;
         total < PIPE_BYTES_MAX && (n = read(child->output, bytes, sizeof bytes)) > 0; total += n) {
        for (ssize_t i = 0; i < n; i++) {
            if (bytes[i] == '\n') {
                child_log_line(child);
            } else if (child->n < sizeof child->line - 1) {
                child->line[child->n++] = bytes[i];
            }
        }
    }
    if (ended) {
        child_log_line(child);
        close(child->output);
        child->pid = 0;
    }
    *ok = status == 0;
    return ended;
}

static bool start_runner(enum failover_job job)
{
    static const char *const words[][3] = {[JOB_PROMOTE] = {"promote", "--best"},
                                           [JOB_RESUME] = {"resume"},
                                           [JOB_INSPECT] = {"prepare"},
                                           [JOB_DRILL] = {"switch", "--best"},
                                           [JOB_DRY_DRILL] = {"switch", "--best", "--dry-run"}};
    /* without HOME and HOLDFAST_..., so that no options of a person apply */
    static char *no_environment[] = {NULL};
    const struct config *config = jobs.config;
    char program[1024] = "holdfast";
    if (!watcher_find_program("holdfast", program, sizeof program) || access(program, X_OK)) {
        (void)watcher_find_program("../bin/holdfast", program, sizeof program);
    }
    /* clang-format off */
    const char *argv[16] = {program, "--socket", config->socket, "--unattended",
                            "--target-user", config->failover_user,
                            "--target-password-file", config->failover_password_file};
    /* clang-format on */
    size_t n = 8;
    if (config->failover_ssl_ca[0]) {
        argv[n++] = "--target-ssl-ca";
        argv[n++] = config->failover_ssl_ca;
    }
    argv[n++] = "source";
    memcpy(argv + n, words[job], sizeof words[job]);
    bool started = child_start(&jobs.runner, argv, no_environment);
    jobs.runner.inspects = job == JOB_INSPECT;
    return started;
}

static void tend_runner(void)
{
    struct failover *failover = daemon_failover(jobs.daemon);
    bool ok;
    if (jobs.runner.pid && child_has_ended(&jobs.runner, &ok)) {
        failover_job_ended(failover, ok, jobs.runner.last);
    }
    if (jobs.runner.pid && jobs.runner.inspects && failover_is_silent(failover)) {
        /* The periodic check of the candidates (JOB_INSPECT) may hang on the dead master, and no
         * promotion can start while it runs. */
        (void)kill(-jobs.runner.pid, SIGKILL);
    }
    enum failover_job job = failover_take_job(failover);
    if (job && !start_runner(job)) {
        failover_job_ended(failover, false, jobs.runner.last);
    }
}

static void teller_ended(struct cluster *cluster, bool ok)
{
    LOCAL_BUF(entry, ENTRY_MAX);
    env_log(jobs.loop, ok ? ENV_INFO : ENV_ERROR, "failover: %s has %s change=%" PRIu64,
            jobs.config->failover_command, ok ? "announced the new master" : "failed",
            jobs.telling);
    jobs.tell_at = env_now(jobs.loop) + TELL_RETRY_S * ENV_S;
    if (ok) {
        entry_put_handover(
            &entry, &(struct entry_handover){.verb = HANDOVER_TOLD, .with.number = jobs.telling});
        cluster_propose(cluster, &entry, NULL, NULL);
    }
}

static void tend_teller(void)
{
    struct cluster *cluster = daemon_cluster(jobs.daemon);
    const struct handover *h = handover_untold(cluster_state(cluster));
    uint64_t now = env_now(jobs.loop);
    bool ok;
    if (jobs.teller.pid && child_has_ended(&jobs.teller, &ok)) {
        teller_ended(cluster, ok);
    } else if (jobs.teller.pid && now - jobs.teller.since > TELL_LIMIT_S * ENV_S) {
        (void)kill(-jobs.teller.pid, SIGKILL);
    } else if (!jobs.teller.pid && h && cluster_leading(cluster) &&
               (h->number != jobs.telling || now >= jobs.tell_at)) {
        char number[24], from[MEMBER_ADDRESS_SIZE], to[MEMBER_ADDRESS_SIZE];
        const char *const argv[] = {jobs.config->failover_command, number, from, to, NULL};
        snprintf(number, sizeof number, "%" PRIu64, h->number);
        handover_address(h->from_host, h->from_port, from);
        handover_address(h->to_host, h->to_port, to);
        jobs.telling = h->number;
        if (!child_start(&jobs.teller, argv, environ)) {
            teller_ended(cluster, false);
        }
    }
}

static void jobs_timer_fired(struct env_timer *timer)
{
    env_timer_start(timer, LOOK_MS * ENV_MS);
    if (jobs.config->failover_user[0]) {
        tend_runner();
    }
    if (jobs.config->failover_command[0]) {
        tend_teller();
    }
}

void jobs_begin(struct env *loop, const struct config *config, struct daemon *daemon)
{
    if (config->failover_user[0] || config->failover_command[0]) {
        jobs.loop = loop;
        jobs.config = config;
        jobs.daemon = daemon;
        env_timer_open(loop, &jobs.timer, jobs_timer_fired);
        env_timer_start(&jobs.timer, 0);
    }
}

void jobs_stop(void)
{
    if (jobs.loop) {
        env_timer_close(&jobs.timer);
        jobs.loop = NULL;
    }
    /* Kill both children: the next leader does their work again. */
    if (jobs.runner.pid) {
        (void)kill(-jobs.runner.pid, SIGKILL);
    }
    if (jobs.teller.pid) {
        (void)kill(-jobs.teller.pid, SIGKILL);
    }
}
