/* by_leader.c: asks the leader to run a switchover with the failover account, and waits for the
 * result. So the operator needs no password for the database servers. A drill uses the same path,
 * and so shows what an operator's account could not.
 *
 * Failure modes: the leader continues if this command is interrupted. If the leader changes, the
 * outcome is unknown here. */
#include "tools/ha/failover/procedures.h"

#include "protocol/base/mem.h"
#include "tools/common/procedure/cluster_verdict.h"
#include "tools/common/procedure/consent.h"
#include "tools/common/procedure/known_servers.h"

#include <stdlib.h>
#include <string.h>

constexpr int RESULT_S = 120; /* in addition to --wait */

static enum drill_state leader_job_state(struct run *r)
{
    return (enum drill_state)run_status_state(r, STATUS_drill, DRILL_STATE_NAMES, DRILL_STATES);
}

/* The statement is sent only once, because a second one would change the source again. Returns true
 * if the leader's switchover has succeeded. */
static bool leader_run(struct run *r, const char *sql, const char *what, enum error_name error)
{
    if (!run_ok(r)) {
        return false;
    }
    if (!run_try(r, sql)) {
        return run_fail_node(r, r->node->conn ? OUTCOME_FAILED : OUTCOME_UNREACHABLE);
    }
    struct waiting w = {.began = clock_seconds(), .timeout = RESULT_S + r->options.wait};
    LOCAL_STR(term) = mem_str(run_status(r, STATUS_term));
    run_say(r, "Node %s is running the %s. Ctrl-C does not stop it.", run_status(r, STATUS_node_id),
            what);
    while (run_read_status(r) && leader_job_state(r) == DRILL_RUNNING) {
        run_wait(r, &w, "the %s is running", what);
    }
    if (strcmp(term, run_status(r, STATUS_term)) != 0) {
        run_fail(r, ERROR_outcome_unknown,
                 "the leader changed in the meantime; holdfast history shows the outcome of the %s",
                 what);
    } else if (leader_job_state(r) != DRILL_PASSED) {
        run_fail(r, error, "the %s failed: %s", what, run_status(r, STATUS_drill_result));
    }
    return run_ok(r);
}

void drill_failover(struct run *r)
{
    bool dry = r->options.dry_run;
    if (run_connect(r) && run_read_cluster(r) && !dry) {
        consent_continue(
            r,
            "a drill performs a real switchover, and clients cannot write for a moment. --dry-run only checks");
    }
    leader_run(r, dry ? "START DRILL DRY RUN" : "START DRILL", "drill", ERROR_drill_failed);
    json_number(&r->json, "node_id", run_status(r, STATUS_node_id));
    json_str(&r->json, "source", run_status(r, STATUS_source));
    run_done(r, "The drill passed: %s", run_status(r, STATUS_drill_result));
}

static void leader_put_change(struct run *r)
{
    const struct change *change = r->options.dry_run ? nullptr : changes_newest(run_changes(r));
    if (!change) {
        json_str(&r->json, "change", nullptr);
        return;
    }
    json_open(&r->json, "change", '{');
    json_u64(&r->json, "number", change->number);
    json_str(&r->json, "old", change->from);
    json_str(&r->json, "new", change->to);
    json_str(&r->json, "step", SOURCE_CHANGE_STEP_NAMES[change->step]);
    json_bool(&r->json, "old_is_replica",
              known_server_find(r, change->from_id).status.state == STATE_REPLICA);
    json_str(&r->json, "pause_ms", nullptr);
    json_close(&r->json, '}');
}

void switchover_by_leader(struct run *r, const struct candidate_options *options)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    buf_str(&sql, "START SWITCHOVER");
    if (options->named.n) {
        sql_literal(&sql, " TO ", options->named.addresses[0]);
    }
    buf_printf(&sql, " WAIT %u%s%s%s", r->options.wait, options->kills ? " KILL" : "",
               r->options.yes ? " CONFIRMED" : "", r->options.dry_run ? " DRY RUN" : "");
    run_connect(r);
    run_read_cluster(r);
    if (!leader_run(r, buf_cstr(&sql), r->options.dry_run ? "dry run" : "switchover",
                    ERROR_switchover_failed)) {
        return;
    }
    LOCAL_STR(result) = mem_str(run_status(r, STATUS_drill_result));
    if (r->options.dry_run) {
        json_str(&r->json, "protected", nullptr);
    } else {
        (void)cluster_verdict_print(r);
        run_read_cluster(r);
    }
    leader_put_change(r);
    run_done(r, "%s", result);
}
