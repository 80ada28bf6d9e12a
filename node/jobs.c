/* jobs.c: starts the programs with which the leader checks and changes the database servers.
 *
 * Happy path: node/monitor/job_queue.c names a job. The node runs `holdfast ...` for it, with the
 * account in [failover], just as a person would. When a new source takes writes, the node runs the
 * operator's hook ([failover] command), and records in the cluster that it has succeeded. The
 * output of both programs goes to the node's log.
 *
 * Every node with that account, leader or not, also keeps `holdfast replica watch` running.
 *
 * A node without a [failover] account has one job only, with the account by which it follows the
 * source: it switches semi-sync on after a restart of MariaDB.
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
    HURRIED_LOOK_MS = 10,    /* the same, while clients may be waiting for a new source */
    HOOK_TIMEOUT_S = 30,     /* timeout of the hook */
    HOOK_RETRY_S = 10,       /* pause after the hook has failed */
    WATCH_RETRY_S = 2,       /* least time between two starts of `replica watch` */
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
    bool quiet; /* its output is not logged, because the job repeats all the time */
};

static struct {
    struct env *loop;
    const struct config *config;
    struct daemon *daemon;
    struct env_timer timer;
    struct child runners[JOB_LANES], hook, replica_watch;
    char last_error[1024]; /* a job that fails again in the same way is not logged again */
    uint64_t hook_change;  /* number of the source change for which the hook was last started */
    uint64_t hook_at;      /* earliest time to start the hook again for that change, ns */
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
    } else if (stream->n && !child->quiet && strcmp(stream->line, jobs.last_error) != 0) {
        env_log(jobs.loop, which == ERRORS ? ENV_WARN : ENV_INFO, "failover: %s", stream->line);
        snprintf(jobs.last_error, sizeof jobs.last_error, "%s",
                 which == ERRORS && child != &jobs.hook ? stream->line : "");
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

struct command_line {
    const char *words[32];
    size_t n;
};

/* Leaves out an option whose value is empty. */
static void add_option(struct command_line *line, const char *option, const char *value)
{
    if (value[0]) {
        line->words[line->n++] = option;
        line->words[line->n++] = value;
    }
}

/* Adds the login with which the cluster follows the source. Its password goes into `variable`, for
 * the child's environment, which other users cannot read. */
static void add_cluster_account(struct command_line *line, struct buf *variable)
{
    struct cluster *cluster = daemon_cluster(jobs.daemon);
    const struct source_settings *source = &cluster_state(cluster)->source;
    char password[SOURCE_PASSWORD_SIZE] = "";
    (void)source_password(source, cluster_seal_key(cluster), password, NULL);
    buf_printf(variable, "HOLDFAST_TARGET_PASSWORD=%s", password);
    explicit_bzero(password, sizeof password);
    add_option(line, "--target-user", source->user);
    add_option(line, "--target-ssl-mode", source->ssl_mode);
    add_option(line, "--target-ssl-ca", source->ssl_ca);
    add_option(line, "--target-ssl-cert", source->ssl_cert);
    add_option(line, "--target-ssl-key", source->ssl_key);
    if (source->public_key) {
        line->words[line->n++] = "--get-server-public-key";
    }
}

static bool start_runner(struct child *runner, enum failover_job job, const char *address)
{
    const char *const words[][4] = {[JOB_PROMOTE] = {"source", "promote", "--best"},
                                    [JOB_RESUME] = {"source", "resume"},
                                    [JOB_REOPEN] = {"source", "reopen"},
                                    [JOB_SWITCH] = {"source", "switch", "--best"},
                                    [JOB_DRY_SWITCH] = {"source", "switch", "--best", "--dry-run"},
                                    [JOB_CHECK] = {"server", "check"},
                                    [JOB_REJOIN] = {"source", "rejoin", address},
                                    [JOB_WATCH_REPLICAS] = {"replica", "watch"}};
    const struct config *config = jobs.config;
    char program[1024] = "holdfast";
    LOCAL_SECRET(password, 2 * SOURCE_PASSWORD_SIZE);
    if (!watcher_find_program("holdfast", program, sizeof program) || access(program, X_OK)) {
        (void)watcher_find_program("../bin/holdfast", program, sizeof program);
    }
    struct command_line line = {{program, "--unattended", "--socket", config->socket}, 4};
    add_option(&line, "--result-fd", RESULT_FD);
    if (config->failover_user[0]) {
        add_option(&line, "--target-user", config->failover_user);
        add_option(&line, "--target-password-file", config->failover_password_file);
        add_option(&line, "--target-ssl-ca", config->failover_ssl_ca);
    } else {
        add_cluster_account(&line, &password);
    }
    memcpy(line.words + line.n, words[job], sizeof words[job]);
    /* without HOME and the other HOLDFAST_..., so that no options of a person apply */
    char *environment[] = {password.len ? (char *)(uintptr_t)buf_cstr(&password) : NULL, NULL};
    bool started = child_start(runner, line.words, environment);
    runner->quiet = job == JOB_CHECK;
    return started;
}

static void tend_runner(struct failover *failover, enum job_lane lane)
{
    struct child *runner = &jobs.runners[lane];
    char address[MEMBER_ADDRESS_SIZE];
    bool ok;
    if (runner->pid && child_has_ended(runner, &ok)) {
        failover_job_ended(failover, lane, ok, runner->result);
    }
    if (runner->pid && failover_job_is_obsolete(failover, lane)) {
        (void)kill(-runner->pid, SIGKILL);
    }
    enum failover_job job = failover_take_job(failover, lane, address);
    if (job && !start_runner(runner, job, address)) {
        failover_job_ended(failover, lane, false, runner->result);
    }
}

static void tend_replica_watch(void)
{
    struct child *watch = &jobs.replica_watch;
    bool ok;
    if (watch->pid) {
        (void)child_has_ended(watch, &ok);
    } else if (cluster_state(daemon_cluster(jobs.daemon))->has_source &&
               (!watch->since || env_now(jobs.loop) - watch->since >= WATCH_RETRY_S * ENV_S)) {
        (void)start_runner(watch, JOB_WATCH_REPLICAS, NULL);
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
    struct failover *failover = daemon_failover(jobs.daemon);
    for (int lane = 0; lane < JOB_LANES; lane++) {
        tend_runner(failover, (enum job_lane)lane);
    }
    if (jobs.config->failover_user[0]) {
        tend_replica_watch();
    }
    if (jobs.config->failover_command[0]) {
        tend_hook();
    }
    bool hurry = jobs.runners[LANE_SOURCE].pid || failover_is_imminent(failover);
    env_timer_start(timer, (hurry ? HURRIED_LOOK_MS : LOOK_MS) * ENV_MS);
}

void jobs_begin(struct env *loop, const struct config *config, struct daemon *daemon)
{
    jobs.loop = loop;
    jobs.config = config;
    jobs.daemon = daemon;
    env_timer_open(loop, &jobs.timer, jobs_timer_fired);
    env_timer_start(&jobs.timer, 0);
}

void jobs_stop(void)
{
    if (jobs.loop) {
        env_timer_close(&jobs.timer);
        jobs.loop = NULL;
    }
    /* Kill all children: the next leader does their work again. */
    for (size_t i = 0; i < JOB_LANES; i++) {
        if (jobs.runners[i].pid) {
            (void)kill(-jobs.runners[i].pid, SIGKILL);
        }
    }
    if (jobs.hook.pid) {
        (void)kill(-jobs.hook.pid, SIGKILL);
    }
    /* Not SIGKILL: a replica that is being moved would stay stopped. */
    if (jobs.replica_watch.pid) {
        (void)kill(-jobs.replica_watch.pid, SIGTERM);
    }
}
