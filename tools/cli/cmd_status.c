/* cmd_status.c: `holdfast status`. tools/common/client/status.c and overview.c do the work, also
 * for holdfast-watch. */
#include "tools/cli/cli.h"

#include "tools/common/client/overview.h"

static int status_show_all(struct cli *cli, enum status_form form)
{
    LOCAL_CLUSTERS(list);
    int rv = cli_read_machine(cli, "status --all", &list);
    if (rv) {
        return form == STATUS_AS_CHECK ? CHECK_IS_UNKNOWN : rv;
    }
    enum status_check worst = overview_show(
        &list, cli->has_timeout ? cli->node.timeout : LOCAL_NODES_QUICK_S, form, &cli->out);
    return form == STATUS_AS_CHECK ? (int)worst : OUTCOME_OK;
}

int cmd_status(struct cli *cli)
{
    enum status_form form = cli->options.status.check ? STATUS_AS_CHECK
                            : cli->json               ? STATUS_AS_JSON
                                                      : STATUS_AS_TEXT;
    if (form == STATUS_AS_TEXT && cli->options.status.verbose && !cli->options.all) {
        form = STATUS_AS_VERBOSE_TEXT;
    }
    return cli->options.all ? status_show_all(cli, form) : status_show(&cli->node, form, &cli->out);
}
