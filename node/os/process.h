/* process.h: the only way to start a child process, and to wait for it.
 *
 * A child runs a program or a function. It inherits whatever its options do not mention, except
 * the signal handlers, which never run in it. A pid of 0 always means that there is no child.
 *
 * A program that needs none of the options marked "forks" is started without copying the caller's
 * page tables, and may be started by a process with several threads. holdfastd starts only such
 * programs, because its loop is on the path of a commit. */
#ifndef HOLDFAST_NODE_OS_PROCESS_H
#define HOLDFAST_NODE_OS_PROCESS_H

#include "node/os/owner.h"

#include <signal.h>
#include <unistd.h>

constexpr int PROCESS_FDS_MAX = 4;
constexpr int PROCESS_DEV_NULL = -1;     /* in place of a descriptor */
constexpr int PROCESS_FOREVER = -1;      /* in place of milliseconds */
constexpr int PROCESS_NOT_STARTED = 127; /* an exit status, as in a shell */

/* Lists the caller's descriptors that become the child's 0, 1, and so on. */
#define PROCESS_FDS(...) .fds = {__VA_ARGS__}, .n_fds = sizeof(int[]){__VA_ARGS__} / sizeof(int)

struct process_options {
    const char *const *argv;  /* starts a program; the list ends with nullptr */
    const char *path;         /* of the program, if that is not argv[0] */
    bool searches_path;       /* a name without a slash is looked up in PATH */
    int program_fd;           /* forks; runs this descriptor of the child instead of a path */
    char *const *environment; /* replaces that of the caller */

    /* Forks, and runs this function, whose result is the exit status. With neither a program nor a
     * function, process_start returns in the child too, where the pid is 0. */
    int (*function)(void *arg);
    void *arg;

    int fds[PROCESS_FDS_MAX], n_fds; /* see PROCESS_FDS */
    bool closes_other_fds;

    bool blocks_signals;  /* all of them, so that the parent decides what a signal means */
    const sigset_t *mask; /* otherwise these, instead of those that the caller blocks */
    int default_signal;   /* gets its default action, although the caller may ignore it */
    int death_signal;     /* forks; the child gets it when the calling thread ends */
    enum { PROCESS_SAME_GROUP, PROCESS_OWN_GROUP, PROCESS_OWN_SESSION } group;

    /* Each of these forks. They take effect in this order. */
    bool has_no_network; /* see no_network.h */
    struct owner owner;  /* see owner_become */
    const char *dir;     /* the working directory */
    /* Runs in the child, when it has its descriptors. An error cancels the start. */
    int (*prepare)(void *arg, struct errmsg *em);
};

/* After a failure *pid is 0, and the message has the cause. The code is E_AGAIN if the system has
 * no process or descriptor left. The caller keeps its descriptors. */
[[nodiscard]] int process_start(const struct process_options *options, pid_t *pid,
                                struct errmsg *em);
/* Also waits for the end of the child. Returns E_PEER unless its exit status is 0. */
[[nodiscard]] int process_run(const struct process_options *options, struct errmsg *em);

/* Starts a child that calls the function when *lifeline has been closed, for example by the death
 * of this process. The child has its own session, and blocks all signals. Of the caller's
 * descriptors it keeps at most the standard output and error. *lifeline is -1 after a failure. */
[[nodiscard]] int process_start_watchdog(int (*function)(void *arg), void *arg, bool keeps_output,
                                         pid_t *pid, int *lifeline, struct errmsg *em);

/* Waits up to `ms` for the end of a child. At the deadline it returns false, and the child keeps
 * running. Otherwise *pid becomes 0, and *status is the exit status, or the negated number of the
 * signal that has ended the child. `status` may be nullptr, and is unchanged without a child. */
bool process_wait(pid_t *pid, int ms, int *status);
/* The same without reaping the child, so that its pid cannot be reused before process_kill. */
bool process_has_ended(pid_t pid, int ms, int *status);
/* Kills a child and the process group that it leads, and reaps the child. */
void process_kill(pid_t *pid);

/* For a program that asks for the death signal itself. It exits if the parent has already died. */
void process_end_with_parent(pid_t parent, int signal);
/* For owner.c: the kernel forgets the death signal whenever the user changes. */
void process_renew_death_signal(void);

/* Replaces this process by a program. Returns only after a failure, with errno. */
void process_replace(const char *path, const char *const *argv);

#endif
