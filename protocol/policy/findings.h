/* findings.h: why a server has failed a check (checks.h), as a code with up to two values.
 *
 * Commands find them, the cluster stores them, and programs compare them in this form. A sentence
 * is made only for printing, so it can be reworded freely. No I/O. */
#ifndef HOLDFAST_PROTOCOL_POLICY_FINDINGS_H
#define HOLDFAST_PROTOCOL_POLICY_FINDINGS_H

#include "protocol/policy/checks.h"

#include <stddef.h>

/* clang-format off */
/* Other messages contain these clauses too. */
#define RELEASED_FINDING "holdfast source release has run without a majority"
#define NO_GATE_FINDING "it has no gate"
#define MISSING_ROWS_GTIDS_WENT_BACK \
    "the source's GTIDs have gone back, as in the replay of a binlog or by DELETE_DOMAIN_ID, so they do not show what a replica is missing"
#define MISSING_ROWS_IMPORTED \
    "is missing GTIDs that the source has imported, and that are in no binlog"
#define KNOWN_SERVER_FILTERED \
    "it may be missing changes, because it has replicated only some tables or through another replica, was set to skip changes, may have skipped those with its own server_id, has crashed without durable commits, has not been fully compared after a failover, or has come from a backup"
#define OWN_ID_WOULD_SKIP_TEXT \
    "is missing transactions that have its own server_id, and as a replica it would skip them without an error"

/* F(code, sentence). $1 and $2 are the values, $H is the server, and $C is the check. The name of a
 * code is stored and appears in JSON, so it must not change. The order of the rows is free. */
#define FINDINGS(F) \
    F(not_built, "it is not built yet (holdfast replica add $H)") \
    F(closed, "it is offline for ordinary accounts (holdfast replica rejoin $H)") \
    F(script_would_hang, "it has no gate, and the script of its MySQL package writes to it during an upgrade") \
    F(same_uuid, "it has the same server_uuid as $1") \
    F(commits_wait, "commits there are waiting for an ACK that will not arrive") \
    F(applier_waits, "commits there are waiting for an ACK that will not arrive (it is a replica: remove the semi-sync lines from its configuration file first)") \
    F(named_channel, "it replicates over several channels, or a named channel") \
    F(delayed, "it replicates with a delay") \
    F(channel_filters, "it replicates with filters") \
    F(global_filters, "it has replication filters") \
    F(applier_failed, "it is not replicating: $1") \
    F(would_skip_own, "it " OWN_ID_WOULD_SKIP_TEXT " (holdfast replica add $H --replace rebuilds it)") \
    F(skips, "it may skip or alter changes without an error: $1") \
    F(suspect, KNOWN_SERVER_FILTERED " (holdfast verify $H compares it)") \
    F(unknown_upstream, "it replicates from $1, which is neither a node nor the source (holdfast replica rejoin $H moves and compares it)") \
    F(differs, "it differs from the source in $1 (holdfast verify $H shows how)") \
    F(stopped, "it is not replicating") \
    F(stopped_by_error, "it is not replicating: $1") \
    F(lags, "it lags by more than $1 s") \
    F(lags_with_one_applier, "it lags by more than $1 s, and has a single applier (in its configuration, set $2)") \
    F(has_cut, "it has transactions that were cut from an old source") \
    F(errant, "it has errant transactions ($1): holdfast check $H lists them") \
    F(old_errant, "it has errant transactions ($1): holdfast check $H lists them. Only if they are the load of a dump, give --allow-errant") \
    F(errant_unread, "what they change is unknown: $1") \
    F(harmless_errant, "it has errant transactions that change no data ($1)") \
    F(unusual_errant, "it has errant transactions that change no data ($1). They are not filled in automatically, because they would permanently enlarge the source's GTID set or are not its own. Find out where they came from before you fill them in") \
    F(relaxed, "its innodb_flush_log_at_trx_commit is not 1, so after a crash it is not a candidate") \
    F(relaxed_restart, "it was restarted, and its innodb_flush_log_at_trx_commit was not 1, so it may be missing rows (holdfast replica rejoin $H compares it)") \
    F(relaxed_unwatched, "the cluster has not watched it, and its innodb_flush_log_at_trx_commit is not 1, so it may be missing rows if it has crashed") \
    F(unsafe_restart, "it may have crashed, and its tables that are not InnoDB have not been compared since (holdfast replica rejoin $H compares them)") \
    F(cannot_be_relaxed, "it has to sync its own commits, because $1 (holdfast setting set durability=server)") \
    F(skips_syncs, "it does not count as a durable candidate: $1") \
    F(unrecoverable, "it could not be recovered after a power cut: $1") \
    F(not_innodb, "$1") \
    F(no_log_updates, "log_bin and $1 must be ON") \
    F(other_domain, "its gtid_domain_id is $1, which is not the source's (run there: SET GLOBAL gtid_domain_id = $2)") \
    F(gtids_went_back, MISSING_ROWS_GTIDS_WENT_BACK " (the highest was $1). If the source is lost, wait until this server has applied all that it can read") \
    F(lacks_imported, "it " MISSING_ROWS_IMPORTED " ($1); if it has that data, add them to its gtid_purged") \
    F(no_plugin, "it is missing the semi-sync plugin (holdfast replica set $H --candidate)") \
    F(many_acks, "its commits would wait for more than one ACK ($1)") \
    F(has_semi_sync_replica, "it has a semi-sync replica") \
    F(no_privilege, "the account $1 is missing $2 there") \
    F(faulty_account, "$1") \
    F(login_fails, "the cluster cannot log in there: $1") \
    F(may_not_replicate, "the cluster's account $1 is missing REPLICATION SLAVE there") \
    F(no_node_address, "$1") \
    F(cannot_monitor, "the cluster's account could not check it as a source. It needs: GRANT REPLICATION CLIENT$1 ON *.* TO $2") \
    F(locked_out, "the cluster's account could not log in while the server is offline. It needs:$1") \
    F(backup_lock, "a backup holds LOCK INSTANCE FOR BACKUP") \
    F(read_lock, "a session holds FLUSH TABLES WITH READ LOCK") \
    F(blocks_hosts, "it refuses all connections from $1, because of max_connect_errors") \
    F(may_block, "it blocks a host after $1 interrupted logins in a row") \
    F(may_block_unseen, "it blocks a host after $1 interrupted logins in a row, and without performance_schema that cannot be detected") \
    F(other_variables, "its variables differ from the source's: $1") \
    F(newer, "its version $1 is newer than that of $2") \
    F(not_copied, "a backup by $2 would not include the rows of $1") \
    F(outside_data_directory, "it has tablespaces outside of its data directory: $1") \
    F(encrypted, "it has encrypted data, which CLONE cannot back up: $1") \
    F(untested, "its version $1 is untested") \
    F(by_position, "it replicates with MASTER_USE_GTID other than slave_pos") \
    F(no_tls, "it does not support TLS 1.2") \
    F(acknowledges, "it is a semi-sync replica of $1") \
    F(no_gate, NO_GATE_FINDING) \
    F(cannot_close, "its gate cannot take it offline, because $1") \
    F(not_from_node, "it replicates from $1, which is not a node") \
    F(large_non_innodb, "it has large tables that are not InnoDB: $1") \
    F(administrators, "neither read_only nor offline mode stops these accounts: $1. Revoke $2 from applications; list operators in the setting administrators") \
    F(definers, "read_only does not stop these stored routines, because their definer is an administrator: $1") \
    F(read_only_transactions, "it runs with $1 = ON") \
    F(released, RELEASED_FINDING) \
    F(second_source, "it was replaced as the source, but is writable, and its commits do not wait for an ACK") \
    F(offline, "it stays offline until $1") \
    F(writable, "it is writable, but is not the source") \
    F(uses_reserve, "these accounts can take its last connection: $1. Revoke $2 from applications") \
    F(prepared_xa, "it has prepared XA transactions, which prevent a switchover") \
    F(persisted_read_only, "its persisted variables make it read-only at each start") \
    F(persisted_writable, "its persisted variables make it writable at each start, even if you fence it with read_only = ON") \
    F(may_start_read_only, "it was made writable after its start, so it may restart read-only") \
    F(may_start_writable, "it was made read-only after its start, so it may restart writable") \
    F(has_upstream, "it replicates from $1, which may accept writes too") \
    F(binlog_in_engine, "it keeps its binlog in a storage engine, so its commits could not wait for ACKs") \
    F(missing_events, "it is missing $1 of the source's scheduled events, as after a dump without --events") \
    F(too_many_events, "it has $1 scheduled events, but a failover would enable only the first $2") \
    F(scheduler_off, "it has enabled events, but its event scheduler is off") \
    F(idle_event, "the event $1 has not run since this server became the source") \
    F(open_relay_account, "an account that uses the relay is valid from anywhere: $1") \
    F(wrong_value, "its $C is $1, not $2") \
    F(unknown_value, "its $C is unknown: $1") \
    F(out_of_time, "it is unknown whether it passes the check $C, because information_schema did not list its tables within $1 (holdfast check --timeout 10m waits longer)") \
    F(unreachable, "$1$2") \
    F(too_many, "more was found than can be listed") \
    F(text, "$1$2") /* a sentence that was stored without a code */

enum finding_code {
#define FINDING_ENUM(code, sentence) FOUND_##code,
    FINDINGS(FINDING_ENUM)
#undef FINDING_ENUM
    FINDING_CODES
};
/* clang-format on */

constexpr int FINDING_CODE_SIZE = 32;   /* bytes */
constexpr int FINDING_VALUE_SIZE = 300; /* bytes */
constexpr int FINDING_TEXT_SIZE = 400;  /* bytes of the sentence for one check */
constexpr int CHECK_FINDINGS_MAX = 7;   /* findings of one check */

struct finding {
    char code[FINDING_CODE_SIZE]; /* a later version may have stored a name that we do not know */
    char values[2][FINDING_VALUE_SIZE];
};

struct finding finding_of(enum finding_code code, const char *first, const char *second);
/* For a code whose sentence is "$1$2": a text that is too long for one value continues in the
 * other. */
struct finding finding_of_text(enum finding_code code, const char *text);

/* What one check has found on one server. */
struct check_findings {
    size_t n; /* 0: the check has passed */
    struct finding all[CHECK_FINDINGS_MAX];
};

/* If there is no room, the last finding becomes FOUND_too_many. */
void check_findings_add(struct check_findings *f, struct finding added);
bool check_findings_equal(const struct check_findings *a, const struct check_findings *b);

struct finding_text {
    char text[FINDING_TEXT_SIZE];
};

/* Returns a clause about the server, or "" if nothing was found. `check` is the check's name. */
struct finding_text check_findings_text(const struct check_findings *f, const char *check,
                                        const char *server);

#endif
