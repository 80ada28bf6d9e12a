/* mode.c: reads the mode from the replicated settings, and converts those of version 0.2. */
#include "raft/state/mode.h"

#include "raft/core/message.h"
#include "raft/state/servers.h"

#include <stdio.h>
#include <string.h>

#define OLD_SETTING_READ_ONLY "start_read_only"

enum mode state_mode(const struct state *s)
{
    int mode = state_name_find(MODE_NAMES, MODES, setting_text(s, SETTING_ID_mode));
    return mode < 0 ? MODE_COPY : (enum mode)mode;
}

struct policy state_policy(const struct state *s)
{
    struct policy policy = {
        .mode = state_mode(s),
        .relaxes_source = !strcmp(setting_text(s, SETTING_ID_durability), "cluster")};
    /* A waiver may name a check that a later version has removed. */
    (void)policy_waive(&policy, setting_text(s, SETTING_ID_waive), NULL);
    return policy;
}

/* ---- version 0.2 ---- */

static const char *stored_setting(const struct state *s, const char *name)
{
    const char *value = state_setting(s, name);
    return value ? value : "";
}

static bool old_cluster_fits_managed(const struct state *s)
{
    uint32_t source = servers_source_id(s);
    bool has_candidate = false;
    const struct record_server *server;
    for (size_t at = 0; (server = servers_next(s, &at));) {
        has_candidate |= server->candidate && server->server_id != source &&
                         servers_has_gate(s, server->server_id);
    }
    return has_candidate && servers_has_gate(s, source) && servers_account(s) &&
           !setting_number(s, SETTING_ID_give_up_after);
}

/* Version 0.2 warns of another binlog format, and a needless waiver would hide that warning. */
static bool old_cluster_logs_rows(const struct state *s)
{
    for (size_t i = 0; i < s->records.n; i++) {
        const struct record *r = &s->records.all[i];
        if ((r->kind == RECORD_VARIABLE && !strcmp(r->variable.name, "binlog_format") &&
             strcmp(r->variable.value, "ROW") != 0) ||
            (r->kind == RECORD_CHECK && !strcmp(r->check.name, "binlog_format") &&
             r->check.text[0])) {
            return false;
        }
    }
    return true;
}

const char *mode_old_setting(const struct state *s, enum setting_id id)
{
    if ((id != SETTING_ID_mode && id != SETTING_ID_waive) ||
        !stored_setting(s, OLD_SETTING_PROTECT)[0]) {
        return NULL;
    }
    if (strcmp(stored_setting(s, OLD_SETTING_PROTECT), "on") != 0) {
        return id == SETTING_ID_mode ? MODE_NAMES[MODE_COPY] : NULL;
    }
    /* After the conversion, an old script may still set protect=on. */
    const char *mode = stored_setting(s, "mode");
    if (mode[0] && strcmp(mode, MODE_NAMES[MODE_COPY]) != 0) {
        return NULL;
    }
    if (id == SETTING_ID_mode) {
        return MODE_NAMES[old_cluster_fits_managed(s) ? MODE_MANAGED : MODE_PROTECTED];
    }
    if (mode[0] || !old_cluster_fits_managed(s)) {
        return NULL;
    }
    return old_cluster_logs_rows(s) ? UPGRADE_WAIVERS : UPGRADE_WAIVERS_WITHOUT_ROWS;
}

bool mode_old_start_read_only(const struct state *s)
{
    return !strcmp(stored_setting(s, OLD_SETTING_READ_ONLY), "on");
}

static void store_setting(struct state *s, const char *name, const char *value)
{
    struct entry_setting setting = {.name = ""};
    if (value && strcmp(value, stored_setting(s, name)) != 0) {
        snprintf(setting.name, sizeof setting.name, "%s", name);
        snprintf(setting.value, sizeof setting.value, "%s", value);
        state_store_setting(s, &setting);
    }
}

void mode_convert_old_settings(struct state *s)
{
    const struct record_server *server;
    if (s->members.level < LEVEL_MODES) {
        return;
    }
    for (size_t at = 0; mode_old_start_read_only(s) && (server = servers_next(s, &at));) {
        servers_set(s, server, servers_status(s, server->server_id));
    }
    store_setting(s, "waive", mode_old_setting(s, SETTING_ID_waive));
    store_setting(s, "mode", mode_old_setting(s, SETTING_ID_mode));
    store_setting(s, OLD_SETTING_PROTECT, "");
    store_setting(s, OLD_SETTING_READ_ONLY, "");
}
