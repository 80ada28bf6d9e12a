/* triggers.c: do the triggers of a table allow the undo?
 *
 * Row events fire no trigger. That is right for the triggers that ran during the mistake, because
 * their rows are restored, too. It is wrong for those of an online schema change.
 *
 * Example: pt-online-schema-change copies `orders` to `_orders_new`, and its triggers repeat each
 * change there. The undo restores rows in `orders` only. Then the tool swaps the two tables, and
 * the wrong values are back. */
#include "tools/rows/undo/undo_impl.h"

/* clang-format off */
#define MSG_ONLINE_SCHEMA_CHANGE \
    "an online schema change is copying %s (trigger %s), and its copy would miss the undo.\n" \
    "Stop that tool before it swaps the tables. Drop its triggers, and then its copy. Then repeat the undo, with --table for the tables that remain"
#define MSG_NEWER_TRIGGER \
    "the trigger %s on %s is newer than the mistake, and does not fire for the undo. If it keeps another table up to date, correct that table yourself"
/* clang-format on */

/* the trigger names of pt-online-schema-change, LHM, OnlineSchemaChange and oak-online-alter-table
 */
#define SCHEMA_CHANGE_TRIGGERS "^(pt_osc_|rt_pt_osc_|lhmt_|__osc_)|_oak$"

void triggers_check(struct undo *u, struct table *t)
{
    const struct result *rows = &u->r->rows;
    LOCAL_BUF(where, RUN_TEXT_MAX);
    sql_literal(&where, "EVENT_OBJECT_SCHEMA = ", t->db);
    sql_literal(&where, " AND EVENT_OBJECT_TABLE = ", t->name);
    server_ask(u->r, &u->source,
               "SELECT TRIGGER_NAME, TRIGGER_NAME REGEXP '" SCHEMA_CHANGE_TRIGGERS "' AS Copies, "
               "UNIX_TIMESTAMP(CREATED) AS Created FROM information_schema.TRIGGERS WHERE %s",
               buf_cstr(&where));
    t->has_triggers = rows->nrows > 0;
    for (size_t i = 0; i < rows->nrows && run_ok(u->r); i++) {
        const char *name = run_cell_in(u->r, rows, i, "TRIGGER_NAME");
        if (value_is_yes(run_cell_in(u->r, rows, i, "Copies"))) {
            undo_refuse(u, "schema_change", MSG_ONLINE_SCHEMA_CHANGE, t->label, name);
        } else if (strtoll(run_cell_in(u->r, rows, i, "Created"), nullptr, 10) >
                   (long long)u->first.time) {
            report_warn(MSG_NEWER_TRIGGER, name, t->label);
        }
    }
    if (!t->has_triggers && !account_has(u, "TRIGGER", t->db)) {
        undo_refuse(
            u, "privileges",
            "the account cannot see whether %s has triggers. It needs TRIGGER on the database %s",
            t->label, t->db);
    }
}
