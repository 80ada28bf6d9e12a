/* repair.c: `holdfast source repair` does whatever is unfinished or missing around the source.
 *
 * Happy path, with the most urgent step first:
 * - Finish or undo a source change whose command has died (resume.c).
 * - Protect a source that has restarted, and allow writes there (reopen.c).
 * - Give each server the accounts that the nodes need, such as those for a new node.
 *
 * A step that has nothing to do changes nothing, so the command can be repeated. It never changes
 * the mode, and does not take back a release.
 *
 * Failure modes: the accounts are repaired even if the source cannot be opened. A replica that is
 * down only causes a warning. */
#include "tools/ha/source/procedures.h"

#include "tools/common/mysqld/cluster_account.h"
#include "tools/common/mysqld/failover_account.h"
#include "tools/common/procedure/cluster_verdict.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/ha/failover/procedures.h"

static bool repair_source_change(struct run *r)
{
    LOCAL_BUF(unused, RUN_TEXT_MAX);
    const struct change *change = changes_unfinished(run_changes(r));
    if (!change) {
        return false;
    }
    if (r->options.dry_run) {
        run_done(r, "The source change from %s to %s would be finished or undone.", change->from,
                 change->to);
        return true;
    }
    struct json json = r->json;
    r->json = json_begin(&unused, '{');
    if (run_read_cluster(r)) {
        resume_unfinished(r);
    }
    r->json = json;
    r->change.has_step = r->must_finish = false;
    run_read_changes(r);
    known_servers_read(r);
    run_read_status(r);
    return true;
}

/* The cluster's account may be the operator's own, and then only needs its privileges. */
static void repair_accounts(struct run *r, enum account_choice choice)
{
    LOCAL_SERVER(source);
    failover_account_repair(r, choice);
    if (run_ok(r) && run_mode(r) != MODE_COPY && run_source_phase(r) == SOURCE_STREAMING &&
        server_connect(r, &source, run_status(r, STATUS_source))) {
        cluster_account_complete_grants(r, &source);
    }
}

static bool repair_source_and_accounts(struct run *r, enum account_choice choice)
{
    /* The source is opened only while the cluster follows it, which may need a new account. */
    bool is_followed = run_source_phase(r) == SOURCE_STREAMING;
    if (!is_followed) {
        repair_accounts(r, choice);
    }
    bool began_ok = run_ok(r), is_reopened = run_mode(r) != MODE_COPY && reopen_if_needed(r);
    if (is_followed && began_ok && r->failure.name != ERROR_interrupted) {
        struct cleanup cleanup = run_cleanup_begin(r);
        r->must_finish = false;
        repair_accounts(r, choice);
        run_cleanup_end(r, &cleanup);
    }
    return is_reopened;
}

void repair_source(struct run *r, enum account_choice choice)
{
    bool is_resumed = false, is_reopened = false;
    if (choice == ACCOUNT_REMOVE) {
        failover_account_remove(r);
    } else if (server_prepare_login(r, (struct server_list){.n = 0}) && run_read_changes(r) &&
               known_servers_read(r) && run_read_status(r)) {
        if (!run_status(r, STATUS_source)[0]) {
            run_fail(r, ERROR_no_source,
                     "no source is set. To protect one: holdfast source protect HOST --db-user %s",
                     run_db_user(r));
        }
        is_resumed = repair_source_change(r);
        is_reopened = !(is_resumed && r->options.dry_run) && repair_source_and_accounts(r, choice);
    }
    run_read_status(r);
    const char *user = run_status(r, STATUS_failover_user);
    json_str(&r->json, "account", user[0] ? user : nullptr);
    json_bool(&r->json, "resumed", is_resumed);
    json_bool(&r->json, "reopened", is_reopened);
    if (choice == ACCOUNT_REMOVE || r->options.dry_run || !run_ok(r)) {
        json_str(&r->json, "protected", nullptr);
        return;
    }
    if (!user[0] && run_mode(r) != MODE_COPY) {
        run_say(
            r,
            "The nodes have no failover account, so they cannot watch or move replicas. To create it, add --account create.");
    }
    bool has_changed = is_resumed || r->statements.len;
    (void)cluster_verdict_print(r);
    run_done(r, has_changed
                    ? "The repair is complete."
                    : "There was nothing to repair. holdfast status lists any other problems.");
}
