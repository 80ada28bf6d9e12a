/* parent.h: for a program that a node runs, and that must not outlive it. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_PARENT_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_PARENT_H

#include <poll.h>
#include <sys/prctl.h>
#include <unistd.h>

/* This process gets the signal when its parent dies. It ends at once if that has happened. */
static inline void end_with_parent(pid_t parent, int signal)
{
    prctl(PR_SET_PDEATHSIG, signal);
    if (getppid() != parent) {
        _exit(0);
    }
}

/* The same for a node's child, which is not told the pid of its parent. The node reads the child's
 * output, so a broken pipe shows that it has already died. */
static inline void end_with_node(int signal)
{
    struct pollfd output = {.fd = STDOUT_FILENO};
    prctl(PR_SET_PDEATHSIG, signal);
    if (poll(&output, 1, 0) > 0 && output.revents & POLLERR) {
        _exit(0);
    }
}

#endif
