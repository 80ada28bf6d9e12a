/* problems_durability.c: finds the problems of durability=cluster, on the leader. */
#include "node/failover/durability.h"
#include "node/status/problems.h"

#include "node/admin/handler.h"
#include "node/failover/failover.h"
#include "raft/state/servers.h"

/* clang-format off */
#define MSG_CHECK_GUARD \
    "Check that holdfast gate guard is running on its host, and read its log. Meanwhile run on the source: SET GLOBAL sync_binlog = 1, GLOBAL innodb_flush_log_at_trx_commit = 1"
#define MSG_START_OR_OVERRIDE \
    "Unless its gate is still working, remove the cause and start the server. Or run holdfast gate override on its machine, start it, and rebuild it"
/* clang-format on */

static void find_source_staying_relaxed(const struct control *control, const char *address,
                                        const char *note, struct problem_list *list)
{
    constexpr struct duration OVERDUE_TIME = SECONDS(10);
    struct durability_report report = durability_get_report(control);
    struct source_status link;
    source_get_status(control->source, &link);
    if (report.reason[0] && link.phase == SOURCE_STREAMING &&
        time_ge(env_since(control->loop, report.obeyed_at), OVERDUE_TIME)) {
        problem_add(list, PROBLEM_source_stays_relaxed, address,
                    "the source %s is not syncing its commits, although %s%s%s", address,
                    report.reason, note[0] ? "; " : "", note)
            ->action = MSG_CHECK_GUARD;
    }
}

static void advise_on_lost_source(const struct control *control, const char *note,
                                  struct problem *p)
{
    struct failover_report failover;
    failover_get_report(control->failover, &failover);
    if (durability_recovers_from_log(control) && !note[0]) {
        p->action =
            "Wait: a candidate takes over, or the gate recovers the source from the cluster's binlog";
    } else if (failover.state == FAILOVER_OFF || failover.state == FAILOVER_PAUSED ||
               failover.state == FAILOVER_NOT_POSSIBLE) {
        problem_advise(
            p,
            "The nodes hold every commit. If no candidate is intact, first restore one with holdfast replica add --replace on its host. Promote a candidate",
            "holdfast failover --db-user USER");
    } else {
        p->action = "Wait: a candidate takes over";
    }
}

void problems_find_of_durability(const struct control *control, struct problem_list *list)
{
    const struct state *state = cluster_state(control->cluster);
    const struct record_server *s;
    for (size_t at = 0; (s = servers_next(state, &at));) {
        struct record_durability d = servers_durability(state, s->server_id);
        bool is_source = s->server_id == servers_source_id(state);
        if (d.state == SYNC_RELAXED && is_source) {
            find_source_staying_relaxed(control, s->address, d.note, list);
        }
        if (d.state != SYNC_UNRECOVERED || !s->address[0]) {
            continue;
        }
        const char *why = s->refusal[0] ? s->refusal : d.note;
        struct problem *p =
            problem_add(list, is_source ? PROBLEM_source_lost_writes : PROBLEM_server_lost_writes,
                        s->address, "%s lost unsynced writes when its host crashed%s%s", s->address,
                        why[0] ? ": " : "", why);
        if (is_source) {
            advise_on_lost_source(control, why, p);
        } else if (why[0]) {
            problem_advise(p, MSG_START_OR_OVERRIDE,
                           "holdfast replica add %s --replace --db-user USER", s->address);
        } else {
            p->action =
                "Wait while its gate recovers or rebuilds it. If this persists, read the gate's log on its host";
        }
    }
}
