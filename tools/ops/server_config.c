/* server_config.c: reads the configuration files of a database server, with their !include and
 * !includedir lines. A later value replaces an earlier one. */
#include "tools/ops/server_config.h"

#include "protocol/base/mem.h"
#include "tools/client/input.h"

#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

enum {
    TEXT_MAX = 64 << 20, /* max bytes of a file */
    INCLUDE_DEPTH = 10   /* max nesting of !include */
};

static char *config_trim(char *text)
{
    static const char around[] = " \t\r\"'";
    text += strspn(text, around);
    for (size_t n = strlen(text); n && strchr(around, text[n - 1]); n--) {
        text[n - 1] = 0;
    }
    return text;
}

static void config_take_option(struct server_config *config, char *line)
{
    char *name = config_trim(strsep(&line, "="));
    const char *value = line ? config_trim(line) : "";
    for (char *dash; (dash = strchr(name, '-'));) {
        *dash = '_';
    }
    name += strncmp(name, "loose_", 6) ? 0 : 6;
    char *to = !strcmp(name, "datadir")                ? config->datadir
               : !strcmp(name, "log_bin")              ? config->log_bin
               : !strcmp(name, "log_bin_index")        ? config->log_bin_index
               : !strcmp(name, "innodb_data_home_dir") ? config->innodb_home
                                                       : NULL;
    bool off = !strcmp(value, "0") || !strcasecmp(value, "OFF");
    if (to) {
        snprintf(to, PATH_MAX, "%s", value);
    } else if (!off &&
               (!strcmp(name, "innodb_force_recovery") || !strcmp(name, "tc_heuristic_recover") ||
                !strcmp(name, "skip_log_bin") || !strcmp(name, "disable_log_bin"))) {
        snprintf(config->prevents_rollback, sizeof config->prevents_rollback, "%s", name);
    }
}

/* True for [mysqld], and for the other sections that a server reads, such as [mariadb-10.11]. False
 * for those of other programs, such as [mysqldump] or [mariadb-backup]. */
static bool config_is_for_server(const char *line)
{
    static const char *const sections[] = {"mysqld", "mariadb", "mariadbd", "server",
                                           "client-server"};
    for (size_t i = 0; i < sizeof sections / sizeof *sections; i++) {
        size_t n = strlen(sections[i]);
        if (strncasecmp(line + 1, sections[i], n) != 0) {
            continue;
        }
        const char *rest = line + 1 + n;
        if (rest[0] == ']' || (rest[0] == '-' && rest[1] >= '0' && rest[1] <= '9')) {
            return true;
        }
    }
    return false;
}

static void config_read_file(struct run *r, struct server_config *config, const char *path,
                             unsigned depth)
{
    LOCAL_SECRET(text, TEXT_MAX); /* the file may contain passwords */
    bool for_server = false;
    if (depth > INCLUDE_DEPTH) {
        return;
    }
    if (input_read_path(path, &text)) {
        run_fail(r, "cannot read %s: %s", path, strerror(errno));
        return;
    }
    if (!buf_cstr(&text)[0]) {
        return;
    }
    for (char *rest = (char *)text.data, *line; (line = strsep(&rest, "\n"));) {
        line = config_trim(strsep(&line, "#"));
        if (!strncmp(line, "!includedir", 11)) {
            LOCAL_STR(pattern) = mem_printf("%s/*.cnf", config_trim(line + 11));
            glob_t found = {0};
            (void)glob(pattern, 0, NULL, &found);
            for (size_t i = 0; i < found.gl_pathc; i++) {
                config_read_file(r, config, found.gl_pathv[i], depth + 1);
            }
            globfree(&found);
        } else if (!strncmp(line, "!include", 8)) {
            config_read_file(r, config, config_trim(line + 8), depth + 1);
        } else if (line[0] == '[') {
            for_server = config_is_for_server(line);
        } else if (for_server) {
            config_take_option(config, line);
        }
    }
}

bool server_config_read(struct run *r, const char *path, struct server_config *config)
{
    static const char *const usual[] = {"/etc/my.cnf", "/etc/mysql/my.cnf"};
    if (path) {
        config_read_file(r, config, path, 0);
    }
    for (size_t i = 0; !path && i < sizeof usual / sizeof *usual; i++) {
        if (!access(usual[i], F_OK)) {
            config_read_file(r, config, usual[i], 0);
        }
    }
    return run_ok(r);
}
