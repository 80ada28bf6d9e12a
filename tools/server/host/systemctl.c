/* systemctl.c: runs systemctl as a step of a procedure. */
#include "tools/server/host/systemctl.h"

#include "protocol/base/mem.h"

#include <spawn.h>
#include <sys/wait.h>

bool systemd_is_running(void)
{
    return !access("/run/systemd/system", F_OK);
}

/* `unit` may be NULL. Does nothing without systemd, as when a package is removed in a chroot. */
bool systemctl_run(struct run *r, const char *verb, const char *unit)
{
    LOCAL_STR(verb_word) = mem_str(verb);
    LOCAL_STR(unit_word) = mem_str(unit);
    char program[] = "systemctl", *argv[] = {program, verb_word, unit_word, nullptr};
    pid_t pid;
    int status;
    if (!run_ok(r) || !systemd_is_running()) {
        return run_ok(r);
    }
    run_say(r, "  systemctl %s%s%s", verb, unit ? " " : "", unit ? unit : "");
    return r->options.dry_run ||
           (!posix_spawnp(&pid, program, nullptr, nullptr, argv, environ) &&
            waitpid(pid, &status, 0) == pid && !status) ||
           run_fail(r, ERROR_program_failed, "systemctl %s has failed", verb);
}
