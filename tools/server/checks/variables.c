/* variables.c: every global variable is compared, unless a list in this file expects it to differ.
 * So a variable of a future version or of a plugin is compared too. A variable that only one of the
 * servers has is not: it comes with a version or a plugin, and cannot be made equal by a setting.
 *
 * The lists have shell patterns, separated by spaces, for both flavours. */
#include "tools/server/checks/variables.h"

#include "protocol/policy/server_variables.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define NAMES_OF_BOTH(mysql, mariadb, ...) mysql " " mariadb,
static const char *const EXPECTED_TO_DIFFER[] = {
    /* Holdfast sets these according to the server's role. */
    SERVER_VARIABLES(NAMES_OF_BOTH)
    /* These have checks of their own. */
    "binlog_alter_two_phase binlog_checksum binlog_do_db binlog_error_action binlog_format "
    "binlog_ignore_db log_bin max_connect_errors persisted_globals_load thread_handling "
    "transaction_read_only tx_read_only",
    /* These identify the server, its machine or its build. */
    "*_address *_port admin_* auto_increment_offset build_id container_aware have_* hostname "
    "innodb_version large_* license locked_in_memory lower_case_file_system port report_* "
    "server_memory server_uid server_uuid version*",
    /* These name files. */
    "*_basename *_file *_filename *_path *dir *dirs *socket innodb_directories innodb_undo_directory "
    "keyring_* log_bin_index ssl_ca ssl_capath ssl_cert ssl_crl* ssl_key mysqlx_ssl_*",
    /* These concern replication, or the storage of the binlog. */
    "*master* *relay_log* *replica* *slave* binlog_*commit* binlog_expire_* binlog_space_limit "
    "binlog_transaction_dependency_* clone_* expire_logs_days gtid_* max_binlog_size "
    "max_binlog_total_size read_binlog_speed_limit rpl_* source_verify_checksum sync_source_info wsrep_*",
    /* These control logs and instrumentation. */
    "*core_dump general_log innodb_monitor_* innodb_print_* innodb_status_* log_error* log_output "
    "log_queries_* log_slow_* log_syslog* log_throttle_* log_timestamps log_warnings long_query_time "
    "min_examined_row_limit performance_schema* slow_* userstat",
    /* These are sized for the machine, often automatically, and affect only speed. */
    "*_buffer_size *_cache_instances *_cache_size *_threads back_log innodb_adaptive_* innodb_buf* "
    "innodb_change_buffer* innodb_data_file_* innodb_dedicated_server innodb_doublewrite* "
    "innodb_fast_shutdown innodb_flush* innodb_io_* innodb_linux_aio innodb_log_* innodb_lru_* "
    "innodb_max_dirty_* innodb_max_purge_lag_wait innodb_numa_* innodb_open_files innodb_page_cleaners "
    "innodb_purge_* innodb_redo_log_capacity innodb_undo_tablespaces innodb_use_* log_tc_size "
    "open_files_limit table_definition_cache table_open_cache* temptable_* thread_pool_*",
    /* The server derives these from the variables that end in _server. */
    "character_set_database collation_database"};

/* The defaults of these variables change between versions in ways that applications rarely notice,
 * so only servers of one version are compared. A default that matters, such as the collation, is
 * deliberately missing here. */
static const char *const CHANGED_BY_UPGRADES[] = {
    "caching_sha2_password_digest_rounds character_set_system connection_memory_chunk_size explain_* "
    "histogram_type innodb_prefix_index_cluster_optimization innodb_undo_log_truncate max_error_count "
    "max_length_for_sort_data optimizer_* session_track_system_variables thread_stack "
    "transaction_write_set_extraction"};
/* clang-format on */

static bool variable_is_listed(const char *name, const char *const *lists, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        for (const char *at = lists[i]; *at; at += strspn(at, " ")) {
            char pattern[64];
            int length = (int)strcspn(at, " ");
            snprintf(pattern, sizeof pattern, "%.*s", length, at);
            if (!fnmatch(pattern, name, 0)) {
                return true;
            }
            at += length;
        }
    }
    return false;
}
#define VARIABLE_IS_IN(name, lists) variable_is_listed(name, lists, sizeof lists / sizeof *lists)

static bool variable_uses_system_zone(const struct global_variables *v)
{
    const char *zone = rows_find(&v->all, "", "time_zone");
    return zone && !strcmp(zone, "SYSTEM");
}

static bool variable_must_be_equal(const char *name, const struct global_variables *own,
                                   const struct global_variables *source)
{
    /* The name of the zone may be CET or CEST, depending on when the server was started. */
    if (!strcmp(name, "system_time_zone")) {
        return variable_uses_system_zone(own) && variable_uses_system_zone(source) &&
               strcmp(own->system_offsets, source->system_offsets) != 0;
    }
    /* Only a server without offline_mode is taken offline with this variable. */
    if (!strcmp(name, "max_user_connections")) {
        return own->dialect.has_offline_mode;
    }
    /* These limits match a pattern, but a statement fails if it exceeds them. */
    if (!strcmp(name, "max_binlog_cache_size") || !strcmp(name, "max_binlog_stmt_cache_size")) {
        return true;
    }
    return !VARIABLE_IS_IN(name, EXPECTED_TO_DIFFER) &&
           (dialect_is_same_version(&own->dialect, &source->dialect) ||
            !VARIABLE_IS_IN(name, CHANGED_BY_UPGRADES));
}

void variables_free(struct global_variables *v)
{
    result_free(&v->all);
}

void variables_read(struct run *r, struct server *s, struct global_variables *v)
{
#define OFFSET_ON(day) "TIMESTAMPDIFF(MINUTE, '" day "', CONVERT_TZ('" day "', '+00:00', 'SYSTEM'))"
    struct attempt attempt = run_attempt(r);
    v->dialect = s->dialect;
    snprintf(v->system_offsets, sizeof v->system_offsets, "%s",
             server_value(r, s, "SELECT CONCAT_WS(' ', %s, %s)", OFFSET_ON("2026-01-15"),
                          OFFSET_ON("2026-07-15")));
    if (!run_ok(r) || !server_query(r, s, "SHOW GLOBAL VARIABLES", &v->all)) {
        result_reset(&v->all);
    }
    if (!run_ok(r) && r->failure.number && s->conn) {
        run_recover(r, attempt, "cannot compare the variables");
    }
}

bool variables_next_difference(const struct global_variables *own,
                               const struct global_variables *source, size_t *at,
                               struct variable_difference *d)
{
    while (*at < own->all.nrows) {
        d->name = result_value(&own->all, *at, 0, nullptr);
        d->value = result_value(&own->all, (*at)++, 1, nullptr);
        d->value = d->value ? d->value : "";
        d->source_value = d->name ? rows_find(&source->all, "", d->name) : nullptr;
        if (d->source_value && strcmp(d->value, d->source_value) != 0 &&
            variable_must_be_equal(d->name, own, source)) {
            return true;
        }
    }
    return false;
}
