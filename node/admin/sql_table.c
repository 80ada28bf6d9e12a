/* sql_table.c: the table of all statements. node/admin/sql_run.c runs them. */
#include "node/admin/sql_impl.h"

#include <string.h>

/* Words in [] are optional, and | separates alternatives. If the words of one row begin with those
 * of another, the longer row must come first. */
static const struct sql_row rows[] = {
    {"SELECT", "expression [[AS] alias], ...", SQL_ANYBODY, ON_EITHER, sql_select,
     "show variables and the results of a few functions; answer questions about one table of INFORMATION_SCHEMA from the source",
     "SELECT @@server_id, VERSION() AS v"},
    {"DO", "expression, ...", SQL_ANYBODY, ON_EITHER, sql_do, "run expressions without a result",
     "DO 1"},
    {"SET PASSWORD", "[FOR 'user'@'host'] = 'password' | PASSWORD('password') | 'hash'",
     SQL_ANYBODY, ON_LEADER, sql_set_password,
     "change a password; another account's needs CLUSTER_ADMIN; a hash is accepted only while the source is a MariaDB",
     "SET PASSWORD FOR 'repl'@'%' = PASSWORD('secret')"},
    {"SET", "@name | [SESSION] name = expression, ... | GLOBAL holdfast_name = value", SQL_ANYBODY,
     ON_EITHER | AT_LEADER, sql_set,
     "set user variables, session variables or, with CLUSTER_ADMIN, a setting of the cluster (see SHOW SETTINGS)",
     "SET GLOBAL holdfast_max_connections = 500"},
    {"USE", "database", SQL_ANYBODY, ON_EITHER, sql_use,
     "select a database of the source as the default; a node itself has no databases", "USE test"},
    {"BEGIN|COMMIT|ROLLBACK", "", SQL_ANYBODY, ON_WORKER | MORE_WORDS, sql_nothing,
     "do nothing; a node has no transactions", "COMMIT"},
    {"UNLOCK TABLES", "", SQL_ANYBODY, ON_WORKER | MORE_WORDS, sql_nothing,
     "do nothing; a node has no tables", "UNLOCK TABLES"},
    {"START TRANSACTION", "", SQL_ANYBODY, ON_WORKER | MORE_WORDS, sql_nothing,
     "do nothing; a node has no transactions", "START TRANSACTION"},
    {"SHOW [GLOBAL|SESSION|LOCAL] VARIABLES", "[LIKE 'pattern' | WHERE condition]", SQL_ANYBODY,
     ON_EITHER, sql_show_variables, "list system variables", "SHOW VARIABLES LIKE 'server%'"},
    {"SHOW [GLOBAL|SESSION|LOCAL] STATUS", "[LIKE 'pattern' | WHERE condition]", SQL_ANYBODY,
     ON_BOTH, sql_show_status,
     "show the state of this node and of its connection to the source; first the verdict, Holdfast_protected",
     "SHOW GLOBAL STATUS WHERE Variable_name = 'Uptime'"},
    {"SHOW WARNINGS", "[LIMIT [offset,] n]", SQL_ANYBODY, ON_WORKER, sql_show_warnings,
     "list the warnings and errors of the previous statement", "SHOW WARNINGS LIMIT 1"},
    {"SHOW ERRORS", "[LIMIT [offset,] n]", SQL_ANYBODY, ON_WORKER, sql_show_warnings,
     "list the errors of the previous statement", "SHOW ERRORS"},
    {"SHOW COUNT", "(*) WARNINGS | (*) ERRORS", SQL_ANYBODY, ON_WORKER, sql_show_count,
     "count the warnings or errors of the previous statement", "SHOW COUNT(*) WARNINGS"},
    {"SHOW DATABASES|SCHEMAS", "[LIKE 'pattern']", SQL_ANYBODY, ON_WORKER, sql_show_nothing,
     "return an empty list; a node has no databases", "SHOW DATABASES"},
    {"SHOW [FULL] TABLES", "[FROM database] [LIKE 'pattern']", SQL_ANYBODY, ON_WORKER,
     sql_show_tables, "return an empty list; a node has no tables", "SHOW TABLES FROM test"},
    {"SHOW [STORAGE] ENGINES", "", SQL_ANYBODY, ON_WORKER, sql_show_nothing,
     "return an empty list; a node has no storage engines", "SHOW ENGINES"},
    {"SHOW [FULL] COLUMNS|FIELDS", "FROM [database.]table [FROM database] [LIKE 'pattern']",
     SQL_READER, ON_LOOP, sql_show_columns, "list the columns that a table has on the source now",
     "SHOW FULL COLUMNS FROM shop.orders"},
    {"DESCRIBE|DESC", "[database.]table", SQL_READER, ON_LOOP, sql_show_columns,
     "list a table's columns, like SHOW COLUMNS", "DESCRIBE shop.orders"},
    {"SHOW INDEX|INDEXES|KEYS", "FROM [database.]table [FROM database]", SQL_READER, ON_LOOP,
     sql_show_index, "list a table's indexes on the source", "SHOW INDEX FROM shop.orders"},
    {"SHOW CREATE TABLE", "[database.]table", SQL_READER, ON_LOOP, sql_show_create_table,
     "show the statement that creates the table on the source", "SHOW CREATE TABLE shop.orders"},
    {"SHOW PLUGINS", "", SQL_ANYBODY, ON_WORKER, sql_show_nothing,
     "return an empty list; a node has no plugins", "SHOW PLUGINS"},
    {"SHOW CLUSTER STATUS", "[LIKE 'pattern' | WHERE condition]", SQL_MONITOR, ON_BOTH | AT_LEADER,
     sql_show_status, "show SHOW STATUS of the leader, from any node",
     "SHOW CLUSTER STATUS LIKE 'Holdfast_protected%'"},
    {"SHOW CLUSTER METRICS", "", SQL_MONITOR, ON_LEADER, sql_show_metrics,
     "show SHOW METRICS of the leader, from any node", "SHOW CLUSTER METRICS"},
    {"SHOW METRICS", "", SQL_MONITOR, ON_LOOP, sql_show_metrics,
     "list numbers about this node for monitoring systems, with their meaning", "SHOW METRICS"},
    {"ALTER CLUSTER LEADER", "[n]", SQL_ADMIN, ON_LEADER, sql_switchover,
     "make another node the leader; the source stays the same", "ALTER CLUSTER LEADER 2"},
    {"ALTER CLUSTER ADD MEMBER", "n 'host:port' [AS STANDBY] [DRY RUN]", SQL_ADMIN, ON_LEADER,
     sql_change_member,
     "add a member: an empty node with join = in its configuration; it becomes a spare, a standby and then a voter by itself",
     "ALTER CLUSTER ADD MEMBER 4 '10.0.0.4:4307'"},
    {"ALTER CLUSTER REPLACE MEMBER", "n ['host:port'] [DRY RUN]", SQL_ADMIN, ON_LEADER,
     sql_change_member,
     "replace a member's data directory by an empty one; the cluster refuses the old one from then on",
     "ALTER CLUSTER REPLACE MEMBER 2 '10.0.0.2:4307'"},
    {"ALTER CLUSTER REMOVE MEMBER", "n [DRY RUN]", SQL_ADMIN, ON_LEADER, sql_change_member,
     "remove a member; its id cannot be used again", "ALTER CLUSTER REMOVE MEMBER 4"},
    {"ALTER CLUSTER PROMOTE MEMBER", "n [DRY RUN]", SQL_ADMIN, ON_LEADER, sql_change_member,
     "make a standby a voter, as soon as it has caught up", "ALTER CLUSTER PROMOTE MEMBER 4"},
    {"ALTER CLUSTER DEMOTE MEMBER", "n [DRY RUN]", SQL_ADMIN, ON_LEADER, sql_change_member,
     "make a voter a standby: it keeps all data, and does not count for the majority",
     "ALTER CLUSTER DEMOTE MEMBER 4"},
    {"SHOW CLUSTER MEMBERS", "", SQL_MONITOR, ON_LOOP, sql_show_members,
     "list the members of the cluster, as this node sees them", "SHOW CLUSTER MEMBERS"},
    {"SHOW REPLICA STATUS", "[FOR CHANNEL '']", SQL_MONITOR, ON_LEADER, sql_show_replica_status,
     "show the connection to the source", "SHOW REPLICA STATUS FOR CHANNEL ''"},
    {"SHOW SLAVE STATUS", "[FOR CHANNEL '']", SQL_MONITOR, ON_LEADER, sql_show_replica_status,
     "do the same as SHOW REPLICA STATUS, with the old column names", "SHOW SLAVE STATUS"},
    {"SHOW ALL SLAVES|REPLICAS STATUS", "", SQL_MONITOR, ON_LEADER | MORE_WORDS,
     sql_show_all_slaves,
     "show the connection to the source, with MariaDB's additional columns if the source is a MariaDB",
     "SHOW ALL SLAVES STATUS"},
    {"SHOW BINARY LOG STATUS", "", SQL_MONITOR, ON_LOOP, sql_show_log_status,
     "show the file and position where the committed transactions end", "SHOW BINARY LOG STATUS"},
    {"SHOW MASTER STATUS", "", SQL_MONITOR, ON_LOOP, sql_show_log_status,
     "do the same as SHOW BINARY LOG STATUS", "SHOW MASTER STATUS"},
    {"SHOW ALL BINARY|MASTER LOGS", "", SQL_MONITOR, ON_LOOP, sql_show_all_logs,
     "list the binlog files of all eras, with their sources and GTIDs", "SHOW ALL BINARY LOGS"},
    {"SHOW BINLOG EVENTS",
     "[IN 'file'] [FROM position] [SINCE 'time'] [LIMIT [offset,] n] [WITH TIME]", SQL_READER,
     ON_EITHER, sql_show_events,
     "list the events of a binlog file; without IN: of the oldest file of the newest era; with SINCE: from the first transaction of that time on, also in later files",
     "SHOW BINLOG EVENTS LIMIT 10"},
    {"SHOW BINARY|MASTER LOGS", "", SQL_MONITOR, ON_LOOP, sql_show_logs,
     "list the binlog files of the newest era", "SHOW BINARY LOGS"},
    {"SHOW CLUSTER REPLICAS", "[LOCAL]", SQL_MONITOR, ON_LOOP, sql_show_cluster_replicas,
     "list the replicas of all nodes with their lag, and those that disconnected recently; LOCAL: only of this node",
     "SHOW CLUSTER REPLICAS"},
    {"SHOW REPLICAS", "", SQL_REPLICA, ON_LOOP, sql_show_replicas,
     "list the replicas that are connected to this node", "SHOW REPLICAS"},
    {"SHOW REPLICA|SLAVE HOSTS", "", SQL_REPLICA, ON_LOOP, sql_show_replicas,
     "do the same as SHOW REPLICAS, with the old column names", "SHOW SLAVE HOSTS"},
    {"SHOW REPLICA|SLAVE", "'connection' STATUS", SQL_MONITOR, ON_LEADER, sql_show_named_slave,
     "show the connection to the source in MariaDB's syntax; the only connection is named ''",
     "SHOW SLAVE '' STATUS"},
    {"SHOW [FULL] PROCESSLIST", "", SQL_ANYBODY, ON_LOOP, sql_show_processlist,
     "list the connections to this node, replicas first; without REPLICATION CLIENT only those of your own account",
     "SHOW FULL PROCESSLIST"},
    {"SHOW GRANTS", "[FOR CURRENT_USER | 'user'@'host']", SQL_ANYBODY, ON_LOOP, sql_show_grants,
     "list the privileges of an account", "SHOW GRANTS FOR CURRENT_USER()"},
    {"SHOW CREATE USER", "[CURRENT_USER | 'user'@'host']", SQL_ADMIN, ON_LOOP, sql_show_create_user,
     "show the statement that creates the account, with the hash of its password",
     "SHOW CREATE USER 'repl'@'%'"},
    {"SHOW USERS", "", SQL_ADMIN, ON_LOOP, sql_show_users, "list the accounts and their roles",
     "SHOW USERS"},
    {"SHOW SETTINGS", "", SQL_MONITOR, ON_LOOP, sql_show_settings,
     "list the settings of the cluster with their values, defaults and valid values; to change one: SET GLOBAL holdfast_name = value",
     "SHOW SETTINGS"},
    {"FLUSH [LOCAL|NO_WRITE_TO_BINLOG] STATUS", "", SQL_ADMIN, ON_LOOP, sql_flush_status,
     "restart the measurement of ACK times (Holdfast_ack_*_us_*) on this node", "FLUSH STATUS"},
    {"FLUSH [LOCAL|NO_WRITE_TO_BINLOG] [BINARY] LOGS", "", SQL_MONITOR, ON_WORKER, sql_flush_logs,
     "return a warning; only the source rotates binlog files", "FLUSH BINARY LOGS"},
    {"KILL", "[CONNECTION|QUERY] n", SQL_ANYBODY, ON_LOOP, sql_kill,
     "close a connection, or with QUERY only a replica's; without CLUSTER_ADMIN only one of your own account",
     "KILL 17"},
    {"CHANGE REPLICATION SOURCE TO",
     "SOURCE_HOST='host', SOURCE_PORT=n, SOURCE_USER='user', SOURCE_PASSWORD='password', SOURCE_SSL=0|1, "
     "SOURCE_SSL_MODE='mode', SOURCE_SSL_CA='/file', SOURCE_SSL_CERT='/file', SOURCE_SSL_KEY='/file', "
     "SOURCE_COMPRESSION='none|zlib|zstd[:LEVEL]', GET_SOURCE_PUBLIC_KEY=0|1, "
     "SOURCE_START='oldest|now|FILE|GTIDSET'",
     SQL_ADMIN, ON_LEADER, sql_change_source,
     "set which source to follow, and how; options that are left out keep their values",
     "CHANGE REPLICATION SOURCE TO SOURCE_HOST='db1', SOURCE_USER='holdfast', SOURCE_PASSWORD='secret'"},
    {"CHANGE MASTER TO", "MASTER_HOST='host', ...", SQL_ADMIN, ON_LEADER, sql_change_source,
     "do the same as CHANGE REPLICATION SOURCE TO",
     "CHANGE MASTER TO MASTER_HOST='db1', MASTER_PORT=3306"},
    {"START REPLICA|SLAVE", "", SQL_ADMIN, ON_LEADER | MORE_WORDS, sql_run_replica,
     "start following the source", "START REPLICA"},
    {"STOP REPLICA|SLAVE", "", SQL_ADMIN, ON_LEADER | MORE_WORDS, sql_run_replica,
     "stop following the source", "STOP REPLICA"},
    {"RESET REPLICA|SLAVE", "[ALL | KEEP OLD 'name' [FORCE]]", SQL_ADMIN, ON_LEADER,
     sql_reset_replica,
     "forget the source (ALL; its binlog files stay), or its history (KEEP OLD: every node moves all binlog files to binlog/old/name, and the cluster starts without any)",
     "RESET REPLICA KEEP OLD 'before-the-reset'"},
    {"CREATE USER",
     "[IF NOT EXISTS] 'user'@'host' IDENTIFIED [WITH plugin] BY 'password' | AS 'hash', ... [REQUIRE NONE|SSL] "
     "[ACCOUNT LOCK|UNLOCK]",
     SQL_ADMIN, ON_LEADER, sql_create_user,
     "create an account; plugin: mysql_native_password or caching_sha2_password, by default both; host: %, localhost, an address, 10.1.% or 10.1.0.0/16",
     "CREATE USER IF NOT EXISTS 'repl'@'10.1.%' IDENTIFIED WITH caching_sha2_password BY 'secret' REQUIRE SSL"},
    {"ALTER USER",
     "[IF EXISTS] 'user'@'host' [IDENTIFIED ...], ... [REQUIRE NONE|SSL] [ACCOUNT LOCK|UNLOCK]",
     SQL_ANYBODY, ON_LEADER, sql_alter_user,
     "change an account's password or options; without CLUSTER_ADMIN only your own password",
     "ALTER USER CURRENT_USER() IDENTIFIED BY 'secret'"},
    {"DROP USER", "[IF EXISTS] 'user'@'host', ...", SQL_ADMIN, ON_LEADER, sql_drop_user,
     "remove accounts, and close their connections", "DROP USER IF EXISTS 'repl'@'%', probe"},
    {"RENAME USER", "'user'@'host' TO 'user'@'host', ...", SQL_ADMIN, ON_LEADER, sql_rename_user,
     "change an account's name or host, and close the connections under the old one",
     "RENAME USER 'repl'@'%' TO 'repl'@'10.1.%'"},
    {"GRANT",
     "REPLICATION SLAVE | REPLICATION CLIENT | CLUSTER_ADMIN | ALL, ... ON *.* TO 'user'@'host' [IDENTIFIED ...], ...",
     SQL_ADMIN, ON_LEADER, sql_grant, "allow accounts to replicate, to monitor or to administer",
     "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO 'repl'@'%'"},
    {"REVOKE",
     "REPLICATION SLAVE | REPLICATION CLIENT | CLUSTER_ADMIN | ALL, ... ON *.* FROM 'user'@'host', ...",
     SQL_ADMIN, ON_LEADER, sql_revoke,
     "take privileges away; replicas that needed them are disconnected",
     "REVOKE ALL PRIVILEGES, GRANT OPTION FROM 'repl'@'%'"},
    {"PURGE BINARY|MASTER LOGS", "[ERA n] TO 'file' | BEFORE 'time' [FORCE] [DRY RUN]", SQL_ADMIN,
     ON_LEADER, sql_purge_logs,
     "remove binlog files on all nodes: those before a file, or older than a time (UTC); files that a replica needs stay, unless FORCE is given; DRY RUN only lists them",
     "PURGE BINARY LOGS TO 'mysql-bin.000007'"},
    {"CHECK BINARY LOGS", "[ERA n] [FROM 'file'] [TO 'file'] [RATE n] [REBUILD]", SQL_MONITOR,
     ON_LOOP, sql_check_logs,
     "check the binlog files of this node for damage; RATE: MiB to read per second (256); REBUILD: rebuild damaged indexes",
     "CHECK BINARY LOGS REBUILD"},
    {"CHECK REPLICATION SOURCE", "", SQL_MONITOR, ON_LEADER, sql_check_source,
     "check the settings of the source that protect commits, and show the statement that corrects each",
     "CHECK REPLICATION SOURCE"},
    {"RELEASE REPLICATION SOURCE", "", SQL_ADMIN, ON_LEADER, sql_release_source,
     "switch semi-sync off on the source, with the cluster's own account: commits there no longer wait",
     "RELEASE REPLICATION SOURCE"},
    {"SHOW ALARMS", "", SQL_MONITOR, ON_LOOP, sql_show_alarms,
     "list alarms, also those that have ended", "SHOW ALARMS"},
    {"ACKNOWLEDGE ALARM", "n", SQL_ADMIN, ON_LEADER, sql_acknowledge_alarm,
     "acknowledge an alarm (hides it from status)", "ACKNOWLEDGE ALARM 1"},
    {"HELP", "['word']", SQL_ANYBODY, ON_WORKER, sql_help,
     "list the statements; with a word: show syntax, privilege and an example of each statement that contains it",
     "HELP 'USER'"},
};

enum { N_ROWS = sizeof rows / sizeof *rows };

size_t sql_rows(const struct sql_row **out)
{
    *out = rows;
    return N_ROWS;
}

/* HELP without a word fits on a terminal. HELP 'word' shows everything about the statements that
 * contain the word. */
void sql_help(struct sql_call *call)
{
    const char *word = NULL;
    if (sql_peek(call)->kind == TOKEN_WORD || sql_peek(call)->kind == TOKEN_STRING) {
        word = sql_take(call)->text;
    }
    if (!sql_expect_end(call)) {
        return;
    }
    struct table *table = table_of(word ? "Statement Description Privilege Example"
                                        : "Statement Description");
    for (size_t i = 0; i < N_ROWS; i++) {
        if (!word) {
            TABLE_ROW(table, rows[i].words, rows[i].help);
        } else if (strcasestr(rows[i].words, word)) {
            table_begin_row(table);
            table_printf(table, "%s%s%s", rows[i].words, *rows[i].rest ? " " : "", rows[i].rest);
            table_text(table, rows[i].help);
            table_text(table, sql_needed(rows[i].roles));
            table_text(table, rows[i].example);
        }
    }
    reply_rows(call->reply, table);
}
