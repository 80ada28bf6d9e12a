/* cmd_history.c: `holdfast history`: switchovers, failovers, accepted data losses, and the
 * audit trail. */
#include "tools/cli/cli.h"

#include "protocol/base/units.h"
#include "tools/common/client/grid.h"

#include <inttypes.h>
#include <string.h>

static void history_print_changes(struct buf *b, const struct result *r)
{
    /* SQL and JSON have other names for the kinds than the commands, and scripts depend on them. */
    static const char *const words[SOURCE_CHANGE_KINDS] = {
        [SOURCE_CHANGE_SWITCHOVER] = "switchover",
        [SOURCE_CHANGE_FAILOVER] = "failover",
        [SOURCE_CHANGE_AUTO] = "automatic failover",
    };
    static const char *const titles[] = {"no",  "since", "kind",  "step", "writes down",
                                         "old", "new",   "cause", "cut"};
    LOCAL_GRID(grid, titles);
    for (size_t i = 0; i < r->nrows; i++) {
        const char *name = rows_text(r, i, CHANGE_Kind),
                   *down = rows_text(r, i, CHANGE_Writes_down_ms);
        int kind = state_name_find(SOURCE_CHANGE_KIND_NAMES, SOURCE_CHANGE_KINDS, name);
        uint64_t ms;
        grid_add(&grid, rows_text(r, i, CHANGE_Number));
        grid_add(&grid, rows_text(r, i, CHANGE_Since));
        grid_add(&grid, kind < 0 ? name : words[kind]);
        grid_add(&grid, rows_text(r, i, CHANGE_Step));
        if (units_parse_number(down, &ms)) {
            grid_printf(&grid, "%" PRIu64 ".%" PRIu64 " s", ms / 1000, ms % 1000 / 100);
        } else {
            grid_add(&grid, nullptr);
        }
        grid_add(&grid, rows_text(r, i, CHANGE_Old));
        grid_add(&grid, rows_text(r, i, CHANGE_New));
        grid_add(&grid, rows_text(r, i, CHANGE_Cause));
        grid_add(&grid, rows_text(r, i, CHANGE_Cut));
    }
    grid_print(b, &grid, 0);
}

[[nodiscard]] static int history_print_losses(struct cli *cli)
{
    LOCAL_RESULT(r);
    const char *title = "\nAccepted data losses:\n";
    int rv = node_query(&cli->node, "SHOW ALARMS", &r);
    for (size_t i = r.nrows; !rv && i--;) {
        if (!strcmp(rows_text(&r, i, ALARM_Kind), "loss_accepted")) {
            buf_str(&cli->out, title);
            grid_put_note(&cli->out, 2, "%s  %s", rows_text(&r, i, ALARM_Since),
                          rows_text(&r, i, ALARM_Text));
            title = "";
        }
    }
    return rv;
}

static void history_put_author(struct grid *grid, const struct result *r, size_t i)
{
    const char *origin = rows_text(r, i, AUDIT_Origin), *uid = rows_text(r, i, AUDIT_Uid),
               *system_user = rows_text(r, i, AUDIT_System_user),
               *address = rows_text(r, i, AUDIT_Address);
    if (!strcmp(origin, "job")) {
        grid_add(grid, "(job)");
    } else {
        grid_printf(grid, "%s%s", strcmp(origin, "token") ? "" : "token ",
                    rows_text(r, i, AUDIT_Account));
    }
    if (uid[0] && !strcmp(address, "localhost")) {
        grid_printf(grid, "node %s, uid %s%s%s", rows_text(r, i, AUDIT_Node), uid,
                    system_user[0] ? ", " : "", system_user);
    } else {
        grid_add(grid, address);
    }
}

static void history_print_audit(struct buf *b, const struct result *r)
{
    static const char *const titles[] = {"time", "who", "from", "times", "statement"};
    LOCAL_GRID(grid, titles);
    for (size_t i = 0; i < r->nrows; i++) {
        const char *times = rows_text(r, i, AUDIT_Times);
        grid_add(&grid, rows_text(r, i, AUDIT_Time));
        history_put_author(&grid, r, i);
        grid_add(&grid, strcmp(times, "1") ? times : nullptr);
        grid_add(&grid, rows_text(r, i, AUDIT_Statement));
    }
    grid_print(b, &grid, 0);
}

[[nodiscard]] static int history_list_audit(struct cli *cli)
{
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, "SHOW AUDIT", &r);
    if (!rv && r.nrows && !cli->json) {
        history_print_audit(&cli->out, &r);
    } else if (!rv) {
        cli_print_rows(cli, &r, "The audit trail is empty.");
    }
    return rv;
}

[[nodiscard]] int cmd_history(struct cli *cli)
{
    if (cli->options.audit) {
        return history_list_audit(cli);
    }
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, "SHOW SOURCE CHANGES", &r);
    if (!rv && r.nrows && !cli->json) {
        history_print_changes(&cli->out, &r);
    } else if (!rv) {
        cli_print_rows(cli, &r, "There has been no switchover and no failover.");
    }
    return rv || cli->json ? rv : history_print_losses(cli);
}
