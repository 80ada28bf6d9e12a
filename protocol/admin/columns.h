/* columns.h: the columns of each answer of a node that our own programs read.
 *
 * The node makes the header of an answer from its list (table_for). A program names a column by a
 * constant, such as SERVER_Role, and checks an answer against the list when it arrives (node_try).
 * The names and their order are part of the SQL interface. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_COLUMNS_H
#define HOLDFAST_PROTOCOL_ADMIN_COLUMNS_H

/* clang-format off */

/* A(name of the answer, the first words of the statements that get it) */
#define ANSWERS(A) \
    A(ALARM, "SHOW ALARMS") \
    A(ARCHIVE, "SHOW ARCHIVE") \
    A(ARCHIVED, "CHECK ARCHIVED GTIDS") \
    A(ARCHIVE_FILE, "SHOW ARCHIVE FILES") \
    A(AUDIT, "SHOW AUDIT") \
    A(ARCHIVE_KEY, "SHOW ARCHIVE KEYS") \
    A(BACKUP, "SHOW BACKUPS") \
    A(BARRIER, "SHOW BARRIER", "ALTER BARRIER", "ALTER LOCAL BARRIER") \
    A(CAPACITY, "CHECK CAPACITY") \
    A(CERTIFICATE, "SHOW CLUSTER CERTIFICATES") \
    A(CHANGE, "SHOW SOURCE CHANGES") \
    A(CONDITION, "SHOW SERVER CONDITIONS") \
    A(CREDENTIAL, "SHOW CREDENTIALS") \
    A(CUT, "SHOW CUT ROWS") \
    A(DURABILITY, "SHOW DURABILITY") \
    A(EVENT, "SHOW BINLOG EVENTS") \
    A(FILE_CHECK, "CHECK BINARY LOGS") \
    A(FINDING, "SHOW SERVER FINDINGS") \
    A(HASH, "SHOW CREDENTIAL HASHES") \
    A(HOLD, "ALTER DURABILITY HOLD") \
    A(KEY, "SHOW CLUSTER KEYS", "ALTER CLUSTER SECRET", "ALTER CLUSTER CERTIFICATES") \
    A(LOCAL_REPLICA, "SHOW CLUSTER REPLICAS LOCAL") \
    A(LOG, "SHOW ALL BINARY LOGS") \
    A(LOGIN, "SHOW LOGIN POLICY") \
    A(MEMBER, "SHOW CLUSTER MEMBERS") \
    A(METRIC, "SHOW METRICS", "SHOW CLUSTER METRICS") \
    A(NEW_BACKUP, "SHOW NEW BACKUP ID") \
    A(OLD_SECRET, "SHOW OLD SECRETS") \
    A(NODE, "SHOW CLUSTER NODES") \
    A(ORDER, "REPORT ARCHIVE") \
    A(PROBLEM, "SHOW PROBLEMS") \
    A(PURGED, "SHOW PURGED GTIDS") \
    A(READINESS, "SHOW CLUSTER READINESS") \
    A(REPLICA, "SHOW CLUSTER REPLICAS") \
    A(TRIED, "CHECK CREDENTIAL") \
    A(RESTORE, "SHOW BINLOG RESTORE") \
    A(SCHEDULE, "SHOW SOURCE EVENTS") \
    A(SERVER, "SHOW SERVERS", "SHOW LOCAL SERVERS") \
    A(SOURCE, "SHOW SOURCE") \
    A(SOURCE_CHECK, "CHECK REPLICATION SOURCE") \
    A(START, "SHOW BINLOG START") \
    A(TOPOLOGY, "SHOW TOPOLOGY") \
    A(UPLOADER, "SHOW ARCHIVE MEMBERS") \
    A(USER, "SHOW USERS") \
    A(VARIABLE, "SHOW STATUS", "SHOW CLUSTER STATUS") \
    A(VERIFICATION, "SHOW VERIFICATION") \
    A(WARNING, "SHOW WARNINGS")

/* C(a, name, type) is a column that every answer has. The type is an enum table_type.
 *
 * O(a, name, type) is a column that may be absent, because it is sent only if the statement asks
 * for it, or because nodes of the previous or the next version do not have it. */
#define SESSION_COLUMNS(C, a) \
    C(a, Node, NUMBER) C(a, Server_id, LONG) C(a, Address, TEXT) C(a, Account, TEXT) \
    C(a, State, TEXT) C(a, File, TEXT) C(a, Position, NUMBER) C(a, Unsent_bytes, NUMBER) \
    C(a, Unsent_seconds, NUMBER) C(a, Since, TEXT) C(a, Host, TEXT) C(a, UUID, TEXT)
#define MATCH_COLUMNS(C, a) \
    C(a, Verification, TEXT) C(a, Verified_seconds_ago, NUMBER) C(a, Verify_percent, NUMBER)

#define COLUMNS_OF_ALARM(C, O, a) \
    C(a, Id, NUMBER) C(a, Kind, TEXT) C(a, State, TEXT) C(a, Acknowledged, TEXT) \
    C(a, Since, TEXT) C(a, Until, TEXT) C(a, Source, TEXT) C(a, From_gtid, TEXT) \
    C(a, To_gtid, TEXT) C(a, Text, TEXT)
#define COLUMNS_OF_AUDIT(C, O, a) \
    C(a, Number, NUMBER) C(a, Time, TEXT) C(a, Kind, TEXT) C(a, Origin, TEXT) \
    C(a, Account, TEXT) C(a, Address, TEXT) C(a, Uid, NUMBER) C(a, System_user, TEXT) \
    C(a, Node, NUMBER) C(a, Times, NUMBER) C(a, Last_time, TEXT) C(a, Statement, TEXT)
#define COLUMNS_OF_ARCHIVE(C, O, a) \
    C(a, Url, TEXT) C(a, Cluster, TEXT) C(a, Credentials_file, TEXT) C(a, Ca_file, TEXT) \
    C(a, Key_file, TEXT) C(a, Key_id, TEXT) C(a, Running, TEXT) C(a, Oldest_file, TEXT) \
    C(a, Next_file, TEXT) C(a, Next_offset, NUMBER) C(a, First_recoverable, TEXT) \
    C(a, Last_recoverable, TEXT) C(a, Lag_bytes, NUMBER) C(a, Lag_seconds, NUMBER)
#define COLUMNS_OF_ARCHIVED(C, O, a) \
    C(a, Archived, TEXT) C(a, Era, NUMBER) C(a, File, TEXT) C(a, Offset, NUMBER)
#define COLUMNS_OF_ARCHIVE_FILE(C, O, a) \
    C(a, Era, NUMBER) C(a, File, TEXT) C(a, Previous_era, NUMBER) C(a, Previous_file, TEXT) \
    C(a, Closed, TEXT) C(a, Lost, TEXT) C(a, Size, NUMBER) C(a, Sum, NUMBER) C(a, Stored, NUMBER) \
    C(a, Flavour, NUMBER) C(a, Server_id, NUMBER) C(a, Server_uuid, TEXT) C(a, Before, BLOB) \
    C(a, After, BLOB)
#define COLUMNS_OF_ARCHIVE_KEY(C, O, a) \
    C(a, Id, TEXT) C(a, Links, TEXT)
#define COLUMNS_OF_BACKUP(C, O, a) \
    C(a, Id, TEXT) C(a, State, TEXT) C(a, Server_id, NUMBER) C(a, Method, TEXT) \
    C(a, Reaches_present, TEXT) C(a, In_use, TEXT) C(a, Kept_for, TEXT) C(a, Error, TEXT) \
    C(a, Size, NUMBER) C(a, Stored, NUMBER) C(a, Started, TEXT) C(a, Finished, TEXT) \
    C(a, Verified, TEXT) C(a, Rehearsed, TEXT) C(a, Needs_from, TEXT) C(a, Gtids, TEXT) \
    C(a, Hash, TEXT) C(a, Warning, TEXT) C(a, Extra_accounts, TEXT)
#define COLUMNS_OF_BARRIER(C, O, a) \
    C(a, State, TEXT) C(a, Guard, TEXT) C(a, Holds_commits, TEXT) C(a, Settled, TEXT)
#define COLUMNS_OF_CAPACITY(C, O, a) \
    C(a, Name, TEXT) C(a, State, TEXT) C(a, Text, TEXT)
#define COLUMNS_OF_CERTIFICATE(C, O, a) \
    C(a, Node, NUMBER) C(a, Certificate, TEXT) C(a, Note, TEXT) C(a, Address, TEXT) \
    O(a, Https, TEXT) O(a, Key, TEXT)
#define COLUMNS_OF_CHANGE(C, O, a) \
    C(a, Number, NUMBER) C(a, Kind, TEXT) C(a, Step, TEXT) C(a, Since, TEXT) C(a, Old, TEXT) \
    C(a, New, TEXT) C(a, File, TEXT) C(a, Position, NUMBER) C(a, Cut, TEXT) C(a, Era, NUMBER) \
    C(a, Server_id, NUMBER) C(a, Checksum, NUMBER) C(a, Doubt, TEXT) C(a, Fenced_until, NUMBER) \
    C(a, Stops_old, TEXT) C(a, Tables, TEXT) C(a, Old_id, NUMBER) C(a, New_id, NUMBER) \
    C(a, Cause, TEXT) C(a, Writes_down_ms, NUMBER)
#define COLUMNS_OF_CONDITION(C, O, a) \
    C(a, Server_id, NUMBER) C(a, Name, TEXT) C(a, Text, TEXT)
#define COLUMNS_OF_CUT(C, O, a) \
    C(a, Part, TEXT)
#define COLUMNS_OF_DURABILITY(C, O, a) \
    C(a, Setting, TEXT) C(a, State, TEXT) C(a, Way_back, TEXT) C(a, Checking, TEXT) \
    C(a, Recovery_fault, TEXT) C(a, Scan_is_due, TEXT)
#define COLUMNS_OF_EVENT(C, O, a) \
    C(a, Log_name, TEXT) C(a, Pos, NUMBER) O(a, Time, TEXT) C(a, Event_type, TEXT) \
    C(a, Server_id, LONG) C(a, End_log_pos, NUMBER) C(a, Info, TEXT)
#define COLUMNS_OF_FILE_CHECK(C, O, a) \
    C(a, Log_name, TEXT) C(a, Era, NUMBER) C(a, Size, NUMBER) C(a, Events, NUMBER) \
    C(a, State, TEXT) C(a, What, TEXT)
#define COLUMNS_OF_FINDING(C, O, a) \
    C(a, Server_id, NUMBER) C(a, Name, TEXT) C(a, Code, TEXT) C(a, First_value, TEXT) \
    C(a, Second_value, TEXT)
#define COLUMNS_OF_HOLD(C, O, a) \
    C(a, State, TEXT)
/* For Needs_era and Needs_file, see node/replicas/needs.h; NULL: unknown. */
#define COLUMNS_OF_LOCAL_REPLICA(C, O, a) \
    SESSION_COLUMNS(C, a) C(a, Account_host, TEXT) C(a, Needs_era, NUMBER) \
    C(a, Needs_file, TEXT)
#define COLUMNS_OF_LOG(C, O, a) \
    C(a, Era, NUMBER) C(a, Log_name, TEXT) C(a, File_size, NUMBER) C(a, State, TEXT) \
    C(a, Source, TEXT) C(a, Gtids, TEXT)
#define COLUMNS_OF_CREDENTIAL(C, O, a) \
    C(a, Address, TEXT) C(a, May_be_source, TEXT) C(a, Stored, TEXT) C(a, Server_id, NUMBER) \
    C(a, Replication_user, TEXT) C(a, Failover_user, TEXT) C(a, Limited, TEXT) \
    C(a, Old_accounts, TEXT) C(a, Hosts, TEXT) C(a, Replication_password, TEXT) \
    C(a, Failover_password, TEXT) C(a, Shared_password, TEXT)
#define COLUMNS_OF_HASH(C, O, a) \
    C(a, User, TEXT) C(a, Native, TEXT) C(a, Sha2, TEXT) C(a, Limited, TEXT) C(a, Hosts, TEXT) \
    C(a, Tls_option, TEXT)
#define COLUMNS_OF_TRIED(C, O, a) \
    C(a, Node, NUMBER) C(a, Logged_in, TEXT) C(a, Code, NUMBER) C(a, Error, TEXT)
#define COLUMNS_OF_KEY(C, O, a) \
    C(a, Node, NUMBER) C(a, State, TEXT) C(a, Error, TEXT) C(a, Secret, NUMBER) \
    C(a, Next_secret, NUMBER) C(a, Previous_secret, NUMBER) C(a, Old_passwords, NUMBER) \
    C(a, Secret_file, TEXT) C(a, Certificate, TEXT) C(a, Certificate_readers, TEXT)
#define COLUMNS_OF_LOGIN(C, O, a) \
    C(a, Known, TEXT) C(a, Uses_pins, TEXT) C(a, Tls_key, TEXT) C(a, Rsa_key, TEXT) \
    C(a, Ssl_mode, TEXT) C(a, Ssl_ca, TEXT) C(a, Lock_secret, TEXT)
#define COLUMNS_OF_MEMBER(C, O, a) \
    C(a, Id, NUMBER) C(a, Address, TEXT) C(a, Role, TEXT) C(a, State, TEXT) C(a, Version, TEXT) \
    C(a, Applied, NUMBER) C(a, Self, TEXT) C(a, Lag, NUMBER) C(a, Seen, DOUBLE) \
    C(a, Disk_ms, DOUBLE) C(a, Commit_ms, DOUBLE) C(a, Note, TEXT) C(a, Goal, TEXT) \
    C(a, Site, TEXT) C(a, Client_address, TEXT) C(a, Missing_bytes, NUMBER) \
    C(a, Seconds_left, NUMBER) C(a, Saturated, TEXT)
#define COLUMNS_OF_METRIC(C, O, a) \
    C(a, Metric, TEXT) C(a, Type, TEXT) C(a, Help, TEXT) C(a, Sample, TEXT) C(a, Value, TEXT)
#define COLUMNS_OF_NEW_BACKUP(C, O, a) \
    C(a, Id, TEXT)
#define COLUMNS_OF_NODE(C, O, a) \
    C(a, Id, NUMBER) C(a, Address, TEXT) C(a, State, TEXT) C(a, Self, TEXT) C(a, Serves, TEXT) \
    C(a, Applied, NUMBER) C(a, Disk_hangs, TEXT)
#define COLUMNS_OF_ORDER(C, O, a) \
    C(a, Epoch, NUMBER) C(a, Running, TEXT) C(a, Chosen, TEXT) C(a, Has_work, TEXT) \
    C(a, Url, TEXT) C(a, Cluster, TEXT) C(a, Credentials_file, TEXT) C(a, Ca_file, TEXT) \
    C(a, Key_file, TEXT) C(a, Next_era, NUMBER) C(a, Next_file, TEXT) C(a, Expired, TEXT) \
    C(a, Interval, NUMBER) C(a, Rate, NUMBER) C(a, Expire, NUMBER) C(a, Untimed_era, NUMBER) \
    C(a, Untimed_file, TEXT) C(a, Trial, NUMBER) C(a, Trial_step, NUMBER) C(a, Trial_url, TEXT) \
    C(a, Trial_cluster, TEXT) C(a, Trial_credentials_file, TEXT) C(a, Trial_ca_file, TEXT) \
    C(a, Trial_key_file, TEXT) C(a, Backup_to_check, TEXT) C(a, Backup_to_delete, TEXT) \
    C(a, Key_id, TEXT) C(a, Key_links, TEXT)
#define COLUMNS_OF_PROBLEM(C, O, a) \
    C(a, Kind, TEXT) C(a, Severity, TEXT) C(a, Subject, TEXT) C(a, Since, TEXT) C(a, Text, TEXT) \
    C(a, Action, TEXT) C(a, Command, TEXT) C(a, Node, NUMBER) C(a, Alarm, NUMBER) \
    C(a, Code, TEXT)
#define COLUMNS_OF_PURGED(C, O, a) \
    C(a, Gtids, TEXT)
#define COLUMNS_OF_READINESS(C, O, a) \
    C(a, Id, NUMBER) C(a, Address, TEXT) C(a, Voter, TEXT) C(a, Self, TEXT) C(a, Leader, TEXT) \
    C(a, Up, TEXT) C(a, Drain, TEXT) C(a, Trouble, TEXT) C(a, Lead_trouble, TEXT) \
    C(a, Stored, NUMBER) C(a, Applied, NUMBER) O(a, May_balance, TEXT)
#define COLUMNS_OF_REPLICA(C, O, a) \
    SESSION_COLUMNS(C, a) C(a, Lag_seconds, NUMBER)
#define COLUMNS_OF_RESTORE(C, O, a) \
    C(a, Era, NUMBER) C(a, Log_name, TEXT) C(a, Gtids_before, TEXT) C(a, First_lost, TEXT)
#define COLUMNS_OF_SCHEDULE(C, O, a) \
    C(a, Scheduler, TEXT) C(a, List, TEXT)
#define COLUMNS_OF_SERVER(C, O, a) \
    C(a, Server_id, NUMBER) C(a, Address, TEXT) C(a, Role, TEXT) C(a, Candidate, TEXT) \
    C(a, Priority, NUMBER) C(a, Gate, TEXT) C(a, Refusal, TEXT) C(a, Version, NUMBER) \
    C(a, Must_end, TEXT) C(a, Leaving, TEXT) C(a, Replaced_by, NUMBER) C(a, Starts, NUMBER) \
    C(a, Crashed, TEXT) C(a, Checked_start, NUMBER) C(a, Relaxed, TEXT) \
    C(a, Max_user_connections, NUMBER) C(a, Accepted, TEXT) C(a, Uuid, TEXT) C(a, Filtered, TEXT) \
    C(a, Unfinished_work, NUMBER) C(a, Compared, TEXT) C(a, Channel_standard, TEXT) \
    C(a, Channel_stopped, TEXT) C(a, Channel_delay, NUMBER) C(a, Demotion_pending, TEXT) \
    C(a, Acked_file, TEXT) C(a, Acked_position, NUMBER) C(a, State, TEXT) C(a, Data, TEXT) \
    C(a, Strict_gtids, TEXT) C(a, Hook_pending, TEXT) C(a, Stays_offline, TEXT) \
    C(a, Guarded, TEXT) MATCH_COLUMNS(C, a) C(a, Differences, TEXT) C(a, Harmless, TEXT) \
    C(a, Has_conclusive_pass, TEXT) C(a, Rebuild, TEXT) C(a, Doubt, TEXT) C(a, Durability, TEXT) \
    C(a, Durability_note, TEXT) C(a, May_relax, TEXT) C(a, Rank, NUMBER) C(a, Barrier, TEXT) \
    C(a, Guard_connected, TEXT) C(a, Volume_health, TEXT) C(a, Volume, TEXT) \
    C(a, Binlog_quiet_ms, NUMBER)
#define COLUMNS_OF_SOURCE(C, O, a) \
    C(a, Address, TEXT) C(a, Host, TEXT) C(a, Port, NUMBER) C(a, Draining, TEXT)
#define COLUMNS_OF_SOURCE_CHECK(C, O, a) \
    C(a, Name, TEXT) C(a, State, TEXT) C(a, Value, TEXT) C(a, Wanted, TEXT) C(a, Statement, TEXT) \
    C(a, Run, TEXT) C(a, Why, TEXT)
#define COLUMNS_OF_OLD_SECRET(C, O, a) \
    C(a, Kind, TEXT) C(a, Name, TEXT) C(a, Renews_itself, TEXT)
#define COLUMNS_OF_START(C, O, a) \
    C(a, Era, NUMBER) C(a, Log_name, TEXT) C(a, Pos, NUMBER) C(a, Bytes_after, NUMBER) \
    C(a, Is_first, TEXT)
#define COLUMNS_OF_TOPOLOGY(C, O, a) \
    C(a, Kind, TEXT) C(a, Id, NUMBER) C(a, Address, TEXT) C(a, Role, TEXT) C(a, State, TEXT) \
    C(a, Version, TEXT) C(a, Node, NUMBER) C(a, Upstream, TEXT) C(a, Known, TEXT) \
    C(a, Candidate, TEXT) C(a, Replication, TEXT) C(a, Lag_seconds, NUMBER) C(a, Lag_exact, TEXT) \
    C(a, Delay_seconds, NUMBER) C(a, Unsent_bytes, NUMBER) C(a, Error, TEXT) MATCH_COLUMNS(C, a) \
    C(a, Verify_seconds, NUMBER)
#define COLUMNS_OF_UPLOADER(C, O, a) \
    C(a, Node, NUMBER) C(a, State, TEXT) C(a, Last_error, TEXT) C(a, Up, TEXT) \
    C(a, Trial, NUMBER) C(a, Trial_step, NUMBER) C(a, Trial_error, TEXT) C(a, Key_id, TEXT) \
    C(a, Lacking_era, NUMBER) C(a, Lacking_file, TEXT)
#define COLUMNS_OF_USER(C, O, a) \
    C(a, User, TEXT) C(a, Host, TEXT) C(a, Roles, TEXT) C(a, Plugin, TEXT) C(a, Locked, TEXT) \
    C(a, Require_ssl, TEXT) C(a, Tables, TEXT) C(a, Unpack, TEXT) C(a, Hold_seconds, NUMBER) \
    C(a, Hold_max, NUMBER) C(a, Relay, TEXT)
#define COLUMNS_OF_VARIABLE(C, O, a) \
    C(a, Variable_name, TEXT) C(a, Value, TEXT)
#define COLUMNS_OF_VERIFICATION(C, O, a) \
    C(a, Now, NUMBER) C(a, Record, TEXT)
#define COLUMNS_OF_WARNING(C, O, a) \
    C(a, Level, TEXT) C(a, Code, LONG) C(a, Message, TEXT)

#define COLUMN_CONSTANT(a, name, type) a##_##name,
#define COLUMN_LEFT_OUT(a, name, type)

enum answer_kind {
#define A(a, ...) ANSWER_##a,
    ANSWERS(A)
#undef A
    N_ANSWERS
};

enum answer_column {
#define A(a, ...) COLUMNS_OF_##a(COLUMN_CONSTANT, COLUMN_LEFT_OUT, a)
    ANSWERS(A)
#undef A
    N_ANSWER_COLUMNS
};

/* The position of each column in the answer of this version, such as AT_PROBLEM_Kind. It is for
 * the node, which reads its own tables. */
#define COLUMN_POSITION(a, name, type) AT_##a##_##name,
#define A(a, ...) enum { COLUMNS_OF_##a(COLUMN_POSITION, COLUMN_POSITION, a) N_COLUMNS_OF_##a };
ANSWERS(A)
#undef A

/* This is a type of its own, so that the compiler objects if such a column is read like others. */
enum optional_column {
#define A(a, ...) COLUMNS_OF_##a(COLUMN_LEFT_OUT, COLUMN_CONSTANT, a)
    ANSWERS(A)
#undef A
};

/* clang-format on */

const char *column_name(enum answer_column column);
const char *column_optional_name(enum optional_column column);
enum answer_kind column_answer(enum answer_column column);
/* Returns the answer that a statement of our programs gets. N_ANSWERS: it has no list. */
enum answer_kind answer_to(const char *sql);

/* From_gtid of a loss window in which the source has committed without a binlog. */
#define ALARM_UNLOGGED "unlogged"

#endif
