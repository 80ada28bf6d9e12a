/* cluster_verdict.c: waits for the cluster's verdict at the end of a procedure, and prints it. */
#include "tools/common/procedure/cluster_verdict.h"

#include "protocol/admin/problem_kinds.h"
#include "tools/common/client/grid.h"
#include "tools/common/client/headline.h"
#include "tools/common/client/status.h"

/* For some seconds after the link has connected, the source still counts our own ended connections
 * as semi-sync replicas. The verdict is unknown meanwhile. */
constexpr int SETTLE_S = 8;

static bool cluster_verdict_may_change(const struct problem_kind_row *kind)
{
    return kind == &PROBLEM_KIND_ROWS[PROBLEM_settings_unchecked] ||
           kind == &PROBLEM_KIND_ROWS[PROBLEM_source_disconnected] ||
           kind == &PROBLEM_KIND_ROWS[PROBLEM_semi_sync_off] ||
           kind == &PROBLEM_KIND_ROWS[PROBLEM_no_leader];
}

/* Leaves the problems in r->rows. */
static enum cluster_verdict cluster_verdict_ask(struct run *r, bool *may_change)
{
    enum cluster_verdict word = CLUSTER_VERDICT_ONE_VOTER;
    *may_change = false;
    run_sql(r, "SHOW PROBLEMS");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        const struct problem_kind_row *kind =
            problem_kind_find(rows_text(&r->rows, i, PROBLEM_Kind));
        if (kind && kind->effect == EFFECT_UNPROTECTED &&
            kind != &PROBLEM_KIND_ROWS[PROBLEM_single_voter]) {
            word = CLUSTER_VERDICT_UNPROTECTED;
            *may_change = *may_change || cluster_verdict_may_change(kind);
        }
    }
    run_read_status(r);
    if (run_status_is_yes(r, STATUS_protected)) {
        return CLUSTER_VERDICT_PROTECTED;
    }
    return word;
}

enum cluster_verdict cluster_verdict_print(struct run *r)
{
    LOCAL_BUF(verdict, RUN_TEXT_MAX);
    double end = clock_seconds() + SETTLE_S;
    bool may_change;
    enum cluster_verdict word;
    struct attempt attempt = run_attempt(r);
    (void)run_try(r, "CHECK REPLICATION SOURCE"); /* it only makes the verdict come sooner */
    while ((word = cluster_verdict_ask(r, &may_change)) == CLUSTER_VERDICT_UNPROTECTED &&
           may_change && run_ok(r) && clock_seconds() < end) {
        clock_nap();
    }
    if (run_recover(r, attempt, "the cluster's verdict is unknown")) {
        json_str(&r->json, "protected", nullptr);
        return CLUSTER_VERDICT_UNKNOWN;
    }
    json_bool(&r->json, "protected", word == CLUSTER_VERDICT_PROTECTED);
    headline_put(&verdict, &r->status, &r->rows);
    if (word != CLUSTER_VERDICT_PROTECTED) {
        grid_put_note(&verdict, 2, "%s", status_shown(&r->status, STATUS_protected_reason));
    }
    run_print(r, &verdict);
    return word;
}
