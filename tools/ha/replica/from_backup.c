/* from_backup.c: finds the new server on this machine, and restarts it with restored data. */
#include "tools/ha/replica/from_backup.h"

#include "protocol/base/mem.h"
#include "protocol/policy/backups.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/ha/gate/systemd.h"
#include "tools/server/checks/backup_obstacles.h"
#include "tools/server/host/swap.h"
#include "tools/server/host/systemctl.h"

#include <string.h>

constexpr int STOP_S = 3600;

static bool provision_find_local(struct run *r, const struct add_options *options,
                                 struct local_server *local)
{
    struct attempt attempt = run_attempt(r);
    if (run_ok(r) && local_server_find(r, &options->local, local)) {
        AS_OWNER(local->user);
        local_server_read(r, local, true);
    }
    bool is_named = options->local.server_config || options->local.data_dir;
    return (is_named || !run_recover(r, attempt, nullptr)) && run_ok(r);
}

bool provision_resume_swap(struct run *r, const struct add_options *options)
{
    struct local_server local;
    if (!r->options.dry_run && provision_find_local(r, options, &local) &&
        swap_is_interrupted(&local) && swap_resume(r, &local)) {
        run_fail(
            r, ERROR_server_not_running,
            "an interrupted copy to %s is now complete. Start the server, and repeat this command",
            local.dir);
    }
    return run_ok(r);
}

static bool provision_has_backup(struct run *r)
{
    bool found = false;
    for (size_t i = 0, n = run_try(r, "SHOW BACKUPS") ? r->rows.nrows : 0; i < n; i++) {
        found |= !strcmp(rows_text(&r->rows, i, BACKUP_State), BACKUP_STATE_NAMES[BACKUP_GOOD]) &&
                 value_is_yes(rows_text(&r->rows, i, BACKUP_Reaches_present));
    }
    return found;
}

bool provision_can_use_backup(struct run *r, const struct add_options *options, struct server *s,
                              struct local_server *local)
{
    if (!run_ok(r) || options->donor || !provision_has_backup(r) ||
        obstacles_read_exclusions(r)[0]) {
        return false;
    }
    bool is_local = provision_find_local(r, options, local) && local_server_is(r, local, s);
    struct attempt attempt = run_attempt(r);
    if (!is_local) {
        run_fail(r, ERROR_needs_root, "that requires running this command as root on %s",
                 s->addr.host);
    } else {
        swap_check(r, local);
    }
    return !run_recover(r, attempt,
                        "the newest backup would be faster than a dump, but is not used") &&
           run_ok(r);
}

bool provision_swap(struct run *r, struct server *s, const struct local_server *local)
{
    LOCAL_PROCESS(process) = local_server_process(r, local);
    LOCAL_STR(unit) = systemd_service_of(r, process.pid);
    struct waiting w = run_begin_wait(r, STOP_S);
    struct attempt attempt = run_attempt(r);
    /* Not systemctl stop: this statement cannot reach any other server than the one that was
     * checked. */
    if (!server_change(r, s, "SHUTDOWN") && !s->conn) {
        run_recover(r, attempt, nullptr);
    }
    if (r->options.dry_run) {
        return run_ok(r);
    }
    while (!local_process_has_ended(&process, 1000) &&
           run_wait(r, &w, "%s is shutting down", s->name)) {
    }
    if (unit) { /* cancels an automatic restart */
        systemctl_run(r, "stop", unit);
    }
    if (!run_ok(r) || !swap_commit(r, local)) {
        return false;
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    known_server_mark(r, s->server_id, UNFINISHED_PROOF, UNFINISHED_COPY);
    if (unit) {
        systemctl_run(r, "start", unit);
    } else {
        report_warn(
            "the copy is complete, and %s has shut down. Nothing restarts it, so start it now",
            s->name);
    }
    run_cleanup_end(r, &cleanup);
    return run_ok(r);
}
