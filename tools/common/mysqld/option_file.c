/* option_file.c: finds out how a server would restart, and says what its option file needs. */
#include "tools/common/mysqld/option_file.h"

#include "tools/common/procedure/known_servers.h"

#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_OFF_IS_CORRECT \
    "OFF is correct: after a crash, MariaDB would wait for an ACK before it accepts connections. The cluster enables semi-sync a moment after each start."
#define MSG_REMOVE_READ_ONLY \
    "Once %s is the source, remove read_only and super_read_only from its option file. Otherwise writes stop at each restart, until you run holdfast source repair."
/* clang-format on */

bool option_file_has_set_read_only(struct run *r, struct server *s)
{
    const char *sql = s->dialect.select_read_only_was_set;
    return sql && !strcmp(server_value(r, s, "%s", sql), "0");
}

bool option_file_is_overridden(struct run *r, struct server *s)
{
    return s->dialect.has_set_persist &&
           value_is_yes(server_value(r, s, "SELECT @@GLOBAL.persisted_globals_load"));
}

const char *option_file_persisted_read_only(struct run *r, struct server *s)
{
    return !s->dialect.has_set_persist
               ? ""
               : server_value(
                     r, s,
                     "SELECT VARIABLE_VALUE IN ('ON', '1') FROM performance_schema.persisted_variables WHERE VARIABLE_NAME IN ('read_only', 'super_read_only') ORDER BY 1 DESC LIMIT 1");
}

static void say_option(struct run *r, const char *name, const char *value, struct json *json)
{
    run_say(r, "    %s = %s", name, value);
    if (json) {
        json_str(json, name, value);
    }
}

void option_file_say_protection(struct run *r, const struct server *s,
                                const struct semi_sync_settings *settings, struct json *json)
{
    static const enum check_id durability[] = {CHECK_sync_binlog,
                                               CHECK_innodb_flush_log_at_trx_commit};
    bool starts_off = s->dialect.starts_without_semi_sync;
    run_say(r, "To keep %s protected after a restart, add this to its option file:", s->name);
    run_say(r, "    [mysqld]");
    for (size_t i = 0; i < sizeof durability / sizeof *durability; i++) {
        if (!run_policy(r).waived.has[durability[i]]) {
            say_option(r, CHECK_ROWS[durability[i]].name, "1", json);
        }
    }
    for (size_t i = 0; i < SEMI_SYNC_VARIABLES; i++) {
        say_option(r, settings->variables[i].name,
                   starts_off && i == SEMI_SYNC_ENABLED ? "OFF" : settings->variables[i].value,
                   json);
    }
    if (starts_off) {
        run_say(r, MSG_OFF_IS_CORRECT);
    }
}

static bool has_gate(const struct run *r, const struct server *s)
{
    struct known_server k = known_server_find(r, s->server_id);
    return known_server_has_gate(&k);
}

void option_file_advise_source(struct run *r, struct server *s)
{
    if (!run_ok(r) || has_gate(r, s)) {
        return;
    }
    run_say(r, MSG_REMOVE_READ_ONLY, s->name);
    if (!option_file_is_overridden(r, s)) {
        const char *plugin = s->plugin;
        s->plugin = plugin ? plugin : s->dialect.semi_sync_plugin; /* a promotion installs it */
        struct semi_sync_settings settings =
            semi_sync_protecting(s, strtoull(run_setting(r, "give_up_after"), nullptr, 10));
        s->plugin = plugin;
        option_file_say_protection(r, s, &settings, nullptr);
    }
}

void option_file_advise_replica(struct run *r, struct server *s)
{
    if (!run_ok(r) || has_gate(r, s)) {
        return;
    }
    if (option_file_is_overridden(r, s)) {
        run_say(r,
                "The option file of %s needs no change: as a replica, it has read_only persisted.",
                s->name);
    } else {
        run_say(r, "As a replica, %s needs read_only = ON in its option file%s.", s->name,
                s->dialect.starts_without_semi_sync ? "" : ", and no semi-sync lines");
    }
}
