/* resume.c: `holdfast source resume` finishes or undoes a source change whose runner has died. If
 * there is none, it lets a source that was restarted take writes again. A leader with a [failover]
 * account runs it by itself in both cases. */
#include "tools/ops/procedures.h"

#include "tools/ops/read_only.h"
#include "tools/ops/semi_sync.h"
#include "tools/ops/source_change.h"

#include <inttypes.h>
#include <string.h>

/* With start_read_only=on a source that was restarted takes no writes, until a majority has
 * confirmed that it is still the source. A source that a person has made read-only stays so. */
static void resume_restarted_source(struct run *r)
{
    LOCAL_SERVER(s);
    bool reopens = run_setting_is_on(r, "start_read_only") && run_setting_is_on(r, "protect") &&
                   server_open(r, &s, run_status(r, STATUS_source)) &&
                   read_only_was_restarted(r, &s) && server_claim(r, &s, false) && run_look(r) &&
                   !changes_unfinished(&r->changes) && server_is_source(r, &s);
    json_str(&r->json, "change", NULL);
    json_bool(&r->json, "reopened", reopens);
    if (reopens) {
        semi_sync_await_cluster(r, &s);
        semi_sync_switch_on(r, &s, true);
        read_only_allow_writes(r, &s);
        run_done(r, "%s was restarted. It is still the source, and takes writes again.", s.name);
    } else if (!r->options.unattended) {
        run_done(r, "No source change is unfinished.");
    }
}

static void resume_unfinished(struct run *r)
{
    LOCAL_SOURCE_CHANGE(c) = {.r = r};
    if (!source_change_take(&c)) {
        return;
    }
    enum handover_step step = r->change.step;
    bool final = step == HANDOVER_FINAL || step == HANDOVER_WRITABLE;
    bool undoing = step == HANDOVER_UNDOING;
    run_say(r, "Change %" PRIu64 " from %s to %s was left at the step \"%s\".", r->change.number,
            c.from, c.to, HANDOVER_STEP_NAMES[step]);
    if ((final || undoing) && strcmp(run_status(r, STATUS_source), final ? c.to : c.from) != 0) {
        run_record(r, final ? HANDOVER_DONE : HANDOVER_UNDONE);
        run_done(r, "Somebody has set another source since then, so no server was changed.");
    } else if (undoing || (c.planned && !final)) {
        r->must_finish = true;
        source_change_undo(&c);
        run_done(r, "The change was undone: the cluster follows %s.", c.from);
    } else {
        source_change_drive(&c);
    }
    source_change_put_json(&c);
    json_bool(&r->json, "reopened", false);
}

void resume_change(struct run *r)
{
    if (!server_prepare_login(r, (struct server_list){.n = 0}) || !run_look(r)) {
        return;
    }
    if (changes_unfinished(&r->changes)) {
        resume_unfinished(r);
    } else {
        resume_restarted_source(r);
    }
}
