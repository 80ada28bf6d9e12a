/* wrapper.c: `holdfast gate run -- mysqld ...` runs the server itself, for containers and
 * supervisors other than systemd.
 *
 * Happy path: pass the gate. Start the server with the gate's options, and the guard beside it.
 * Then only wait for signals. SIGTERM starts `leave`, and goes to the server when that has ended.
 * When the server exits, exit in the same way, so that the supervisor sees what it would see
 * without the gate.
 *
 * The guard and `leave` are child processes, so that a silent node never delays the wrapper. So is
 * the gate. All three become the server's user. The wrapper itself keeps its privileges, which the
 * server's command may need, and opens nothing in the data directory.
 *
 * Failure modes: the guard dies or is suspended: it is restarted. The wrapper is killed: the server
 * and the guard keep running. */
#include "tools/ha/gate/gate.h"

#include "protocol/base/mem.h"
#include "tools/common/client/parent.h"
#include "tools/ha/gate/local_barrier.h"
#include "tools/ha/gate/rebuild.h"
#include "tools/ha/gate/relax.h"
#include "tools/ha/gate/start.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>

enum {
    CANNOT_RUN = 127, /* exit status if the server's program is missing, as in a shell */
    BY_SIGNAL = 128,  /* a shell adds this to the number of a signal */
    REQUEST_POLL_MS = 200,
    GUARD_PAUSE_MS = 100 /* before a guard that has died is started again */
};

static const int STOP_SIGNALS[] = {SIGTERM, SIGINT, SIGQUIT};
static const int OTHER_SIGNALS[] = {SIGCHLD, SIGHUP, SIGUSR1, SIGUSR2};

struct wrapper {
    struct run *r;
    struct local_server *s;
    const char *host_dir;
    sigset_t handled, mask_before;
    struct local_process server;
    pid_t guard, leave; /* 0 or less: it does not run */
};

/* The first process of a container has no default action for signals. */
static void wrapper_give_up(int number)
{
    _exit(BY_SIGNAL + number);
}

/* The plugin is linked at each start, because a container's directories do not outlive it. */
static void wrapper_provide_barrier(const struct wrapper *w)
{
    if (w->s->dialect.preloads_barrier) {
        LOCAL_STR(list) = barrier_preload_list();
        setenv("LD_PRELOAD", list, 1);
    }
    barrier_provide_plugin(w->r, w->s, w->s->config.plugin_dir);
}

static void wrapper_exec_server(const struct wrapper *w)
{
    LOCAL_BUF(options, RUN_TEXT_MAX);
    char **argv = nullptr;
    size_t n = 0;
    for (char *const *word = w->s->options.command; *word; word++) {
        argv = mem_grow(argv, n + 2, sizeof *argv);
        argv[n++] = *word;
    }
    start_put_options(w->s, &options);
    for (const char *line = buf_cstr(&options); *line; line = strchr(line, '\n') + 1) {
        argv = mem_grow(argv, n + 2, sizeof *argv);
        argv[n++] = mem_printf("--%.*s", (int)strcspn(line, "\n"), line);
    }
    argv[n] = nullptr;
    wrapper_provide_barrier(w);
    unsetenv("HOLDFAST_PASSWORD");
    signal(SIGPIPE, SIG_DFL);
    sigprocmask(SIG_SETMASK, &w->mask_before, nullptr);
    execvp(argv[0], argv);
    report_error(ERROR_program_failed, "cannot run %s: %s", argv[0], strerror(errno));
    _exit(CANNOT_RUN);
}

/* The guard and `leave` keep the signals blocked, so a signal to the process group spares them. */
static void wrapper_start_guard(struct wrapper *w, unsigned pause_ms)
{
    w->guard = fork();
    if (!w->guard) {
        clock_sleep(pause_ms);
        struct attempt attempt = run_attempt(w->r);
        if (local_server_enter(w->r, w->s, true)) {
            gate_guard(w->r, w->s, w->server.fd);
        }
        _exit(run_recover(w->r, attempt, "the guard failed"));
    }
}

static void wrapper_start_leave(struct wrapper *w)
{
    w->leave = fork();
    if (!w->leave) {
        struct attempt attempt = run_attempt(w->r);
        if (local_server_enter(w->r, w->s, true)) {
            gate_leave(w->r, w->s);
        }
        _exit(run_recover(w->r, attempt, "the server stops without leaving"));
    }
    if (w->leave < 0) {
        kill(w->server.pid, SIGTERM);
    }
}

static void wrapper_end_like(const struct wrapper *w, int status)
{
    if (w->guard > 0) {
        kill(w->guard, SIGKILL);
    }
    if (w->leave > 0) {
        kill(w->leave, SIGKILL);
    }
    if (WIFSIGNALED(status)) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0}); /* only the server's core is of use */
        signal(WTERMSIG(status), SIG_DFL);
        sigprocmask(SIG_UNBLOCK, &w->handled, nullptr);
        raise(WTERMSIG(status));
    }
    _exit(WIFSIGNALED(status) ? BY_SIGNAL + WTERMSIG(status) : WEXITSTATUS(status));
}

/* The machine may be rebooted next. */
static void wrapper_sync_files(struct wrapper *w)
{
    pid_t pid = fork();
    if (!pid) {
        if (local_server_enter(w->r, w->s, true)) {
            relax_end_after_exit(w->r, w->s, w->server.pid);
        }
        _exit(0);
    }
    if (pid > 0) {
        waitpid(pid, nullptr, 0);
    }
}

static void wrapper_reap(struct wrapper *w)
{
    int status;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0;) {
        if (WIFSTOPPED(status)) {
            if (pid == w->guard) {
                kill(pid, SIGKILL);
            }
        } else if (pid == w->server.pid) {
            wrapper_sync_files(w);
            wrapper_end_like(w, status);
        } else if (pid == w->guard) {
            /* A guard that has failed would most likely fail again at once. */
            wrapper_start_guard(w, WIFSIGNALED(status) ? GUARD_PAUSE_MS : 10 * GUARD_PAUSE_MS);
        } else if (pid == w->leave) {
            w->leave = 0;
            kill(w->server.pid, SIGTERM);
        }
    }
}

/* Waits for the gate, and serves its request for a rebuild in another child. */
static bool wrapper_await_gate(struct wrapper *w, pid_t gate, int *status)
{
    LOCAL_PROCESS(process) = local_process_open(gate);
    pid_t ended, rebuild = 0;
    while (!(ended = waitpid(gate, status, WNOHANG))) {
        if (!local_process_has_ended(&process, REQUEST_POLL_MS) && !rebuild &&
            rebuild_is_requested(w->s) && !(rebuild = fork())) {
            rebuild_serve_request(w->r, w->s, w->host_dir);
            _exit(outcome_of(w->r->failure.name));
        }
    }
    return ended == gate;
}

/* If the gate refuses, it is the child that returns false, and so reports the failure. The wrapper
 * then ends with the child's status. */
static bool wrapper_pass_gate(struct wrapper *w)
{
    int status;
    pid_t wrapper = getpid(), pid = fork();
    if (!pid) {
        if (local_server_enter(w->r, w->s, false)) {
            end_with_parent(wrapper, SIGKILL); /* a change of the user would cancel this */
            gate_pass(w->r, w->s);
        }
        if (run_ok(w->r)) {
            _exit(OUTCOME_OK);
        }
    } else if (pid < 0 || !wrapper_await_gate(w, pid, &status)) {
        run_fail(w->r, ERROR_system_error, "cannot run the gate: %s", strerror(errno));
    } else if (status) {
        wrapper_end_like(w, status);
    }
    return run_ok(w->r);
}

void gate_wrap(struct run *r, struct local_server *s, const char *host_dir)
{
    struct wrapper w = {.r = r, .s = s, .host_dir = host_dir};
    bool stopping = false;
    sigemptyset(&w.handled);
    for (size_t i = 0; i < sizeof STOP_SIGNALS / sizeof *STOP_SIGNALS; i++) {
        signal(STOP_SIGNALS[i], wrapper_give_up);
        sigaddset(&w.handled, STOP_SIGNALS[i]);
    }
    sigset_t stop_signals = w.handled;
    for (size_t i = 0; i < sizeof OTHER_SIGNALS / sizeof *OTHER_SIGNALS; i++) {
        sigaddset(&w.handled, OTHER_SIGNALS[i]);
    }
    signal(SIGCHLD, SIG_DFL); /* if it were ignored, the status of a child would be lost */
    if (!wrapper_pass_gate(&w)) {
        return;
    }
    sigprocmask(SIG_BLOCK, &w.handled, &w.mask_before);
    pid_t pid = fork();
    if (pid < 0) {
        run_fail(r, ERROR_system_error, "cannot start the server: %s", strerror(errno));
        return;
    }
    if (!pid) {
        wrapper_exec_server(&w);
    }
    w.server = local_process_open(pid);
    wrapper_start_guard(&w, 0);
    while (true) {
        int number = sigwaitinfo(&w.handled, nullptr);
        if (number == SIGCHLD) {
            wrapper_reap(&w);
        } else if (number > 0 && sigismember(&stop_signals, number) != 1) {
            kill(pid, number);
        } else if (number > 0 && !stopping) {
            stopping = true;
            wrapper_start_leave(&w);
        }
    }
}
