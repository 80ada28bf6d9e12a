/* supervisor.c: `holdfast gate guard` runs alongside a database server, as several processes:
 *
 *     the supervisor   waits for a server, and keeps the others running while it lives
 *     the feeder       passes the cluster's positions on to the barrier (feeder.c)
 *     the testers      find out whether the server's volumes work (volumes.c)
 *     the watcher      does everything else, some of which may take seconds (guard.c)
 *
 * Commits wait while there is no feeder. So it shares nothing with the watcher, and the supervisor
 * does nothing that could keep it from replacing a feeder that has died or hangs.
 *
 * Failure modes: the supervisor dies or hangs. Its children end with it, and systemd or the wrapper
 * (wrapper.c) starts it again. A child that cannot be started is tried again, with a backoff. */
#include "tools/ha/gate/gate.h"

#include "node/os/service.h"
#include "tools/ha/gate/feeder.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>

constexpr int LOOK_MS = 50;
constexpr int HANG_LOOKS = 60;  /* the feeder is replaced after this many looks without its pulse */
constexpr int RESTART_MS = 250; /* a child is started at most once in this time */

constexpr int BACKOFF_MAX_MS = 1000; /* between two attempts to start a child */

struct supervisor {
    struct run *r;
    struct local_server server; /* each start has a new password */
    struct local_process process;
    struct guard_memory *memory;
    struct gate_child feeder, watcher, testers[VOLUME_TESTERS];
    size_t tester; /* the one that is being started */
    struct volume_history volumes[VOLUME_USES];
};

static bool child_runs(struct gate_child *c)
{
    return !process_wait(&c->pid, 0, nullptr);
}

/* A process that waits for a hung disk cannot be reaped, so it is not waited for. */
static void child_kill(struct gate_child *c)
{
    if (child_runs(c)) {
        kill(c->pid, SIGKILL);
    }
    c->pid = 0;
}

void gate_child_start(struct gate_child *c, const char *name, const struct process_options *o)
{
    struct errmsg em;
    if (c->pid || clock_seconds() < c->next_at) {
        return;
    }
    int rv = process_start(o, &c->pid, &em);
    if (rv && !c->backoff_ms) {
        report_warn("%s is not running, and will be tried again: %s", name, em.text);
    } else if (!rv && c->backoff_ms) {
        report_note("%s has started", name);
    }
    c->backoff_ms = rv ? MIN(MAX(2 * c->backoff_ms, RESTART_MS), BACKOFF_MAX_MS) : 0;
    c->next_at = clock_seconds() + MAX(c->backoff_ms, RESTART_MS) / 1000.0;
}

static int supervisor_run_feeder(void *arg)
{
    struct supervisor *v = arg;
    prctl(PR_SET_NAME, "holdfast-feeder");
    feeder_run(v->r, &v->server, &v->process, v->memory);
    return 0;
}

static int supervisor_run_watcher(void *arg)
{
    struct supervisor *v = arg;
    guard_watch(v->r, &v->server, &v->process, v->memory);
    return 0;
}

static int supervisor_run_tester(void *arg)
{
    struct supervisor *v = arg;
    prctl(PR_SET_NAME, "holdfast-volume");
    volumes_run_tester(&v->memory->volumes, &v->server, v->tester);
}

static void supervisor_start_children(struct supervisor *v)
{
    struct process_options o = {.arg = v, .death_signal = SIGKILL};
    if (!child_runs(&v->feeder)) {
        o.function = supervisor_run_feeder;
        gate_child_start(&v->feeder, "the guard's feeder", &o);
    }
    if (!child_runs(&v->watcher)) {
        o.function = supervisor_run_watcher;
        gate_child_start(&v->watcher, "the guard's watcher", &o);
    }
    /* A tester that hangs must not keep the reader of the guard's output waiting. */
    o = (struct process_options){.function = supervisor_run_tester,
                                 .arg = v,
                                 PROCESS_FDS(STDIN_FILENO),
                                 .closes_other_fds = true,
                                 .death_signal = SIGKILL};
    for (v->tester = 0; v->tester < VOLUME_TESTERS; v->tester++) {
        if (!child_runs(&v->testers[v->tester])) {
            volumes_forget_tester(&v->memory->volumes, v->tester);
            gate_child_start(&v->testers[v->tester], "a volume tester of the guard", &o);
        }
    }
}

/* Their pids are kept, so that one that hangs gets no successor until it has ended. */
static void supervisor_kill_testers(struct supervisor *v)
{
    for (struct gate_child *c = v->testers; c < v->testers + VOLUME_TESTERS; c++) {
        if (child_runs(c)) {
            kill(c->pid, SIGKILL);
        }
    }
}

static void supervisor_tell_service_manager(void)
{
    static double told_at;
    if (clock_seconds() >= told_at + 1) {
        told_at = clock_seconds();
        service_notify("WATCHDOG=1");
    }
}

/* Looks are counted instead of seconds, because this process may have been suspended too. */
static void supervisor_attend_server(struct supervisor *v)
{
    unsigned seen = v->memory->pulse, silent_looks = 0;
    do {
        silent_looks = v->feeder.pid && v->memory->pulse == seen ? silent_looks + 1 : 0;
        seen = v->memory->pulse;
        if (silent_looks >= HANG_LOOKS) {
            child_kill(&v->feeder);
            silent_looks = 0;
            report_warn("restarting the guard's feeder, because it hangs");
        }
        supervisor_start_children(v);
        volumes_judge(&v->memory->volumes, v->volumes, v->process.pid);
        supervisor_tell_service_manager();
    } while (!local_process_has_ended(&v->process, LOOK_MS));
    child_kill(&v->feeder);
    supervisor_kill_testers(v);
    /* The watcher still has to sync the files of a server that did not sync its commits. */
    while (child_runs(&v->watcher) && local_server_locker(&v->server) <= 0) {
        supervisor_tell_service_manager();
        clock_sleep(LOOK_MS);
    }
    child_kill(&v->watcher);
    while (waitpid(-1, nullptr, WNOHANG) > 0) {
    }
}

void gate_guard(struct run *r, const struct local_server *s, int until)
{
    struct supervisor v = {.r = r};
    v.memory = mmap(nullptr, sizeof *v.memory, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS,
                    -1, 0);
    if (v.memory == MAP_FAILED) {
        run_fail(r, ERROR_system_error, "cannot start the guard: %s", strerror(errno));
        return;
    }
    do {
        v.server = *s;
        v.process = local_server_process(r, s);
        if (v.process.fd >= 0 && local_server_read(r, &v.server, true)) {
            supervisor_attend_server(&v);
        }
        local_process_close(&v.process);
        supervisor_tell_service_manager();
    } while (run_ok(r) &&
             poll(&(struct pollfd){.fd = until, .events = POLLIN}, 1, 2 * LOOK_MS) <= 0);
}
