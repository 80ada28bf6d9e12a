/* cmd_offline.c: `holdfast recover` and `holdfast debug`. They work on files that only the daemon
 * can read. So this program replaces itself with holdfastd. */
#include "tools/cli/cli.h"

#include "tools/common/client/holdfastd.h"

[[nodiscard]] int cmd_recover(struct cli *cli)
{
    if (!cli->options.recover.data_dir || !cli->options.recover.force_new_cluster) {
        return report_usage(
            "recover: --data-dir DIR and --force-new-cluster are both needed; see: holdfast recover --help");
    }
    const char *args[] = {"holdfastd",
                          "--force-new-cluster",
                          "--data-dir",
                          cli->options.recover.data_dir,
                          cli->options.run.yes ? "--yes" : nullptr,
                          nullptr};
    return holdfastd_exec("recover", args);
}

[[nodiscard]] int cmd_debug(struct cli *cli)
{
    const char *args[] = {"holdfastd", "--inspect", cli->words[0], nullptr};
    return holdfastd_exec("debug", args);
}
