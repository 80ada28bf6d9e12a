/* variables.c: SHOW VARIABLES, and the system variables. The table has one row for each
 * variable.
 *
 * A row has:
 * - the flavour in which the variable exists (as long as no source has been seen, a node behaves
 *   like MySQL)
 * - the kind of its value (SELECT shows ON and OFF as 1 and 0)
 * - whether a session may set it (tools do this, and it has no effect)
 * - where the value comes from: a constant, the session and its view, the source, or the loop
 *   (`asked`)
 *
 * If a server has a setting that Holdfast does not have, the variable has a value that suits a
 * server with replicas. */
#include "node/compat/compat.h"
#include "node/compat/handlers.h"
#include "node/compat/upstream.h"
#include "node/source/source_variables.h"
#include "raft/state/settings.h"

#include "protocol/base/mem.h"
#include "storage/iterator.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

constexpr int VALUE_MAX = 64 << 20; /* maximum length of a value, bytes */

enum variable_flavour { ANY, MYSQL, MARIADB };
enum variable_kind { TEXT, NUMBER, SWITCH };
enum settable { FIXED, SETTABLE };

struct sql_variable {
    const char *name;
    enum variable_flavour flavour;
    enum variable_kind kind;
    enum settable settable;
    /* The value, if it is always the same. For a variable of the source: the value until a source
     * has been seen; NULL: the variable does not exist until then. */
    const char *constant;
    void (*get)(const struct sql_call *call, struct buf *out);
    bool asked; /* only the loop knows the value, so get() runs only there */
    /* the cluster setting; SETTING_COUNT: the variable is not a cluster setting */
    enum setting_id setting;
    /* the source's variable with this value; SOURCE_VARIABLE_COUNT: the value is not the
     * source's */
    enum source_variable source;
};

static const char *source_value(const struct sql_call *call, enum source_variable id)
{
    return source_variable(&call->session->view->records, id);
}

/* ---- from the session and its view ---- */

/* Defines a function that prints one value. */
#define GETTER(name, ...) \
    static void get_##name(const struct sql_call *call, struct buf *out) \
    { \
        buf_printf(out, __VA_ARGS__); \
    }

GETTER(version, "%s", sql_version(call->session->view))
GETTER(server_id, "%u", call->session->view->server_id)
GETTER(server_uuid, "%s", call->session->view->server_uuid)
GETTER(node_id, "%llu", (unsigned long long)call->session->view->node_id)
GETTER(connection_id, "%u", call->session->connection_id)
GETTER(autocommit, "%s", call->session->autocommit_off ? "OFF" : "ON")
GETTER(have_ssl, "%s", call->session->view->tls ? "YES" : "DISABLED")
GETTER(socket, "%s", call->control->config->socket)
GETTER(skip_replication, "%s", call->session->skips_replication ? "ON" : "OFF")

/* A leader of version 0.5 does not store the source's answer, and neither does an archive. */
static void get_gtid_mode(const struct sql_call *call, struct buf *out)
{
    const char *told = source_value(call, SOURCE_VARIABLE_gtid_mode);
    buf_str(out, told ? told : call->session->view->gtids_off ? "OFF" : "ON");
}

/* For other clusters that follow this node. */
static void get_applied(const struct sql_call *call, struct buf *out)
{
    const char *text = source_applied(&call->session->view->records);
    buf_str(out, text ? text : "");
}

/* Reads the checksum algorithm from the newest file that this node serves. The value that the
 * source has now may differ, because it may have been changed since that file was begun. A replica
 * that gets the wrong value writes a relay log that it cannot read. */
[[nodiscard]] static bool read_newest_checksum(const struct sql_call *call,
                                               enum event_checksum *checksum)
{
    struct store_sub *files = call->session->files;
    const struct fileset_entry *end;
    struct iterator *iterator;
    struct iterator_event event;
    struct errmsg em = {""};
    uint64_t offset;
    const uint8_t *bytes;
    size_t n;
    if (!files || !store_sub_visible_end(files, &end, &offset)) {
        return false;
    }
    int rv = iterator_open_position(files, end->file->era, end->file->name, EVENT_MAGIC_SIZE,
                                    &iterator, &em);
    if (!rv) {
        rv = iterator_next(iterator, &event, &em);
        const struct event_format *format = rv > 0 ? iterator_format(iterator, &bytes, &n)
                                                   : nullptr;
        if (format) {
            *checksum = format->checksum;
        }
        iterator_close(iterator);
    }
    if (rv < 0 && em.text[0]) {
        env_log(call->env, ENV_WARN, "binlog_checksum: cannot read %s: %s", end->file->path,
                em.text);
    }
    return rv > 0;
}

static void get_checksum(const struct sql_call *call, struct buf *out)
{
    enum event_checksum checksum;
    const char *told = source_value(call, SOURCE_VARIABLE_binlog_checksum);
    /* only workers have access to the files */
    if (!call->control && read_newest_checksum(call, &checksum)) {
        told = checksum == CHECKSUM_NONE ? "NONE" : "CRC32";
    }
    buf_str(out, told ? told : "CRC32");
}

static void get_timestamp(const struct sql_call *call, struct buf *out)
{
    struct wall_time wall = env_wall(call->env);
    buf_printf(out, "%llu.%06llu", (unsigned long long)(wall_time_s(wall)),
               (unsigned long long)(wall_time_us(wall) % 1000000));
}

static void get_hostname(const struct sql_call *, struct buf *out)
{
    char name[256] = "";
    if (gethostname(name, sizeof name - 1)) {
        name[0] = '\0';
    }
    buf_str(out, name);
}

/* ---- from the loop ---- */

static void get_port(const struct sql_call *call, struct buf *out)
{
    const struct config *config = call->control->config;
    buf_printf(out, "%u", config->has_mysql_listen ? config->mysql_listen.port : 0u);
}

/* The GTIDs that this node holds now, even if other nodes hold more. */
static void get_held(const struct sql_call *call, struct buf *out)
{
    const struct gtid_set *executed = cluster_state(call->control->cluster)->executed;
    if (executed) {
        gtid_set_print(executed, out);
    }
}

static void get_executed(const struct sql_call *call, struct buf *out)
{
    const struct gtid_set *executed = cluster_state(call->control->cluster)->executed;
    sql_needs_current(call);
    if (executed) {
        gtid_set_print_lines(executed, out);
    }
}

static void get_log_end(const struct sql_call *call, struct buf *out)
{
    const struct state *state = cluster_state(call->control->cluster);
    const struct state_file *file = state_file(state);
    if (file && state->executed) {
        buf_printf(out, "%s:%llu ", file->name, (unsigned long long)state->boundary);
        gtid_set_print_position(state->executed, out);
    }
}

/* For other clusters that follow this node. The value has the era that they should read next, the
 * server id and uuid of its source, and the id of this cluster. */
static void get_source(const struct sql_call *call, struct buf *out)
{
    const struct sql_vars *vars = call->session->vars;
    struct upstream_asker asker = {.origin = sql_vars_get(vars, "holdfast_origin"),
                                   .at = sql_vars_get(vars, "holdfast_at"),
                                   .start = sql_vars_get(vars, "holdfast_start")};
    const struct state_era *era = upstream_era(cluster_state(call->control->cluster), &asker);
    if (era) {
        buf_printf(out, "%llu %lu %s %s", (unsigned long long)era->id,
                   (unsigned long)era->origin.server_id,
                   era->origin.uuid[0] ? era->origin.uuid : "-",
                   cluster_name(call->control->cluster));
    }
}

/* For other clusters that follow this node: the GTIDs that the source of era @holdfast_era has,
 * although its files do not show them. For MariaDB these are marks (see gtid_unlogged_marks). */
static void get_unlogged(const struct sql_call *call, struct buf *out)
{
    const struct state *state = cluster_state(call->control->cluster);
    const char *era = sql_vars_get(call->session->vars, "holdfast_era");
    LOCAL_GTIDS(before) = nullptr;
    size_t at;
    if (state->imported) {
        gtid_set_print(state->imported, out);
    } else if (era && filelist_find_era(state->files, strtoull(era, nullptr, 10), &at) &&
               !filelist_before(state->files, at, &before, nullptr) && before) {
        LOCAL_GTIDS(marks) = gtid_unlogged_take(before);
        if (marks) {
            gtid_set_print(marks, out);
        }
    }
}

static void get_position(const struct sql_call *call, struct buf *out)
{
    const struct state *state = cluster_state(call->control->cluster);
    sql_needs_current(call);
    if (state->executed) {
        gtid_set_print_position(state->executed, out);
    }
}

static void get_purged(const struct sql_call *call, struct buf *out)
{
    const struct state *state = cluster_state(call->control->cluster);
    LOCAL_GTIDS(before) = nullptr;
    if (state_file(state) &&
        filelist_before(state->files, filelist_after_gap(state->files), &before, nullptr) == 0 &&
        before) {
        gtid_set_print_lines(before, out);
    }
}

#define VARIABLE(name_, flavour_, kind_, source_, ...) \
    {.name = #name_, \
     .flavour = flavour_, \
     .kind = kind_, \
     .setting = SETTING_COUNT, \
     .source = SOURCE_VARIABLE_##source_, \
     __VA_ARGS__}
#define CONST(name, flavour, kind, settable_, value) \
    VARIABLE(name, flavour, kind, COUNT, .settable = settable_, .constant = value)
#define GET(name, flavour, kind, getter) VARIABLE(name, flavour, kind, COUNT, .get = getter)
#define ASK(name, flavour, kind, getter) \
    VARIABLE(name, flavour, kind, COUNT, .get = getter, .asked = true)
#define SOURCE(name, flavour, kind, settable_, value) \
    VARIABLE(name, flavour, kind, name, .settable = settable_, .constant = value)
#define SETTING(name_, kind_, ...) \
    {.name = "holdfast_" #name_, \
     .kind = (kind_) >= SETTING_CHOICE ? TEXT : NUMBER, \
     .asked = true, \
     .setting = SETTING_ID_##name_, \
     .source = SOURCE_VARIABLE_COUNT},

/* in the order of SHOW VARIABLES */
static const struct sql_variable variables[] = {
    CONST(auto_increment_increment, ANY, NUMBER, SETTABLE, "1"),
    CONST(auto_increment_offset, ANY, NUMBER, SETTABLE, "1"),
    VARIABLE(autocommit, ANY, SWITCH, COUNT, .settable = SETTABLE, .get = get_autocommit),
    CONST(big_tables, ANY, SWITCH, SETTABLE, "OFF"),
    SOURCE(binlog_annotate_row_events, MARIADB, SWITCH, FIXED, "ON"),
    GET(binlog_checksum, ANY, TEXT, get_checksum),
    SOURCE(binlog_format, ANY, TEXT, FIXED, "ROW"),
    SOURCE(binlog_legacy_event_pos, MARIADB, SWITCH, FIXED, nullptr),
    SOURCE(binlog_row_event_max_size, ANY, NUMBER, FIXED, nullptr),
    SOURCE(binlog_row_image, ANY, TEXT, FIXED, "FULL"),
    SOURCE(binlog_row_metadata, ANY, TEXT, FIXED, "MINIMAL"),
    SOURCE(binlog_row_value_options, MYSQL, TEXT, FIXED, ""),
    SOURCE(binlog_rows_query_log_events, MYSQL, SWITCH, FIXED, nullptr),
    SOURCE(binlog_transaction_compression, MYSQL, SWITCH, FIXED, nullptr),
    SOURCE(binlog_transaction_compression_level_zstd, MYSQL, NUMBER, FIXED, nullptr),
    CONST(character_set_client, ANY, TEXT, SETTABLE, "utf8mb4"),
    CONST(character_set_connection, ANY, TEXT, SETTABLE, "utf8mb4"),
    CONST(character_set_database, ANY, TEXT, SETTABLE, "utf8mb4"),
    CONST(character_set_filesystem, ANY, TEXT, SETTABLE, "binary"),
    CONST(character_set_results, ANY, TEXT, SETTABLE, "utf8mb4"),
    SOURCE(character_set_server, ANY, TEXT, SETTABLE, "utf8mb4"),
    CONST(character_set_system, ANY, TEXT, FIXED, "utf8mb3"),
    CONST(collation_connection, ANY, TEXT, SETTABLE, "utf8mb4_general_ci"),
    CONST(collation_database, ANY, TEXT, SETTABLE, "utf8mb4_general_ci"),
    SOURCE(collation_server, ANY, TEXT, SETTABLE, "utf8mb4_general_ci"),
    CONST(completion_type, ANY, TEXT, SETTABLE, "NO_CHAIN"),
    CONST(default_storage_engine, ANY, TEXT, SETTABLE, "InnoDB"),
    SOURCE(enforce_gtid_consistency, MYSQL, TEXT, FIXED, "ON"),
    CONST(error_count, ANY, NUMBER, FIXED, "0"),
    SOURCE(explicit_defaults_for_timestamp, ANY, SWITCH, SETTABLE, nullptr),
    CONST(foreign_key_checks, ANY, SWITCH, SETTABLE, "ON"),
    CONST(group_concat_max_len, ANY, NUMBER, SETTABLE, "1024"),
    ASK(gtid_binlog_pos, MARIADB, TEXT, get_position),
    ASK(gtid_binlog_state, MARIADB, TEXT, get_executed),
    ASK(gtid_current_pos, MARIADB, TEXT, get_position),
    SOURCE(gtid_domain_id, MARIADB, NUMBER, SETTABLE, "0"),
    ASK(gtid_executed, MYSQL, TEXT, get_executed),
    GET(gtid_mode, MYSQL, TEXT, get_gtid_mode),
    CONST(gtid_next, MYSQL, TEXT, FIXED, "AUTOMATIC"),
    CONST(gtid_owned, MYSQL, TEXT, FIXED, ""),
    ASK(gtid_purged, MYSQL, TEXT, get_purged),
    ASK(gtid_slave_pos, MARIADB, TEXT, get_position),
    SOURCE(gtid_strict_mode, MARIADB, SWITCH, FIXED, "OFF"),
    GET(have_ssl, ANY, TEXT, get_have_ssl),
    GET(holdfast_applied, MARIADB, TEXT, get_applied),
    SETTINGS(SETTING) GET(holdfast_node_id, ANY, NUMBER, get_node_id),
    ASK(holdfast_source, ANY, TEXT, get_source),
    ASK(holdfast_unlogged, ANY, TEXT, get_unlogged),
    GET(hostname, ANY, TEXT, get_hostname),
    CONST(in_transaction, MARIADB, NUMBER, FIXED, "0"),
    CONST(init_connect, ANY, TEXT, FIXED, ""),
    CONST(innodb_lock_wait_timeout, ANY, NUMBER, SETTABLE, "50"),
    CONST(innodb_read_only, ANY, SWITCH, FIXED, "ON"),
    CONST(innodb_stats_persistent, ANY, SWITCH, FIXED,
          "OFF"), /* pt-online-schema-change needs it */
    CONST(interactive_timeout, ANY, NUMBER, SETTABLE, "28800"),
    CONST(language, MARIADB, TEXT, FIXED, ""),
    CONST(lc_messages, ANY, TEXT, SETTABLE, "en_US"),
    CONST(lc_time_names, ANY, TEXT, SETTABLE, "en_US"),
    CONST(license, ANY, TEXT, FIXED, "MIT"),
    CONST(lock_wait_timeout, ANY, NUMBER, SETTABLE, "86400"),
    CONST(log_bin, ANY, SWITCH, FIXED, "ON"),
    SOURCE(log_bin_compress, MARIADB, SWITCH, FIXED, nullptr),
    SOURCE(log_bin_compress_min_len, MARIADB, NUMBER, FIXED, nullptr),
    SOURCE(log_bin_use_v1_row_events, MYSQL, SWITCH, FIXED, nullptr),
    CONST(log_replica_updates, MYSQL, SWITCH, FIXED, "ON"),
    CONST(log_slave_updates, ANY, SWITCH, FIXED, "ON"),
    SOURCE(lower_case_table_names, ANY, NUMBER, FIXED, "0"),
    CONST(master_info_repository, MYSQL, TEXT, FIXED, "TABLE"),
    CONST(max_allowed_packet, ANY, NUMBER, SETTABLE, "1073741824"),
    CONST(max_execution_time, MYSQL, NUMBER, SETTABLE, "0"),
    CONST(max_statement_time, MARIADB, NUMBER, SETTABLE, "0.000000"),
    CONST(net_buffer_length, ANY, NUMBER, SETTABLE, "16384"),
    CONST(net_read_timeout, ANY, NUMBER, SETTABLE, "30"),
    CONST(net_write_timeout, ANY, NUMBER, SETTABLE, "60"),
    CONST(performance_schema, ANY, SWITCH, FIXED, "OFF"),
    ASK(port, ANY, NUMBER, get_port),
    CONST(protocol_version, ANY, NUMBER, FIXED, "10"),
    GET(pseudo_thread_id, ANY, NUMBER, get_connection_id),
    CONST(query_cache_size, ANY, NUMBER, FIXED, "0"),
    CONST(query_cache_type, ANY, TEXT, SETTABLE, "OFF"),
    CONST(read_only, ANY, SWITCH, FIXED, "ON"),
    CONST(relay_log_info_repository, MYSQL, TEXT, FIXED, "TABLE"),
    CONST(report_host, ANY, TEXT, FIXED, ""),
    CONST(report_port, ANY, NUMBER, FIXED, "0"),
    CONST(rpl_semi_sync_master_enabled, ANY, SWITCH, FIXED, "ON"),
    CONST(rpl_semi_sync_master_timeout, ANY, NUMBER, FIXED, "10000"),
    CONST(rpl_semi_sync_source_enabled, ANY, SWITCH, FIXED, "ON"),
    CONST(rpl_semi_sync_source_timeout, ANY, NUMBER, FIXED, "10000"),
    GET(server_id, ANY, NUMBER, get_server_id),
    GET(server_uuid, MYSQL, TEXT, get_server_uuid),
    CONST(session_track_schema, ANY, SWITCH, SETTABLE, "ON"),
    CONST(session_track_system_variables, ANY, TEXT, SETTABLE, ""),
    VARIABLE(skip_replication, MARIADB, SWITCH, COUNT, .settable = SETTABLE,
             .get = get_skip_replication),
    ASK(socket, ANY, TEXT, get_socket),
    CONST(sql_auto_is_null, ANY, SWITCH, SETTABLE, "OFF"),
    CONST(sql_big_selects, ANY, SWITCH, SETTABLE, "ON"),
    CONST(sql_log_bin, ANY, SWITCH, SETTABLE, "ON"),
    SOURCE(sql_mode, ANY, TEXT, SETTABLE, ""),
    CONST(sql_notes, ANY, SWITCH, SETTABLE, "ON"),
    CONST(sql_quote_show_create, ANY, SWITCH, SETTABLE, "ON"),
    CONST(sql_safe_updates, ANY, SWITCH, SETTABLE, "OFF"),
    CONST(sql_select_limit, ANY, NUMBER, SETTABLE, "18446744073709551615"),
    CONST(sql_warnings, ANY, SWITCH, SETTABLE, "OFF"),
    CONST(super_read_only, MYSQL, SWITCH, FIXED, "ON"),
    CONST(sync_binlog, ANY, NUMBER, FIXED, "1"),
    CONST(system_time_zone, ANY, TEXT, FIXED, "UTC"),
    CONST(time_zone, ANY, TEXT, SETTABLE, "SYSTEM"),
    GET(timestamp, ANY, TEXT, get_timestamp),
    CONST(transaction_isolation, ANY, TEXT, SETTABLE, "REPEATABLE-READ"),
    CONST(transaction_read_only, ANY, SWITCH, SETTABLE, "OFF"),
    CONST(tx_isolation, ANY, TEXT, SETTABLE, "REPEATABLE-READ"),
    CONST(tx_read_only, ANY, SWITCH, SETTABLE, "OFF"),
    CONST(unique_checks, ANY, SWITCH, SETTABLE, "ON"),
    GET(version, ANY, TEXT, get_version),
    CONST(version_comment, ANY, TEXT, FIXED, "Holdfast"),
    CONST(version_compile_machine, ANY, TEXT, FIXED, ""),
    CONST(version_compile_os, ANY, TEXT, FIXED, "Linux"),
    CONST(wait_timeout, ANY, NUMBER, SETTABLE, "28800"),
    CONST(warning_count, ANY, NUMBER, FIXED, "0"),
};

constexpr int N_VARIABLES = sizeof variables / sizeof *variables;

static bool variable_exists(const struct sql_call *call, const struct sql_variable *variable)
{
    const struct view *view = call->session->view;
    if (variable->flavour != ANY && (variable->flavour == MARIADB) != sql_is_mariadb(call)) {
        return false;
    }
    /* Connectors ask for sql_mode at their login, and a leader of an older version does not store
     * it. */
    return variable->source == SOURCE_VARIABLE_COUNT ||
           variable->source == SOURCE_VARIABLE_sql_mode ||
           (source_variables_known(&view->records) ? source_value(call, variable->source)
                                                   : variable->constant) != nullptr;
}

const struct sql_variable *sql_variable_find(const struct sql_call *call, const char *name)
{
    for (size_t i = 0; i < N_VARIABLES; i++) {
        if (strcasecmp(variables[i].name, name) == 0 && variable_exists(call, &variables[i])) {
            return &variables[i];
        }
    }
    return nullptr;
}

bool sql_variable_find_fixed(const char *name)
{
    size_t i = 0;
    while (i < N_VARIABLES &&
           (variables[i].setting != SETTING_COUNT || strcasecmp(variables[i].name, name) != 0)) {
        i++;
    }
    return i < N_VARIABLES;
}

bool sql_variable_settable(const struct sql_variable *variable)
{
    return variable->settable == SETTABLE;
}

/* Asks the loop for all variables that the statement names, so that one request is enough. */
static void ask_for_all_variables(struct sql_call *call)
{
    for (size_t i = 0; i < call->tokens->n; i++) {
        const struct sql_token *token = &call->tokens->tokens[i];
        const struct sql_variable *variable = token->kind == TOKEN_SYSTEM
                                                  ? sql_variable_find(call, token->text)
                                                  : nullptr;
        if (variable && variable->asked) {
            sql_ask(call, variable->name);
        }
    }
}

static char *get_text(const struct sql_call *call,
                      void (*get)(const struct sql_call *call, struct buf *out))
{
    LOCAL_BUF(out, VALUE_MAX);
    get(call, &out);
    return mem_str(buf_cstr(&out));
}

/* Returns the value as SHOW VARIABLES shows it; the caller frees it. NULL: the loop must be asked
 * first. */
static char *variable_text(struct sql_call *call, const struct sql_variable *variable)
{
    const char *told = variable->source < SOURCE_VARIABLE_COUNT
                           ? source_value(call, variable->source)
                           : nullptr;
    if (told || variable->constant) {
        return mem_str(told ? told : variable->constant);
    }
    if (call->session->position &&
        (variable->get == get_executed || variable->get == get_position)) {
        return mem_str(call->session->position->gtids);
    }
    if (variable->asked && !call->control) {
        return mem_str(sql_ask(call, variable->name));
    }
    if (variable->get) {
        return get_text(call, variable->get);
    }
    const struct state *state = cluster_state(call->control->cluster);
    return variable->kind == NUMBER
               ? mem_printf("%llu", (unsigned long long)setting_number(state, variable->setting))
               : mem_str(setting_text(state, variable->setting));
}

char *sql_variable_tell(struct sql_call *call, const char *name)
{
    const struct sql_variable *variable = sql_variable_find(call, name);
    if (strcmp(name, SQL_CURRENT) == 0) {
        sql_wants_current(call);
        return mem_str("");
    }
    if (strcmp(name, SQL_CONFIRMED) == 0) {
        sql_needs_current(call);
        return mem_str("");
    }
    return strcmp(name, SQL_HELD) == 0      ? get_text(call, get_held)
           : strcmp(name, SQL_LOG_END) == 0 ? get_text(call, get_log_end)
           : variable                       ? variable_text(call, variable)
                                            : nullptr;
}

void sql_show_variables(struct sql_call *call)
{
    struct sql_filter filter;
    if (!sql_filter_read(call, &filter)) {
        return;
    }
    bool wanted[N_VARIABLES];
    for (size_t i = 0; i < N_VARIABLES; i++) {
        wanted[i] = variable_exists(call, &variables[i]) &&
                    (filter.uses_value ||
                     sql_filter_match(call, &filter, variables[i].name, nullptr));
    }
    for (size_t i = 0; i < N_VARIABLES; i++) {
        if (wanted[i] && variables[i].asked) {
            sql_ask(call, variables[i].name);
        }
    }
    if (call->failed) {
        return;
    }
    struct table *table = table_for(ANSWER_VARIABLE);
    for (size_t i = 0; i < N_VARIABLES; i++) {
        char *value = wanted[i] ? variable_text(call, &variables[i]) : nullptr;
        if (wanted[i] &&
            (!filter.uses_value || sql_filter_match(call, &filter, variables[i].name, value))) {
            TABLE_ROW(table, variables[i].name, value);
        }
        mem_free(value);
    }
    reply_rows(call->reply, table);
}

/* Gives the value as SELECT @@name shows it. If only the loop knows it, asks the loop for all such
 * variables that the statement names, so that one request is enough. */
static bool get_variable_value(struct sql_call *call, const char *name, struct sql_value *value)
{
    const struct sql_variable *variable = sql_variable_find(call, name);
    if (!variable) {
        return false;
    }
    if (variable->asked) {
        ask_for_all_variables(call);
    }
    char *text = variable_text(call, variable);
    if (variable->kind == SWITCH) {
        *value = sql_value_number(strcmp(text, "ON") == 0);
        mem_free(text);
    } else {
        bool number = variable->kind == NUMBER && text && !strchr(text, '.');
        *value = (struct sql_value){.text = text, .number = number};
    }
    return true;
}

const struct sql_names SQL_NAMES = {.variable = get_variable_value, .function = sql_function};
