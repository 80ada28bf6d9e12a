/* child.c: starts and stops the node's child processes. */
#include "node/child/child.h"

#include "node/os/process.h"
#include "protocol/base/check.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* the most that a pipe holds, with Linux's default limits */
constexpr int PIPE_BYTES_MAX = 1 << 20;

bool child_find_program(const char *name, char *path, size_t size)
{
    ssize_t n = readlink("/proc/self/exe", path, size - strlen(name) - 1);
    char *slash = n > 0 ? memrchr(path, '/', (size_t)n) : nullptr;
    if (slash) {
        memcpy(slash + 1, name, strlen(name) + 1);
    }
    return slash != nullptr;
}

bool child_start(struct child *child, const char *const *argv, char **environment)
{
    struct errmsg em;
    int ends[CHILD_STREAMS][2], opened = 0;
    child->since = env_now(child->loop);
    child->result[0] = '\0';
    child->is_dismissed = false;
    while (opened < CHILD_STREAMS && !pipe2(ends[opened], O_CLOEXEC)) {
        opened++;
    }
    int rv = opened < CHILD_STREAMS ? err_errno(&em, errno, "cannot run %s", argv[0]) : 0;
    if (!rv) {
        struct process_options options = {
            argv, .environment = environment, .group = PROCESS_OWN_GROUP,
            PROCESS_FDS(PROCESS_DEV_NULL, ends[0][1], ends[1][1], ends[2][1])};
        rv = process_start(&options, &child->pid, &em);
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
        snprintf(child->result, sizeof child->result, "%s", em.text);
        env_log(child->loop, ENV_ERROR, "%s: %s", child->topic, child->result);
    }
    return !rv;
}

static void child_take_line(struct child *child, int which)
{
    struct child_stream *stream = &child->streams[which];
    stream->line[stream->n] = 0;
    if (stream->n && which == CHILD_RESULT) {
        memcpy(child->result, stream->line, stream->n + 1);
    } else if (stream->n && !child->quiet && strcmp(stream->line, child->last_error) != 0) {
        env_log(child->loop,
                which == CHILD_ERRORS ? ENV_WARN
                : child->is_brief     ? ENV_DEBUG
                                      : ENV_INFO,
                "%s: %s", child->topic, stream->line);
        snprintf(child->last_error, sizeof child->last_error, "%s",
                 which == CHILD_ERRORS && !child->repeats ? stream->line : "");
    }
    stream->n = 0;
}

/* Empties a pipe. The limit keeps a process that never stops writing from blocking the loop. */
static void child_read(struct child *child, int which)
{
    struct child_stream *stream = &child->streams[which];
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

bool child_has_ended(struct child *child, bool *ok)
{
    int status = 0;
    bool ended = process_wait(&child->pid, 0, &status);
    for (int i = 0; i < CHILD_STREAMS; i++) {
        child_read(child, i);
        if (ended) {
            child_take_line(child, i);
            close(child->streams[i].fd);
        }
    }
    if (!ended) {
        return false;
    }
    *ok = status == 0;
    if (status < 0) {
        snprintf(child->result, sizeof child->result, "the program was terminated by signal %d",
                 -status);
    } else if (!*ok && !child->result[0]) {
        snprintf(child->result, sizeof child->result, "the program exited with status %d%s%.900s",
                 status, child->last_error[0] ? ": " : "", child->last_error);
    }
    if (*ok && child->is_brief && child->result[0]) {
        env_log(child->loop, ENV_INFO, "%s: %s", child->topic, child->result);
    }
    if (status == EXIT_INTERNAL_ERROR && child->quiet) {
        env_log(child->loop, ENV_ERROR, "%s: %s", child->topic, child->result);
    }
    return true;
}

void child_signal(const struct child *child, int signal)
{
    if (child->pid) {
        (void)kill(-child->pid, signal);
    }
}

void child_dismiss(struct child *child, int signal)
{
    child->is_dismissed = child->pid;
    child_signal(child, signal);
}

bool child_supervise(struct child *child, struct job_health *health, enum job_kind kind,
                     bool is_wanted)
{
    bool ok;
    if (child->pid && !child_has_ended(child, &ok)) {
        return false;
    }
    if (child->is_dismissed) {
        job_forget(health, kind, 0);
    } else if (job_is_running(health, kind, 0)) { /* it has ended, or could not be started */
        job_failed(health, kind, 0, child->result[0] ? child->result : "the program has ended");
    }
    child->is_dismissed = false;
    if (!job_is_due(health, kind, 0, is_wanted)) {
        return false;
    }
    job_began(health, kind, 0);
    return true;
}

void command_line_begin(struct command_line *line, const char *socket)
{
    *line = (struct command_line){.words = {line->program, "--unattended", "--socket", socket},
                                  .n = 4,
                                  .program = "holdfast"};
    if (!child_find_program("holdfast", line->program, sizeof line->program) ||
        access(line->program, X_OK)) {
        (void)child_find_program("../bin/holdfast", line->program, sizeof line->program);
    }
}

void command_line_add(struct command_line *line, const char *option, const char *value)
{
    if (value[0]) {
        line->words[line->n++] = option;
        line->words[line->n++] = value;
    }
}
