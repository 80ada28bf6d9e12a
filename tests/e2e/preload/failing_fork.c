/* failing_fork: a library for LD_PRELOAD that makes fork fail while the file $FAILING_FORK exists,
 * as if the system had no process left. */
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

static const char *control_file;

/* A process that changes its user clears its environment. */
__attribute__((constructor)) static void find_control_file(void)
{
    control_file = getenv("FAILING_FORK");
}

pid_t fork(void)
{
    if (!access(control_file, F_OK)) {
        errno = EAGAIN;
        return -1;
    }
    return ((pid_t (*)(void))dlsym(RTLD_NEXT, "fork"))();
}
