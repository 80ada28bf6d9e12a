/* child.h: a program that the node runs as a child process. Its output goes to the node's log.
 *
 * Nothing here blocks. The owner, on the loop, calls child_has_ended from time to time. */
#ifndef HOLDFAST_NODE_CHILD_CHILD_H
#define HOLDFAST_NODE_CHILD_CHILD_H

#include "node/child/job_health.h"
#include "protocol/base/env.h"

#include <sys/types.h>

/* The descriptors on which a child writes: standard output, standard error, and --result-fd. */
enum { CHILD_OUTPUT, CHILD_ERRORS, CHILD_RESULT, CHILD_STREAMS };
#define CHILD_RESULT_FD "3" /* STDOUT_FILENO + CHILD_RESULT */

struct child_stream {
    int fd; /* our end of a pipe */
    char line[1024];
    size_t n; /* bytes in `line` */
};

struct child {
    /* set by the owner */
    struct env *loop;
    const char *topic; /* begins each line in the log */
    bool quiet;        /* its output is not logged, because it runs all the time */
    /* Its standard output, which has every SQL statement, is logged only at debug level. Its result
     * is logged instead. */
    bool is_brief;
    bool repeats; /* an error is logged even if it equals the line before it */

    pid_t pid;            /* also its process group; 0: the child is not running */
    struct instant since; /* when it was started; 0: never */
    /* For people: what it wrote to CHILD_RESULT_FD, or how it has ended. Whether it has succeeded
     * depends on its exit status alone. */
    char result[1024];

    /* private */
    bool is_dismissed; /* see child_dismiss */
    struct child_stream streams[CHILD_STREAMS];
    char last_error[1024];
};

/* False: the program could not be started; child->result says why. */
[[nodiscard]] bool child_start(struct child *child, const char *const *argv, char **environment);
/* Logs the child's new output. True: the child has ended; *ok is true if its exit status was 0. */
bool child_has_ended(struct child *child, bool *ok);
void child_signal(const struct child *child, int signal); /* does nothing unless it runs */

/* For a program that runs for as long as it is wanted. Any other end counts as a failure of this
 * job. True: the program has to be started now. */
bool child_supervise(struct child *child, struct job_health *health, enum job_kind kind,
                     bool is_wanted);
/* Ends such a program, without counting that as a failure. */
void child_dismiss(struct child *child, int signal);

struct command_line {
    const char *words[320]; /* `holdfast verify` may get the addresses of 256 replicas */
    size_t n;
    char program[1024];
};

/* Begins a command line of `holdfast`, for the node at this socket. */
void command_line_begin(struct command_line *line, const char *socket);
/* Leaves out an option whose value is empty. */
void command_line_add(struct command_line *line, const char *option, const char *value);

/* Writes the path of a program; `name` is relative to the directory of holdfastd. */
[[nodiscard]] bool child_find_program(const char *name, char *path, size_t size);

#endif
