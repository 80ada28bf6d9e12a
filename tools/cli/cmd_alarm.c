/* cmd_alarm.c: `holdfast alarm …`: the alarms that the cluster stores. */
#include "tools/cli/cli.h"

#include <limits.h>
#include <stdio.h>

int cmd_alarm_list(struct cli *cli)
{
    return cli_list(cli, "SHOW ALARMS", "There are no alarms.");
}

int cmd_alarm_ack(struct cli *cli)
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
