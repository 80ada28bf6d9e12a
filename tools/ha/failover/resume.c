/* resume.c: finishes or undoes a source change whose runner has died. A leader with a failover
 * account does that automatically, and an operator with `holdfast source repair`. */
#include "tools/ha/failover/procedures.h"

#include "tools/ha/failover/change_runner.h"

#include <inttypes.h>
#include <string.h>

void resume_unfinished(struct run *r)
{
    LOCAL_CHANGE_RUNNER(c) = {.r = r};
    if (!change_runner_take(&c)) {
        return;
    }
    enum source_change_step step = r->change.step;
    bool final = step == SOURCE_CHANGE_FINAL || step == SOURCE_CHANGE_WRITABLE;
    bool undoing = step == SOURCE_CHANGE_UNDOING;
    run_say(r, "Change %" PRIu64 " from %s to %s was interrupted at step \"%s\".", r->change.number,
            c.from, c.to, SOURCE_CHANGE_STEP_NAMES[step]);
    if ((final || undoing) && strcmp(run_status(r, STATUS_source), final ? c.to : c.from) != 0) {
        run_record(r, final ? SOURCE_CHANGE_DONE : SOURCE_CHANGE_UNDONE);
        run_done(r, "A different source has been set since then, so no server was changed.");
    } else if (undoing || (c.planned && !final)) {
        r->must_finish = true;
        change_runner_undo(&c);
        run_done(r, "The change was undone: the cluster follows %s.", c.from);
    } else {
        if (r->options.unattended && !final) { /* a new failover compares the candidates again */
            run_set_deadline(r, c.to, clock_seconds(), CHANGE_S);
        }
        change_runner_drive(&c);
    }
    change_runner_put_json(&c);
    if (!run_ok(r)) {
        change_runner_abandon(r);
    }
}

void resume_change(struct run *r)
{
    if (!server_prepare_login(r, (struct server_list){.n = 0}) || !run_read_cluster(r)) {
        return;
    }
    if (changes_unfinished(run_changes(r))) {
        resume_unfinished(r);
    } else {
        json_str(&r->json, "protected", nullptr);
        json_str(&r->json, "change", nullptr);
        run_done(r, "No source change is unfinished.");
    }
}
