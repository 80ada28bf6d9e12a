/* findings.h: why a server has failed a check, as a code with up to two values. Programs decide by
 * the set of failed checks; a sentence is made only for printing and for the cluster's record. */
#ifndef HOLDFAST_TOOLS_SERVER_CHECKS_FINDINGS_H
#define HOLDFAST_TOOLS_SERVER_CHECKS_FINDINGS_H

#include "tools/common/procedure/run.h"

/* clang-format off */
/* F(code, sentence). $1 and $2 are the values, $H is the server, and $C is the check. */
#define FINDINGS(F) \
    F(NOT_BUILT, "it is not built yet (holdfast replica add $H)") \
    F(CLOSED, "it is closed to clients (holdfast replica rejoin $H)") \
    F(SAME_UUID, "it has the same server_uuid as $1") \
    F(COMMITS_WAIT, "commits there are waiting for an ACK that will not arrive") \
    F(APPLIER_WAITS, "commits there are waiting for an ACK that will not arrive (it is a replica: remove the semi-sync lines from its configuration file first)") \
    F(NAMED_CHANNEL, "it replicates over several channels, or a named channel") \
    F(DELAYED, "it replicates with a delay") \
    F(CHANNEL_FILTERS, "it replicates with filters") \
    F(GLOBAL_FILTERS, "it has replication filters") \
    F(APPLIER_FAILED, "it is not replicating: $1") \
    F(WOULD_SKIP_OWN, "it " OWN_ID_WOULD_SKIP_TEXT " (holdfast replica add $H --replace rebuilds it)") \
    F(SKIPS, "it may skip or alter changes without an error: $1") \
    F(SUSPECT, KNOWN_SERVER_FILTERED " (holdfast verify $H compares it)") \
    F(UNKNOWN_UPSTREAM, "it replicates from $1, which is neither a node nor the source (holdfast replica rejoin $H moves and compares it)") \
    F(DIFFERS, "it differs from the source in $1 (holdfast verify $H shows how)") \
    F(STOPPED, "it is not replicating") \
    F(STOPPED_BY_ERROR, "it is not replicating: $1") \
    F(LAGS, "it lags by more than $1 s") \
    F(LAGS_WITH_ONE_APPLIER, "it lags by more than $1 s, and has a single applier (in its configuration, set $2)") \
    F(HAS_CUT, "it has transactions that were cut from an old source") \
    F(ERRANT, "it has errant transactions ($1): holdfast check $H lists them") \
    F(OLD_ERRANT, "it has errant transactions ($1): holdfast check $H lists them. Only if they are the load of a dump, give --allow-errant") \
    F(ERRANT_UNREAD, "what they change is unknown: $1") \
    F(HARMLESS_ERRANT, "it has errant transactions that change no data ($1)") \
    F(RELAXED, "its innodb_flush_log_at_trx_commit is not 1, so after a crash it is not a candidate") \
    F(RELAXED_RESTART, "it was restarted, and its innodb_flush_log_at_trx_commit was not 1, so it may be missing rows (holdfast replica rejoin $H compares it)") \
    F(RELAXED_UNWATCHED, "the cluster has not watched it, and its innodb_flush_log_at_trx_commit is not 1, so it may be missing rows if it has crashed") \
    F(UNSAFE_RESTART, "it may have crashed, and its tables that are not InnoDB have not been compared since (holdfast replica rejoin $H compares them)") \
    F(CANNOT_BE_RELAXED, "it has to sync its own commits, because $1 (holdfast setting set durability=server)") \
    F(SKIPS_SYNCS, "it does not count as a durable candidate: $1") \
    F(UNRECOVERABLE, "it could not be recovered after a power cut: $1") \
    F(NOT_INNODB, "$1") \
    F(NO_LOG_UPDATES, "log_bin and $1 must be ON") \
    F(OTHER_DOMAIN, "its gtid_domain_id is $1, which is not the source's (run there: SET GLOBAL gtid_domain_id = $2)") \
    F(GTIDS_WENT_BACK, MISSING_ROWS_GTIDS_WENT_BACK " (the highest was $1). If the source is lost, wait until this server has applied all that it can read") \
    F(LACKS_IMPORTED, "it " MISSING_ROWS_IMPORTED " ($1); if it has that data, add them to its gtid_purged") \
    F(NO_PLUGIN, "it is missing the semi-sync plugin (holdfast replica set $H --candidate)") \
    F(MANY_ACKS, "its commits would wait for more than one ACK ($1)") \
    F(HAS_SEMI_SYNC_REPLICA, "it has a semi-sync replica") \
    F(NO_PRIVILEGE, "the account $1 is missing $2 there") \
    F(FAULTY_ACCOUNT, "$1") \
    F(LOGIN_FAILS, "the cluster cannot log in there: $1. Has its account been replicated yet?") \
    F(MAY_NOT_REPLICATE, "the cluster's account $1 is missing REPLICATION SLAVE there") \
    F(NO_NODE_ADDRESS, "$1") \
    F(CANNOT_MONITOR, "the cluster's account could not check it as a source. It needs: GRANT REPLICATION CLIENT$1 ON *.* TO $2") \
    F(LOCKED_OUT, "the cluster's account could not log in while the server is offline. It needs:$1") \
    F(BACKUP_LOCK, "a backup holds LOCK INSTANCE FOR BACKUP") \
    F(READ_LOCK, "a session holds FLUSH TABLES WITH READ LOCK") \
    F(NEWER, "its version $1 is newer than that of $2") \
    F(UNTESTED, "its version $1 is untested") \
    F(BY_POSITION, "it replicates with MASTER_USE_GTID other than slave_pos") \
    F(NO_TLS, "it does not support TLS 1.2") \
    F(ACKNOWLEDGES, "it is a semi-sync replica of $1") \
    F(NO_GATE, NO_GATE_FINDING) \
    F(CANNOT_CLOSE, "its gate cannot take it offline, because $1") \
    F(SEVERAL_DOMAINS, "its binlog has several GTID domains ($1)") \
    F(NOT_FROM_NODE, "it replicates from $1, which is not a node") \
    F(LARGE_NON_INNODB, "it has large tables that are not InnoDB: $1") \
    F(ADMINISTRATORS, "neither read_only nor offline mode stops these accounts: $1. Revoke $2 from applications; list operators in the setting administrators") \
    F(DEFINERS, "read_only does not stop these stored routines, because their definer is an administrator: $1") \
    F(READ_ONLY_TRANSACTIONS, "it runs with $1 = ON") \
    F(RELEASED, RELEASED_FINDING) \
    F(SECOND_SOURCE, "it was replaced as the source, but is writable, and its commits do not wait for an ACK") \
    F(OFFLINE, "it stays offline until $1") \
    F(WRITABLE, "it is writable, but is not the source") \
    F(WRITING_LOGIN, "its init_connect may write to the binlog") \
    F(PREPARED_XA, "it has prepared XA transactions, which prevent a switchover") \
    F(PERSISTED_READ_ONLY, "its persisted variables make it read-only at each start") \
    F(MISSING_EVENTS, "it is missing $1 of the source's scheduled events, as after a dump without --events") \
    F(IDLE_EVENT, "the event $1 has not run since this server became the source") \
    F(WRONG_VALUE, "its $C is $1, not $2") \
    F(UNKNOWN_VALUE, "its $C is unknown: $1")
/* clang-format on */

enum finding_code {
#define FINDING_ENUM(code, sentence) FOUND_##code,
    FINDINGS(FINDING_ENUM)
#undef FINDING_ENUM
};

enum { FINDING_SIZE = 400, FINDINGS_MAX = 2 * CHECK_COUNT };

struct findings {
    struct check_set failed;
    struct finding {
        enum check_id check;
        enum finding_code code;
        char values[2][300];
    } all[FINDINGS_MAX];
    size_t n;
};

void findings_add(struct findings *f, enum check_id check, enum finding_code code,
                  const char *first, const char *second);

/* For each check, a clause about the server. "": the check has not failed. */
struct check_report {
    char text[CHECK_COUNT][FINDING_SIZE];
};

void findings_describe(const struct findings *f, const char *server, struct check_report *report);
/* Appends the remedy for a failed check of this server. */
void findings_put_remedy(enum check_id check, const char *server, struct buf *text);
/* Read and replace what the cluster has stored about a server. */
bool check_report_load(struct run *r, uint32_t server_id, struct check_report *report);
bool check_report_store(struct run *r, uint32_t server_id, const struct check_report *report);

#endif
