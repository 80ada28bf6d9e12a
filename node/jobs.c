/* jobs.c: starts the programs with which the leader changes the source.
 *
 * Happy path: node/monitor/failover.c names a job. The node runs `holdfast source ...` for it, with
 * the account in [failover], just as a person would. When a new source takes writes, the node runs
 * the operator's hook ([failover] command), and records in the cluster that it has succeeded. The
 * output of both programs goes to the node's log.
 *
 * Failure modes: a job that fails is tried again. So is the hook, which is killed
 * after HOOK_TIMEOUT_S. If the leader dies before the success is recorded, the next leader runs the
 * hook once more. */
#include "node/jobs.h"

#include "node/monitor/failover.h"
#include "node/watcher.h"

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
    HOOK_TIMEOUT_S = 30,     /* timeout of the hook */
    HOOK_RETRY_S = 10,       /* pause after the hook has failed */
    PIPE_BYTES_MAX = 1 << 20 /* the most that a pipe holds, with Linux's default limits */
};

extern char **environ;

/* The descriptors on which a child writes: standard output, standard error, and --result-fd. */
enum { OUTPUT, ERRORS, RESULT, STREAMS };
#define RESULT_FD "3" /* STDOUT_FILENO + RESULT */

struct stream {
    int fd; /* our end of a pipe */
    char line[1024];
    size_t n; /* bytes in `line` */
};

struct child {
    pid_t pid;      /* 0: the child is not running */
    uint64_t since; /* when it was started, ns */
    struct stream streams[STREAMS];
    /* For people: what it wrote to RESULT_FD, or how it has ended. Whether it has succeeded depends
     * on its exit status alone. */
    char result[1024];
    bool inspects; /* runs JOB_INSPECT: its output is not logged, because that job repeats often */
};

static struct {
    struct env *loop;
    const struct config *config;
    struct daemon *daemon;
    struct env_timer timer;
    struct child runner, hook;
    uint64_t hook_change; /* number of the source change for which the hook was last started */
    uint64_t hook_at;     /* earliest time to start the hook again for that change, ns */
} jobs;

/* False: the program could not be started; child->result says why. */
static bool child_start(struct child *child, const char *const *argv, char **environment)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    int ends[STREAMS][2], opened = 0;
    *child = (struct child){.since = env_now(jobs.loop)};
    while (opened < STREAMS && !pipe2(ends[opened], O_CLOEXEC)) {
        opened++;
    }
    int rv = opened < STREAMS ? errno : 0;
    if (!rv) {
        posix_spawn_file_actions_init(&files);
        posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
        for (int i = 0; i < STREAMS; i++) {
            posix_spawn_file_actions_adddup2(&files, ends[i][1], STDOUT_FILENO + i);
        }
        posix_spawnattr_init(&attributes);
        posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP);
        rv = posix_spawn(&child->pid, argv[0], &files, &attributes, (char **)(uintptr_t)argv,
                         environment);
        posix_spawnattr_destroy(&attributes);
        posix_spawn_file_actions_destroy(&files);
    }
    for (int i = 0; i < opened; i++) {
        close(ends[i][1]);
        if (rv) {
            close(ends[i][0]);
        } else {
            child->streams[i].fd = ends[i][0];
            (void)fcntl(ends[i][0], F_SETFL, O_NONBLOCK);
        }
    }
    if (rv) {
        child->pid = 0;
        snprintf(child->result, sizeof child->result, "cannot start %s: %s", argv[0], strerror(rv));
        env_log(jobs.loop, ENV_ERROR, "failover: %s", child->result);
    }
    return !rv;
}

static void child_take_line(struct child *child, int which)
{
    struct stream *stream = &child->streams[which];
    stream->line[stream->n] = 0;
    if (stream->n && which == RESULT) {
        memcpy(child->result, stream->line, stream->n + 1);
    } else if (stream->n && !child->inspects) {
        env_log(jobs.loop, which == ERRORS ? ENV_WARN : ENV_INFO, "failover: %s", stream->line);
    }
    stream->n = 0;
}

/* Empties a pipe. The limit keeps a process that never stops writing from blocking the loop. */
static void child_read(struct child *child, int which)
{
    struct stream *stream = &child->streams[which];
    char bytes[16384];
    for (ssize_t n, total = 0;
         total < PIPE_BYTES_MAX && (n = read(stream->fd, bytes, sizeof bytes)) > 0; total += n) {
        for (ssize_t i = 0; i < n; i++) {
            if (bytes[i] == '\n') {
                child_take_line(child, which);
            } else if (stream->n < sizeof stream->line - 1) {
                stream->line[stream->n++] = bytes[i];
            }
        }
    }
}

/* Logs the child's new output. True: the child has ended; *ok is true if its exit status was 0. */
static bool child_has_ended(struct child *child, bool *ok)
{
    int status = 0;
    bool ended = waitpid(child->pid, &status, WNOHANG) == child->pid;
    for (int i = 0; i < STREAMS; i++) {
        child_read(child, i);
        if (ended) {
            child_take_line(child, i);
            close(child->streams[i].fd);
        }
    }
    if (!ended) {
        return false;
    }
    child->pid = 0;
    *ok = status == 0;
    if (WIFSIGNALED(status)) {
        snprintf(child->result, sizeof child->result, "the program was ended by signal %d",
                 WTERMSIG(status));
    } else if (!*ok && !child->result[0]) {
        snprintf(child->result, sizeof child->result,
                 "the program has ended with status %d; see the leader's log", WEXITSTATUS(status));
    }
    return true;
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
    const char *argv[18] = {program, "--socket", config->socket, "--unattended",
                            "--result-fd", RESULT_FD,
                            "--target-user", config->failover_user,
                            "--target-password-file", config->failover_password_file};
    /* clang-format on */
    size_t n = 10;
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
        failover_job_ended(failover, ok, jobs.runner.result);
    }
    if (jobs.runner.pid && jobs.runner.inspects && failover_is_silent(failover)) {
        /* The periodic check of the candidates (JOB_INSPECT) may hang on the dead source, and no
         * promotion can start while it runs. */
        (void)kill(-jobs.runner.pid, SIGKILL);
    }
    enum failover_job job = failover_take_job(failover);
    if (job && !start_runner(job)) {
        failover_job_ended(failover, false, jobs.runner.result);
    }
}

static void hook_ended(struct cluster *cluster, bool ok)
{
    LOCAL_BUF(entry, ENTRY_MAX);
    env_log(jobs.loop, ok ? ENV_INFO : ENV_ERROR, "failover: %s has %s change=%" PRIu64,
            jobs.config->failover_command, ok ? "announced the new source" : "failed",
            jobs.hook_change);
    jobs.hook_at = env_now(jobs.loop) + HOOK_RETRY_S * ENV_S;
    if (ok) {
        entry_put_handover(&entry, &(struct entry_handover){.verb = HANDOVER_TOLD,
                                                            .with.number = jobs.hook_change});
        cluster_propose(cluster, &entry, NULL, NULL);
    }
}

static void tend_hook(void)
{
    struct cluster *cluster = daemon_cluster(jobs.daemon);
    const struct handover *h = handover_untold(cluster_state(cluster));
    uint64_t now = env_now(jobs.loop);
    bool ok;
    if (jobs.hook.pid && child_has_ended(&jobs.hook, &ok)) {
        hook_ended(cluster, ok);
    } else if (jobs.hook.pid && now - jobs.hook.since > HOOK_TIMEOUT_S * ENV_S) {
        (void)kill(-jobs.hook.pid, SIGKILL);
    } else if (!jobs.hook.pid && h && cluster_leading(cluster) &&
               (h->number != jobs.hook_change || now >= jobs.hook_at)) {
        char number[24], from[MEMBER_ADDRESS_SIZE], to[MEMBER_ADDRESS_SIZE];
        const char *const argv[] = {jobs.config->failover_command, number, from, to, NULL};
        snprintf(number, sizeof number, "%" PRIu64, h->number);
        handover_address(h->from_host, h->from_port, from);
        handover_address(h->to_host, h->to_port, to);
        jobs.hook_change = h->number;
        if (!child_start(&jobs.hook, argv, environ)) {
            hook_ended(cluster, false);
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
        tend_hook();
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
    if (jobs.hook.pid) {
        (void)kill(-jobs.hook.pid, SIGKILL);
    }
}
