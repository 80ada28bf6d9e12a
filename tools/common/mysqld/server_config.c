/* server_config.c: reads the configuration files of a database server, with their !include and
 * !includedir lines, its command line, and its persisted variables. A later value replaces an
 * earlier one. */
#include "tools/common/mysqld/server_config.h"

#include "protocol/base/mem.h"
#include "tools/common/client/file.h"

#include <errno.h>
#include <glob.h>
#include <pwd.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

constexpr int TEXT_MAX = 64 << 20; /* max bytes of a file */
constexpr int INCLUDE_DEPTH = 10;  /* max nesting of !include */
constexpr int FILES_MAX = 500;     /* files that include each other would take exponential time */

static char *config_trim(char *text)
{
    static const char around[] = " \t\r\"'";
    text += strspn(text, around);
    for (size_t n = strlen(text); n && strchr(around, text[n - 1]); n--) {
        text[n - 1] = 0;
    }
    return text;
}

enum option_kind {
    NEEDS_VALUE, /* on a command line, the value may be the next word */
    MAY_HAVE_VALUE,
    SWITCH /* without a value it is ON */
};

#define MEMBER(name) offsetof(struct server_config, name), sizeof(((struct server_config *)0)->name)

static const struct config_option {
    const char *name;
    enum option_kind kind;
    size_t offset, size;
} KEPT[] = {
    {"datadir", NEEDS_VALUE, MEMBER(datadir)},
    {"log_bin", MAY_HAVE_VALUE, MEMBER(log_bin)},
    {"log_bin_index", NEEDS_VALUE, MEMBER(log_bin_index)},
    {"innodb_data_home_dir", NEEDS_VALUE, MEMBER(innodb_home)},
    {"innodb_log_group_home_dir", NEEDS_VALUE, MEMBER(redo_dir)},
    {"innodb_undo_directory", NEEDS_VALUE, MEMBER(undo_dir)},
    {"aria_log_dir_path", NEEDS_VALUE, MEMBER(aria_dir)},
    {"relay_log", NEEDS_VALUE, MEMBER(relay_log)},
    {"relay_log_index", NEEDS_VALUE, MEMBER(relay_log_index)},
    {"tmpdir", NEEDS_VALUE, MEMBER(tmpdir)},
    {"init_file", NEEDS_VALUE, MEMBER(init_file)},
    {"plugin_dir", NEEDS_VALUE, MEMBER(plugin_dir)},
    {"keyring_file_data", NEEDS_VALUE, MEMBER(keyring_file)},
    {"keyring_encrypted_file_data", NEEDS_VALUE, MEMBER(keyring_file)},
    {"socket", NEEDS_VALUE, MEMBER(socket)},
    {"server_id", NEEDS_VALUE, MEMBER(server_id)},
    {"max_user_connections", NEEDS_VALUE, MEMBER(max_user_connections)},
    {"init_rpl_role", NEEDS_VALUE, MEMBER(init_rpl_role)},
    {"read_only", SWITCH, MEMBER(read_only)},
    {"super_read_only", SWITCH, MEMBER(super_read_only)},
    {"offline_mode", SWITCH, MEMBER(offline_mode)},
    {"event_scheduler", SWITCH, MEMBER(event_scheduler)},
    {"rpl_semi_sync_source_enabled", SWITCH, MEMBER(semi_sync_source)},
    {"rpl_semi_sync_master_enabled", SWITCH, MEMBER(semi_sync_master)},
    {"rpl_semi_sync_slave_enabled", SWITCH, MEMBER(semi_sync_slave)},
    {"persisted_globals_load", SWITCH, MEMBER(persisted_globals_load)},
};
constexpr int N_KEPT = sizeof KEPT / sizeof *KEPT;

bool server_config_is_on(const char *value, bool unset)
{
    if (!value[0]) {
        return unset;
    }
    return strcmp(value, "0") != 0 && strcasecmp(value, "OFF") != 0 &&
           strcasecmp(value, "FALSE") != 0 && strcasecmp(value, "DISABLED") != 0;
}

static bool config_skip_prefix(char **name, const char *prefix)
{
    bool has = !strncmp(*name, prefix, strlen(prefix));
    *name += has ? strlen(prefix) : 0;
    return has;
}

/* `value` NULL: the option has none. `next`: the following word of a command line, or NULL. */
static void config_take_option(struct server_config *config, char *name, const char *value,
                               const char *next)
{
    for (char *dash; (dash = strchr(name, '-'));) {
        *dash = '_';
    }
    config_skip_prefix(&name, "loose_");
    if (server_config_is_on(value ? value : "", true) &&
        (!strcmp(name, "innodb_force_recovery") || !strcmp(name, "tc_heuristic_recover") ||
         !strcmp(name, "skip_log_bin") || !strcmp(name, "disable_log_bin"))) {
        snprintf(config->prevents_rollback, sizeof config->prevents_rollback, "%s", name);
    }
    if (!strcmp(name, "user") && !config->user[0] && (value || next)) {
        snprintf(config->user, sizeof config->user, "%s", value ? value : next);
    }
    const char *subject = value && strstr(name, "plugin_load") ? value : name;
    config->has_keys |= strstr(subject, "keyring") || strstr(subject, "key_management");
    if (subject == value && strstr(value, "key_management")) {
        snprintf(config->key_plugin, sizeof config->key_plugin, "%s", value);
    }
    bool negated = config_skip_prefix(&name, "skip_") || config_skip_prefix(&name, "disable_");
    config_skip_prefix(&name, "enable_");
    for (const struct config_option *o = KEPT; o < KEPT + N_KEPT; o++) {
        if (strcmp(name, o->name) != 0 || (negated && o->kind != SWITCH)) {
            continue;
        }
        if (!value && o->kind == SWITCH) {
            value = negated ? "OFF" : "ON";
        } else if (!value) {
            value = o->kind == NEEDS_VALUE && next ? next : "";
        }
        snprintf((char *)config + o->offset, o->size, "%s", value);
    }
}

void server_config_take_line(struct server_config *config, char *line)
{
    char *name = config_trim(strsep(&line, "="));
    config_take_option(config, name, line ? config_trim(line) : nullptr, nullptr);
}

void server_config_take_words(struct server_config *config, char *const *words)
{
    for (; *words; words++) {
        if (!strncmp(*words, "--", 2)) {
            LOCAL_STR(word) = mem_str(*words + 2);
            char *value = word, *name = strsep(&value, "=");
            config_take_option(config, name, value, words[1]);
        }
    }
}

/* The file has for each variable: "read_only": {"Value": "ON", "Metadata": {...}} */
void server_config_take_persisted(struct server_config *config, const char *json)
{
    if (!server_config_is_on(config->persisted_globals_load, true)) {
        return;
    }
    for (const struct config_option *o = KEPT; o < KEPT + N_KEPT; o++) {
        LOCAL_STR(key) = mem_printf("\"%s\"", o->name);
        const char *at = strstr(json, key);
        at = at ? strstr(at, "\"Value\"") : nullptr;
        at = at ? strchr(at + strlen("\"Value\""), '"') : nullptr;
        if (at) {
            snprintf((char *)config + o->offset, o->size, "%.*s", (int)strcspn(at + 1, "\""),
                     at + 1);
        }
    }
}

/* True for [mysqld], and for the other sections that a server reads, such as [mariadb-10.11]. False
 * for those of other programs, such as [mysqldump] or [mariadb-backup]. */
static bool config_take_section(struct server_config *config, const char *line)
{
    static const char *const sections[] = {"mysqld", "mariadb", "mariadbd", "server",
                                           "client-server"};
    for (size_t i = 0; i < sizeof sections / sizeof *sections; i++) {
        size_t n = strlen(sections[i]);
        if (strncasecmp(line + 1, sections[i], n) != 0) {
            continue;
        }
        const char *rest = line + 1 + n;
        if (rest[0] && strchr("@.123456789", rest[0])) {
            snprintf(config->instance_group, sizeof config->instance_group, "%s", line);
        }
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
    struct owner owner;
    bool for_server = false;
    const char *name = strrchr(path, '/');
    if (depth > INCLUDE_DEPTH || (!config->with_gate && strstr(name ? name : path, GATE_NAME))) {
        return;
    }
    config->files_read++;
    if (!depth) {
        snprintf(config->last_file, sizeof config->last_file, "%s", path);
    }
    if (!file_read_config(path, &text, &owner)) {
        if (!depth || !config->skips_unreadable) {
            run_fail(r, ERROR_file_error, "cannot read %s: %s", path, strerror(errno));
        }
        return;
    }
    if (owner.uid && owner.uid != config->author) {
        config->author = config->author ? (uid_t)-1 : owner.uid;
    }
    if (!buf_cstr(&text)[0]) {
        return;
    }
    for (char *rest = (char *)text.data, *line; (line = strsep(&rest, "\n"));) {
        line = config_trim(strsep(&line, "#"));
        if (line[0] == '!' && config->files_read >= FILES_MAX) {
            continue;
        }
        if (!strncmp(line, "!includedir", 11)) {
            snprintf(config->last_include_dir, PATH_MAX, "%s", config_trim(line + 11));
            LOCAL_STR(pattern) = mem_printf("%s/*.cnf", config->last_include_dir);
            glob_t found = {};
            (void)glob(pattern, 0, nullptr, &found);
            for (size_t i = 0; i < found.gl_pathc; i++) {
                config_read_file(r, config, found.gl_pathv[i], depth + 1);
            }
            globfree(&found);
        } else if (!strncmp(line, "!include", 8)) {
            config_read_file(r, config, config_trim(line + 8), depth + 1);
        } else if (line[0] == '[') {
            for_server = config_take_section(config, line);
        } else if (for_server) {
            server_config_take_line(config, line);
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

/* Debian's newer MariaDB packages use their own name for a new installation. */
const char *server_config_default_datadir(void)
{
    return access("/var/lib/mysql", F_OK) && !access("/var/lib/mariadb", F_OK) ? "/var/lib/mariadb"
                                                                               : "/var/lib/mysql";
}

bool server_config_find_user(struct run *r, const struct server_config *config, const char *dir,
                             struct owner *user)
{
    struct errmsg em;
    int rv = owner_find(dir, user, &em);
    const struct passwd *named = geteuid() || config->author ? nullptr : getpwnam(config->user);
    if (named && (rv || !named->pw_uid || !user->uid)) {
        *user = (struct owner){named->pw_uid, named->pw_gid};
        return true;
    }
    return !rv || run_fail(r, ERROR_file_error, "%s", em.text);
}

bool server_config_become(struct run *r, struct owner user)
{
    struct errmsg em;
    return run_ok(r) &&
           (!owner_become(user, &em) || run_fail(r, ERROR_unsafe_owner, "%s", em.text));
}

char *server_config_path(const char *dir, const char *name, const char *ending)
{
    name += strncmp(name, "./", 2) ? 0 : 2;
    return mem_printf("%s%s%s%s", name[0] == '/' ? "" : dir, name[0] == '/' ? "" : "/", name,
                      ending);
}

char *server_config_binlog_index(const struct server_config *config, const char *dir)
{
    bool is_index = config->log_bin_index[0];
    LOCAL_STR(name) = mem_str(is_index ? config->log_bin_index : config->log_bin);
    char *dot = strrchr(name, '.');
    bool has_ending = dot && dot > name && dot[-1] != '/' && !strchr(dot, '/');
    if (has_ending && !is_index) {
        *dot = 0; /* the server also ignores an extension in log_bin */
    }
    return name[0] ? server_config_path(dir, name, has_ending && is_index ? "" : ".index")
                   : nullptr;
}
