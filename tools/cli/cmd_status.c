/* cmd_status.c: `holdfast status`. tools/client/status.c does the work, also for holdfast-watch. */
#include "tools/cli/cli.h"

int cmd_status(struct cli *cli)
{
    enum status_form form = cli->json ? STATUS_AS_JSON : STATUS_AS_TEXT;
    return status_show(&cli->node, cli->check ? STATUS_AS_CHECK : form, &cli->out);
}
