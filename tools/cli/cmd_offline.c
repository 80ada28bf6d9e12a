/* cmd_offline.c: `holdfast recover` and `holdfast debug`. They work on files that only the daemon
 * can read. So this program replaces itself by holdfastd: the one in the same directory, the one of
 * the same installation, or the first one in PATH. */
#include "tools/cli/cli.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Runs the holdfastd that belongs to this program. Returns only if there is none. */
static void recover_exec_installed(char *const *args)
{
    static const char *const places[] = {"holdfastd", "../sbin/holdfastd"};
    char own[PATH_MAX], path[PATH_MAX + 32];
    ssize_t n = readlink("/proc/self/exe", own, sizeof own - 1);
    char *slash = n > 0 ? memrchr(own, '/', (size_t)n) : NULL;
    if (!slash) {
        return;
    }
    *slash = 0;
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        snprintf(path, sizeof path, "%s/%s", own, places[i]);
        execv(path, args);
    }
}

static int recover_exec(const char *command, char *const *args)
{
    recover_exec_installed(args);
    execvp(args[0], args);
    return report_error("%s: cannot run holdfastd: %s; install it on this machine", command,
                        strerror(errno));
}

int cmd_recover(struct cli *cli)
{
    if (!cli->options.recover.data_dir || !cli->options.recover.force_new_cluster) {
        return report_usage(
            "recover: --data-dir DIR and --force-new-cluster are both needed; see: holdfast recover --help");
    }
    char *dir =
        (char *)(uintptr_t)cli->options.recover.data_dir; /* execv does not change its arguments */
    char *args[] = {"holdfastd",
                    "--force-new-cluster",
                    "--data-dir",
                    dir,
                    cli->options.recover.yes ? "--yes" : NULL,
                    NULL};
    return recover_exec("recover", args);
}

int cmd_debug(struct cli *cli)
{
    char *args[] = {"holdfastd", "--inspect", cli->words[0], NULL};
    return recover_exec("debug", args);
}
