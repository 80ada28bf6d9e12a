/* server_variables.h: everything that Holdfast sets globally, persists or installs on a database
 * server, and the options with which the gate starts one. Holdfast changes only what safety or the
 * operator's own command requires; it gives advice about anything else.
 *
 * tests/e2e/guides/test_server_variables.py fails if the code sets a variable that has no row here,
 * or if a row names one that the code does not set. `make manual` writes the table into
 * docs/servers.md. The private server of a backup or a restore is Holdfast's own, and is not
 * covered.
 */
#ifndef HOLDFAST_PROTOCOL_POLICY_SERVER_VARIABLES_H
#define HOLDFAST_PROTOCOL_POLICY_SERVER_VARIABLES_H

/* V(MySQL's names, MariaDB's names, value and when it is set, why, what becomes of it afterwards).
 * Names are separated by spaces. "Persisted" applies to MySQL 8.0 and later. */
/* clang-format off */
#define SERVER_VARIABLES(V) \
    V("rpl_semi_sync_source_enabled rpl_semi_sync_master_enabled", "rpl_semi_sync_master_enabled", \
      "`ON` on the source, from `source protect` or its promotion; `OFF` on a server that becomes a replica. Both are persisted. The gate starts MariaDB with `OFF`, and its init file sets the value for the server's role", \
      "a commit must wait for the cluster, but a replica's applier would wait forever", \
      "`source release` sets and persists `OFF`; `source unmanage` changes nothing") \
    V("rpl_semi_sync_source_wait_point rpl_semi_sync_master_wait_point", "rpl_semi_sync_master_wait_point", \
      "`AFTER_SYNC` on the source; persisted", \
      "no client may see a commit before the cluster has it", \
      "stays, and has no effect without semi-sync") \
    V("rpl_semi_sync_source_wait_no_replica rpl_semi_sync_master_wait_no_slave", "rpl_semi_sync_master_wait_no_slave", \
      "`ON` on the source; persisted", \
      "commits must also wait while no node is connected", \
      "stays, and has no effect without semi-sync") \
    V("rpl_semi_sync_source_timeout rpl_semi_sync_master_timeout", "rpl_semi_sync_master_timeout", \
      "the maximum, or `give_up_after`, on the source; persisted. It is one second during the trial of `source protect`", \
      "after a timeout, commits return unprotected", \
      "stays, so set your own before you use semi-sync again") \
    V("rpl_semi_sync_replica_enabled rpl_semi_sync_slave_enabled", "rpl_semi_sync_slave_enabled", \
      "`OFF` on a replica that is pointed at a node, and a persisted value is removed. The gate starts MariaDB with `OFF`", \
      "a replica must not acknowledge in place of the cluster, and MariaDB would truncate its binlog after a crash", \
      "stays until a restart; after a release the gate applies the configured value") \
    V("rpl_semi_sync_source rpl_semi_sync_master", "", \
      "the plugin is installed on a source or a candidate that has none", \
      "it provides semi-sync", \
      "stays installed") \
    V("sync_binlog innodb_flush_log_at_trx_commit", "sync_binlog innodb_flush_log_at_trx_commit", \
      "1 on the source unless the check is waived; persisted. With [`durability=cluster`](managed-mode.md#speed-up-commits) the gate sets 0 and 2, and never persists them", \
      "a source that has crashed must still have every commit that the cluster has", \
      "1 stays. `source unmanage` waits until a relaxed source has 1 again, `source release` warns if it has not, and `gate uninstall` refuses until then") \
    V("read_only super_read_only", "read_only", \
      "`ON` on candidates, on an old source, and at each start through the gate; `OFF` on the source when it is opened. `ON` is persisted when a server becomes a replica, and removed when it becomes the source; `OFF` is never persisted. MariaDB 12 replicas get `NO_LOCK_NO_ADMIN` in managed mode. Some commands lift `super_read_only` or that level for a moment", \
      "only one server may accept writes", \
      "replicas stay read-only. `source release` removes what would start the source read-only, or warns if it cannot. Other persisted values stay [until you reset them](operations.md#remove-holdfast)") \
    V("offline_mode", "max_user_connections", \
      "`ON`, or -1, at a start through the gate, and on a server that has a local write, is being rebuilt or has not rejoined", \
      "clients must not read data that may be rolled back or is incomplete", \
      "the previous value returns when the server is opened. After a release or `gate uninstall`, a restart also opens it") \
    V("event_scheduler", "event_scheduler", \
      "`OFF` on a source that is being replaced, on a server that is being rebuilt, and on one that the gate starts offline; a new source gets the old one's value", \
      "events would write on a server that is not the source", \
      "a replica keeps it until it restarts. A source with the gate gets its last value again after each restart, so change it there with `SET GLOBAL`") \
    V("", "gtid_strict_mode", \
      "`ON` in managed mode, but `OFF` on a running candidate with parallel appliers, and while a replica passes a harmless errant transaction", \
      "a position must identify one history, but a stop in this mode can make parallel appliers skip a transaction", \
      "stays until a restart. If it stops a replica after `source unmanage`, run `replica rejoin`") \
    V("init_file", "init_file", \
      "the gate's own file, which includes yours, at each start through the gate", \
      "it sets the variables for the server's role before any client connects", \
      "`gate uninstall` removes it, with the gate's other options") \
    V("", "init_rpl_role", \
      "`MASTER` at each start through the gate", \
      "with `SLAVE`, a crash recovery would truncate acknowledged transactions", \
      "`gate uninstall` removes it") \
    V("gtid_purged", "gtid_slave_pos gtid_binlog_state", \
      "the position of its data, on a server that is copied, restored or recovered; on MariaDB also when a server is pointed at a node", \
      "replication must neither repeat nor skip a transaction", \
      "stays, as part of the server's replication state") \
    V("server_id", "", \
      "another value, while the gate recovers a relaxed source", \
      "the server would skip its own transactions", \
      "is restored when the recovery ends") \
    V("binlog_order_commits replica_parallel_workers slave_parallel_workers", "", \
      "`ON` during that recovery; one worker if the server does not preserve the commit order", \
      "another crash must again leave a prefix of the log", \
      "stays until a restart") \
    V("plugin_load_add", "", \
      "the plugin `holdfast_barrier` at each start through the gate; `gate install` also loads it at once", \
      "no commit may return without the cluster", \
      "after `gate uninstall`, it does nothing, and ends with the next restart") \
    V("clone", "", \
      "the plugin is installed for `replica add` and `backup create`", \
      "it makes a consistent copy", \
      "`replica add` removes it again; after `backup create` it stays") \
    V("clone_valid_donor_list clone_ssl_ca", "", \
      "the donor, and the server's own `ssl_ca` if none is set, on the recipient of `replica add`", \
      "the copy must come from the right server", \
      "ends with the restart that completes the copy") \
    V("clone_max_data_bandwidth", "", \
      "`backup_rate`, during `backup create`", \
      "a backup must not starve the server's replication", \
      "is restored when the copy ends") \
    V("replica_exec_mode slave_exec_mode", "slave_exec_mode slave_run_triggers_for_rbr", \
      "`STRICT` and `NO` on the spare server of a [restore](recovery.md#restore-to-a-point-in-time). That server also runs read-only, without events, semi-sync, `gtid_strict_mode` or syncs, and with its own number of appliers", \
      "a row that does not fit must be an error, and no trigger may run twice", \
      "all are restored when the restore ends, or by a restart")
/* clang-format on */

#endif
