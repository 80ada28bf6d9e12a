/* checks.h: the checks that a database server has to pass, as one table. policy.h says which of
 * them apply to a cluster, and decisions.h what follows from a failed one.
 *
 * The column `asked` says how a check is made:
 * - SETTING: with a query in setting_checks.c. That needs only the cluster's replication account,
 * so the leader checks the source continuously.
 * - ADMIN: by the function ask_NAME in tools/server/checks/inspect.c, with an administrator's
 * account. The cluster stores the result (raft/state/servers.h), so it is known when the server is
 * dead.
 *
 * docs/internals/recipes.md says how to add a check. */
#ifndef HOLDFAST_PROTOCOL_POLICY_CHECKS_H
#define HOLDFAST_PROTOCOL_POLICY_CHECKS_H

#include "protocol/base/buf.h"

/* The dangers if a check fails; a row may have several. */
enum danger {
    DANGER_COMMITS = 1,     /* a commit that has returned may be lost */
    DANGER_TWO_SOURCES = 2, /* an old source may commit beside the new one */
    DANGER_FAILOVER = 4,    /* the server may be unable to become the source, or to hand over */
    DANGER_REWIND = 8,      /* after a crash the source may need a rebuild */
    DANGER_UNDO = 16,       /* a wrong statement may be hard to find, or impossible to take back */
    DANGER_ROWS = 32,       /* rows may be missing although the GTIDs are complete */
    DANGER_CLIENTS = 64 /* applications may fail on this server, although it works for Holdfast */
};

/* The table has the effect outside of managed mode; see policy_effect. */
enum check_effect {
    CHECK_IGNORED,
    CHECK_ADVISES, /* only `check` tells of it; it is no problem */
    CHECK_WARNS,
    /* A failover is still tried, but with such a candidate last. Except for `lag`, status does not
     * say "ready". A switchover is refused. */
    CHECK_DELAYS,
    /* Commits: the verdict is "protected: no". Two sources: no automatic failover. Failover: the
     * server is not a candidate. Rewind: it is refused. */
    CHECK_BLOCKS
};

/* The servers that have to pass a check. */
constexpr int OF_SOURCE = 1;
constexpr int OF_CANDIDATE = 2;
constexpr int OF_OTHER = 4; /* a known server that is neither the source nor a candidate */
constexpr int OF_BOTH = OF_SOURCE | OF_CANDIDATE;
constexpr int OF_REPLICAS = OF_CANDIDATE | OF_OTHER;

/* clang-format off */

#define DANGER_ALL_THREE (DANGER_COMMITS | DANGER_TWO_SOURCES | DANGER_REWIND)

/* C(name, asked, servers, dangers, effect, why it matters, remedy). HOST in a remedy stands for the
 * server. For a SETTING, setting_checks.c also makes a statement in the server's dialect. */
#define CHECKS(C) \
    C(read_only, SETTING, OF_SOURCE, 0, WARNS, "a read-only source commits nothing, so its semi-sync may be off", "Make it writable with holdfast source repair, or waive this check") \
    C(semi_sync, SETTING, OF_SOURCE, DANGER_ALL_THREE, BLOCKS, "without it commits do not wait for an ACK", "Run holdfast source protect HOST") \
    C(wait_point, SETTING, OF_SOURCE, DANGER_ALL_THREE, BLOCKS, "otherwise other clients see a transaction before it is safe", "Set the semi-sync wait_point to AFTER_SYNC, or run holdfast source protect HOST") \
    C(timeout, SETTING, OF_SOURCE, DANGER_COMMITS | DANGER_TWO_SOURCES, WARNS, "after this time a commit returns without an ACK", "Raise the semi-sync timeout to an hour or more, or run holdfast source protect HOST") \
    C(wait_without_replica, SETTING, OF_SOURCE, DANGER_ALL_THREE, BLOCKS, "otherwise commits do not wait while the cluster is not connected", "Set the semi-sync wait_no_replica (or wait_no_slave) to ON, or run holdfast source protect HOST") \
    C(acks_wanted, SETTING, OF_SOURCE, DANGER_COMMITS, WARNS, "commits hang if they wait for more ACKs than there are semi-sync replicas", "Lower the number of ACKs that a commit waits for") \
    C(other_clients, SETTING, OF_SOURCE, DANGER_ALL_THREE, BLOCKS, "another semi-sync replica may send the ACK for a transaction that the cluster lacks", "Move the other semi-sync replicas to the nodes with holdfast replica move") \
    C(sync_binlog, SETTING, OF_SOURCE, DANGER_COMMITS | DANGER_REWIND, BLOCKS, "after a crash the source may be missing transactions that the cluster holds, and then it cannot be followed", "Set sync_binlog = 1 there and in its configuration") \
    C(innodb_flush_log_at_trx_commit, SETTING, OF_SOURCE, DANGER_COMMITS | DANGER_REWIND, BLOCKS, "after a crash the source may be missing rows that it had committed, although its GTIDs are complete", "Set innodb_flush_log_at_trx_commit = 1 there and in its configuration") \
    C(binlog_error_action, SETTING, OF_BOTH, DANGER_ALL_THREE, BLOCKS, "otherwise the source continues without a binlog if it cannot write it", "Set binlog_error_action = ABORT_SERVER there and in its configuration") \
    C(gtid_mode, SETTING, OF_SOURCE, DANGER_FAILOVER, WARNS, "without GTIDs, a server's missing transactions cannot be identified after a failover", "Set enforce_gtid_consistency = ON, and raise gtid_mode step by step to ON") \
    C(binlog_format, SETTING, OF_BOTH, DANGER_REWIND | DANGER_UNDO, WARNS, "a statement may have a different effect on a replica, and can neither be rewound nor undone (open connections keep the old format)", "Set binlog_format = ROW there and in its configuration, and let the clients reconnect") \
    C(binlog_row_image, SETTING, OF_SOURCE, DANGER_UNDO, ADVISES, "otherwise the binlog omits old values, and holdfast undo refuses most changes (open connections keep the old value)", "Set binlog_row_image = FULL on all servers and in their configuration") \
    C(binlog_row_value_options, SETTING, OF_SOURCE, DANGER_UNDO, ADVISES, "with PARTIAL_JSON, holdfast undo refuses updates of JSON columns", "Clear binlog_row_value_options on all servers and in their configuration") \
    C(binlog_row_metadata, SETTING, OF_SOURCE, DANGER_UNDO, ADVISES, "otherwise holdfast log show needs --db-user for the names of columns, and has none for rows from before an ALTER TABLE; FULL makes the binlog larger", "Set binlog_row_metadata = FULL on all servers and in their configuration") \
    C(statements_logged, SETTING, OF_SOURCE, DANGER_UNDO, ADVISES, "otherwise holdfast log find can neither show nor search the statement that has changed rows; ON makes the binlog larger", "Set binlog_rows_query_log_events (MariaDB: binlog_annotate_row_events) to ON on all servers and in their configuration") \
    C(persisted_globals_load, SETTING, OF_BOTH, DANGER_COMMITS, WARNS, "otherwise the server starts writable and without semi-sync, unless it has the gate", "Install the gate, or remove persisted_globals_load from its configuration and restart it") \
    C(retention, SETTING, OF_SOURCE, DANGER_COMMITS, WARNS, "binlog files that the source purges before the cluster has copied them are lost to the cluster", "Set binlog_expire_logs_seconds (older servers: expire_logs_days) to a day or more, also in its configuration") \
    C(grants, SETTING, OF_SOURCE, DANGER_COMMITS, WARNS, "the cluster's account needs them to read the binlog, to check the source, to log in when waiting commits have used up max_connections, and to enable semi-sync after a restart of MariaDB", "Run holdfast source repair, or grant REPLICATION SLAVE, REPLICATION CLIENT and CONNECTION_ADMIN to the cluster's account; on MariaDB, CONNECTION ADMIN and REPLICATION MASTER ADMIN") \
    C(connection_limit, SETTING, OF_SOURCE, 0, WARNS, "if the nodes' other sessions use up the limit of the cluster's account, the leader cannot log in, and commits hang", "Run holdfast source repair, or ALTER USER ... WITH MAX_USER_CONNECTIONS 1000 for the cluster's account") \
    C(password_expiry, SETTING, OF_SOURCE, DANGER_COMMITS, WARNS, "once the password of the cluster's account has expired, the next leader cannot log in, and commits hang", "Run ALTER USER ... PASSWORD EXPIRE NEVER for the cluster's account") \
    C(filters, SETTING, OF_BOTH, DANGER_COMMITS | DANGER_FAILOVER, BLOCKS, "filtered changes are not in the binlog, and so not in the cluster", "Remove binlog-do-db and binlog-ignore-db from its configuration, and restart it") \
    C(reachable, ADMIN, OF_BOTH, DANGER_FAILOVER, BLOCKS, "the server must be reachable at its address, and accept the login", "Start the server, correct the account, or free some of its connections. If it is permanently lost, replace a source with holdfast failover, or forget a replica with holdfast replica remove HOST") \
    C(rejoined, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, BLOCKS, "its data is incomplete, or has not been compared with the source's", "Finish holdfast replica add HOST, or run holdfast replica rejoin HOST") \
    C(server_uuid, ADMIN, OF_CANDIDATE, DANGER_COMMITS | DANGER_FAILOVER, BLOCKS, "two servers would give the same GTID to different transactions, and replicas would skip one of them", "Stop the server, delete auto.cnf in its data directory, and start it") \
    C(waiting_commits, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, BLOCKS, "their clients would receive OK for transactions that no other server has", "Kill the server with SIGKILL, and run holdfast gate rewind on its machine") \
    C(replication, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, BLOCKS, "a candidate must apply everything, without delay, over one channel", "Correct its replication; after a filter, also compare it with holdfast verify HOST. Or remove it with holdfast replica remove HOST") \
    C(skips, ADMIN, OF_CANDIDATE, DANGER_COMMITS | DANGER_FAILOVER, BLOCKS, "it may skip or alter a change without an error, and still has its GTID", "Remove that setting, also from its configuration. It may differ already, so compare it with holdfast verify HOST") \
    C(filtered, ADMIN, OF_CANDIDATE, DANGER_ROWS | DANGER_FAILOVER, BLOCKS, "it has every GTID, but may be missing rows, even after the cause is fixed", "Remove its filters and settings that skip changes, and let it read from a node. Then compare it with holdfast verify HOST; in managed mode the cluster does that for a candidate") \
    C(differs, ADMIN, OF_CANDIDATE, DANGER_ROWS | DANGER_FAILOVER, BLOCKS, "clients would see different data after its promotion", "Show both versions with holdfast verify HOST, and repair the server that is wrong. Or accept the difference with holdfast replica waive HOST") \
    C(replicates, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, DELAYS, "a failover has to wait until it has caught up", "Start its replication, or run holdfast replica rejoin HOST") \
    C(lag, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, DELAYS, "a failover has to wait until it has caught up", "Run SHOW PROCESSLIST there to see what delays its replication") \
    C(errant, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, BLOCKS, "its tables may differ from the source's", "List the transactions with holdfast check HOST") \
    C(harmless_errant, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, WARNS, "on MySQL, writes stay down in a failover until the nodes have copied its binlog from the first of them on; and after a purge, nobody can verify that they change no data", "Run holdfast replica fill HOST; in managed mode the cluster usually does that") \
    C(durability, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, WARNS, "after a crash its data may differ although its GTIDs are complete; MariaDB is checked only in managed mode", "Set innodb_flush_log_at_trx_commit = 1 there and in its configuration") \
    C(syncs, ADMIN, OF_CANDIDATE, 0, WARNS, "with durability=cluster, the source stops syncing only while a candidate syncs every commit", "Set sync_binlog = 1 and innodb_flush_log_at_trx_commit = 1 there and in its configuration") \
    C(recovery, ADMIN, OF_SOURCE, 0, WARNS, "it could not be recovered from the cluster's binlog, so it keeps syncing despite durability=cluster", "Correct that on the source, also in its configuration, or set durability=server") \
    C(innodb_only, ADMIN, OF_SOURCE, 0, WARNS, "only InnoDB tables can be trusted after a power cut, so the source keeps syncing despite durability=cluster", "Convert the table to InnoDB, or set durability=server") \
    C(restart, ADMIN, OF_CANDIDATE, DANGER_ROWS | DANGER_FAILOVER, BLOCKS, "it may have lost rows in a crash, although it has their GTIDs", "Compare it with the source: holdfast replica rejoin HOST") \
    C(non_innodb_restart, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, DELAYS, "without the gate a restart cannot be distinguished from a crash, in which such a table may have lost rows", "Compare it with the source: holdfast replica rejoin HOST") \
    C(log_bin, ADMIN, OF_BOTH, DANGER_FAILOVER, BLOCKS, "the cluster follows only a source that writes binlog files", "Add log_bin to its configuration, remove binlog_storage_engine, and restart it") \
    C(log_updates, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, WARNS, "as the source it must be able to serve what it has replicated", "Move its own replicas away, if it has any. Then add log_bin and log_slave_updates to its configuration, and restart it") \
    C(gtid_domain, ADMIN, OF_CANDIDATE, DANGER_COMMITS | DANGER_FAILOVER, BLOCKS, "MariaDB's parallel replicas do not preserve order across domains, so the old source's commits could overwrite the new one's", "Give it the source's gtid_domain_id, also in its configuration (open connections keep the old value)") \
    C(gtid_order, ADMIN, OF_CANDIDATE, DANGER_ROWS | DANGER_FAILOVER, BLOCKS, "a replica that lags may seem to have every transaction", "Commit any transaction on the source, so that its GTIDs are higher again. For a deleted domain, first set gtid_domain_id and a higher gtid_seq_no in that session") \
    C(imported, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, BLOCKS, "the source has loaded data that is not replicated", "Load the same dump there, or rebuild it with holdfast replica add HOST --replace. If it has that data, add the GTIDs to its gtid_purged") \
    C(plugin, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, DELAYS, "its commits could not wait for ACKs", "Run holdfast replica set HOST --candidate") \
    C(one_ack, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, BLOCKS, "the cluster sends one ACK, so commits would wait forever", "Set the number of ACKs to 1 there") \
    C(semi_sync_clients, ADMIN, OF_CANDIDATE, DANGER_COMMITS | DANGER_FAILOVER, BLOCKS, "they would send ACKs in place of the cluster", "Disable semi-sync on its replicas, or move them to a node with holdfast replica move") \
    C(semi_sync_replica, ADMIN, OF_REPLICAS, DANGER_TWO_SOURCES, BLOCKS, "it could acknowledge the commits of a source that was replaced", "Move it to a node: holdfast replica move HOST") \
    C(released, ADMIN, OF_BOTH, DANGER_TWO_SOURCES | DANGER_REWIND, BLOCKS, "the source may have commits that the cluster lacks, and may continue to commit", "Protect the source again with holdfast source protect, giving the address of the source") \
    C(gate, ADMIN, OF_BOTH, DANGER_TWO_SOURCES, IGNORED, "an old source without the gate may accept writes after a restart, and cannot be rewound", "Run holdfast source manage, which prints the command that installs the gate") \
    C(guard, ADMIN, OF_SOURCE | OF_REPLICAS, 0, ADVISES, "clients could still connect after a write on a replica, or after a demotion", "Restart the server once; switch over first if it is the source") \
    C(package_scripts, ADMIN, OF_SOURCE | OF_REPLICAS, 0, ADVISES, "the upgrade would hang, with the server down", "Install the gate. Otherwise upgrade with the temporary options in \"Without the gate\" of docs/operations.md#reboot-and-upgrade-database-servers") \
    C(gtid_strict_mode, ADMIN, OF_BOTH, DANGER_FAILOVER, IGNORED, "otherwise MariaDB accepts GTIDs out of order, and a position no longer identifies a history", "Run SET GLOBAL gtid_strict_mode = ON there; the gate sets it again at each start") \
    C(binlog_checksum, ADMIN, OF_BOTH, DANGER_REWIND, IGNORED, "without checksums, a binlog that a crash has damaged cannot be distinguished from an intact one", "Set binlog_checksum = CRC32 there and in its configuration") \
    C(upstream, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, IGNORED, "only a node serves exactly the acknowledged transactions, and still does so when the source is lost", "Run holdfast replica move HOST") \
    C(large_non_innodb, ADMIN, OF_SOURCE, 0, ADVISES, "without a key, comparing such a table blocks writes to it, so after a crash a server rejoins only when an operator runs holdfast replica rejoin --yes", "Add a primary key, or convert the table to InnoDB, if the rejoin has to be automatic") \
    C(administrators, ADMIN, OF_SOURCE, DANGER_TWO_SOURCES, IGNORED, "they can write on a replica or an old source, even after the gate has taken it offline", "Revoke READ_ONLY ADMIN (older servers: SUPER) from applications. List all operators' accounts, also those that are listed already, with holdfast setting set administrators=NAME,...") \
    C(definers, ADMIN, OF_SOURCE, DANGER_TWO_SOURCES, WARNS, "if such a routine writes on a replica, the server has to be rebuilt", "If no client calls a writing routine on a replica, waive this check. Otherwise give them a DEFINER without READ_ONLY ADMIN (older servers: SUPER), or SQL SECURITY INVOKER if their callers have the privileges") \
    C(second_source, ADMIN, OF_REPLICAS, DANGER_TWO_SOURCES, WARNS, "whatever clients commit there is missing on the source", "Run SET GLOBAL read_only = ON there immediately. Then list its errant transactions with holdfast check HOST") \
    C(writable, ADMIN, OF_REPLICAS, DANGER_TWO_SOURCES, WARNS, "clients can write there as well as on the source", "Run SET GLOBAL read_only = ON there. Then look for errant transactions with holdfast check HOST") \
    C(offline, ADMIN, OF_REPLICAS, 0, WARNS, "an old source serves no clients while they could mistake it for the source; it is still a candidate", "Correct the failover hook, or finish the XA transactions on the source. The leader then opens the server") \
    C(privileges, ADMIN, OF_BOTH, DANGER_FAILOVER, BLOCKS, "a statement that is denied during a source change could leave clients without a source", "Grant what is missing") \
    C(failover_account, ADMIN, OF_BOTH, DANGER_FAILOVER, WARNS, "a node may be unable to log in there, to change the source, or to compare a server", "Run holdfast source repair; if you created the account yourself, grant what is missing") \
    C(cluster_account, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, BLOCKS, "the cluster could not follow it", "Run holdfast source repair; if you created the account yourself, let the server replicate it") \
    C(transaction_read_only, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, BLOCKS, "as the source it would refuse the writes of clients", "Disable it there and in the configuration file; read_only is enough for a replica") \
    C(closed_login, ADMIN, OF_BOTH, DANGER_FAILOVER, WARNS, "the gate keeps a crashed source offline until the cluster has read its binlog", "Apply the remedy above: a statement on the source, or a holdfast command on a node") \
    C(backup_lock, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, DELAYS, "its replication cannot be stopped meanwhile", "Wait until the backup has ended") \
    C(read_lock, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, DELAYS, "as the source it could not commit meanwhile", "Wait until the backup has ended") \
    C(prepared_xa, ADMIN, OF_SOURCE, DANGER_TWO_SOURCES, DELAYS, "XA COMMIT succeeds on an old source although it is read-only", "Let the transaction manager commit them or roll them back; XA RECOVER lists them") \
    C(binlog_alter_two_phase, ADMIN, OF_BOTH, DANGER_REWIND, WARNS, "after a failover during ALTER TABLE, the replicas keep that table locked, and the old source needs a rebuild", "Set binlog_alter_two_phase = OFF there and in its configuration") \
    C(thread_handling, ADMIN, OF_BOTH, 0, WARNS, "commits that wait for an ACK occupy the thread pool, so after an outage of the nodes the leader may be unable to log in, and the source seems dead", "Set thread_handling = one-thread-per-connection in its configuration, and restart it") \
    C(reserved_connection, ADMIN, OF_SOURCE, 0, ADVISES, "if the waiting commit of such an account takes the one connection beyond max_connections, the leader cannot log in, and commits hang", "Revoke SUPER and CONNECTION_ADMIN (MariaDB: CONNECTION ADMIN) from applications. List all operators' accounts with holdfast setting set administrators=NAME,...") \
    C(blocked_hosts, ADMIN, OF_BOTH, DANGER_CLIENTS, WARNS, "no account can connect from such a host, and a proxy's address stands for all its clients", "Run SET GLOBAL max_connect_errors = 4294967295 there, which lifts the block at once. Also put that into the configuration of the source and all candidates") \
    C(variables, ADMIN, OF_CANDIDATE, DANGER_CLIENTS, WARNS, "applications may behave differently after its promotion", "Set the same values on both servers, also in their configuration. holdfast check --db-user USER shows the values") \
    C(max_connect_errors, ADMIN, OF_BOTH, DANGER_CLIENTS, WARNS, "after a source change, one application that cannot finish its logins gets the proxy's address blocked, and with it all clients", "Set max_connect_errors = 4294967295 there and in its configuration") \
    C(version, ADMIN, OF_CANDIDATE, DANGER_FAILOVER, WARNS, "older servers may be unable to replicate from it, so a failover chooses it last", "Upgrade the other servers, or remove it with holdfast replica remove HOST") \
    C(relay_account, ADMIN, OF_SOURCE, 0, WARNS, "the relay sends its password to a replica, whose host could then log in to the source", "Restrict it to the addresses of the nodes; holdfast user set NAME --relay prints the statements") \
    C(backups, ADMIN, OF_SOURCE, 0, ADVISES, "holdfast backup create refuses a server whose data it could not restore", "Convert such tables to InnoDB, or list expendable ones in the setting backup_exclude; move tablespaces into the data directory. On MySQL, XtraBackup can copy MyISAM and encrypted tables") \
    C(untested, ADMIN, OF_BOTH, 0, ADVISES, "Holdfast's tests do not run with this release series", "Rehearse a failover and a restore before you rely on them") \
    C(by_gtid, ADMIN, OF_CANDIDATE, 0, WARNS, "after a crash it may apply transactions twice; an upgrade to MariaDB 12.3.2 resets this option", "Run holdfast replica rejoin HOST") \
    C(tls, ADMIN, OF_CANDIDATE, 0, WARNS, "nodes need TLS 1.2, so it replicates from them without encryption", "Upgrade the server") \
    C(stays_read_only, ADMIN, OF_SOURCE, 0, WARNS, "a persisted value overrides read_only in its option file", "Run RESET PERSIST IF EXISTS super_read_only; RESET PERSIST IF EXISTS read_only there") \
    C(option_file, ADMIN, OF_SOURCE | OF_REPLICAS, 0, ADVISES, "without the gate, a restart gives it the role that its option file says: a source would refuse writes, and a replica would accept them", "Check its option file: a replica needs read_only = ON there, and the source should not have it. This advice ends with its next restart") \
    C(second_master, ADMIN, OF_SOURCE, 0, WARNS, "if that server is a second writable master, its commits do not wait for the cluster", "Make that server read-only, and run holdfast replica move for it. If it is meant to take writes, waive this check") \
    C(missing_events, ADMIN, OF_REPLICAS, DANGER_FAILOVER, WARNS, "as the source it would not run them, and as a replica it stops when a new source enables them", "Unless it only lags, run DROP EVENT IF EXISTS and CREATE EVENT for each on the source; all replicas then get them") \
    C(events, ADMIN, OF_SOURCE, 0, WARNS, "a scheduled event does not run, or would not run after a failover, although no operator has disabled it", "Run ALTER EVENT ... ENABLE or DISABLE on the source, or SET GLOBAL event_scheduler = ON, which mariadb-upgrade undoes. If there are too many, finish the upgrade of the nodes, or drop some")

/* clang-format on */

enum check_id {
#define CHECK_ENUM(name, ...) CHECK_##name,
    CHECKS(CHECK_ENUM)
#undef CHECK_ENUM
        CHECK_COUNT
};

struct check_set {
    bool has[CHECK_COUNT];
};

struct check_row {
    enum check_id id;
    const char *name;
    enum { ASKED_SETTING, ASKED_ADMIN } asked;
    unsigned servers; /* OF_SOURCE, ... */
    unsigned dangers; /* enum danger */
    enum check_effect effect;
    const char *why, *remedy;
};

extern const struct check_row CHECK_ROWS[CHECK_COUNT];
extern const char *const CHECK_EFFECT_NAMES[CHECK_BLOCKS + 1];

const struct check_row *check_find(const char *name); /* NULL: the name is unknown */
/* Appends the remedy, with this address for HOST. */
void check_put_remedy(enum check_id check, const char *server, struct buf *text);
/* Does the check endanger one of `dangers`, with this effect or a stronger one? */
bool check_has(const struct check_row *c, unsigned dangers, enum check_effect least);

#endif
