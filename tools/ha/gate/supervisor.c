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
 * Failure mode: the supervisor dies or hangs. Its children end with it, and systemd or the wrapper
 * (wrapper.c) starts it again. */
#include "tools/ha/gate/gate.h"

#include "node/os/service.h"
#include "tools/common/client/parent.h"
#include "tools/ha/gate/feeder.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>

enum {
    LOOK_MS = 50,
    HANG_LOOKS = 60, /* the feeder is replaced after this many looks without its pulse */
    RESTART_MS = 250 /* a child is started at most once in this time */
};

struct child {
    pid_t pid; /* 0 or less: it does not run */
    double began_at;
};

struct supervisor {
    struct run *r;
    struct local_server server; /* each start has a new password */
    struct local_process process;
    struct guard_memory *memory;
    struct child feeder, watcher, testers[VOLUME_TESTERS];
    struct volume_history volumes[VOLUME_USES];
};

static bool child_runs(struct child *c)
{
    if (c->pid > 0 && waitpid(c->pid, nullptr, WNOHANG)) {
        c->pid = 0;
    }
    return c->pid > 0;
}

/* A process that waits for a hung disk cannot be reaped, so it is not waited for. */
static void child_kill(struct child *c)
{
    if (child_runs(c)) {
        kill(c->pid, SIGKILL);
    }
    c->pid = 0;
}

/* Returns true in the new child. */
static bool child_restart(struct child *c)
{
    pid_t parent = getpid();
    if (child_runs(c) || clock_seconds() < c->began_at + RESTART_MS / 1000.0) {
        return false;
    }
    c->began_at = clock_seconds();
    c->pid = fork();
    if (!c->pid) {
        end_with_parent(parent, SIGKILL);
    }
    return !c->pid;
}

static void supervisor_start_children(struct supervisor *v)
{
    if (child_restart(&v->feeder)) {
        prctl(PR_SET_NAME, "holdfast-feeder");
        feeder_run(v->r, &v->server, &v->process, v->memory);
        _exit(0);
    }
    if (child_restart(&v->watcher)) {
        guard_watch(v->r, &v->server, &v->process, v->memory);
        _exit(0);
    }
    for (size_t i = 0; i < VOLUME_TESTERS; i++) {
        if (child_runs(&v->testers[i])) {
            continue;
        }
        volumes_forget_tester(&v->memory->volumes, i);
        if (child_restart(&v->testers[i])) {
            prctl(PR_SET_NAME, "holdfast-volume");
            /* If it hangs, it must not keep the reader of the guard's output waiting. */
            close(STDOUT_FILENO);
            close(STDERR_FILENO);
            volumes_run_tester(&v->memory->volumes, &v->server, i);
        }
    }
}

/* Their pids are kept, so that one that hangs gets no successor until it has ended. */
static void supervisor_kill_testers(struct supervisor *v)
{
    for (struct child *c = v->testers; c < v->testers + VOLUME_TESTERS; c++) {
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
        silent_looks = v->memory->pulse == seen ? silent_looks + 1 : 0;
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
