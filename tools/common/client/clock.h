/* clock.h: time, for programs that block. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_CLOCK_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_CLOCK_H

#include "tools/common/client/task.h"

#include <time.h>
#include <unistd.h>

/* monotonic seconds */
static inline double clock_seconds(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* Unlike usleep, it lets other tasks run meanwhile. */
static inline void clock_sleep(int ms)
{
    (void)task_poll(-1, 0, ms);
}

/* Sleeps for 0.2 s, before a program asks again. */
static inline void clock_nap(void)
{
    clock_sleep(200);
}

#endif
