/* problems_writes.c: collects the facts for the verdict on writes (node/monitor/writes.h), and
 * turns that verdict into a problem with a remedy. */
#include "node/status/problems.h"

#include "node/failover/failover.h"
#include "node/monitor/loss.h"
#include "node/monitor/quorum.h"
#include "raft/state/servers.h"

#include <inttypes.h>

/* clang-format off */
#define MSG_FIND_LOCK_HOLDER \
    "Find the session that ran FLUSH TABLES WITH READ LOCK or BACKUP STAGE, often that of a backup, and end it. Be sure of it before you use KILL. Run on the source"
#define MSG_FREE_CONNECTIONS \
    "Stop the client that holds the connections, and limit its account with MAX_USER_CONNECTIONS. Or raise max_connections. To see the sessions, run on the source"
#define MSG_MAKE_WRITABLE \
    "If that is intended, waive the check read_only. Otherwise remove read_only from the source's option file, or it returns at each restart, and "
/* clang-format on */

struct writes_facts problems_get_writes_facts(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    const struct source_change *change = source_change_unfinished(state);
    struct wall_time leaderless = cluster_leaderless_since(control->cluster),
                     now = env_wall(control->loop);
    struct source_status link;
    struct failover_report failover;
    source_get_status(control->source, &link);
    failover_get_report(control->failover, &failover);
    bool is_connecting = link.phase != SOURCE_STREAMING && !link.error[0];
    return (struct writes_facts){
        .is_followed = state->has_source && state->source.running,
        .needs_acks = state_mode(state) != MODE_COPY ||
                      loss_stored(&state->records, link.address).protected_once,
        .is_released = quorum_knows_release(control->cluster),
        .is_leader = cluster_leading(control->cluster),
        .has_leader = cluster_leader(control->cluster) != 0,
        .leaderless_for = time_is_set(leaderless) && time_lt(leaderless, now)
                              ? duration_whole_s(time_diff(now, leaderless))
                              : DURATION_ZERO,
        .is_changing = change && change->step != SOURCE_CHANGE_WRITABLE,
        .is_routine = change ? change->kind == SOURCE_CHANGE_SWITCHOVER : is_connecting,
        .waives_read_only = state_policy(state).waived.has[CHECK_read_only],
        .has_broken_volume =
            monitor_get_barrier(control->monitor, servers_source_id(state)).guard.health >=
            VOLUME_FULL,
        .outage_time = SECONDS(failover.outage.seconds),
        .outage_reason = failover.outage.seconds ? failover.outage.reason : "",
        .source = monitor_get_activity(control->monitor)};
}

static void advise_on_writes(struct problem *p, const struct writes_verdict *v)
{
    switch (v->cause) {
    case WRITES_global_lock:
        if (v->blocker.id && !v->blocker.is_guess) {
            problem_advise(
                p, "Let that session finish. Or end it, which spoils a backup: run on the source",
                "KILL %" PRIu64, v->blocker.id);
        } else {
            problem_advise(p, MSG_FIND_LOCK_HOLDER, "SHOW PROCESSLIST");
        }
        break;
    case WRITES_connections:
        p->detail = DETAIL_NO_CONNECTIONS;
        problem_advise(p, MSG_FREE_CONNECTIONS, "SHOW PROCESSLIST");
        break;
    case WRITES_table_lock:
        problem_advise(
            p,
            "Look for LOCK TABLES, or for DDL that waits for an open transaction. Run on the source",
            "SHOW PROCESSLIST");
        break;
    case WRITES_volume:
    case WRITES_disk: p->action = "Check the storage of the source, and what else uses it"; break;
    case WRITES_large_transaction:
        p->action =
            "Wait for it, because a rollback takes longer. Split such transactions in the future";
        break;
    case WRITES_cluster:
        problem_advise(
            p, "Check the network from the source, and look for members that are slow or behind",
            "holdfast member list");
        break;
    default:
        problem_advise(
            p, "Check the load and the storage of the source. To see its sessions, run there",
            "SHOW PROCESSLIST");
        break;
    }
}

/* A promoted replica often has read_only in its option file, which applies again after a restart.
 */
static void add_read_only_source(const struct control *control, const char *address,
                                 struct problem_list *list)
{
    struct problem *p = problem_add(list, PROBLEM_source_read_only, address,
                                    "the source %s is read-only", address);
    if (state_mode(cluster_state(control->cluster)) == MODE_COPY) {
        problem_advise(p, MSG_MAKE_WRITABLE "run there", "SET GLOBAL read_only = OFF");
    } else {
        problem_advise(p, MSG_MAKE_WRITABLE "make it writable", REPAIR_COMMAND);
    }
}

void problems_find_of_writes(const struct control *control, const char *address,
                             struct problem_list *list)
{
    struct writes_verdict v = problems_judge_writes(control);
    if (v.state == WRITES_YES || v.state == WRITES_UNKNOWN || v.cause == WRITES_outage ||
        v.cause == WRITES_source_lost) {
        return; /* the cluster's own outages have their own kinds of problem */
    }
    if (v.cause == WRITES_read_only) {
        add_read_only_source(control, address, list);
        return;
    }
    advise_on_writes(problem_add(list,
                                 v.state == WRITES_DOWN ? PROBLEM_writes_down : PROBLEM_writes_slow,
                                 address, "writes on %s are %s: %s", address,
                                 WRITES_STATE_NAMES[v.state], v.reason),
                     &v);
}
