/* source_variables.h: the settings of the source that say how its binlog is written, and so how to
 * read it. Two more say whether it makes statements wait for their turn.
 *
 * Clients ask a node for these settings, and decode the binlog accordingly. The leader asks the
 * source for them every second, and replicates each change as a record. So every node can answer,
 * even when the source is gone.
 *
 * Pure functions. The returned values belong to the records or the answer that were passed. */
#ifndef HOLDFAST_NODE_MONITOR_SOURCE_VARIABLES_H
#define HOLDFAST_NODE_MONITOR_SOURCE_VARIABLES_H

#include "protocol/wire/result.h"
#include "raft/state/records.h"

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

#endif
