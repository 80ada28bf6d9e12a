/* settings.c: parses, validates and looks up the cluster-wide settings.
 *
 * Sizes and times are stored as plain numbers. Units are understood when a value is set. */
#include "raft/state/settings.h"

#include "protocol/base/err.h"
#include "protocol/base/units.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

const struct setting SETTINGS_TABLE[SETTING_COUNT] = {
#define SETTING_ROW(name, kind, min, max, choices, standard, help) \
    {#name, kind, min, max, choices, standard, help},
    SETTINGS(SETTING_ROW)
#undef SETTING_ROW
};

const struct setting *setting_find(const char *name)
{
    for (size_t i = 0; i < SETTING_COUNT; i++) {
        if (strcasecmp(SETTINGS_TABLE[i].name, name) == 0) {
            return &SETTINGS_TABLE[i];
        }
    }
    return nullptr;
}

[[nodiscard]] static bool setting_parse_number(const struct setting *setting, const char *text,
                                               uint64_t *number)
{
    return setting->kind == SETTING_BYTES     ? units_parse_size(text, number)
           : setting->kind == SETTING_SECONDS ? units_parse_duration(text, number)
                                              : units_parse_number(text, number);
}

/* Finds `text` among the choices, in the table's spelling. Returns its length; 0: not found. */
static size_t setting_find_choice(const struct setting *setting, const char *text,
                                  const char **choice)
{
    for (const char *at = setting->choices; *at;) {
        size_t n = strcspn(at, "|");
        if (strlen(text) == n && strncasecmp(at, text, n) == 0) {
            *choice = at;
            return n;
        }
        at += n + (at[n] != 0);
    }
    return 0;
}

int setting_read(const struct setting *setting, const char *text,
                 char value[sizeof((struct entry_setting *)0)->value])
{
    uint64_t number;
    if (setting->kind == SETTING_TEXT) {
        return snprintf(value, SETTING_VALUE_SIZE, "%s", text) < SETTING_VALUE_SIZE ? 0 : E_INVALID;
    }
    if (setting->kind == SETTING_CHOICE) {
        const char *choice = nullptr;
        size_t n = setting_find_choice(setting, text, &choice);
        snprintf(value, SETTING_VALUE_SIZE, "%.*s", (int)n, choice ? choice : "");
        return n ? 0 : E_INVALID;
    }
    if (!setting_parse_number(setting, text, &number) || number < setting->min ||
        number > setting->max) {
        return E_INVALID;
    }
    snprintf(value, SETTING_VALUE_SIZE, "%" PRIu64, number);
    return 0;
}

void setting_range(const struct setting *setting, struct buf *out)
{
    if (!setting->choices) {
        buf_printf(out, "%" PRIu64 " to %" PRIu64, setting->min, setting->max);
        return;
    }
    for (const char *at = setting->choices; *at;) {
        size_t n = strcspn(at, "|");
        buf_printf(out, "%.*s%s", (int)n, at, at[n] ? ", " : "");
        at += n + (at[n] != 0);
    }
}

const char *setting_text(const struct state *state, enum setting_id id)
{
    const char *set = state_setting(state, SETTINGS_TABLE[id].name);
    return set && *set ? set : SETTINGS_TABLE[id].standard;
}

uint64_t setting_number(const struct state *state, enum setting_id id)
{
    uint64_t number = 0;
    return setting_parse_number(&SETTINGS_TABLE[id], setting_text(state, id), &number) ? number : 0;
}
