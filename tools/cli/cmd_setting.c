/* cmd_setting.c: `holdfast setting …`: the settings of the cluster. */
#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/cli/cli.h"
#include "tools/common/mysqld/durability.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

/* clang-format off */
#define MSG_DURABILITY_RELAXED \
    "The setting is changed; holdfast status shows when the source has stopped syncing.\n" \
    "If its host crashes, a candidate takes over, and the old source is recovered from the cluster's binlog."
/* clang-format on */

[[nodiscard]] int cmd_setting_list(struct cli *cli)
{
    return cli_list(cli, "SHOW SETTINGS", "This node has no settings.");
}

/* The leader checks the requirements of a recovery only while the setting is on. It does not relax
 * the source before that, so the setting can still be withdrawn. */
[[nodiscard]] static int setting_enable_cluster_durability(struct cli *cli, const char *sql)
{
    constexpr int CHECK_S = 20;
    LOCAL_RESULT(r);
    bool was_off = !node_try(&cli->node, "SHOW DURABILITY", &r) &&
                   !strcmp(rows_text(&r, 0, DURABILITY_Setting), "server");
    int rv = cli_change(cli, sql);
    double end = clock_seconds() + CHECK_S;
    bool is_known = false;
    while (!rv && (is_known = !node_try(&cli->node, "SHOW DURABILITY", &r)) &&
           value_is_yes(rows_text(&r, 0, DURABILITY_Checking)) && clock_seconds() < end) {
        clock_nap();
    }
    if (!is_known) {
        return cli_done(cli, rv, "The setting is changed.");
    }
    if (was_off && rows_text(&r, 0, DURABILITY_Recovery_fault)[0]) {
        rv = cli_change(cli, "SET GLOBAL holdfast_durability = 'server'");
        return rv ? rv
                  : report_error(
                        ERROR_setting_conflict,
                        "the source has to keep syncing, because %s. Correct that, and repeat this command",
                        rows_text(&r, 0, DURABILITY_Recovery_fault));
    }
    return cli_done(cli, rv, MSG_DURABILITY_RELAXED);
}

/* Setting the mode is the last resort of an emergency release, so it is never refused. */
static void setting_prepare_leaving_managed(struct cli *cli)
{
    struct run r;
    run_begin(&r, &cli->node, &(struct run_options){.json = false});
    durability_try_restoring_syncs(&r);
    (void)run_end(&r, &cli->out);
}

[[nodiscard]] int cmd_pause(struct cli *cli)
{
    const char *duration = cli->nwords ? cli->words[0] : "1h";
    uint64_t seconds = 0;
    if (strcmp(duration, "off") != 0 && (!units_parse_duration(duration, &seconds) || !seconds)) {
        return report_usage("pause: give a duration, such as 30m or 2h, or off");
    }
    LOCAL_STR(sql) = mem_printf("SET GLOBAL holdfast_paused_until = %" PRIu64,
                                seconds ? (uint64_t)time(nullptr) + seconds : 0);
    LOCAL_STR(done) = mem_printf(
        "For %s, the source is not replaced if it fails or is stopped. To end the pause: holdfast pause off",
        duration);
    return cli_done(cli, cli_change(cli, sql), seconds ? done : "The pause has ended.");
}

[[nodiscard]] int cmd_setting_set(struct cli *cli)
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
    if (!strcasecmp(text, "durability=cluster")) {
        return setting_enable_cluster_durability(cli, buf_cstr(&sql));
    }
    if (!strncasecmp(text, "mode=", n + 1) &&
        strcasecmp(value + 1, MODE_NAMES[MODE_MANAGED]) != 0) {
        setting_prepare_leaving_managed(cli);
    }
    return cli_done(cli, cli_change(cli, buf_cstr(&sql)), "The setting is changed.");
}
