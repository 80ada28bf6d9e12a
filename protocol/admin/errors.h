/* errors.h: the names of all errors and refusals. A program acts on the name or on the number,
 * which never change. The message is only for people, and may change with any version.
 *
 * Before you add a name, look for one that has the same cause and calls for the same action.
 * "make manual" writes these tables into docs/errors.md and holdfastd(8). */
#ifndef HOLDFAST_PROTOCOL_ADMIN_ERRORS_H
#define HOLDFAST_PROTOCOL_ADMIN_ERRORS_H

/* clang-format off */

/* A node sends these errors by their numbers, and commands may raise them too. MySQL and MariaDB
 * leave the numbers from 50000 on to other programs. Where they have a number for a case, a node
 * uses theirs (protocol/wire/packet.h).
 *
 * E(name, number, passes, meaning). passes: the cause goes away without any action, so the same
 * statement may succeed a moment later. */
#define NODE_ERRORS(E) \
    E(no_leader, 50001, true, "the statement did not reach a leader, so nothing was changed") \
    E(outcome_unknown, 50002, true, "the leader was lost while it ran the statement, which may or may not take effect") \
    E(no_majority, 50003, true, "no majority confirmed that this node is up to date") \
    E(busy, 50004, true, "other work has to end first; nothing was changed") \
    E(step_refused, 50005, false, "the cluster's records do not allow this step") \
    E(other_leader, 50006, false, "a leader transfer ended with a leader other than the requested one") \
    E(nothing_purged, 50007, false, "warning: all binlog files that were to be purged are still needed") \
    E(member_silent, 50008, true, "warning: a member did not answer, so its rows are missing in the result") \
    E(other_server, 50009, false, "the server at this address, or with this server_id, is not the one that the cluster knows") \
    E(invalid_argument, 50010, false, "a value in the statement is invalid") \
    E(not_supported, 50011, false, "a node does not support this statement or option") \
    E(limit_exceeded, 50012, false, "a size or a count is above its limit") \
    E(already_exists, 50013, false, "the name, address or id is already in use") \
    E(already_running, 50014, false, "another command is doing the same work, or is using the same server or directory") \
    /* 50015 is retired. */ \
    E(invalid_configuration, 50016, false, "holdfast.conf is invalid, or does not allow this") \
    E(setting_conflict, 50017, false, "the value conflicts with the mode, another setting or a database server") \
    E(unknown_alarm, 50018, false, "no alarm has this number") \
    E(unknown_member, 50019, false, "no member has this id") \
    E(member_unreachable, 50020, false, "a member that is needed does not answer") \
    E(member_change_refused, 50021, false, "the change would endanger the majority, or does not fit the member's role") \
    E(is_leader, 50022, false, "the node is already the leader") \
    E(node_drained, 50023, false, "the node is drained") \
    E(cannot_lead, 50024, false, "the node cannot take over the leadership now") \
    E(unknown_token, 50025, false, "the token does not exist, has expired or was revoked") \
    E(token_used_up, 50026, false, "the token has no uses left") \
    E(account_exists, 50027, false, "the account exists, and cannot be taken over") \
    E(password_unreadable, 50028, false, "a stored password was encrypted with another secret") \
    E(no_failover_account, 50029, false, "the cluster has no failover account") \
    E(failover_account_needed, 50030, false, "the mode or a gate depends on the failover account") \
    E(no_source, 50031, false, "no source is set") \
    E(no_gtids, 50032, false, "the operation needs GTIDs, and there are none") \
    E(source_changing, 50033, false, "a source change is under way, or has just happened") \
    E(failover_impossible, 50034, false, "a failover would not be possible now") \
    E(unknown_server, 50035, false, "the cluster does not know this database server") \
    E(server_unreachable, 50036, false, "a database server does not answer") \
    E(server_error, 50037, false, "a database server has failed a statement; the error number is the server's") \
    E(server_unproven, 50038, false, "a database server cannot prove its identity") \
    E(login_refused, 50039, false, "a node or a database server has refused the login") \
    E(binlog_purged, 50040, false, "the transactions that are needed have been purged") \
    E(binlog_gap, 50041, false, "the binlog has a gap in the range that is needed") \
    E(binlog_unreadable, 50042, false, "a part of the binlog cannot be read or decoded") \
    E(file_needed, 50043, false, "a replica still needs a binlog file") \
    E(unknown_hold, 50044, false, "the account holds no files for this reader") \
    E(reader_connected, 50045, false, "the reader is connected, and would get a new hold") \
    E(no_archive, 50046, false, "the cluster has no archive, or it is paused") \
    E(archive_incomplete, 50047, false, "the new location is missing files that only the current archive has") \
    E(unknown_backup, 50048, false, "no backup has this id") \
    E(backup_in_use, 50049, false, "a restore is using the backup") \
    E(backup_abandoned, 50050, false, "the cluster has abandoned the backup") \
    E(backup_too_old, 50051, false, "the binlog does not reach back to the backup") \
    E(other_history, 50052, false, "the backup has transactions that are not in this binlog") \
    E(relay_failed, 50053, false, "the relay has no usable database server, or has lost it; the node closes the connection")

/* Only commands raise these errors. E(name, meaning). */
#define COMMAND_ERRORS(E) \
    /* any command */ \
    E(usage, "the command line is invalid (exit status 2)") \
    E(unreachable, "no node could be reached, or the connection was lost (exit status 3)") \
    E(invalid_input, "a name, an address or standard input is invalid") \
    E(invalid_answer, "the answer of a node or server is incomplete or invalid, usually because its version differs") \
    E(not_a_node, "the address belongs to something other than a Holdfast node") \
    E(access_denied, "the account on the node does not have the required role") \
    E(syntax_error, "the node cannot parse the statement") \
    E(shutting_down, "the node is shutting down, or is not ready yet") \
    E(statement_refused, "the node has refused a statement with one of MySQL's error numbers") \
    E(internal_error, "the command has found a bug in itself, and has stopped at once (exit status 70)") \
    E(interrupted, "a signal has ended the command") \
    E(timeout, "a wait has reached its deadline") \
    E(not_confirmed, "a warning was not confirmed; see --yes") \
    E(fact_not_confirmed, "a fact that the command cannot check was not confirmed; see --assume") \
    E(loss_not_accepted, "the command may lose data; see --accept-data-loss") \
    /* the local machine */ \
    E(system_error, "the operating system has refused a process, a thread or another resource") \
    E(file_error, "a local file or directory cannot be read or written") \
    E(no_space, "a disk does not have enough free space") \
    E(not_empty, "the directory or server has data, which the command does not overwrite") \
    E(needs_root, "the command must run as root") \
    E(unsafe_owner, "a file or directory is controlled by another user") \
    E(program_missing, "a required program is not installed") \
    E(program_failed, "another program has failed") \
    E(cannot_listen, "the address or port is not available") \
    E(service_setup, "the service is not set up in a way that the command can manage") \
    /* nodes */ \
    E(name_taken, "this machine already has a node with that name") \
    E(other_cluster, "the node belongs to another cluster") \
    E(token_refused, "the member has refused the request that came with the token") \
    E(node_exited, "a node has exited, or does not answer after its start") \
    E(node_needed, "commits might stop without this node") \
    E(certificate_unusable, "a certificate is missing, or does not verify its owner") \
    /* any database server */ \
    E(is_node, "the address belongs to a Holdfast node, not to a database server") \
    E(address_not_named, "no administrator has named the address, so no password is sent there") \
    E(key_changed, "the server's key differs from the pinned one") \
    E(missing_privilege, "an account on the server is missing a privilege") \
    E(failover_account_unusable, "the leader cannot log in with the failover account") \
    E(account_unrestricted, "the database account of a reader is valid from anywhere") \
    E(accounts_remain, "a database server still has accounts that were to be replaced") \
    E(server_unsupported, "the server does not have a feature that the command needs") \
    E(wrong_server_version, "the flavour or version does not match") \
    E(server_setting, "a setting of the server prevents the operation") \
    E(server_read_only, "the server is read-only") \
    E(server_running, "the server is running, and must be stopped") \
    E(server_not_running, "the server is not running") \
    E(same_server_id, "two servers have the same server_id") \
    E(same_server_uuid, "two servers have the same server_uuid") \
    E(lock_timeout, "a statement did not get its lock in time") \
    E(long_statement, "a statement has been running for a long time on the source") \
    E(blocks_clients, "the work was cancelled because clients were waiting for it") \
    E(checks_failed, "a server has failed checks; the causes name them") \
    /* the source */ \
    E(wrong_mode, "the cluster's mode does not allow this") \
    E(source_is_followed, "the cluster must first stop following the source") \
    E(other_source, "the cluster follows another server") \
    E(is_source, "the server is the source, or has its identity") \
    E(not_source, "the server is not the source") \
    E(is_replica, "the server replicates from another one") \
    E(other_writable, "another server accepts writes, and may have been promoted") \
    E(no_binlog, "the server does not write all transactions to its binlog") \
    E(no_semi_sync, "the server has no semi-sync replication") \
    E(cannot_follow, "the cluster cannot follow the server") \
    E(source_not_streaming, "the cluster is not receiving the source's binlog") \
    E(not_acknowledged, "the cluster is not acknowledging commits") \
    E(still_acknowledged, "the cluster is still acknowledging commits; only this node has no leader") \
    E(not_protected, "the setup is complete, but commits are not protected") \
    E(commits_wait, "commits on the server are waiting for an ACK that will not arrive") \
    /* switchover and failover */ \
    E(no_candidate, "no server can become the source; the causes say why") \
    E(not_promotable, "the server cannot become the source; the causes say why") \
    E(source_answers, "the old source still answers") \
    E(source_not_fenced, "the old source may commit without the cluster") \
    E(source_released, "the source was released, so it may have commits that the cluster does not hold") \
    E(gtids_went_back, "the GTIDs of the binlog have gone back") \
    E(replica_lags, "the replica has not caught up in time") \
    E(events_enabled, "scheduled events are still enabled on the old source") \
    E(role_changed, "the role or state of a server has changed during the command") \
    E(drill_failed, "the rehearsed switchover has failed") \
    E(switchover_failed, "the switchover that the leader ran has failed") \
    E(hook_failed, "the switchover hook has failed, or has missed its deadline") \
    /* replicas */ \
    E(no_replica, "the cluster knows no replica") \
    E(not_a_replica, "the server has no replication channel") \
    E(not_replicating, "the replica is not receiving or not applying the binlog") \
    E(replication_stopped, "replication has stopped during the command") \
    E(replica_delayed, "the replica applies transactions with a delay") \
    E(replica_waits_for_acks, "the replica waits for ACKs like a source") \
    E(replicates_until, "replication was started with UNTIL") \
    E(several_channels, "the server has several replication channels, or a named one") \
    E(replication_filters, "the server has replication filters") \
    E(skips_changes, "the server would skip or alter changes without an error") \
    E(own_source_list, "the replica has its own list of sources") \
    E(channel_damaged, "the replication files of the server are damaged") \
    E(relay_log_needed, "the relay log has transactions that the nodes are missing") \
    E(position_unknown, "it is unknown which transactions the server has") \
    E(would_apply_twice, "the server would apply transactions a second time") \
    E(would_skip_own, "the server would skip transactions that have its own server_id") \
    E(may_have_skipped_own, "the server may have skipped transactions that have its own server_id") \
    E(missing_imported, "the server is missing transactions that were imported into the source") \
    E(errant_transactions, "the server has transactions that the cluster does not hold") \
    E(cut_transactions, "the server has transactions that were cut from an old source") \
    E(ahead_of_cluster, "the replica has received transactions that the cluster is missing") \
    E(acks_needed, "commits on the source depend on the ACKs of this replica") \
    E(node_address_unknown, "the address at which the server reaches a node is unknown") \
    E(not_all_moved, "some replicas were not moved; the causes say why") \
    E(not_built, "the replica has not been built completely") \
    E(not_rejoined, "the server is an old source or was refused, and has not rejoined") \
    E(may_lack_tables, "the server may be missing tables or changes") \
    E(has_replicas, "other servers or programs read the binlog of this server") \
    /* building and comparing replicas */ \
    E(no_donor, "no server can be copied; the causes say why") \
    E(not_innodb, "the source has tables that are not InnoDB") \
    E(memory_table, "the donor has a MEMORY table that it has not opened yet") \
    E(dump_inexact, "a dump cannot copy the data exactly") \
    E(copy_failed, "the data could not be copied") \
    E(copy_stalled, "the copy made no progress") \
    E(data_differs, "the data of the server differs from that of the source") \
    E(table_corrupt, "CHECK TABLE reports an error") \
    E(table_unsupported, "the name or the definition of a table cannot be handled") \
    E(no_table, "no table matches") \
    E(needs_comparison, "the server must first be compared with the source") \
    E(comparison_incomplete, "some data could not be compared") \
    E(unknown_difference, "no such difference is recorded") \
    /* the gate */ \
    E(no_gate, "the server has no gate") \
    E(wrong_data_directory, "the data directory does not belong to this server or configuration") \
    E(not_replaced, "the cluster has not promoted another server in place of this one") \
    E(rewind_would_lose_commits, "the end of the binlog may have commits that returned to clients") \
    E(tail_not_rewindable, "the server might not roll back a transaction at the end of its binlog") \
    E(binlog_too_short, "the server's binlog ends before the cluster's copy") \
    E(binlog_differs, "the server's binlog differs from the cluster's copy") \
    E(binlog_damaged, "a binlog file is damaged") \
    E(needs_recovery, "the server may have lost writes, and has not been recovered") \
    E(recovery_failed, "the server could not be recovered") \
    E(rebuild_refused, "the server may not be rebuilt automatically") \
    E(rebuild_failed, "the automatic rebuild has failed") \
    E(data_not_replaceable, "the layout of the server's files does not allow replacing them") \
    /* archive, backup and restore */ \
    E(archive_error, "the archive cannot be read or written") \
    E(archive_damaged, "the archive has a damaged or missing object") \
    E(key_mismatch, "the encryption key is not that of the archive") \
    E(not_encrypted, "the archive has no encryption key") \
    E(no_backup, "the archive has no backup") \
    E(no_usable_backup, "none of the backups can be used; the causes say why") \
    E(backup_damaged, "the backup is damaged") \
    E(backup_too_new, "the backup is newer than the recovery target") \
    E(backup_position_unknown, "the backup tool did not report a GTID position") \
    E(not_restorable, "a backup of this server could not be restored") \
    E(needs_keyring, "the data is encrypted, and its keyring is not available") \
    E(unknown_time_zone, "this machine does not know the server's time zone") \
    E(server_in_use, "the server is known to the cluster, so it is not a spare one") \
    E(crashed_in_restore, "the server was restarted during a restore, so its data is in doubt") \
    E(time_before_binlog, "the time is before the start of the binlog") \
    E(time_after_binlog, "the time is after the end of the binlog") \
    E(times_out_of_order, "the timestamps in the binlog are out of order near the target") \
    E(target_not_reached, "the server is not at the recovery target") \
    /* finding and undoing transactions */ \
    E(unknown_transaction, "the binlog does not have this transaction") \
    E(nothing_to_undo, "the transactions changed no rows") \
    E(undo_refused, "the transactions cannot be undone safely; the cause is the refusal")

/* The value of a node's error is its number. The other values are never sent or stored. */
enum error_name {
    ERROR_NONE,
#define COMMAND_ERROR_ENUM(name, meaning) ERROR_##name,
    COMMAND_ERRORS(COMMAND_ERROR_ENUM)
#undef COMMAND_ERROR_ENUM
#define NODE_ERROR_ENUM(name, number, passes, meaning) ERROR_##name = number,
    NODE_ERRORS(NODE_ERROR_ENUM)
#undef NODE_ERROR_ENUM
};

/* clang-format on */

/* The statement needs the source to be stopped. These are the numbers of MariaDB and MySQL. */
constexpr int ER_REPLICA_RUNS_MARIADB = 1198;
constexpr int ER_REPLICA_RUNS_MYSQL = 3021;

const char *error_name_text(enum error_name name);
/* Returns the number with which a node sends this error. It must be one of NODE_ERRORS. */
unsigned short error_number(enum error_name name);
/* Returns the name for any number that a node has sent, including those of MySQL. */
enum error_name error_name_of(unsigned number);
/* May the same statement succeed a moment later? Also true for a node that is shutting down. */
bool error_passes(unsigned number);

#endif
