/* cmd_tap.c: `holdfast tap`, which needs no node. tools/tap does the work. */
#include "tools/cli/cli.h"

[[nodiscard]] int cmd_tap(struct cli *cli)
{
    return tap_run(cli->words[0], cli->words[1], &cli->options.tap);
}
