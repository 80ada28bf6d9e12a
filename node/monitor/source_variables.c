/* source_variables.c: records the source's settings that determine how its binlog is read.
 *
 * The replicated state has one record for each variable. */
#include "node/monitor/source_variables.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define NAME_IN_LIST(name) ", '" #name "'"
/* The query also asks for the settings that protect commits, so that the monitor notices a change
 * of them within a second, for max_connections, and for the interval at which the redo log is
 * synced. */
const char SOURCE_VARIABLES_QUERY[] =
    "SHOW GLOBAL VARIABLES WHERE Variable_name LIKE 'rpl_semi_sync%' OR Variable_name IN ("
    "'read_only', 'max_connections', 'sync_binlog', 'innodb_flush_log_at_trx_commit', 'binlog_error_action', 'innodb_flush_log_at_timeout'" SOURCE_VARIABLES(
        NAME_IN_LIST) ")";

static const char *const variable_names[] = {
#define NAME(name) #name,
    SOURCE_VARIABLES(NAME)
#undef NAME
};

/* `value` NULL: the source has no such variable. */
static struct record variable_record(enum source_variable id, const char *value)
{
    struct record r = {.kind = RECORD_VARIABLE, .variable = {.exists = value != nullptr}};
    snprintf(r.variable.name, sizeof r.variable.name, "%s", variable_names[id]);
    snprintf(r.variable.value, sizeof r.variable.value, "%s", value ? value : "");
    return r;
}

const char *source_variable(const struct records *records, enum source_variable id)
{
    struct record key = variable_record(id, nullptr);
    const struct record *stored = records_find(records, &key);
    return stored && stored->variable.exists ? stored->variable.value : nullptr;
}

bool source_variables_known(const struct records *records)
{
    /* every server has this variable */
    return source_variable(records, SOURCE_VARIABLE_binlog_format) != nullptr;
}

const char *source_variables_answered(const struct result *answer, const char *name)
{
    for (size_t row = 0; row < answer->nrows; row++) {
        const char *column = result_value(answer, row, 0, nullptr);
        if (column && strcasecmp(column, name) == 0) {
            return result_value(answer, row, 1, nullptr);
        }
    }
    return nullptr;
}

bool source_variables_changed(const struct records *records, const struct result *answer,
                              size_t *at, struct record *change)
{
    while (*at < SOURCE_VARIABLE_COUNT) {
        enum source_variable id = (enum source_variable)(*at)++;
        const char *stored = source_variable(records, id);
        *change = variable_record(id, source_variables_answered(answer, variable_names[id]));
        if (change->variable.exists != (stored != nullptr) ||
            (stored && strcmp(change->variable.value, stored) != 0)) {
            return true;
        }
    }
    return false;
}
