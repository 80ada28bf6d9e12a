/* cmd_server_trust.c: `holdfast server trust`: replaces the pinned key of a database server. */
#include "tools/cli/cli.h"

[[nodiscard]] int cmd_server_trust(struct cli *cli)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    bool has_key = cli->nwords > 1;
    if (has_key && !server_key_set(&(struct server_key){.tls = ""}, cli->words[1])) {
        return report_usage(
            "server trust: invalid fingerprint; expected tls: or rsa: and 64 hexadecimal digits");
    }
    sql_literal(&sql, "TRUST SERVER ", cli->words[0]);
    sql_literal(&sql, " KEY ", has_key ? cli->words[1] : "");
    return cli_done(cli, cli_change(cli, buf_cstr(&sql)),
                    has_key ? "The key is pinned." : "No key is pinned for that address now.");
}
