/* source_variables.h: the settings of the source that say how its binlog is written, and so how to
 * read it. Two more say whether it makes statements wait for their turn.
 *
 * Clients ask a node for these settings, and decode the binlog accordingly. The leader asks the
 * source for them every second, and replicates each change as a record. So every node can answer,
 * even when the source is gone.
 *
 * Pure functions. The returned values belong to the records or the answer that were passed. */
#ifndef HOLDFAST_NODE_SOURCE_SOURCE_VARIABLES_H
#define HOLDFAST_NODE_SOURCE_SOURCE_VARIABLES_H

#include "protocol/wire/result.h"
#include "raft/state/state.h"

#define SOURCE_VARIABLES(X) \
    X(binlog_annotate_row_events) \
    X(binlog_checksum) \
    X(binlog_format) \
    X(binlog_legacy_event_pos) \
    X(binlog_row_event_max_size) \
    X(binlog_row_image) \
    X(binlog_row_metadata) \
    X(binlog_row_value_options) \
    X(binlog_rows_query_log_events) \
    X(binlog_transaction_compression) \
    X(binlog_transaction_compression_level_zstd) \
    X(character_set_server) \
    X(collation_server) \
    X(enforce_gtid_consistency) \
    X(explicit_defaults_for_timestamp) \
    X(gtid_domain_id) \
    X(gtid_mode) \
    X(gtid_strict_mode) \
    X(innodb_thread_concurrency) \
    X(log_bin_compress) \
    X(log_bin_compress_min_len) \
    X(log_bin_use_v1_row_events) \
    X(lower_case_table_names) \
    X(sql_mode) \
    X(thread_handling)

enum source_variable {
#define SOURCE_VARIABLE_ENUM(name) SOURCE_VARIABLE_##name,
    SOURCE_VARIABLES(SOURCE_VARIABLE_ENUM)
#undef SOURCE_VARIABLE_ENUM
        SOURCE_VARIABLE_COUNT
};

extern const char SOURCE_VARIABLES_QUERY[];

/* A value from the answer to that query. NULL: the source has no such variable. */
const char *source_variables_answered(const struct result *answer, const char *name);

/* Finds the next variable, from *at on, whose value at the source differs from the replicated one.
 * False: there is none. */
bool source_variables_changed(const struct records *records, const struct result *answer,
                              size_t *at, struct record *change);

/* The value at the source. NULL if the source has no such variable, or if no source has been asked
 * yet. */
const char *source_variable(const struct records *records, enum source_variable id);
bool source_variables_known(const struct records *records);
/* `value` NULL: the source has no such variable. */
struct record source_variable_record(enum source_variable id, const char *value);
/* Would this record of a variable change the replicated state? */
bool source_variable_is_new(const struct records *records, const struct record *record);

/* ---- MySQL: how recent the stored gtid_mode is ---- */

/* A change of gtid_mode begins a new binlog file, which may reach the cluster before the leader has
 * asked again. So the leader also stores which file was the newest when it asked. This returns that
 * record for the present state, which must have a file. */
struct record source_gtid_mode_asked(const struct state *state);
/* Returns a gtid_mode that the source had while it wrote this file, or later. NULL: none is known.
 */
const char *source_gtid_mode_since(const struct records *records, const struct filelist *files,
                                   uint64_t era, const char *file);

/* ---- MariaDB: the source's own position as a replica ---- */

/* `text` comes from gtid_start_print_applied. */
struct record source_applied_record(const char *text);
/* The same for an answer to SOURCE_APPLIED_QUERY. False: the answer is invalid. */
[[nodiscard]] bool source_applied_read(const struct result *answer, struct record *record);
extern const char SOURCE_APPLIED_QUERY[];
/* Returns the stored text. NULL: no source has been asked; version 0.5 did not ask. */
const char *source_applied(const struct records *records);

#endif
