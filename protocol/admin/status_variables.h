/* status_variables.h: the variables of SHOW STATUS and the metrics, with their meanings. The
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
    V(protected_but, "", true, "the problems that weaken this protection") \
    V(protected_reason, "", true, "the problems that leave commits unprotected") \
    V(protected_since, "", true, "when that state began") \
    V(probe, "holdfast_probe_enabled", true, "does the leader commit probes on the source?") \
    V(proof_age_seconds, "holdfast_proof_age_seconds", true, "seconds since a probe last proved that commits wait for the cluster; empty: this leader has no proof") \
    V(barrier, "", true, "the state of the source's barrier: off, armed, proven, restarted, disarming, lifted or failed") \
    V(version, "", false, "version of this node's program") \
    V(cluster_id, "", false, "UUID assigned to the cluster when it was formed") \
    V(node_id, "", false, "id of this node") \
    V(leader_id, "", false, "id of the leader; 0: none is known") \
    V(faster_leader_id, "", false, "id of the voter to which leadership will move, because commits are faster there; 0: none") \
    V(leads, "holdfast_leader", false, "does this node lead the cluster?") \
    V(joining, "", false, "is this node still waiting to join the cluster?") \
    V(term, "holdfast_raft_term", false, "increases with each election") \
    V(feature_level, "", false, "increases after an upgrade, when all members have the new version") \
    V(voters, "holdfast_voters", false, "members that count toward the majority") \
    V(voters_up, "holdfast_voters_up", false, "voters that this node reaches") \
    V(survives, "", false, "which losses of nodes and sites the cluster survives now, in words") \
    V(survives_nodes, "holdfast_survives_nodes", false, "how many more voters may be lost without stopping commits") \
    V(site_loss_keeps_commits, "holdfast_site_loss_keeps_commits", false, "does the loss of any one site leave every acknowledged commit on a node? Unknown unless each voter has a site") \
    V(site_loss_goes_on, "holdfast_site_loss_goes_on", false, "does a majority of the voters still run after the loss of any one site? Unknown unless each voter has a site") \
    V(applied_index, "holdfast_raft_applied_index", false, "newest log entry that is applied") \
    V(log_bytes_raw, "holdfast_log_raw_bytes_total", false, "bytes of the log entries before compression") \
    V(log_bytes_stored, "holdfast_log_stored_bytes_total", false, "bytes of the log entries as they are stored") \
    V(log_writing, "holdfast_log_writing_seconds", false, "how long the log's disk has been unresponsive; more than a few seconds indicates a hang") \
    V(disk_size, "holdfast_disk_size_bytes", false, "size of the disk with the data directory") \
    V(disk_free, "holdfast_disk_free_bytes", false, "free space on that disk") \
    V(disk_budget, "holdfast_disk_budget_bytes", false, "size of the binlog files that are kept when that disk is almost full") \
    V(certificate_expires, "holdfast_certificate_expiry_timestamp_seconds{certificate=\"clients\"}", false, "when this node's certificates for clients and for the other members expire") \
    V(member_certificate_expires, "holdfast_certificate_expiry_timestamp_seconds{certificate=\"members\"}", false, "") \
    V(source, "", true, "address of the source") \
    V(source_phase, "", true, "what the connection to the source is doing") \
    V(source_error, "", true, "why the last connection ended") \
    V(source_semi_sync, "holdfast_source_semi_sync", true, "does the source wait for the cluster's ACKs?") \
    V(source_encrypted, "", true, "are the source's binlog files encrypted? Then the nodes have the same events, but not the same bytes") \
    V(source_checks_critical, "", true, "checks of the source's settings, counted by their result; empty before the first check") \
    V(source_checks_warn, "", true, "") \
    V(source_checks_unknown, "", true, "") \
    V(source_checks_ok, "", true, "") \
    V(source_checked, "", true, "when the source's settings were last checked") \
    V(source_status, "", true, "semi-sync at the source: ON, or OFF because it gave up waiting") \
    V(source_clients, "holdfast_source_semi_sync_clients", true, "semi-sync replicas of the source; more than one: another one may acknowledge too") \
    V(source_yes_tx, "holdfast_source_commits_total{acknowledged=\"yes\"}", true, "commits of the source, by whether they were acknowledged in time") \
    V(source_no_tx, "holdfast_source_commits_total{acknowledged=\"no\"}", true, "") \
    V(source_lag, "holdfast_source_lag_bytes", true, "bytes of binlog that the source has and the cluster is still missing, while it catches up") \
    V(source_timeout, "", true, "semi-sync timeout of the source: seconds after which a commit returns without an ACK, or never") \
    V(source_waits, "holdfast_source_waiting_seconds", true, "how long commits have been waiting at the source without any progress") \
    V(source_server_id, "", false, "server_id of the server from which the newest binlog file comes") \
    V(era_server_id, "", false, "server_id of the server that the newest binlog file comes from") \
    V(source_starting, "", false, "has the gate let the source start, and does the cluster wait for it?") \
    V(source_stalled, "", true, "is an automatic failover due, even if the source still answers?") \
    V(source_acknowledge, "", true, "does the cluster send ACKs in copy mode? on, off, or while_awaited: until the source stops waiting for them") \
    V(source_registered, "", true, "would the cluster acknowledge a commit of the source now?") \
    V(source_fenced, "", true, "is the source unable to commit without the cluster, so that it could not commit alongside a new source?") \
    V(source_fenced_reason, "", true, "why the source is not fenced") \
    V(source_fence, "", true, "holds: the source cannot commit without the cluster; until restart: the same, but it has no gate; none: it may have commits that the cluster lacks") \
    V(source_rewindable, "", true, "could the source be rewound if it died now?") \
    V(source_rewindable_reason, "", true, "why the source could not be rewound") \
    V(change_number, "", false, "the newest source change: its number, kind and step, the old and the new source, and when it began; empty: there was none") \
    V(change_kind, "", false, "") \
    V(change_step, "", false, "") \
    V(change_from, "", false, "") \
    V(change_to, "", false, "") \
    V(change_since, "", false, "") \
    V(failovers, "holdfast_failovers_total", false, "automatic failovers of this cluster; the same on every node") \
    V(mode, "", false, "copy, protected or managed") \
    V(waivers, "", false, "the checks that are waived, separated by commas") \
    V(failover, "", true, "state of the automatic failover: off, ready, not possible, waiting or promoting; unknown on a node that does not lead") \
    V(failover_reason, "", true, "why a failover is not possible, what it waits for, or how long it would take") \
    V(writes, "", true, "can clients write? yes, slow, down or unknown") \
    V(writes_cause, "", true, "why the answer is not yes, as a code") \
    V(writes_reason, "", true, "the same in words") \
    V(writes_session, "", true, "the session and the account on the source that are responsible, and whether that is only a guess; empty: unknown") \
    V(writes_account, "", true, "") \
    V(writes_guessed, "", true, "") \
    V(writes_known, "holdfast_writes_known", true, "does the cluster know whether clients can write?") \
    V(writes_slow_seconds, "holdfast_writes_slow_seconds", true, "for how long writes have been slow; 0: they are not") \
    V(writes_down_seconds, "holdfast_writes_down_seconds", true, "for how long clients have been unable to write; 0 for a pause of a few seconds") \
    V(writes_down_reason, "", true, "why writes are down") \
    V(next_action, "", true, "what the cluster will do about that: leader change or failover; empty: nothing") \
    V(next_action_seconds, "", true, "the time until then") \
    V(durability, "", false, "the setting durability: server or cluster") \
    V(source_durability, "", false, "durable: the source syncs its commits; relaxed: only the nodes do; lost: its machine has crashed while it was relaxed") \
    V(source_relaxed, "holdfast_source_relaxed", true, "does the source leave the syncs to the nodes?") \
    V(durability_reason, "", true, "why the source has to sync despite durability=cluster") \
    V(durability_way_back, "", false, "how a relaxed source returns after a crash of its machine: recovery or rebuild") \
    V(gate, "", true, "how many of the known database servers have the gate, and what is weaker without it") \
    V(failover_user, "", false, "the name of the failover account on the database servers") \
    V(failover_account, "", false, "does the cluster have an account with which it can change the source?") \
    V(drill, "", false, "the last drill or switchover that this node ran for an operator: none, running, passed or failed") \
    V(drill_result, "", false, "its last message") \
    V(switchover_hook, "", false, "the switchover hook, while a switchover is at its first step: none, running, passed or failed") \
    V(address, "", false, "where replicas reach this node") \
    V(alarms, "", false, "stored alarms that are open or not acknowledged") \
    V(alarms_dropped, "", false, "alarms that were dropped to make room, before they were acknowledged") \
    V(damaged_files, "holdfast_damaged_files", false, "binlog files of this node with damage") \
    V(damage, "", false, "what is damaged in them") \
    V(acks, "holdfast_acks_total", false, "ACKs sent to the source") \
    V(acks_timed, "", false, "ACKs from which the following times are computed") \
    V(ack_receive_us_p50, "", false, "median and 99th percentile of each stage of an ACK, in microseconds") \
    V(ack_receive_us_p99, "", false, "") \
    V(ack_wal_us_p50, "", false, "") \
    V(ack_wal_us_p99, "", false, "") \
    V(ack_peers_us_p50, "", false, "") \
    V(ack_peers_us_p99, "", false, "") \
    V(ack_ack_us_p50, "", false, "") \
    V(ack_ack_us_p99, "", false, "") \
    V(ack_total_us_p50, "", false, "") \
    V(ack_total_us_p99, "", false, "") \
    V(ack_position, "", false, "binlog position of the last ACK") \
    V(received_position, "", false, "binlog position up to which the source was read") \
    V(committed_position, "", false, "binlog position up to which a majority has the events on disk") \
    V(transactions, "holdfast_transactions_total", false, "transactions that this node has stored in the cluster, as its leader") \
    V(gtid_executed, "", false, "GTIDs of the transactions that the cluster holds") \
    V(gtid_imported, "", false, "MySQL: GTIDs that a source has acquired without logging them, as by the load of a dump that sets gtid_purged") \
    V(gtid_peak, "", false, "MariaDB: the GTID from which the source's sequence numbers have gone back, or the last one of a deleted domain; empty once they are higher again") \
    V(archive, "", true, "URL of the archive; empty: there is none") \
    V(archive_first, "holdfast_archive_first_timestamp_seconds", true, "the first recoverable second: when the oldest transaction after the last gap in the archive was committed") \
    V(archive_last, "holdfast_archive_last_timestamp_seconds", true, "the last recoverable second: when the newest transaction in the archive was committed") \
    V(archive_lag_bytes, "holdfast_archive_lag_bytes", true, "binlog that is not archived yet") \
    V(archive_lag_seconds, "holdfast_archive_lag_seconds", true, "age of the oldest transaction in that binlog") \
    V(restorable_from, "holdfast_restorable_from_timestamp_seconds", true, "the first second to which a base backup and the archive can restore; empty: there is no usable backup") \
    V(restorable_to, "holdfast_restorable_to_timestamp_seconds", true, "the last such second") \
    V(backup_last, "holdfast_backup_last_timestamp_seconds", true, "when the newest usable base backup was finished") \
    V(backup_rehearsed, "holdfast_backup_rehearsed_timestamp_seconds", true, "when holdfast backup verify --restore last succeeded") \
    V(replicas, "holdfast_replicas", false, "replicas that read from this node") \
    V(loop_turn_seconds, "holdfast_loop_turn_seconds", false, "longest time for which the node was unresponsive") \
    V(logins_failed, "holdfast_logins_failed_total", false, "refused logins of clients") \
    V(logins_delayed, "", false, "logins that had to wait, because too many had failed")

/* M(name, meaning): the metric holdfast_NAME, for which there is no variable Holdfast_NAME. */
#define STATUS_METRICS(M) \
    M(uptime_seconds, "time since the node was started") \
    M(build_info, "always 1; the label has the version") \
    M(problem, "a problem that this node reports, with its kind, severity and subject; there is no sample without a problem") \
    M(problems, "number of problems that this node reports, by severity") \
    M(member_up, "does this node reach the member?") \
    M(member_lag_entries, "log entries that the member has not applied yet") \
    M(member_disk_seconds, "how long a small write to the member's disk takes") \
    M(member_commit_seconds, "what the cluster would add to each commit if this member led") \
    M(replica_lag_seconds, "age of the oldest transaction that a known replica has not applied; the labels are its address and its server_id; there is no sample while that is unknown") \
    M(replica_delay_seconds, "the part of that lag that is intentional (SOURCE_DELAY)") \
    M(replica_verified_timestamp_seconds, "when the last full verification of a known replica began; 0: it is unverified, or differs") \
    M(replica_unsent_bytes, "binlog that this node has not sent to one of its replicas yet; the label is its server_id") \
    M(replica_unsent_seconds, "age of the oldest transaction in that binlog") \
    M(ack_duration_seconds, "time from reading a transaction until it is acknowledged, and its parts") \
    M(log_write_duration_seconds, "time of each write to the log's disk") \
    M(oldest_file_timestamp_seconds, "start of the retention: when the oldest binlog file of the current source on this node was created")

/* clang-format on */

/* STATUS_protected and so on. Programs name a variable by this enum, so a wrong name does not
 * compile. */
enum status_variable {
#define STATUS_ENUM(name, ...) STATUS_##name,
    STATUS_VARIABLES(STATUS_ENUM)
#undef STATUS_ENUM
        STATUS_COUNT
};

extern const char *const STATUS_NAMES[STATUS_COUNT]; /* "Holdfast_protected" and so on */

/* The value of Holdfast_source_timeout if the source waits for ACKs without a time limit. */
#define STATUS_TIMEOUT_NEVER "never"

#endif
