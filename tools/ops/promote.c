/* promote.c: `holdfast source promote`, a failover: a replica becomes the source after the source
 * was lost. With failover=auto the leader runs it by itself.
 *
 * This file has the checks before the change; source_change.c has the change. */
#include "tools/ops/procedures.h"

#include "tools/ops/candidate.h"
#include "tools/ops/source_change.h"

#include <stdio.h>

/* Asks unless the old source is known to be unable to commit without the cluster. */
static void promote_confirm_unfenced(struct run *r, const char *from)
{
    if (run_status_is_yes(r, STATUS_source_fenced)) {
        return;
    }
    const char *reason = run_status(r, STATUS_source_fenced_reason);
    if (!run_confirm(
            r,
            "Careful: %s. It may have commits that the cluster lacks. Is %s dead, or out of the clients' reach?",
            reason, from)) {
        run_fail(
            r,
            "%s. It may have commits that the cluster lacks.\nMake sure that %s is dead, or out of the clients' reach; then give --yes",
            reason, from);
    }
}

void promote_replica(struct run *r, const struct promote_options *options)
{
    LOCAL_SOURCE_CHANGE(c) = {.r = r};
    if (!server_prepare_login(r, options->candidate.named) || !run_look(r)) {
        return;
    }
    snprintf(c.from, sizeof c.from, "%s", run_status(r, STATUS_source));
    source_change_choose_number(r);
    if (run_source_phase(r) == SOURCE_STREAMING && !options->force && !r->options.unattended) {
        run_fail(
            r,
            "%s still answers. For a switchover: holdfast source switch. If it hangs, --force promotes all the same",
            c.from);
    }
    candidate_choose(r, &c.new, FOR_PROMOTE, &options->candidate);
    promote_confirm_unfenced(r, c.from);
    source_change_run(&c, r->options.unattended ? HANDOVER_AUTO : HANDOVER_PROMOTE, options->force);
}
