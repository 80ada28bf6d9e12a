/* systemctl.c: runs systemctl as a step of a procedure. */
#include "tools/server/host/systemctl.h"

#include "node/os/process.h"

bool systemd_is_running(void)
{
    return !access("/run/systemd/system", F_OK);
}

/* `unit` may be NULL. Does nothing without systemd, as when a package is removed in a chroot. */
bool systemctl_run(struct run *r, const char *verb, const char *unit)
{
    const char *argv[] = {"systemctl", verb, unit, nullptr};
    struct errmsg em;
    if (!run_ok(r) || !systemd_is_running()) {
        return run_ok(r);
    }
    run_say(r, "  systemctl %s%s%s", verb, unit ? " " : "", unit ? unit : "");
    return r->options.dry_run ||
           !process_run(&(struct process_options){argv, .searches_path = true}, &em) ||
           run_fail(r, ERROR_program_failed, "systemctl %s has failed: %s", verb, em.text);
}
