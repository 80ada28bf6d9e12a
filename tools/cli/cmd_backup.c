/* cmd_backup.c: the commands for base backups. */
#include "tools/cli/cli.h"

int cmd_backup_create(struct cli *cli)
{
    struct run *r = procedure_begin(cli);
    cli->options.create.server = cli->options.gate.server;
    cli->options.create.access = cli->options.archive.access;
    backup_create(r, &cli->options.create);
    return procedure_end(cli, r);
}
