/* stop.c: `holdfast source stop`: the cluster stops following its source, and changes nothing
 * there. If semi-sync is on, commits wait from then on, so the command asks first. */
#include "tools/ops/procedures.h"

void stop_following(struct run *r)
{
    if (!r->options.yes && run_read_status(r) && run_status_is_yes(r, STATUS_source_status)) {
        const char *source = run_status(r, STATUS_source);
        if (!run_confirm(
                r,
                "Each commit on %s waits for the cluster. If you stop now, commits wait until it is followed again, or until its semi-sync timeout.\n(To stop without that: holdfast source release.) Stop anyway?",
                source)) {
            run_fail(
                r,
                "not stopped: commits on %s would wait. holdfast source release switches semi-sync off first; --yes stops anyway",
                source);
        }
    }
    if (run_change(r, "STOP REPLICA") && r->rows.warnings && run_try(r, "SHOW WARNINGS")) {
        for (size_t i = 0; i < r->rows.nrows; i++) {
            report_warn("%s", rows_cell(&r->rows, i, "Message"));
        }
    }
    run_done(r, "Stopped following the source.");
}
