/* source_variables.c: see source_variables.h.
 *
 * The replicated state has one setting for each variable, for example "source.binlog_format" with
 * the value "=ROW". An empty value means that the source has no such variable. */
#include "node/monitor/source_variables.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define PREFIX "source."

#define NAME_IN_LIST(name) ", '" #name "'"
const char SOURCE_VARIABLES_QUERY[] =
    "SHOW GLOBAL VARIABLES WHERE Variable_name IN (''" SOURCE_VARIABLES(NAME_IN_LIST) ")";

static const char *const setting_names[] = {
#define NAME(name) PREFIX #name,
    SOURCE_VARIABLES(NAME)
#undef NAME
};

static const char *replicated_value(const struct entry_setting *settings, size_t n, size_t id)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(settings[i].name, setting_names[id]) == 0) {
            return settings[i].value;
        }
    }
    return "";
}

const char *source_variable(const struct entry_setting *settings, size_t n, enum source_variable id)
{
    const char *value = replicated_value(settings, n, id);
    return *value ? value + 1 : NULL;
}

bool source_variables_known(const struct entry_setting *settings, size_t n)
{
    /* every server has this variable */
    return source_variable(settings, n, SOURCE_VARIABLE_binlog_format) != NULL;
}

static const char *answered_value(const struct result *answer, const char *name)
{
    for (size_t row = 0; row < answer->nrows; row++) {
        const char *column = result_value(answer, row, 0, NULL);
        if (column && strcasecmp(column, name) == 0) {
            return result_value(answer, row, 1, NULL);
        }
    }
    return NULL;
}

bool source_variables_changed(const struct state *state, const struct result *answer, size_t *at,
                              struct entry_setting *change)
{
    while (*at < SOURCE_VARIABLE_COUNT) {
        size_t id = (*at)++;
        const char *value = answered_value(answer, setting_names[id] + sizeof PREFIX - 1);
        snprintf(change->name, sizeof change->name, "%s", setting_names[id]);
        snprintf(change->value, sizeof change->value, "%s%.250s", value ? "=" : "",
                 value ? value : "");
        if (strcmp(change->value, replicated_value(state->settings, state->n_settings, id)) != 0) {
            return true;
        }
    }
    return false;
}
