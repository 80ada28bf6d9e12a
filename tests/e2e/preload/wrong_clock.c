/* wrong_clock: a library for LD_PRELOAD that adds $WRONG_CLOCK seconds to the time of day.
 *
 * It affects only `holdfast`. A database server passes absolute times to the kernel, so its waits
 * would end at once or never. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now)
{
    int rv = (int)syscall(SYS_clock_gettime, clock, now);
    if (!rv && clock == CLOCK_REALTIME && !strcmp(program_invocation_short_name, "holdfast")) {
        /* Test servers may load this library with an older glibc than it was built with. strtod()
         * allows that, whereas strtol() has had a new symbol since glibc 2.38. */
        now->tv_sec += (time_t)strtod(getenv("WRONG_CLOCK"), nullptr);
    }
    return rv;
}

time_t time(time_t *result)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (result) {
        *result = now.tv_sec;
    }
    return now.tv_sec;
}
