/* cmd_status.c: `holdfast status`. tools/client/status.c does the work, also for holdfast-watch. */
#include "tools/cli/cli.h"

int cmd_status(struct cli *cli)
{
    if (cli->options.status.check) {
        return status_show(&cli->node, STATUS_AS_CHECK, &cli->out);
    }
    return status_show(&cli->node, cli->json ? STATUS_AS_JSON : STATUS_AS_TEXT, &cli->out);
}
