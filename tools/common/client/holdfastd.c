/* holdfastd.c: runs another program of Holdfast, from the same installation as this one. */
#include "tools/common/client/holdfastd.h"

#include "tools/common/client/report.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Runs the program of the same installation as this one. Returns only if there is none. */
static void exec_installed(char *const *args)
{
    static const char *const places[] = {"", "../sbin/", "../bin/"};
    char own[PATH_MAX], path[PATH_MAX + 32];
    ssize_t n = readlink("/proc/self/exe", own, sizeof own - 1);
    char *slash = n > 0 ? memrchr(own, '/', (size_t)n) : NULL;
    if (!slash) {
        return;
    }
    *slash = 0;
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        snprintf(path, sizeof path, "%s/%s%s", own, places[i], args[0]);
        execv(path, args);
    }
}

int holdfastd_exec(const char *command, char *const *args)
{
    exec_installed(args);
    execvp(args[0], args);
    return report_error(ERROR_program_missing, "%s: cannot run %s: %s; install it on this machine",
                        command, args[0], strerror(errno));
}
