/* services.c: starts and ends the services in their order, and passes on to them what comes from
 * the serving part and from other nodes. */
#include "node/services.h"

#include "node/accounts/accounts.h"
#include "node/admin/audit_trail.h"
#include "node/admin/forward.h"
#include "node/binlog/log_checks.h"
#include "node/child/job_health.h"
#include "node/replicas/errant.h"
#include "node/replicas/assignments.h"
#include "node/replicas/roster.h"
#include "node/retention/capacity.h"
#include "node/retention/holds.h"
#include "node/retention/retention.h"
#include "node/source/source.h"
#include "node/statements.h"
#include "node/status/problems.h"
#include "protocol/base/mem.h"

void services_open(struct control *control)
{
    control->language = &SQL_LANGUAGE;
    control->job_health = job_health_new(control->loop);
    control->forward = forward_new(control);
    control->audit = audit_trail_new(control);
    control->roster = roster_new();
    control->retention = retention_new(control);
    control->errant = errant_new(control);
    control->assignments = assignments_new(control);
    control->accounts = accounts_new();
    control->log_checks = log_checks_new();
    control->problems = problems_new(control);
}

static void services_take_feed(struct control *control, const struct feed_request *request)
{
    feeds_adopt(source_feeds(control->source), request);
}

int services_serve(struct control *control, struct store *store, struct view *view,
                   struct serve **serve, struct errmsg *em)
{
    const struct serve_host host = {.loop = control->loop,
                                    .cluster = control->cluster,
                                    .workers = control->config->workers,
                                    .watch_uid = control->config->watch_uid,
                                    .started_wall = control->started_wall,
                                    .counters = &control->counters,
                                    .control = control,
                                    .execute = sql_execute,
                                    .answer = sql_finish_on_worker,
                                    .prepare = sql_prepare,
                                    .submit = control_submit,
                                    .judge = control->errant ? errant_replica : nullptr,
                                    .judged_left = errant_left,
                                    .assignment = assignments_request,
                                    .feed = services_take_feed,
                                    .audit = audit_trail_access};
    int rv = *serve ? 0 : control_listen(control->loop, control->config, serve, em);
    return rv ? rv : serve_open(&host, store, view, serve, em);
}

void services_renew(struct control *control)
{
    roster_store_addresses(control);
    capacity_renew(control);
    holds_renew(control);
    roster_renew(control);
    errant_renew(control);
    assignments_renew(control->assignments);
    audit_trail_renew(control->audit);
}

void services_asked(struct control *control, struct view *view, uint64_t from, uint64_t ticket,
                    struct cur *body)
{
    switch (cur_u8(body)) {
    case CONTROL_STATEMENT: forward_asked(control, view, from, ticket, body); break;
    case CONTROL_JUDGE: judge_asked(control, from, ticket, body); break;
    case CONTROL_AUDIT: audit_trail_asked(control->audit, from, ticket, body); break;
    default: break; /* Unknown kind of question. Do not answer: the asking node has a time limit. */
    }
}

void services_stop(struct control *control)
{
    retention_stop(control->retention);
    errant_stop(control->errant);
}

void services_close(struct control *control)
{
    problems_free(control->problems);
    control->problems = nullptr;
    roster_close(control->roster);
    assignments_close(control->assignments);
    control->closing = true;
    audit_trail_renew(control->audit); /* reports the lines that it has dropped */
    control_close_requests(control);
    sql_verify_stop(control);
    sql_purge_stop(control);
    sql_wait_stop(control);
    judge_stop(control);
    sql_stop_trial_logins(control);
    keys_stop(control);
    control_close_changes(control);
    forward_close(control->forward);
}

void services_free(struct control *control)
{
    mem_free(control->log_checks);
    mem_free(control->accounts);
    assignments_free(control->assignments);
    errant_free(control->errant);
    mem_free(control->retention);
    mem_free(control->roster);
    mem_free(control->forward);
    audit_trail_free(control->audit);
    job_health_free(control->job_health);
}
