/* flow_control.c: turns the candidates' progress into a limit for the source's rate.
 *
 * Happy path: the leader's answer to REPORT REPLICA asks `holdfast replica watch` for progress
 * reports. Each of them renews the limit. protocol/policy/flow.h has the rules.
 *
 * Failure mode: the reports stop, and the limit expires. */
#include "node/failover/handlers.h"
#include "node/retention/inventory.h"
#include "node/replicas/roster.h"
#include "node/source/source.h"
#include "protocol/binlog/applied_lag.h"
#include "raft/state/settings.h"

#include <string.h>

static double flow_control_now(const struct control *control)
{
    return (double)env_now(control->loop) / ENV_S;
}

static uint64_t flow_control_max_lag(const struct control *control)
{
    return setting_number(cluster_state(control->cluster), SETTING_ID_max_candidate_lag);
}

static bool flow_control_watches(const struct control *control, const struct sighting *s)
{
    const struct state *state = cluster_state(control->cluster);
    return flow_control_max_lag(control) && cluster_leading(control->cluster) && state->executed &&
           (s->state == REPLICATION_RUNS || s->state == REPLICATION_CLOSED) && !s->delay &&
           s->server_id != servers_source_id(state) && servers_get(state, s->server_id).candidate &&
           servers_fitness(state, s->server_id) >= FIT_LATER;
}

static void flow_control_renew(struct control *control)
{
    const struct flow_candidate *best = NULL;
    double now = flow_control_now(control);
    uint64_t max_lag = flow_control_max_lag(control);
    const struct sighting *s;
    for (size_t at = 0; (s = roster_next_sighting(control, &at));) {
        if (flow_is_better(&s->flow, best, now) && flow_control_watches(control, s)) {
            best = &s->flow;
        }
    }
    source_limit_rate(control->source, decide_flow_rate(best, (double)max_lag, now));
}

/* True: this node wants REPORT PROGRESS for that server. */
static bool flow_control_note_sighting(struct control *control, struct sighting *s)
{
    if (s->state == REPLICATION_UNREACHABLE && flow_control_max_lag(control)) {
        flow_excuse(&s->flow, flow_control_now(control));
    }
    flow_control_renew(control);
    return flow_control_watches(control, s);
}

void sql_report_replica(struct sql_call *call)
{
    struct sighting *s = roster_take_report(call);
    if (!s) {
        return;
    }
    if (flow_control_note_sighting(call->control, s)) {
        struct table *request = table_of("Wants_progress");
        TABLE_ROW(request, "yes");
        reply_rows(call->reply, request);
    } else {
        reply_ok(call->reply);
    }
}

static void flow_control_observe(struct sql_call *call, struct sighting *s, const char *gtids)
{
    struct control *control = call->control;
    const struct gtid_set *held = cluster_state(control->cluster)->executed;
    double now = flow_control_now(control);
    struct source_status link;
    LOCAL_GTIDS(has) = gtid_set_new(gtid_set_flavour(held));
    if (gtid_set_parse(has, gtids, strlen(gtids), NULL)) {
        sql_fail(call, ERROR_invalid_argument, "invalid GTIDs '%.64s'", gtids);
        return;
    }
    source_get_status(control->source, &link);
    flow_observe(&s->flow, (struct flow_sample){now, link.transactions,
                                                applied_lag_backlog(held, has), link.last_ddl});
    if (inventory_is_copying(control, s->server_id)) {
        flow_excuse(&s->flow, now);
    }
    flow_control_renew(control);
}

void sql_report_progress(struct sql_call *call)
{
    uint64_t id = 0;
    sql_read_number(call, &id);
    const char *gtids = sql_take_string(call);
    if (!sql_expect_end(call)) {
        return;
    }
    struct sighting *s;
    for (size_t at = 0; (s = roster_next_sighting(call->control, &at));) {
        if (s->server_id == id && flow_control_watches(call->control, s)) {
            flow_control_observe(call, s, gtids);
        }
    }
    if (!call->failed) {
        reply_ok(call->reply);
    }
}
