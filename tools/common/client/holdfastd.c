/* holdfastd.c: runs another program of Holdfast, from the same installation as this one. */
#include "tools/common/client/holdfastd.h"

#include "node/os/process.h"
#include "protocol/base/mem.h"
#include "tools/common/client/report.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MSG_CANNOT_RUN "cannot run %s: %s; install it on this machine"

char *holdfastd_find(const char *name, struct errmsg *em)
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
    (void)err_set(em, E_NOTFOUND, MSG_CANNOT_RUN, name, strerror(errno));
    return nullptr;
}

int holdfastd_exec(const char *command, const char *const *args)
{
    struct errmsg em;
    LOCAL_STR(path) = holdfastd_find(args[0], &em);
    if (path) {
        process_replace(path, args);
        (void)err_set(&em, E_IO, MSG_CANNOT_RUN, args[0], strerror(errno));
    }
    return report_error(ERROR_program_missing, "%s: %s", command, em.text);
}
