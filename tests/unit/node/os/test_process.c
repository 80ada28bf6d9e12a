/* test_process: what a child process gets, and how its start and its end are reported. */
#include "node/os/process.h"

#include "protocol/base/mem.h"
#include "tests/unit/unit.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>

constexpr int LONG_MS = 60'000;
static const struct owner STRANGER = {65500, 65500};

#define SHELL(script) \
    .argv = (const char *[]) \
    { \
        "/bin/sh", "-c", script, nullptr \
    }

static int do_nothing(void *, struct errmsg *)
{
    return 0;
}

static int sleep_for_ever(void *)
{
    while (true) {
        pause();
    }
    return 0;
}

/* Reads until all writers have closed the pipe. The text is valid until the next call. */
static const char *read_pipe(int ends[2])
{
    static char text[4096];
    size_t n = 0;
    close(ends[1]);
    for (ssize_t got; (got = read(ends[0], text + n, sizeof text - 1 - n)) > 0;) {
        n += (size_t)got;
    }
    close(ends[0]);
    text[n] = 0;
    return text;
}

/* Runs a program in both ways, with posix_spawn and with fork, and compares its output. */
static void expect_output(struct process_options o, const char *want)
{
    for (int forks = 0; forks < 2; forks++) {
        int ends[2];
        UNIT_REQUIRE(!pipe2(ends, O_CLOEXEC));
        o.prepare = forks ? do_nothing : nullptr;
        o.fds[1] = ends[1];
        o.n_fds = o.n_fds ? o.n_fds : 2;
        UNIT_INT(process_run(&o, nullptr), 0);
        UNIT_STR(read_pipe(ends), want);
    }
}

/* ---- what the child gets ---- */

static void a_program_gets_its_environment_and_is_found_in_path(void)
{
    char *environment[] = {(char[]){"A=1"}, nullptr};
    struct process_options o = {.argv = (const char *[]){"env", nullptr},
                                .environment = environment};
    /* Under qemu-user, a failed exec shows only in the exit status of the child. */
    UNIT_INT(process_run(&o, nullptr), getenv("QEMU_CPU") ? E_PEER : E_NOTFOUND);
    o.searches_path = true;
    expect_output(o, "A=1\n");
}

static void a_program_gets_only_the_listed_descriptors(void)
{
    int other = fcntl(STDERR_FILENO, F_DUPFD, 50);
    struct process_options o = {
        SHELL("readlink /proc/$$/fd/0; for n in 2 50; do [ ! -e /proc/$$/fd/$n ] || echo $n; done"),
        PROCESS_FDS(PROCESS_DEV_NULL, 0)};
    expect_output(o, "/dev/null\n2\n50\n");
    o.closes_other_fds = true;
    expect_output(o, "/dev/null\n");
    close(other);
}

/* A command that was started without a standard input gets the number 0 for its next file. */
static void a_descriptor_is_not_overwritten_before_it_is_passed(void)
{
    int in = dup(STDIN_FILENO), zero = open("/dev/zero", O_RDONLY);
    dup2(zero, STDIN_FILENO);
    expect_output((struct process_options){SHELL("readlink /proc/$$/fd/2"),
                                           PROCESS_FDS(PROCESS_DEV_NULL, 0, STDIN_FILENO)},
                  "/dev/zero\n");
    dup2(in, STDIN_FILENO);
    close(in);
    close(zero);
}

static void a_child_gets_its_group_or_session(void)
{
    struct process_options o = {SHELL(
        "read -r _ _ _ _ group session _ </proc/$$/stat; echo $((group == $$))$((session == $$))")};
    expect_output(o, "00\n");
    o.group = PROCESS_OWN_GROUP;
    expect_output(o, "10\n");
    o.group = PROCESS_OWN_SESSION;
    expect_output(o, "11\n");
}

static void a_program_inherits_blocked_and_ignored_signals_unless_told_otherwise(void)
{
    if (getenv("QEMU_CPU")) {
        UNIT_SKIP("qemu-user never blocks SIGSEGV and SIGBUS");
    }
    /* The last four digits stand for the signals 1 to 16. The others include those of glibc. */
    struct process_options o = {.argv = (const char *[]){"sed", "-nE",
                                                         "s/^Sig(Blk|Ign).*(....)$/\\2/p",
                                                         "/proc/self/status", nullptr},
                                .searches_path = true};
    sigset_t mask = {}, before;
    for (int number = 1; number <= 16; number++) {
        signal(number, number == SIGHUP || number == SIGPIPE ? SIG_IGN : SIG_DFL);
    }
    sigaddset(&mask, SIGINT);
    sigprocmask(SIG_SETMASK, &mask, &before);
    expect_output(o, "0002\n1001\n");
    o.blocks_signals = true;
    expect_output(o, "feff\n1001\n");
    o.blocks_signals = false;
    o.mask = &(sigset_t){};
    o.default_signal = SIGPIPE;
    expect_output(o, "0000\n0001\n");
    sigprocmask(SIG_SETMASK, &before, &mask);
    UNIT_TRUE(sigismember(&mask, SIGINT) && !sigismember(&mask, SIGTERM));
}

static unsigned forks;
static int signal_at_fork;

/* This is the first code that runs in a forked child. */
static void raise_in_child(void)
{
    if (signal_at_fork) {
        raise(signal_at_fork);
    }
}

static void count_fork(void)
{
    forks++;
}

static void exit_with_9(int)
{
    _exit(9);
}

static int return_3(void *)
{
    return 3;
}

static void no_handler_of_the_parent_runs_in_the_child(void)
{
    struct errmsg em;
    pthread_atfork(nullptr, nullptr, raise_in_child);
    signal(SIGTERM, exit_with_9);
    signal_at_fork = SIGTERM;
    UNIT_INT(process_run(&(struct process_options){.function = return_3}, &em), E_PEER);
    UNIT_STR(em.text, "ended by signal 15");
    signal_at_fork = 0;
    signal(SIGTERM, SIG_DFL);
}

static void a_plain_program_is_started_without_fork(void)
{
    struct process_options o = {SHELL(":"), PROCESS_FDS(PROCESS_DEV_NULL, 1, 2, 2),
                                .environment = environ, .group = PROCESS_OWN_GROUP};
    pthread_atfork(count_fork, nullptr, nullptr);
    UNIT_INT(process_run(&o, nullptr), 0);
    UNIT_UINT(forks, 0);
    o.dir = "/";
    UNIT_INT(process_run(&o, nullptr), 0);
    UNIT_UINT(forks, 1);
}

static void a_program_runs_as_its_owner(void)
{
    if (geteuid()) {
        UNIT_SKIP("only root can change the user");
    }
    expect_output((struct process_options){SHELL("id -u; pwd"), .owner = STRANGER, .dir = "/usr"},
                  "65500\n/usr\n");
}

/* ---- the death of the parent ---- */

static int change_user_and_sleep(void *)
{
    {
        AS_OWNER(STRANGER);
    }
    int after_block = 0;
    prctl(PR_GET_PDEATHSIG, &after_block);
    if (!owner_become(STRANGER, nullptr)) {
        dprintf(STDOUT_FILENO, "%d", after_block);
    }
    close(STDERR_FILENO);
    sleep(LONG_MS / 1000);
    dprintf(STDOUT_FILENO, " and survived");
    return 0;
}

static int start_child_and_exit(void *)
{
    int ready[2];
    pid_t pid;
    return pipe(ready) ||
           process_start(&(struct process_options){.function = change_user_and_sleep,
                                                   PROCESS_FDS(0, 1, ready[1]),
                                                   .closes_other_fds = true,
                                                   .death_signal = SIGKILL},
                         &pid, nullptr) ||
           read_pipe(ready)[0];
}

static void a_child_dies_with_its_parent_even_after_a_change_of_user(void)
{
    int ends[2];
    UNIT_REQUIRE(!pipe(ends));
    UNIT_INT(process_run(&(struct process_options){.function = start_child_and_exit,
                                                   PROCESS_FDS(0, ends[1])},
                         nullptr),
             0);
    UNIT_STR(read_pipe(ends), "9");
}

static void a_watchdog_acts_only_when_its_lifeline_is_closed(void)
{
    pid_t pid;
    int lifeline, status = 0;
    UNIT_REQUIRE(!process_start_watchdog(return_3, nullptr, false, &pid, &lifeline, nullptr));
    kill(pid, SIGTERM);
    UNIT_TRUE(!process_wait(&pid, 100, &status));
    close(lifeline);
    UNIT_TRUE(process_wait(&pid, LONG_MS, &status));
    UNIT_INT(status, 3);
}

/* ---- the failure to start ---- */

static int refuse(void *arg, struct errmsg *em)
{
    sleep(arg ? *(unsigned *)arg : 0);
    return err_set(em, E_BUSY, "refused");
}

static void expect_failure(struct process_options o, int code, const char *text)
{
    struct errmsg em = {};
    pid_t pid = 1;
    UNIT_INT(process_start(&o, &pid, &em), code);
    UNIT_STR(em.text, text);
    UNIT_INT(pid, 0);
}

static void a_failed_start_is_reported_with_its_cause(void)
{
    if (getenv("QEMU_CPU")) {
        UNIT_SKIP("under qemu-user, posix_spawn does not learn that exec has failed");
    }
    const char *missing[] = {"/missing", nullptr};
    const char *text = "cannot run /missing: No such file or directory";
    expect_failure((struct process_options){.argv = missing}, E_NOTFOUND, text);
    expect_failure((struct process_options){missing, PROCESS_FDS(0, 1, 2, 2),
                                            .closes_other_fds = true, .dir = "/"},
                   E_NOTFOUND, text);
    expect_failure((struct process_options){.function = return_3, .dir = "/missing"}, E_NOTFOUND,
                   "cannot enter /missing: No such file or directory");
    expect_failure((struct process_options){SHELL(":"), .prepare = refuse}, E_BUSY, "refused");
}

static int start_without_resources(void *)
{
    struct errmsg forked, spawned;
    return setrlimit(RLIMIT_NPROC, &(struct rlimit){}) ||
           process_run(&(struct process_options){.function = return_3}, &forked) != E_AGAIN ||
           process_run(&(struct process_options){SHELL(":")}, &spawned) != E_AGAIN ||
           strcmp(forked.text, "cannot start a process: Resource temporarily unavailable") != 0;
}

static void a_lack_of_processes_is_reported(void)
{
    UNIT_INT(process_run(
                 &(struct process_options){.function = start_without_resources, .owner = STRANGER},
                 nullptr),
             0);
}

static void a_start_that_hangs_does_not_block_the_parent(void)
{
    int ends[2], status = 0;
    pid_t pid;
    UNIT_REQUIRE(!pipe(ends));
    UNIT_INT(process_start(&(struct process_options){SHELL(":"), PROCESS_FDS(0, 1, ends[1]),
                                                     .prepare = refuse, .arg = &(unsigned){7}},
                           &pid, nullptr),
             0);
    UNIT_STR(read_pipe(ends), "refused\n");
    UNIT_TRUE(process_wait(&pid, LONG_MS, &status) && status == PROCESS_NOT_STARTED);
}

/* ---- the end ---- */

static void a_wait_ends_at_its_deadline_and_leaves_the_child_alone(void)
{
    pid_t pid;
    int status = 0;
    UNIT_REQUIRE(
        !process_start(&(struct process_options){.function = sleep_for_ever}, &pid, nullptr));
    UNIT_TRUE(!process_wait(&pid, 0, &status) && !process_wait(&pid, 20, &status) && pid);
    kill(pid, SIGUSR1);
    UNIT_TRUE(process_has_ended(pid, LONG_MS, &status) && !kill(pid, 0));
    pid_t ended = pid;
    UNIT_TRUE(process_wait(&pid, 0, nullptr) && !pid && kill(ended, 0));
    UNIT_INT(status, -SIGUSR1);
}

static void the_status_is_kept_although_sigchld_was_ignored(void)
{
    struct errmsg em;
    signal(SIGCHLD, SIG_IGN);
    UNIT_INT(process_run(&(struct process_options){.function = return_3}, &em), E_PEER);
    UNIT_STR(em.text, "exit status 3");
}

static void a_kill_reaches_the_whole_group(void)
{
    int ends[2];
    char byte;
    pid_t pid;
    UNIT_REQUIRE(!pipe2(ends, O_CLOEXEC));
    UNIT_REQUIRE(!process_start(
        &(struct process_options){SHELL("(echo; sleep 60; echo survived) & wait"),
                                  PROCESS_FDS(0, ends[1]), .group = PROCESS_OWN_GROUP},
        &pid, nullptr));
    UNIT_INT(read(ends[0], &byte, 1), 1);
    process_kill(&pid);
    UNIT_INT(pid, 0);
    UNIT_STR(read_pipe(ends), "");
}

UNIT_MAIN("process", UNIT_TEST(a_program_gets_its_environment_and_is_found_in_path),
          UNIT_TEST(a_program_gets_only_the_listed_descriptors),
          UNIT_TEST(a_descriptor_is_not_overwritten_before_it_is_passed),
          UNIT_TEST(a_child_gets_its_group_or_session),
          UNIT_TEST(a_program_inherits_blocked_and_ignored_signals_unless_told_otherwise),
          UNIT_TEST(no_handler_of_the_parent_runs_in_the_child),
          UNIT_TEST(a_plain_program_is_started_without_fork),
          UNIT_TEST(a_program_runs_as_its_owner),
          UNIT_TEST(a_child_dies_with_its_parent_even_after_a_change_of_user),
          UNIT_TEST(a_watchdog_acts_only_when_its_lifeline_is_closed),
          UNIT_TEST(a_failed_start_is_reported_with_its_cause),
          UNIT_TEST(a_lack_of_processes_is_reported),
          UNIT_TEST(a_start_that_hangs_does_not_block_the_parent),
          UNIT_TEST(a_wait_ends_at_its_deadline_and_leaves_the_child_alone),
          UNIT_TEST(the_status_is_kept_although_sigchld_was_ignored),
          UNIT_TEST(a_kill_reaches_the_whole_group))
