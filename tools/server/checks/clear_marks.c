/* clear_marks.c: `holdfast server clear`: removes what the cluster has stored against a server.
 *
 * The server keeps its address and its role, so a replaced source stays replaced. The next check
 * stores again whatever it still finds. */
#include "tools/server/checks/procedures.h"

#include "tools/common/procedure/consent.h"
#include "tools/common/procedure/known_servers.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static void clear_put_mark(struct buf *marks, bool is_set, const char *name, const char *detail)
{
    if (is_set) {
        buf_printf(marks, "%s%s%s", marks->len ? "; " : "", name, detail);
    }
}

void clear_marks(struct run *r, uint32_t server_id)
{
    LOCAL_BUF(marks, RUN_TEXT_MAX);
    LOCAL_BUF(conditions, RUN_TEXT_MAX); /* quoted names, each with a NUL */
    struct known_server k;
    if (!run_read_changes(r) || !run_check_no_change(r) || !known_server_read(r, server_id, &k)) {
        return;
    }
    for (const struct change *c = run_changes(r)->list;
         c < run_changes(r)->list + run_changes(r)->n; c++) {
        clear_put_mark(&marks, c->from_id == server_id && c->cut[0], "cut ", c->cut);
    }
    bool has_cuts = marks.len;
    clear_put_mark(&marks, k.status.data == DATA_SUSPECT, "filtered", "");
    clear_put_mark(&marks, k.status.data == DATA_CRASHED, "crashed", "");
    clear_put_mark(&marks, k.differences[0], "differs in ", k.differences);
    clear_put_mark(&marks, k.relaxed, "relaxed durability", "");
    clear_put_mark(&marks,
                   k.status.state == STATE_INTERRUPTED ||
                       k.unfinished & (UNFINISHED_MOVE | UNFINISHED_BUILD),
                   "unfinished work", "");
    clear_put_mark(&marks, k.refusal[0], "refused: ", k.refusal);
    run_sql(r, "SHOW SERVER CONDITIONS");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (strtoul(rows_text(&r->rows, i, CONDITION_Server_id), nullptr, 10) == server_id) {
            clear_put_mark(&marks, true, "check ", rows_text(&r->rows, i, CONDITION_Name));
            sql_literal(&conditions, "", rows_text(&r->rows, i, CONDITION_Name));
            buf_u8(&conditions, 0);
        }
    }
    if (!marks.len) {
        run_done(r, "Server %" PRIu32 " has no marks.", server_id);
        return;
    }
    if (r->options.dry_run) {
        run_say(r, "Server %" PRIu32 " has these marks: %s", server_id, buf_cstr(&marks));
    } else {
        consent_loss(r,
                     "without the marks of server %" PRIu32
                     ", a failover may promote a server whose rows differ: %s",
                     server_id, buf_cstr(&marks));
    }
    run_change(r, "ALTER SERVER %" PRIu32 " CLEAR MARKS", server_id);
    for (size_t at = 0; at < conditions.len; at += strlen((char *)conditions.data + at) + 1) {
        run_change(r, "ALTER SERVER %" PRIu32 " CONDITION %s PASSED", server_id,
                   conditions.data + at);
    }
    if (has_cuts) {
        run_change(r, "ALTER SERVER %" PRIu32 " CLEAR CUTS", server_id);
    }
    run_done(r, r->options.dry_run ? "Nothing was changed." : "The marks are cleared.");
}
