/* parent.h: for a program that a node runs, and that must not outlive it. */
#ifndef HOLDFAST_TOOLS_CLIENT_PARENT_H
#define HOLDFAST_TOOLS_CLIENT_PARENT_H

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

#endif
