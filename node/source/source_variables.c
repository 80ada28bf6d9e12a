/* source_variables.c: records the source's settings that determine how its binlog is read.
 *
 * The replicated state has one record for each variable. */
#include "node/source/source_variables.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/gtid_start.h"
#include "storage/store.h"

#include <stdio.h>
#include <stdlib.h>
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

/* The names of the two records that are no variables of the source. */
static const char GTID_MODE_ASKED[] = "holdfast_gtid_mode_asked", APPLIED[] = "holdfast_applied";

static struct record named_record(const char *name, const char *value)
{
    struct record r = {.kind = RECORD_VARIABLE, .variable = {.exists = value != nullptr}};
    snprintf(r.variable.name, sizeof r.variable.name, "%s", name);
    snprintf(r.variable.value, sizeof r.variable.value, "%s", value ? value : "");
    return r;
}

static const char *stored_value(const struct records *records, const char *name)
{
    struct record key = named_record(name, nullptr);
    const struct record *stored = records_find(records, &key);
    return stored && stored->variable.exists ? stored->variable.value : nullptr;
}

struct record source_variable_record(enum source_variable id, const char *value)
{
    return named_record(variable_names[id], value);
}

const char *source_variable(const struct records *records, enum source_variable id)
{
    return stored_value(records, variable_names[id]);
}

bool source_variable_is_new(const struct records *records, const struct record *record)
{
    const char *stored = stored_value(records, record->variable.name);
    return record->variable.exists != (stored != nullptr) ||
           (stored && strcmp(record->variable.value, stored) != 0);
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
        *change = source_variable_record(id, source_variables_answered(answer, variable_names[id]));
        if (source_variable_is_new(records, change)) {
            return true;
        }
    }
    return false;
}

struct record source_gtid_mode_asked(const struct state *state)
{
    LOCAL_STR(place) = mem_printf("%llu/%s", (unsigned long long)state_file(state)->era,
                                  state_file(state)->name);
    return named_record(GTID_MODE_ASKED, place);
}

const char *source_gtid_mode_since(const struct records *records, const struct filelist *files,
                                   uint64_t era, const char *file)
{
    const char *asked = stored_value(records, GTID_MODE_ASKED);
    uint64_t asked_era = 0;
    size_t at, asked_at;
    asked = asked ? store_split_name(asked, &asked_era) : nullptr;
    bool is_known = asked && asked_era == era && filelist_find(files, era, asked, &asked_at) &&
                    filelist_find(files, era, file, &at) && at <= asked_at;
    return is_known ? source_variable(records, SOURCE_VARIABLE_gtid_mode) : nullptr;
}

/* A server logs a transaction before it advances gtid_slave_pos. So with this order of the columns,
 * a GTID that is being logged never looks unlogged. */
const char SOURCE_APPLIED_QUERY[] =
    "SELECT @@GLOBAL.gtid_slave_pos, @@GLOBAL.gtid_binlog_state, @@GLOBAL.server_id";

static_assert(SOURCE_APPLIED_SIZE == sizeof((struct record_variable){}).value);

struct record source_applied_record(const char *text)
{
    return named_record(APPLIED, text);
}

bool source_applied_read(const struct result *answer, struct record *record)
{
    LOCAL_GTIDS(applied) = gtid_set_new(FLAVOUR_MARIADB);
    LOCAL_GTIDS(state) = gtid_set_new(FLAVOUR_MARIADB);
    LOCAL_BUF(text, SOURCE_APPLIED_SIZE + 1);
    const char *values[3];
    for (size_t i = 0; i < 3; i++) {
        values[i] = answer->nrows && i < answer->ncols ? result_value(answer, 0, i, nullptr)
                                                       : nullptr;
        if (!values[i]) {
            return false;
        }
    }
    if (gtid_set_parse(applied, values[0], strlen(values[0]), nullptr) ||
        gtid_set_parse(state, values[1], strlen(values[1]), nullptr)) {
        return false;
    }
    gtid_start_print_applied(applied, state, (uint32_t)strtoul(values[2], nullptr, 10),
                             SOURCE_APPLIED_SIZE - 1, &text);
    *record = source_applied_record(buf_cstr(&text));
    return true;
}

const char *source_applied(const struct records *records)
{
    return stored_value(records, APPLIED);
}
