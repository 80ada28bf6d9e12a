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
 * Failure modes: the guard dies, is suspended or cannot be started: it is started again. The
 * wrapper is killed: the server and the guard keep running. */
#include "tools/ha/gate/gate.h"

#include "protocol/base/mem.h"
#include "tools/ha/gate/local_barrier.h"
#include "tools/ha/gate/rebuild.h"
#include "tools/ha/gate/relax.h"
#include "tools/ha/gate/start.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>

constexpr int BY_SIGNAL = 128; /* a shell adds this to the number of a signal */
constexpr int REQUEST_POLL_MS = 200;
constexpr int GUARD_PAUSE_MS = 100; /* before a guard that has died is started again */

static const int STOP_SIGNALS[] = {SIGTERM, SIGINT, SIGQUIT};
static const int OTHER_SIGNALS[] = {SIGCHLD, SIGHUP, SIGUSR1, SIGUSR2};

struct wrapper {
    struct run *r;
    struct local_server *s;
    const char *host_dir;
    sigset_t handled, mask_before;
    struct local_process server;
    struct gate_child guard;
    int guard_pause_ms; /* the next guard waits so long before it begins */
    pid_t leave;        /* 0: it does not run */
};

/* The first process of a container has no default action for signals. */
static void wrapper_give_up(int number)
{
    _exit(BY_SIGNAL + number);
}

static void wrapper_catch_stop_signals(void)
{
    for (size_t i = 0; i < sizeof STOP_SIGNALS / sizeof *STOP_SIGNALS; i++) {
        signal(STOP_SIGNALS[i], wrapper_give_up);
    }
}

/* The plugin is linked at each start, because a container's directories do not outlive it. */
[[nodiscard]] static int wrapper_prepare_server(void *arg, struct errmsg *)
{
    const struct wrapper *w = arg;
    if (w->s->dialect.preloads_barrier) {
        LOCAL_STR(list) = barrier_preload_list();
        setenv("LD_PRELOAD", list, 1);
    }
    barrier_provide_plugin(w->r, w->s, w->s->config.plugin_dir);
    unsetenv("HOLDFAST_PASSWORD");
    return 0;
}

static bool wrapper_start_server(struct wrapper *w)
{
    LOCAL_BUF(options, RUN_TEXT_MAX);
    struct errmsg em;
    pid_t pid;
    char **argv = nullptr;
    size_t n = 0;
    for (char *const *word = w->s->options.command; *word; word++) {
        argv = mem_grow(argv, n + 2, sizeof *argv);
        argv[n++] = mem_str(*word);
    }
    start_put_options(w->s, &options);
    for (const char *line = buf_cstr(&options); *line; line = strchr(line, '\n') + 1) {
        argv = mem_grow(argv, n + 2, sizeof *argv);
        argv[n++] = mem_printf("--%.*s", (int)strcspn(line, "\n"), line);
    }
    argv[n] = nullptr;
    struct process_options server = {(const char *const *)argv,         .searches_path = true,
                                     .mask = &w->mask_before,           .default_signal = SIGPIPE,
                                     .prepare = wrapper_prepare_server, .arg = w};
    int rv = process_start(&server, &pid, &em);
    while (n) {
        mem_free(argv[--n]);
    }
    mem_free(argv);
    if (rv == E_AGAIN) {
        return run_fail(w->r, ERROR_system_error, "cannot start the server: %s", em.text);
    }
    if (rv) {
        report_error(ERROR_program_failed, "%s", em.text);
        _exit(PROCESS_NOT_STARTED);
    }
    w->server = local_process_open(pid);
    return true;
}

/* The guard and `leave` keep the signals blocked, so a signal to the process group spares them. */
static int wrapper_run_guard(void *arg)
{
    const struct wrapper *w = arg;
    clock_sleep(w->guard_pause_ms);
    struct attempt attempt = run_attempt(w->r);
    if (local_server_enter(w->r, w->s, true)) {
        gate_guard(w->r, w->s, w->server.fd);
    }
    return run_recover(w->r, attempt, "the guard failed");
}

static int wrapper_run_leave(void *arg)
{
    const struct wrapper *w = arg;
    struct attempt attempt = run_attempt(w->r);
    if (local_server_enter(w->r, w->s, true)) {
        gate_leave(w->r, w->s);
    }
    return run_recover(w->r, attempt, "the server stops without leaving");
}

static void wrapper_start_leave(struct wrapper *w)
{
    struct errmsg em;
    if (process_start(&(struct process_options){.function = wrapper_run_leave, .arg = w}, &w->leave,
                      &em)) {
        report_warn("the server stops without leaving: %s", em.text);
        kill(w->server.pid, SIGTERM);
    }
}

/* `status`: as from process_wait. */
static void wrapper_end_like(const struct wrapper *w, int status)
{
    if (w->guard.pid) {
        kill(w->guard.pid, SIGKILL);
    }
    if (w->leave) {
        kill(w->leave, SIGKILL);
    }
    if (status < 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0}); /* only the server's core is of use */
        signal(-status, SIG_DFL);
        sigprocmask(SIG_UNBLOCK, &w->handled, nullptr);
        raise(-status);
    }
    _exit(status < 0 ? BY_SIGNAL - status : status);
}

/* The machine may be rebooted next. */
static int wrapper_sync_files(void *arg)
{
    const struct wrapper *w = arg;
    if (local_server_enter(w->r, w->s, true)) {
        relax_end_after_exit(w->r, w->s, w->server.pid);
    }
    return 0;
}

static void wrapper_reap(struct wrapper *w)
{
    struct errmsg em;
    int status;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0;) {
        if (WIFSTOPPED(status)) {
            if (pid == w->guard.pid) {
                kill(pid, SIGKILL);
            }
        } else if (pid == w->server.pid) {
            if (process_run(&(struct process_options){.function = wrapper_sync_files, .arg = w},
                            &em)) {
                report_warn("cannot sync the server's files: %s", em.text);
            }
            wrapper_end_like(w, WIFSIGNALED(status) ? -WTERMSIG(status) : WEXITSTATUS(status));
        } else if (pid == w->guard.pid) {
            /* A guard that has failed would most likely fail again at once. */
            w->guard_pause_ms = WIFSIGNALED(status) ? GUARD_PAUSE_MS : 10 * GUARD_PAUSE_MS;
            w->guard.pid = 0;
        } else if (pid == w->leave) {
            w->leave = 0;
            kill(w->server.pid, SIGTERM);
        }
    }
}

static int wrapper_run_rebuild(void *arg)
{
    const struct wrapper *w = arg;
    wrapper_catch_stop_signals();
    rebuild_serve_request(w->r, w->s, w->host_dir);
    return outcome_of(w->r->failure.name);
}

/* Waits for the gate, and serves its request for a rebuild in another child. Returns the gate's
 * status. */
static int wrapper_await_gate(struct wrapper *w, pid_t gate)
{
    struct gate_child rebuild = {};
    LOCAL_PROCESS(process) = local_process_open(gate);
    int status = 0;
    while (!process_wait(&gate, 0, &status)) {
        if (!local_process_has_ended(&process, REQUEST_POLL_MS) && !rebuild.pid &&
            rebuild_is_requested(w->s)) {
            gate_child_start(&rebuild, "the rebuild",
                             &(struct process_options){.function = wrapper_run_rebuild, .arg = w});
        }
    }
    return status;
}

/* If the gate refuses, it is the child that returns false, and so reports the failure. The wrapper
 * then ends with the child's status. */
static bool wrapper_pass_gate(struct wrapper *w)
{
    struct errmsg em;
    pid_t pid;
    int status;
    if (process_start(&(struct process_options){.death_signal = SIGKILL}, &pid, &em)) {
        run_fail(w->r, ERROR_system_error, "cannot run the gate: %s", em.text);
    } else if (!pid) {
        wrapper_catch_stop_signals();
        if (local_server_enter(w->r, w->s, false)) {
            gate_pass(w->r, w->s);
        }
        if (run_ok(w->r)) {
            _exit(OUTCOME_OK);
        }
    } else if ((status = wrapper_await_gate(w, pid))) {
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
        sigaddset(&w.handled, STOP_SIGNALS[i]);
    }
    sigset_t stop_signals = w.handled;
    for (size_t i = 0; i < sizeof OTHER_SIGNALS / sizeof *OTHER_SIGNALS; i++) {
        sigaddset(&w.handled, OTHER_SIGNALS[i]);
    }
    wrapper_catch_stop_signals();
    if (!wrapper_pass_gate(&w)) {
        return;
    }
    sigprocmask(SIG_BLOCK, &w.handled, &w.mask_before);
    if (!wrapper_start_server(&w)) {
        return;
    }
    while (true) {
        gate_child_start(&w.guard, "the guard",
                         &(struct process_options){.function = wrapper_run_guard, .arg = &w});
        struct timespec poll = {.tv_nsec = GUARD_PAUSE_MS * 1'000'000};
        int number = sigtimedwait(&w.handled, nullptr, w.guard.pid ? nullptr : &poll);
        if (number == SIGCHLD) {
            wrapper_reap(&w);
        } else if (number > 0 && sigismember(&stop_signals, number) != 1) {
            kill(w.server.pid, number);
        } else if (number > 0 && !stopping) {
            stopping = true;
            wrapper_start_leave(&w);
        }
    }
}
