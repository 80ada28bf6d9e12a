/* jobs.c: starts the programs with which the leader checks and changes the database servers.
 *
 * Happy path: node/failover/job_queue.c names a job. The node runs `holdfast ...` for it, with the
 * failover account, just as an operator would. When a new source takes writes, the node runs the
 * operator's hook ([failover] command), and records in the cluster that it has succeeded. The
 * output of both programs goes to the node's log.
 *
 * While the cluster has that account, every node, leader or not, also keeps `holdfast replica
 * watch` running.
 *
 * Without that account the leader has one job only, with the account by which it follows the
 * source: it switches semi-sync on after a restart of MariaDB.
 *
 * Failure modes: a job that fails is retried. So is the hook, which is killed after HOOK_TIMEOUT_S.
 * If the leader dies before the success is recorded, the next leader runs the hook once more. */
#include "node/failover/jobs.h"

#include "node/failover/durability.h"
#include "node/failover/verifier.h"
#include "node/retention/archive_children.h"
#include "node/child/child.h"
#include "node/failover/failover.h"
#include "raft/state/servers.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    LOOK_MS = 100,        /* time between two checks for a new job or an ended child */
    HURRIED_LOOK_MS = 10, /* the same, while clients may be waiting for a new source */
    HOOK_TIMEOUT_S = 30,  /* timeout of the hook */
    HOOK_RETRY_S = 10,    /* pause after the hook has failed */
    WATCH_RETRY_S = 2     /* least time between two starts of `replica watch` */
};

extern char **environ;

static struct {
    struct env *loop;
    const struct config *config;
    struct control *control;
    struct env_timer timer;
    struct child runners[JOB_LANES], hook, replica_watch, verify;
    uint64_t verify_stopped_at; /* when it got SIGTERM; 0: it has not */
    struct archive_children archive;
    struct record_failover_account account; /* the one that the running children have got */
    uint64_t hook_change;  /* number of the source change for which the hook was last started */
    uint64_t hook_at;      /* earliest time to start the hook again for that change, ns */
    const char *hold_file; /* for tests: no routine check starts while this file exists */
    char break_at[64];     /* for tests: HOLDFAST_BREAK_AT=..., which the jobs inherit */
} jobs;

/* Adds the login for the database servers. Its password goes into `variable`, for the child's
 * environment, which other users cannot read. False: the password cannot be decrypted. */
static bool add_login(struct command_line *line, const struct source_settings *login,
                      struct buf *variable)
{
    char password[SOURCE_PASSWORD_SIZE] = "";
    if (source_password(login, cluster_seal_key(jobs.control->cluster), password, NULL)) {
        return false;
    }
    buf_printf(variable, "HOLDFAST_DB_PASSWORD=%s", password);
    explicit_bzero(password, sizeof password);
    command_line_add(line, "--db-user", login->user);
    command_line_add(line, "--db-ssl-mode", login->ssl_mode);
    command_line_add(line, "--db-ssl-ca", login->ssl_ca);
    command_line_add(line, "--db-ssl-cert", login->ssl_cert);
    command_line_add(line, "--db-ssl-key", login->ssl_key);
    if (login->public_key) {
        line->words[line->n++] = "--get-server-public-key";
    }
    return true;
}

static bool start_runner(struct child *runner, enum failover_job job, const char *address)
{
    const char *const words[][4] = {[JOB_FAILOVER] = {"failover"},
                                    [JOB_RESUME] = {"source", "resume"},
                                    [JOB_REOPEN] = {"source", "reopen"},
                                    [JOB_SWITCHOVER] = {"switchover"},
                                    [JOB_DRY_SWITCHOVER] = {"switchover", "--dry-run"},
                                    [JOB_CHECK] = {"check", "--servers"},
                                    [JOB_REJOIN] = {"replica", "rejoin", address},
                                    [JOB_VERIFY] = {"verify", address},
                                    [JOB_WATCH_REPLICAS] = {"replica", "watch"}};
    const struct state *state = cluster_state(jobs.control->cluster);
    const struct record_failover_account *account = servers_account(state);
    struct source_settings login = account ? servers_login(state, account) : state->source;
    struct command_line line;
    LOCAL_SECRET(password, 2 * SOURCE_PASSWORD_SIZE);
    command_line_begin(&line, jobs.config->socket);
    command_line_add(&line, "--result-fd", CHILD_RESULT_FD);
    if (!add_login(&line, &login, &password)) {
        snprintf(runner->result, sizeof runner->result, SERVERS_PASSWORD_IS_LOST, login.user);
        return false;
    }
    memcpy(line.words + line.n, words[job], sizeof words[job]);
    /* without HOME and the other HOLDFAST_..., so that no options of a person apply */
    char *environment[] = {(char *)(uintptr_t)buf_cstr(&password),
                           jobs.break_at[0] ? jobs.break_at : NULL, NULL};
    bool started = child_start(runner, line.words, environment);
    runner->quiet = job == JOB_CHECK || job == JOB_VERIFY; /* the latter may print rows */
    return started;
}

static void tend_runner(struct failover *failover, enum job_lane lane)
{
    struct child *runner = &jobs.runners[lane];
    char address[MEMBER_ADDRESS_SIZE];
    bool ok;
    if (runner->pid && child_has_ended(runner, &ok)) {
        if (runner->is_broken) {
            failover_job_broke(failover, lane, runner->result);
        } else {
            failover_job_ended(failover, lane, ok, runner->result);
        }
    }
    if (runner->pid && failover_job_is_obsolete(failover, lane)) {
        child_signal(runner, SIGKILL);
    }
    if (lane == LANE_CHECK && jobs.hold_file && failover_check_is_routine(failover) &&
        !access(jobs.hold_file, F_OK)) {
        return;
    }
    enum failover_job job = failover_take_job(failover, lane, address);
    if (job && !start_runner(runner, job, address)) {
        failover_job_ended(failover, lane, false, runner->result);
    }
}

/* The old account is about to be dropped. `replica watch` would keep it for ever, and a check would
 * store that no server lets it in. */
static void notice_new_account(void)
{
    const struct records *records = &cluster_state(jobs.control->cluster)->records;
    const struct record_failover_account *now =
        &records_get(records, RECORD_FAILOVER_ACCOUNT)->failover_account;
    if (strcmp(now->user, jobs.account.user) != 0 ||
        memcmp(now->password, jobs.account.password, sizeof now->password) != 0) {
        jobs.account = *now;
        child_signal(&jobs.replica_watch, SIGTERM);
        child_signal(&jobs.runners[LANE_CHECK], SIGKILL);
    }
}

static void tend_replica_watch(void)
{
    struct child *watch = &jobs.replica_watch;
    bool ok;
    if (watch->pid) {
        (void)child_has_ended(watch, &ok);
    } else if (jobs.account.user[0] && cluster_state(jobs.control->cluster)->has_source &&
               (!watch->since || env_now(jobs.loop) - watch->since >= WATCH_RETRY_S * ENV_S)) {
        (void)start_runner(watch, JOB_WATCH_REPLICAS, NULL);
    }
}

/* SIGTERM lets it end its queries on the servers, and store its place. */
static void tend_verification(void)
{
    struct control *control = jobs.control;
    struct child *verify = &jobs.verify;
    char address[MEMBER_ADDRESS_SIZE];
    bool ok, is_busy = jobs.runners[LANE_SOURCE].pid;
    if (!verify->pid) {
        if (!is_busy && verifier_take(control, address) &&
            !start_runner(verify, JOB_VERIFY, address)) {
            verifier_ended(control, false, verify->result);
        }
    } else if (child_has_ended(verify, &ok)) {
        verifier_ended(control, ok || jobs.verify_stopped_at, verify->result);
        jobs.verify_stopped_at = 0;
    } else if (!jobs.verify_stopped_at && (is_busy || verifier_must_stop(control))) {
        jobs.verify_stopped_at = env_now(jobs.loop);
        child_signal(verify, SIGTERM);
    } else if (jobs.verify_stopped_at && env_now(jobs.loop) - jobs.verify_stopped_at > ENV_S) {
        child_signal(verify, SIGKILL);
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
        entry_put_source_change(&entry,
                                &(struct entry_source_change){.verb = SOURCE_CHANGE_TOLD,
                                                              .with.number = jobs.hook_change});
        cluster_propose(cluster, &entry, NULL, NULL);
    }
}

static void tend_hook(void)
{
    struct cluster *cluster = jobs.control->cluster;
    const struct source_change *h = source_change_untold(cluster_state(cluster));
    uint64_t now = env_now(jobs.loop);
    bool ok;
    if (jobs.hook.pid && child_has_ended(&jobs.hook, &ok)) {
        hook_ended(cluster, ok);
    } else if (jobs.hook.pid && now - jobs.hook.since > HOOK_TIMEOUT_S * ENV_S) {
        child_signal(&jobs.hook, SIGKILL);
    } else if (!jobs.hook.pid && h && cluster_leading(cluster) &&
               (h->number != jobs.hook_change || now >= jobs.hook_at)) {
        char number[24], from[MEMBER_ADDRESS_SIZE], to[MEMBER_ADDRESS_SIZE];
        const char *const argv[] = {jobs.config->failover_command, number, from, to, NULL};
        snprintf(number, sizeof number, "%" PRIu64, h->number);
        source_change_address(h->from_host, h->from_port, from);
        source_change_address(h->to_host, h->to_port, to);
        jobs.hook_change = h->number;
        if (!child_start(&jobs.hook, argv, environ)) {
            hook_ended(cluster, false);
        }
    }
}

static void jobs_timer_fired(struct env_timer *timer)
{
    struct failover *failover = jobs.control->failover;
    notice_new_account();
    durability_tend(jobs.control);
    for (int lane = 0; lane < JOB_LANES; lane++) {
        tend_runner(failover, (enum job_lane)lane);
    }
    tend_replica_watch();
    tend_verification();
    if (jobs.config->failover_command[0]) {
        tend_hook();
    }
    archive_children_tend(&jobs.archive, cluster_state(jobs.control->cluster));
    bool hurry = jobs.runners[LANE_SOURCE].pid || failover_is_imminent(failover);
    env_timer_start(timer, (hurry ? HURRIED_LOOK_MS : LOOK_MS) * ENV_MS);
}

void jobs_begin(struct env *loop, const struct config *config, struct control *control)
{
    jobs.loop = loop;
    jobs.config = config;
    jobs.control = control;
    jobs.hold_file = getenv("HOLDFAST_HOLD_CHECKS");
    const char *place = getenv("HOLDFAST_BREAK_AT");
    if (place) {
        snprintf(jobs.break_at, sizeof jobs.break_at, "HOLDFAST_BREAK_AT=%s", place);
    }
    jobs.hook = jobs.verify = jobs.replica_watch = (struct child){.loop = loop,
                                                                  .topic = "failover"};
    for (size_t i = 0; i < JOB_LANES; i++) {
        jobs.runners[i] = jobs.replica_watch;
    }
    jobs.hook.repeats = true;
    archive_children_begin(&jobs.archive, loop, config);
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
        child_signal(&jobs.runners[i], SIGKILL);
    }
    child_signal(&jobs.hook, SIGKILL);
    child_signal(&jobs.verify, SIGKILL);
    /* Not SIGKILL: a replica that is being moved would stay stopped. */
    child_signal(&jobs.replica_watch, SIGTERM);
    archive_children_stop(&jobs.archive);
}
