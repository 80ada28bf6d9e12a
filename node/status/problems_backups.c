/* problems_backups.c: finds overdue, failed and damaged base backups, on the leader. */
#include "node/retention/inventory.h"
#include "node/status/problems.h"

#include "node/admin/handler.h"

static const char SUBJECT[] = "backups";

static bool has_backup_hosts(const struct state *state)
{
    for (size_t i = 0; i < state->n_users; i++) {
        if (state->users[i].roles & ROLE_BACKUP && inventory_server_of(state->users[i].name)) {
            return true;
        }
    }
    return false;
}

static void report_overdue_backup(const struct backup_set *set, struct problem_list *list)
{
    const struct base_backup *newest = backup_summarize(set).newest;
    char time[SQL_TIME_SIZE];
    sql_time_text(newest ? wall_time_from_s(newest->ended) : WALL_TIME_NONE, time);
    bool is_upgraded = false;
    for (size_t i = 0; i < set->n; i++) {
        is_upgraded |= set->all[i].needs_older_server;
    }
    struct problem *p = problem_add(
        list, PROBLEM_backup_overdue, SUBJECT, "%s%s",
        newest ? "the last base backup was made at "
        : is_upgraded
            ? "the source was upgraded, and no base backup can be restored with its version"
            : "no base backup can be restored up to the present",
        time);
    if (set->n == BASE_BACKUPS_MAX) {
        problem_advise(p, "The list of backups is full. Shorten archive_expire, or delete some",
                       "holdfast backup list");
    } else {
        problem_advise(
            p,
            "Check holdfast-backup.timer on the database hosts. To make a backup now, run on a replica's host",
            "holdfast backup create");
    }
}

void problems_find_of_backups(const struct control *control, struct problem_list *list)
{
    const struct state *state = cluster_state(control->cluster);
    const struct base_backup *failed = nullptr, *damaged = nullptr, *warned = nullptr;
    size_t n_damaged = 0;
    if (!state_archive(state)->running) {
        return;
    }
    LOCAL_INVENTORY(inventory, control);
    for (size_t i = 0; i < inventory.set.n; i++) {
        const struct base_backup *b = inventory.set.all[i].record;
        failed = inventory.plans[i].keeping == KEEP_FAILURE ? b : failed;
        warned = b->state == BACKUP_GOOD && b->warning[0] ? b : warned;
        if (b->state == BACKUP_DAMAGED) {
            damaged = b;
            n_damaged++;
        }
    }
    if (decide_backup_overdue(&inventory.set, has_backup_hosts(state))) {
        report_overdue_backup(&inventory.set, list);
    }
    if (failed) {
        problem_advise(
            problem_add(list, PROBLEM_backup_failed, SUBJECT,
                        "the backup of server %" PRIu32 " failed: %s", failed->server_id,
                        failed->state == BACKUP_RUNNING ? BACKUP_HOST_IS_SILENT : failed->error),
            "Remove the cause. Then wait for the timer, or run on a replica's host",
            "holdfast backup create");
    }
    if (damaged && backup_is_disputed(damaged) && decide_backup_is_last(&inventory.set, damaged)) {
        problem_advise(
            problem_add(list, PROBLEM_backup_damaged, SUBJECT,
                        "backup %s is restored only if you name it with --backup: %s", damaged->id,
                        damaged->error),
            "Keep it, because the source may have been the faulty server. Repair or waive the difference, and then run on a replica's host",
            "holdfast backup create");
    } else if (damaged) {
        problem_advise(problem_add(list, PROBLEM_backup_damaged, SUBJECT,
                                   "backup %s is damaged%s: %s", damaged->id,
                                   n_damaged > 1 ? ", and is not the only one" : "",
                                   damaged->error),
                       "Make sure that there is a good backup, and then delete this one",
                       "holdfast backup delete %s", damaged->id);
    } else if (warned) {
        problem_advise(problem_add(list, PROBLEM_backup_damaged, SUBJECT,
                                   "backup %s may be damaged, but restores still use it; %s",
                                   warned->id, warned->warning),
                       "Repeat the test with an administrator's account, whose verdict counts",
                       "holdfast backup verify %s%s", warned->id,
                       warned->warned_test == BACKUP_TEST_RESTORE ? " --restore" : "");
    }
}
