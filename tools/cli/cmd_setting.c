/* cmd_setting.c: `holdfast setting …`: the settings of the cluster. */
#include "tools/cli/cli.h"

#include <string.h>

int cmd_setting_list(struct cli *cli)
{
    return cli_list(cli, "SHOW SETTINGS", "This node has no settings.");
}

int cmd_setting_set(struct cli *cli)
{
    const char *text = cli->words[0], *value = strchr(text, '=');
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789";
    size_t n = value ? (size_t)(value - text) : 0;
    if (n == 0 || strspn(text, letters) != n) {
        return report_usage(
            "setting set: '%s' is not NAME=VALUE; holdfast setting list shows the names", text);
    }
    LOCAL_SECRET(sql, 4096);
    buf_printf(&sql, "SET GLOBAL holdfast_%.*s = ", (int)n, text);
    if (strcmp(value + 1, "DEFAULT") == 0) {
        buf_str(&sql, "DEFAULT");
    } else {
        sql_literal(&sql, "", value + 1);
    }
    if (sql.err) {
        return report_usage("setting set: the value is too long");
    }
    return cli_done(cli, cli_change(cli, buf_cstr(&sql)), "The setting is changed.");
}
