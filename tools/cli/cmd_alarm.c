/* cmd_alarm.c: `holdfast alarm …`: the alarms that the cluster stores. */
#include "tools/cli/cli.h"

#include "tools/common/client/grid.h"

#include <limits.h>
#include <stdio.h>

[[nodiscard]] int cmd_alarm_list(struct cli *cli)
{
    static const char *const titles[] = {"id",    "kind",   "state", "acknowledged", "since",
                                         "until", "source", "text",  "from gtid",    "to gtid"};
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, "SHOW ALARMS", &r);
    if (!rv && r.nrows && !cli->json) {
        grid_print_rows(&cli->out, &r, titles, sizeof titles / sizeof *titles, 0);
    } else if (!rv) {
        cli_print_rows(cli, &r, "There are no alarms.");
    }
    return rv;
}

[[nodiscard]] int cmd_alarm_ack(struct cli *cli)
{
    char sql[64];
    const char *id = cli->words[0];
    unsigned long number;
    if (input_read_number(id, LONG_MAX, &number)) {
        return report_usage("alarm ack: invalid alarm id '%s'; holdfast alarm list shows the ids",
                            id);
    }
    snprintf(sql, sizeof sql, "ACKNOWLEDGE ALARM %s", id);
    return cli_done(cli, cli_change(cli, sql), "The alarm is acknowledged.");
}
