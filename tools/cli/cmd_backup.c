/* cmd_backup.c: the commands for base backups. */
#include "tools/cli/cli.h"

#include <stdio.h>
#include <stdlib.h>

[[nodiscard]] int cmd_backup_create(struct cli *cli)
{
    struct backup_host host = cli_use_backup_host(cli);
    cli->options.run.user = host.db_user;
    cli->options.run.password_file = host.db_password_file;
    cli->options.run.wait = host.wait ? (unsigned)strtoul(host.wait, nullptr, 10) : 0;
    if (host.assumed && !cli->options.run.assumed[0]) {
        snprintf(cli->options.run.assumed, sizeof cli->options.run.assumed, "%s", host.assumed);
    }
    struct run *r = procedure_begin(cli);
    cli->options.create.server = cli->options.gate.server;
    cli->options.create.server.server_config = host.server_config;
    cli->options.create.staging_dir = host.staging_dir;
    cli->options.create.command = host.command;
    cli->options.create.access = cli->options.archive.access;
    backup_create(r, &cli->options.create);
    return procedure_end(cli, r);
}

[[nodiscard]] int cmd_backup_verify(struct cli *cli)
{
    cli_use_backup_host_to_restore(cli);
    struct run *r = procedure_begin(cli);
    cli->options.restore.backup = cli->nwords ? cli->words[0] : nullptr;
    cli->options.restore.from = cli->options.archive.access;
    cli->options.restore.cluster = cli->options.archive.cluster;
    restore_verify_backup(r, &cli->options.restore);
    return procedure_end(cli, r);
}
