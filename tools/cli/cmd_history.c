/* cmd_history.c: `holdfast history`: switchovers, failovers and accepted data losses. */
#include "tools/cli/cli.h"

#include <string.h>

/* SQL and JSON have other names for the kinds than the commands, and scripts depend on them. */
static const char *history_translate(const char *column, const char *value)
{
    static const char *const words[SOURCE_CHANGE_KINDS] = {
        [SOURCE_CHANGE_SWITCHOVER] = "switchover",
        [SOURCE_CHANGE_FAILOVER] = "failover",
        [SOURCE_CHANGE_AUTO] = "automatic failover",
    };
    for (size_t i = 0; !strcmp(column, "Kind") && i < SOURCE_CHANGE_KINDS; i++) {
        if (!strcmp(value, SOURCE_CHANGE_KIND_NAMES[i])) {
            return words[i];
        }
    }
    return value;
}

static int history_print_losses(struct cli *cli)
{
    LOCAL_RESULT(r);
    const char *title = "\nAccepted data losses:\n";
    int rv = node_query(&cli->node, "SHOW ALARMS", &r);
    for (size_t i = r.nrows; !rv && i--;) {
        if (!strcmp(rows_text(&r, i, ALARM_Kind), "loss_accepted")) {
            buf_str(&cli->out, title);
            out_text(&cli->out, "  ", rows_text(&r, i, ALARM_Since), "");
            out_text(&cli->out, "  ", rows_text(&r, i, ALARM_Text), "\n");
            title = "";
        }
    }
    return rv;
}

int cmd_history(struct cli *cli)
{
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, "SHOW SOURCE CHANGES", &r);
    if (!rv && r.nrows && !cli->json) {
        static const enum answer_column shown[] = {CHANGE_Number, CHANGE_Kind,     CHANGE_Step,
                                                   CHANGE_Since,  CHANGE_Old,      CHANGE_New,
                                                   CHANGE_File,   CHANGE_Position, CHANGE_Cut};
        out_named_columns(&cli->out, &r, shown, sizeof shown / sizeof *shown, history_translate);
    } else if (!rv) {
        cli_print_rows(cli, &r, "There has been no switchover and no failover.");
    }
    return rv || cli->json ? rv : history_print_losses(cli);
}
