/* limits.h: the fixed limits that an installation can meet. A row defines the constant that the
 * code uses, and `make manual` writes it into docs/fixed-limits.md.
 *
 * A constant belongs here if the size of a database, a topology or a workload can reach it. One
 * that only bounds malformed input, or shortens a message and says so, stays in its file.
 *
 * Some values are part of a stored format, or are applied by the replicated state machine. Their
 * rows are marked FORMAT, and changing them needs a new feature level. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_LIMITS_H
#define HOLDFAST_PROTOCOL_ADMIN_LIMITS_H

enum limit_unit {
    LIMIT_COUNT,
    LIMIT_BYTES,
    LIMIT_TEXT, /* the size of a string with its NUL */
    LIMIT_SECONDS
};

/* clang-format off */

/* L(constant, value, unit, what is limited, what happens at the limit) */
#define LIMITS(L) \
    /* the cluster and its servers */ \
    L(CLUSTER_MEMBERS_MAX, 16, COUNT, "members of a cluster", "another member is refused") /* FORMAT */ \
    L(SERVERS_MAX, 256, COUNT, "database servers that the cluster has a record of, or that one command names", "the record of the oldest removed server is dropped. Marks, such as those of a replaced source, are never dropped: if all removed servers have some, a new server is refused until you run `holdfast server clear`") /* FORMAT */ \
    L(CANDIDATES_MAX, 64, COUNT, "candidates, including the source", "another candidate is refused") \
    L(STRAY_TRANSACTIONS_MAX, 10, COUNT, "transactions of a second MariaDB GTID domain in the source's current binlog file", "managed mode is refused, and ends if both domains continue to be used") \
    L(PINS_MAX, 512, COUNT, "pinned keys of database servers", "the oldest pin is dropped that no operator has set, and that belongs to no known server") /* FORMAT */ \
    L(SCHEDULED_EVENTS_MAX, 100000, COUNT, "scheduled events", "the check `events` warns in advance; a failover leaves the others disabled, and lists them") \
    L(CREDENTIALS_MAX, 512, COUNT, "addresses of database servers for which the cluster stores passwords", "the oldest one is dropped that belongs to no known server") /* FORMAT */ \
    L(ACCOUNT_HOSTS_SIZE, 2048, TEXT, "the host patterns of Holdfast's accounts on a database server", "the command fails before it changes the accounts; set `account_hosts`") /* FORMAT */ \
    L(PROXY_KNOWS_MAX, 8000, BYTES, "addresses of all servers and nodes in an HAProxy configuration", "`holdfast generate haproxy` fails") \
    L(STATE_ALARMS_MAX, 64, COUNT, "stored alarms", "the least important one is dropped; status counts those that were not dealt with") /* FORMAT */ \
    L(SOURCE_CHANGES_MAX, 64, COUNT, "source changes in the history", "an old one is dropped; a source that it has replaced then needs a full comparison to rejoin") /* FORMAT */ \
    L(AUDIT_ADMINS_MAX, 1000, COUNT, "changes by administrators in the audit trail", "the account with the most changes loses its oldest one; the journal keeps it") /* FORMAT */ \
    L(AUDIT_OTHERS_MAX, 250, COUNT, "each other part of the audit trail: changes by other accounts, the work of jobs, and reads", "the same, within that part") /* FORMAT */ \
    L(AUDIT_LINES_MAX, 30, COUNT, "journal lines in a minute for the reads, the refusals or the changes of one account; an administrator's changes have no limit", "the others are dropped, and a line at the end of the minute has their number") \
    L(AUDIT_TEXT_SIZE, 512, TEXT, "a note in the audit trail", "it ends with `...`; a change of the cluster continues in the next note") /* FORMAT */ \
    L(SETTING_VALUE_SIZE, 256, TEXT, "the value of a setting, such as `administrators` or `waive`", "the value is refused") /* FORMAT */ \
    L(SNAPSHOT_MAX, 256 << 20, BYTES, "the replicated state, which lists every binlog file on the nodes and in the archive", "the Raft log is no longer compacted, and the node logs an error; shorten `archive_expire`") \
    L(RETURNING_LOG_MAX, 512 << 20, BYTES, "the Raft log that the leader keeps in memory for a member that is catching up", "the member fetches binlog files again; status says so if the source writes faster than it fetches") \
    /* accounts and clients of the nodes */ \
    L(OLD_SECRETS_MAX, 1280, COUNT, "secrets that the cluster remembers as not yet replaced", "`old_secrets` says that there are more, until `ALTER OLD SECRETS FORGET`") /* FORMAT */ \
    L(USERS_MAX, 10000, COUNT, "accounts on the nodes", "another account is refused") \
    L(ACCOUNT_TABLES_SIZE, 2048, TEXT, "the table patterns of a limited account", "the list is refused") /* FORMAT */ \
    L(TOKENS_MAX, 64, COUNT, "tokens that have not expired", "another token is refused") \
    L(TOKEN_USES_MAX, 64, COUNT, "uses of one token", "a higher number is refused") /* FORMAT */ \
    L(SESSIONS_MAX, 20000, COUNT, "clients of one node", "another login is refused; see `max_connections`") \
    L(RELAY_LAG_S, 30, SECONDS, "the wait of a relayed read for its replica to catch up", "the client's connection ends with an error, and the next one prefers another server") \
    L(HOLD_READERS_MAX, 64, COUNT, "readers for which one account holds files", "further readers get no hold, and `hold_at_risk` says so") \
    L(UNSERVED_MAX, 16, COUNT, "replicas of one node that `replica_not_served` names", "the one that was seen longest ago is dropped") \
    L(SOURCE_APPLIED_SIZE, 256, TEXT, "the `gtid_slave_pos` of a MariaDB source, about twice", "in the remaining domains, a replica at that position is served only if the binlog has it") /* FORMAT */ \
    L(DEPARTED_MAX, 256, COUNT, "disconnected replicas that a node remembers for `replica_grace`", "the oldest is forgotten, and its files may be purged") \
    L(REPLICA_METRICS_MAX, 200, COUNT, "replicas of one node with metrics of their own", "the others are only in `holdfast server list`") \
    /* statements and GTID sets; 500 UUIDs with three intervals each are 44 kB of text */ \
    L(SQL_TEXT_MAX, 1 << 20, BYTES, "a statement to a node", "it is refused with its size; a GTID set of 10,000 UUIDs still fits") \
    L(LOOP_TEXT_MAX, 16 << 10, BYTES, "a statement that a node's main thread has to read, unless only administrators and backup hosts may send it", "it is refused with its size") \
    L(ANSWER_BYTES_MAX, 48 << 20, BYTES, "a node's answer to one statement", "the statement fails") \
    L(FORWARD_MAX, 4 << 20, BYTES, "an answer that a node fetches from the leader", "the statement fails; run it on the leader") \
    L(RUN_TEXT_MAX, 1 << 20, BYTES, "a statement that a command builds, apart from those with rows", "the command fails without sending it") \
    L(JUDGED_GTIDS_MAX, 512 << 10, BYTES, "the errant transactions of a replica, as a GTID set that a follower sends to the leader", "the replica is served, but not judged; `holdfast check` still lists them") \
    L(SERVER_GTIDS_SIZE, 256, TEXT, "the errant GTIDs that are accepted for one MariaDB server", "the command that accepts them fails; rebuild the server") /* FORMAT */ \
    L(LOCK_WAITERS_MAX, 1000, COUNT, "running statements on a MariaDB or MySQL 5.7 source, up to which Holdfast reads `INNODB_TRX`; that can freeze a server with more lock waiters", "a switchover does not wait for idle sessions") \
    L(FILL_INTERVALS_MAX, 100, COUNT, "intervals in the source's GTID set, up to which the cluster fills in the first harmless errant transactions of a MySQL server", "the check `harmless_errant` warns; run `holdfast replica fill` once for that server") \
    L(ERRANT_READ_S, 120, SECONDS, "reading the errant transactions of a server from its binlog", "they count as unknown, so the server is not promoted; `--wait` allows more") \
    L(RESULT_MAX, 64 << 20, BYTES, "a database server's answer to one statement of a command", "the command fails and names the limit; rows and definitions are read in smaller parts") \
    /* the rejoin of an old source */ \
    L(REJOINS_MAX, 8, COUNT, "servers that the leader rejoins at the same time", "the others wait for their turn; `holdfast replica rejoin` does not wait") \
    L(CUT_ROWS_BYTES, 252000, BYTES, "the keys of the rows that a rewind has cut", "the server replicates, but is suspect until it has been verified") /* FORMAT */ \
    L(SEARCHED_TABLES, 1000, COUNT, "tables that a rejoin searches for unlogged DDL, on MariaDB and MySQL 5.7", "the server replicates, but is suspect until it has been verified") \
    /* backups and recovery */ \
    L(BASE_BACKUPS_MAX, 1000, COUNT, "base backups", "another backup is refused; shorten `archive_expire`, or delete some") /* FORMAT */ \
    L(ARCHIVE_ROTATIONS_MAX, 64, COUNT, "rotations of the archive key", "`holdfast rotate archive-key` fails; start a new archive with a new key") /* FORMAT */ \
    L(EXTERNAL_BACKUPS_MAX, 400, COUNT, "external backups", "`holdfast backup add` fails") \
    L(STRETCH_TABLES_MAX, 254, COUNT, "tables that the index lists for 64 KiB of binlog", "`log find` and `undo` cannot skip that part") /* FORMAT */ \
    L(UNDO_CHAIN_MAX, 20, COUNT, "conflicts in an undo that cause each other through constraints, in one chain", "the undo is refused")

/* clang-format on */

#define LIMIT_CONSTANT(name, value, ...) name = (value),
enum { LIMITS(LIMIT_CONSTANT) };
#undef LIMIT_CONSTANT

#endif
