/* status_variables.h: what SHOW STATUS and SHOW METRICS tell of a node, and what it means. The
 * manual pages holdfastd(8) and holdfast-watch(8) have the same sentences; test_admin
 * compares them, and prints what they should say. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_STATUS_VARIABLES_H
#define HOLDFAST_PROTOCOL_ADMIN_STATUS_VARIABLES_H

/* clang-format off */

/* V(name, metric, leader, meaning): the variable Holdfast_NAME of SHOW STATUS, and the metric that
 * has the same value; "": there is no such metric. leader: only the leader knows the value; while
 * there is no leader, every node shows what it knows. A metric whose name ends in _total is a
 * counter. Variables of the same metric follow each other. A variable without a meaning shares that
 * of the one before it. */
#define STATUS_VARIABLES(V) \
    V(protected, "holdfast_protected", true, "is every commit on the disks of a majority before it returns?") \
    V(protected_but, "", true, "a weakness of this protection") \
    V(protected_reason, "", true, "why commits are protected, or not") \
    V(protected_since, "", true, "since when that has been so") \
    V(version, "", false, "version of this node's program") \
    V(node_id, "", false, "number of this node") \
    V(leader_id, "", false, "number of the node that leads; 0: none is known") \
    V(leads, "holdfast_leader", false, "does this node lead the cluster?") \
    V(joining, "", false, "does this node still wait to be taken into the cluster?") \
    V(term, "holdfast_raft_term", false, "grows with each election") \
    V(feature_level, "", false, "grows with an upgrade, when all members have the new version") \
    V(voters, "holdfast_voters", false, "members that count for the majority") \
    V(voters_up, "holdfast_voters_up", false, "those of them that this node reaches") \
    V(applied_index, "holdfast_raft_applied_index", false, "newest log entry that is applied") \
    V(log_bytes_raw, "holdfast_log_raw_bytes_total", false, "bytes of the log entries before compression") \
    V(log_bytes_stored, "holdfast_log_stored_bytes_total", false, "bytes of the log entries as they are stored") \
    V(log_writing, "holdfast_log_writing_seconds", false, "for how long the log's disk has not answered; more than a few seconds: it hangs") \
    V(disk_size, "holdfast_disk_size_bytes", false, "size of the disk with the data directory") \
    V(disk_free, "holdfast_disk_free_bytes", false, "free space there") \
    V(certificate_expires, "holdfast_certificate_expiry_timestamp_seconds{certificate=\"clients\"}", false, "when this node's certificates for clients and for the other members expire") \
    V(member_certificate_expires, "holdfast_certificate_expiry_timestamp_seconds{certificate=\"members\"}", false, "") \
    V(source, "", true, "address of the source") \
    V(source_phase, "", true, "what the connection to it does") \
    V(source_error, "", true, "why the last connection ended") \
    V(source_semi_sync, "holdfast_source_semi_sync", true, "does the source wait for the cluster's acknowledgements?") \
    V(source_identity, "", true, "how far this cluster's files equal those of the source") \
    V(source_checks, "", true, "results of the checks of its settings") \
    V(source_checked, "", true, "when they were last made") \
    V(source_status, "", true, "semi-sync at the source: ON, or OFF because it gave up waiting") \
    V(source_clients, "holdfast_source_semi_sync_clients", true, "semi-sync replicas of the source; more than one: another one may acknowledge too") \
    V(source_yes_tx, "holdfast_source_commits_total{acknowledged=\"yes\"}", true, "commits of the source, by whether they were acknowledged in time") \
    V(source_no_tx, "holdfast_source_commits_total{acknowledged=\"no\"}", true, "") \
    V(source_behind, "holdfast_source_behind_bytes", true, "binlog that the source has and the cluster still lacks, while it catches up") \
    V(source_gives_up, "", true, "after which time the source returns a commit without an acknowledgement") \
    V(source_waits, "holdfast_source_waiting_seconds", true, "for how long commits have been waiting at the source without any progress") \
    V(source_alarm, "", true, "what somebody should do about the source") \
    V(source_server_id, "", false, "server_id of the server from which the newest binlog file comes") \
    V(source_registered, "", true, "would the cluster acknowledge a commit of the source now?") \
    V(source_fence_fault, "", true, "why the source could go on committing beside a new master; empty: it could not") \
    V(source_rewindable, "", true, "could the source be rewound if it died now? yes, or the reason against it") \
    V(change, "", true, "the newest change of the master, and how far it is") \
    V(change_alarm, "", true, "what somebody should do about that change") \
    V(failover, "", true, "what the leader has decided about an automatic failover, or why none is possible") \
    V(failover_account, "", false, "does this node have an account with which it can change the master?") \
    V(drill, "", false, "result of the last drill that this node ran") \
    V(address, "", false, "where replicas reach this node") \
    V(alarms, "holdfast_alarms", false, "alarms that somebody should look at") \
    V(alarms_dropped, "", false, "alarms that were dropped to make room, before anybody had acknowledged them") \
    V(damaged_files, "holdfast_damaged_files", false, "binlog files of this node with damage") \
    V(damage, "", false, "what is damaged in them") \
    V(acks, "holdfast_acks_total", false, "acknowledgements sent to the source") \
    V(acks_timed, "", false, "those of them that the following times are made of") \
    V(ack_STAGE_us_p50, "", false, "median and 99th percentile of each stage: receive, wal, peers, ack, total") \
    V(ack_STAGE_us_p99, "", false, "") \
    V(ack_position, "", false, "end of what was acknowledged") \
    V(received_position, "", false, "end of what was received") \
    V(committed_position, "", false, "end of what a majority has on disk") \
    V(transactions, "holdfast_transactions_total", false, "transactions that this node has stored in the cluster, as its leader") \
    V(gtid_executed, "", false, "GTIDs of the transactions that the cluster holds") \
    V(replicas, "holdfast_replicas", false, "replicas that read from this node") \
    V(loop_turn_seconds, "holdfast_loop_turn_seconds", false, "longest time for which the node could not react") \
    V(logins_failed, "holdfast_logins_failed_total", false, "refused logins of clients") \
    V(logins_delayed, "", false, "those of them whose answer was delayed")

/* M(name, meaning): the metric holdfast_NAME, for which there is no variable Holdfast_NAME. */
#define STATUS_METRICS(M) \
    M(uptime_seconds, "time since the node was started") \
    M(build_info, "always 1; the label has the version") \
    M(open_alarms, "alarms that have not ended, by their kind") \
    M(member_up, "does this node reach the member?") \
    M(member_lag_entries, "log entries that the member has not applied yet") \
    M(replica_behind_bytes, "binlog that a replica of this node has not got yet; the label is its server_id") \
    M(replica_behind_seconds, "time since the first transaction was committed that this replica has not got yet") \
    M(ack_duration_seconds, "time from reading a transaction until it is acknowledged, and its parts") \
    M(log_write_duration_seconds, "time of each write to the log's disk") \
    M(oldest_file_timestamp_seconds, "begin of the oldest binlog file that this node holds of the current master")

/* clang-format on */

#endif
