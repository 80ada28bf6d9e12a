/* stop.c: `holdfast source stop`: the cluster stops following its source, and changes nothing
 * there. If semi-sync is on, commits wait from then on, so the command asks first. */
#include "tools/ha/source/procedures.h"

#include "tools/common/mysqld/durability.h"
#include "tools/common/procedure/consent.h"

void stop_following(struct run *r)
{
    if (run_status_is_yes(r, STATUS_source_status) && run_acknowledges(r)) {
        consent_continue(
            r,
            "commits on %s would wait until the cluster follows it again, or until its semi-sync timeout. holdfast source release disables semi-sync first",
            run_status(r, STATUS_source));
    }
    durability_restore_syncs(r);
    if (run_change(r, "STOP REPLICA") && r->rows.warnings && run_try(r, "SHOW WARNINGS")) {
        for (size_t i = 0; i < r->rows.nrows; i++) {
            report_warn("%s", rows_text(&r->rows, i, WARNING_Message));
        }
    }
    run_done(r, "Stopped following the source.");
}
