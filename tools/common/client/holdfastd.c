/* holdfastd.c: runs another program of Holdfast, from the same installation as this one. */
#include "tools/common/client/holdfastd.h"

#include "protocol/base/mem.h"
#include "tools/common/client/report.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MSG_CANNOT_RUN "%s: cannot run %s: %s; install it on this machine"

/* Looks in the installation of this program first, and then in PATH. Returns NULL, with errno. */
static char *find_installed(const char *name)
{
    char own[PATH_MAX] = "";
    const char *given = getenv("PATH");
    ssize_t n = readlink("/proc/self/exe", own, sizeof own - 1);
    char *slash = n > 0 ? memrchr(own, '/', (size_t)n) : nullptr;
    static const char *const places[] = {"", "../sbin/", "../bin/"};
    for (size_t i = 0; slash && i < sizeof places / sizeof places[0]; i++) {
        LOCAL_STR(path) = mem_printf("%.*s/%s%s", (int)(slash - own), own, places[i], name);
        if (!access(path, X_OK)) {
            return mem_str(path);
        }
    }
    LOCAL_STR(dirs) = mem_str(given ? given : "/bin:/usr/bin");
    for (char *rest = dirs, *dir; (dir = strsep(&rest, ":"));) {
        LOCAL_STR(path) = mem_printf("%s/%s", dir, name);
        if (dir[0] && !access(path, X_OK)) {
            return mem_str(path);
        }
    }
    return nullptr;
}

int holdfastd_exec(const char *command, char *const *args)
{
    LOCAL_STR(path) = find_installed(args[0]);
    if (path) {
        execv(path, args);
    }
    return report_error(ERROR_program_missing, MSG_CANNOT_RUN, command, args[0], strerror(errno));
}

int holdfastd_open(const char *command)
{
    LOCAL_STR(path) = find_installed("holdfastd");
    int fd = path ? open(path, O_PATH) : -1; /* a script would need it after the exec */
    if (fd < 0) {
        (void)report_error(ERROR_program_missing, MSG_CANNOT_RUN, command, "holdfastd",
                           strerror(errno));
    }
    return fd;
}
