/* create_settings.c: records the settings that are in neither the data nor the binlog, but decide
 * whether a restore can replay the binlog, and with which result. */
#include "tools/backup/create/create_impl.h"

#include "protocol/base/mem.h"
#include "tools/common/client/input.h"

#include <stdio.h>

static void settings_put_variables(struct run *r, struct server *s, struct buf *settings)
{
    static const char *const names[] = {SERVER_DATA_SETTINGS};
    LOCAL_BUF(list, RUN_TEXT_MAX);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        sql_literal(&list, i ? ", " : "", names[i]);
    }
    /* A stopword file is not a part of the backup, so only "none" can be recorded. */
    server_ask(
        r, s,
        "SHOW GLOBAL VARIABLES WHERE Variable_name IN (%s) AND (Variable_name <> 'ft_stopword_file' OR Value = '')",
        buf_cstr(&list));
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        buf_printf(settings, "%s=%s\n", run_cell(r, i, "Variable_name"), run_cell(r, i, "Value"));
    }
    buf_printf(settings, "default_time_zone=%s\n", server_value(r, s, "SELECT @@GLOBAL.time_zone"));
}

/* Only the plugins that an option file loads, and that tables or accounts can depend on. */
static void settings_put_plugins(struct run *r, struct server *s, struct buf *settings)
{
    server_ask(
        r, s,
        "SELECT DISTINCT PLUGIN_LIBRARY FROM information_schema.PLUGINS WHERE PLUGIN_STATUS = 'ACTIVE' "
        "AND (PLUGIN_TYPE IN ('AUTHENTICATION', 'FTPARSER', 'DATA TYPE') OR PLUGIN_NAME IN ('ARCHIVE', 'BLACKHOLE') OR PLUGIN_NAME LIKE 'provider%%') "
        "AND PLUGIN_LIBRARY IS NOT NULL AND CAST(PLUGIN_LIBRARY AS BINARY) NOT IN (SELECT CAST(dl AS BINARY) FROM mysql.plugin) ORDER BY 1");
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        buf_printf(settings, "plugin_load_add=%s\n", run_cell(r, i, "PLUGIN_LIBRARY"));
    }
}

/* Returns the name of this machine's zone, or else the POSIX rule in the last line of its file. */
static char *settings_machine_zone(void)
{
    char target[PATH_MAX] = "";
    LOCAL_BUF(file, RUN_TEXT_MAX);
    if (readlink("/etc/localtime", target, sizeof target - 1) > 0 && strstr(target, "zoneinfo/")) {
        return mem_str(target);
    }
    const char *line = input_read_path("/etc/localtime", &file) || !file.len
                           ? nullptr
                           : memrchr(buf_cstr(&file), '\n', file.len - 1);
    return line ? mem_printf("%.*s", (int)strcspn(line + 1, "\n"), line + 1) : mem_str("");
}

/* The server itself reports only an ambiguous abbreviation. */
static void settings_put_system_zone(const struct local_server *local, struct buf *settings)
{
    LOCAL_STR(path) = mem_printf("/proc/%d/environ", (int)local_server_locker(local));
    LOCAL_SECRET(environment, RUN_TEXT_MAX);
    LOCAL_STR(of_machine) = settings_machine_zone();
    const char *zone = of_machine,
               *all = input_read_path(path, &environment) ? "" : buf_cstr(&environment);
    for (size_t at = 0; all[0] && at < environment.len; at += strlen(all + at) + 1) {
        if (!strncmp(all + at, "TZ=", 3) && !strstr(all + at, "/etc/localtime")) {
            zone = all + at + 3 + (all[at + 3] == ':');
        }
    }
    zone = strstr(zone, "zoneinfo/") ? strstr(zone, "zoneinfo/") + strlen("zoneinfo/") : zone;
    buf_printf(settings, SYSTEM_ZONE_SETTING "=%s\n",
               !zone[0] || !strcmp(basename(zone), "UTC") ? "UTC0" : zone);
}

bool create_read_settings(struct creation *c)
{
    struct backup_manifest *m = &c->manifest;
    LOCAL_BUF(settings, sizeof m->settings - 1);
    settings_put_variables(c->r, &c->server, &settings);
    settings_put_plugins(c->r, &c->server, &settings);
    settings_put_system_zone(&c->local, &settings);
    snprintf(m->settings, sizeof m->settings, "%s", buf_cstr(&settings));
    if (settings.err) {
        run_fail(c->r, ERROR_limit_exceeded, "the server's settings are too long for a manifest");
    }
    return run_ok(c->r);
}
