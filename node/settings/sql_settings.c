/* sql_settings.c: SHOW SETTINGS, and SET GLOBAL holdfast_NAME = value. raft/state/settings.h has
 * the list of settings.
 *
 * Failure modes: error 1193 for an unknown setting, 1231 with the valid range for an invalid value,
 * and 1229 for SET without GLOBAL, because all settings belong to the cluster. A statement can
 * change only one setting. */
#include "node/failover/durability.h"
#include "node/failover/failover.h"
#include "node/settings/handlers.h"
#include "protocol/binlog/pattern.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define PREFIX "holdfast_"

/* a minute is for the difference of the clocks */
constexpr struct duration PAUSE_MAX_TIME = SECONDS(7 * 86400 + 60);

/* Looks at the next tokens: [GLOBAL|PERSIST|SESSION|LOCAL] name, or @@[scope.]name. Returns the
 * token with the name, or NULL if it lacks the prefix of settings. *global: was GLOBAL or PERSIST
 * given? */
static const struct sql_token *find_setting_name(const struct sql_call *call, bool *global)
{
    const struct sql_token *token = sql_peek(call);
    *global = token->kind == TOKEN_SYSTEM && token->scope == SCOPE_GLOBAL;
    if (sql_is_word(token, "GLOBAL") || sql_is_word(token, "PERSIST")) {
        *global = true;
        token++;
    } else if (sql_is_word(token, "SESSION") || sql_is_word(token, "LOCAL")) {
        token++;
    }
    bool name = sql_is_name(token) || token->kind == TOKEN_SYSTEM;
    return name && strncasecmp(token->text, PREFIX, sizeof PREFIX - 1) == 0 ? token : nullptr;
}

const char *sql_setting_name(const struct sql_call *call)
{
    bool global;
    const struct sql_token *token = find_setting_name(call, &global);
    return token ? token->text : nullptr;
}

static bool setting_is(const struct entry_setting *s, const char *name, const char *value)
{
    return !strcmp(s->name, name) && (!value || !strcmp(s->value, value));
}

/* Returns why the new value contradicts the mode; NULL: it does not. */
static const char *setting_conflict(struct control *control, const struct entry_setting *s)
{
    const struct cluster *cluster = control->cluster;
    const struct state *state = cluster_state(cluster);
    bool is_managed = state_mode(state) == MODE_MANAGED;
    if (setting_is(s, "failover", "auto") && !is_managed) {
        return "failover=auto needs managed mode; run holdfast source manage";
    }
    if (setting_is(s, "mode", "managed") &&
        (!servers_account(state) || setting_number(state, SETTING_ID_give_up_after))) {
        return "managed mode needs the failover account, and commits that wait without a timeout; run holdfast source manage";
    }
    if (setting_is(s, "give_up_after", nullptr) && s->value[0] && strcmp(s->value, "0") != 0 &&
        is_managed) {
        return "managed mode allows no semi-sync timeout; first run holdfast source unmanage";
    }
    uint64_t until = setting_is(s, "paused_until", nullptr) ? strtoull(s->value, nullptr, 10) : 0;
    uint64_t now = wall_time_s(env_wall(control->loop));
    if (until && (until <= now || until > now + duration_s(PAUSE_MAX_TIME))) {
        return "a pause must end within seven days, by the leader's clock";
    }
    if (until && (!is_managed || strcmp(setting_text(state, SETTING_ID_failover), "auto") != 0)) {
        return "there is nothing to pause, because failovers are not automatic";
    }
    return setting_is(s, "durability", "cluster") ? durability_refusal(control) : nullptr;
}

static bool build_setting(struct control *control, const void *what, struct reply *reply,
                          struct buf *entry)
{
    const struct entry_setting *s = what;
    const char *conflict = setting_conflict(control, s), *value = s->value;
    const struct state *state = cluster_state(control->cluster);
    struct policy policy = {.mode = state_mode(state)};
    struct managed_obstacle obstacle = state_managed_obstacle(state);
    struct errmsg em;
    LOCAL_BUF(waivers, 2 * sizeof s->value);
    if (setting_is(s, "mode", "managed") && policy.mode != MODE_MANAGED && obstacle.text[0]) {
        return reply_fail(reply, ERROR_setting_conflict,
                          "managed mode does not support a source that %s; use protected mode",
                          obstacle.text);
    }
    if (conflict) {
        return reply_fail(reply, ERROR_setting_conflict, "%s", conflict);
    }
    if (setting_is(s, "backup_exclude", nullptr) && value[0] &&
        pattern_check_qualified(value, &em)) {
        return reply_fail(reply, ERROR_invalid_argument, "%s", em.text);
    }
    if (setting_is(s, "waive", nullptr)) {
        if (policy_waive(&policy, s->value, &em)) {
            return reply_fail(reply, ERROR_invalid_argument, "%s", em.text);
        }
        policy_put_waivers(&policy, &waivers);
        value = buf_cstr(&waivers);
    }
    if (setting_is(s, "failover", "off")) {
        failover_accept_fallback(control->failover);
    }
    entry_put_setting(entry, s->name, value);
    return true;
}

static bool refuse_value(struct sql_call *call, const struct setting *setting, const char *text)
{
    LOCAL_BUF(range, 1024);
    setting_range(setting, &range);
    return sql_error(call, 1231, "42000",
                     "Variable '" PREFIX "%s' can't be set to the value of '%.64s': %s",
                     setting->name, text, buf_cstr(&range));
}

static bool read_setting_value(struct sql_call *call, const struct setting *setting,
                               struct entry_setting *out)
{
    const struct sql_token *token = sql_peek(call);
    if (!sql_is_name(token) && token->kind != TOKEN_STRING && token->kind != TOKEN_NUMBER) {
        return sql_syntax(call);
    }
    sql_take(call);
    sql_disclose(call); /* like SHOW SETTINGS */
    if (sql_is_word(token, "DEFAULT")) {
        return setting->standard[0] || setting->kind == SETTING_TEXT ||
               refuse_value(call, setting, "DEFAULT");
    }
    return setting_read(setting, token->text, out->value) == 0 ||
           refuse_value(call, setting, token->text);
}

void sql_set_setting(struct sql_call *call)
{
    bool global;
    const struct sql_token *token = find_setting_name(call, &global);
    const char *name = token->text + sizeof PREFIX - 1;
    const struct setting *setting = setting_find(name);
    struct entry_setting s = {.name = ""};
    call->at = (size_t)(token - call->tokens->tokens) + 1;
    sql_disclose(call);
    if (!setting) {
        sql_error(call, 1193, "HY000",
                  "Unknown system variable '%.64s'; SHOW SETTINGS lists those of Holdfast",
                  token->text);
        return;
    }
    if (!global) {
        sql_error(call, 1229, "HY000",
                  "Variable '" PREFIX "%s' is a GLOBAL variable and should be set with SET GLOBAL",
                  setting->name);
        return;
    }
    if (!sql_require_role(call, SQL_ADMIN)) {
        return;
    }
    snprintf(s.name, sizeof s.name, "%s", setting->name);
    if (!sql_take_mark(call, ":=")) {
        sql_need_mark(call, "=");
    }
    if (!call->failed && read_setting_value(call, setting, &s) && sql_take_mark(call, ",")) {
        sql_error(call, 1235, "42000", "SET can change only one holdfast_ setting in a statement");
    }
    if (!sql_expect_end(call)) {
        return;
    }
    if (call->control) {
        sql_propose(call, build_setting, &s, sizeof s);
    } else {
        call->needs_loop = true;
    }
}

void sql_show_settings(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct table *table = table_of("Name Value Default Values Description");
    for (size_t i = 0; i < SETTING_COUNT; i++) {
        const struct setting *s = &SETTINGS_TABLE[i];
        LOCAL_BUF(range, 1024);
        setting_range(s, &range);
        TABLE_ROW(table, s->name, setting_text(state, (enum setting_id)i),
                  s->standard[0] ? s->standard : nullptr, buf_cstr(&range), s->help);
    }
    reply_rows(call->reply, table);
}
