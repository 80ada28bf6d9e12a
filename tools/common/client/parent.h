/* parent.h: for a program that a node runs, and that must not outlive it. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_PARENT_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_PARENT_H

#include <poll.h>
#include <sys/prctl.h>
#include <unistd.h>

/* This process gets the signal when its node dies. It exits at once if that has happened, which a
 * broken pipe shows, because the node reads the output of its children. */
static inline void end_with_node(int signal)
{
    struct pollfd output = {.fd = STDOUT_FILENO};
    prctl(PR_SET_PDEATHSIG, signal);
    if (poll(&output, 1, 0) > 0 && output.revents & POLLERR) {
        _exit(0);
    }
}

#endif
