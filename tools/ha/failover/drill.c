/* drill.c: `holdfast switchover --drill` asks the leader to rehearse a failover, and waits for the
 * result. The leader runs a switchover to the best candidate with its own account and hook, so the
 * drill shows what an operator's account could not. */
#include "tools/ha/failover/procedures.h"

#include "protocol/base/mem.h"
#include "tools/common/procedure/consent.h"

#include <string.h>

enum { DRILL_S = 120 };

static enum drill_state drill_state(struct run *r)
{
    return (enum drill_state)run_status_state(r, STATUS_drill, DRILL_STATE_NAMES, DRILL_STATES);
}

void drill_failover(struct run *r)
{
    bool dry = r->options.dry_run;
    if (run_connect(r) && run_read_cluster(r) && !dry) {
        consent_continue(
            r,
            "a drill performs a real switchover, and clients cannot write for a moment. --dry-run only checks");
    }
    /* Sent only once: a second drill would change the source again. */
    if (!run_try(r, dry ? "START DRILL DRY RUN" : "START DRILL")) {
        run_fail_node(r, r->node->conn ? OUTCOME_FAILED : OUTCOME_UNREACHABLE);
        return;
    }
    struct waiting w = run_begin_wait(r, DRILL_S);
    LOCAL_STR(term) = mem_str(run_status(r, STATUS_term));
    run_say(r, "Running the drill on node %s; see its log for the statements.",
            run_status(r, STATUS_node_id));
    while (run_read_status(r) && drill_state(r) == DRILL_RUNNING) {
        run_wait(r, &w, "the drill is running");
    }
    if (strcmp(term, run_status(r, STATUS_term)) != 0) {
        run_fail(
            r, ERROR_outcome_unknown,
            "the leader changed in the meantime; holdfast history shows the outcome of the drill");
    } else if (drill_state(r) != DRILL_PASSED) {
        run_fail(r, ERROR_drill_failed, "the drill failed: %s", run_status(r, STATUS_drill_result));
    }
    json_number(&r->json, "node_id", run_status(r, STATUS_node_id));
    json_str(&r->json, "source", run_status(r, STATUS_source));
    run_done(r, "The drill passed: %s", run_status(r, STATUS_drill_result));
}
