/* settings.h: the settings that an operator can change for the whole cluster, as one table. Their
 * values are replicated state.
 *
 * SET GLOBAL holdfast_NAME = value, SHOW SETTINGS, holdfast setting list|set. A setting that was
 * never set, or was set to DEFAULT, has the table's value. Callers ask for the value whenever they
 * need it, on the loop env. */
#ifndef HOLDFAST_RAFT_SETTINGS_H
#define HOLDFAST_RAFT_SETTINGS_H

#include "raft/state/state.h"

enum setting_kind {
    SETTING_NUMBER,
    SETTING_BYTES,   /* K, M, G or T may follow the number */
    SETTING_SECONDS, /* s, m, h or d may follow the number */
    SETTING_CHOICE,
    SETTING_TEXT /* free text; `choices` shows its format, such as "HOST:PORT,..." */
};

/* Columns: name, kind, least and greatest value (of all numbers), choices, default, help. */
#define SETTINGS(X) \
    X(cluster_server_id, SETTING_NUMBER, 1, UINT32_MAX, nullptr, "", \
      "server_id that the source sees; random unless set; takes effect at the next connection to the source") \
    X(default_auth, SETTING_CHOICE, 0, 0, "any|caching_sha2_password|mysql_native_password", \
      "any", \
      "authentication plugin of new accounts that do not specify one; any: whichever of the two the client supports") \
    X(max_connections, SETTING_NUMBER, 0, 20000, nullptr, "0", \
      "maximum number of clients on each node, of which one account may have three quarters; replicas and gates have a reserve; 0: as many as file descriptors allow, up to 20000") \
    X(https, SETTING_CHOICE, 0, 0, "off|on", "off", \
      "on: each node without [http] listen answers health checks and serves its metrics, at its port for clients plus 6000; set by holdfast generate") \
    X(replica_queue, SETTING_BYTES, 64 << 10, 1 << 30, nullptr, "256K", \
      "maximum bytes queued for one slow replica") \
    X(replica_queue_all, SETTING_BYTES, 1 << 20, 1ull << 40, nullptr, "32M", \
      "maximum bytes queued for all replicas of a node together; with many replicas each gets less") \
    X(relay_connections, SETTING_NUMBER, 1, 1000, nullptr, "32", \
      "maximum number of connections to database servers that each node opens for one account with --relay") \
    X(replica_grace, SETTING_SECONDS, 0, 604800, nullptr, "3600", \
      "seconds to keep the binlog files that a replica was reading when it disconnected") \
    X(replica_margin, SETTING_BYTES, 0, 1ull << 40, nullptr, "16M", \
      "bytes before a replica's position that are not purged for a minute, because they may not have arrived") \
    X(replica_holds_most, SETTING_BYTES, 0, 1ull << 50, nullptr, "", \
      "raise an alarm when one replica prevents the purge of more than this; unless set, the binlog of a busy hour, and at least 10G; 0: never") \
    X(binlog_expire_logs_seconds, SETTING_SECONDS, 0, UINT32_MAX, nullptr, "0", \
      "purge binlog files whose last event is older than this, unless a replica needs them; 0: never") \
    X(max_binlog_total_size, SETTING_BYTES, 0, 1ull << 50, nullptr, "0", \
      "maximum size of a node's binlog files; above it the oldest are purged, unless a replica needs them; 0: no limit") \
    X(disk_budget, SETTING_BYTES, 0, 1ull << 50, nullptr, "0", \
      "when a node's disk is almost full, the oldest binlog files beyond this size are purged, unless a replica needs them; 0: half of the disk, divided by the nodes on it") \
    X(archive_interval, SETTING_SECONDS, 1, 3600, nullptr, "10", \
      "seconds between uploads of the newest transactions to the archive") \
    X(archive_rate, SETTING_BYTES, 0, 1ull << 40, nullptr, "0", \
      "bytes per second at which a member writes to the archive; 0: no limit") \
    X(archive_expire, SETTING_SECONDS, 0, UINT32_MAX, nullptr, "0", \
      "recovery window in seconds; older base backups and binlog files are deleted from the archive unless they are needed; 0: keep all") \
    X(archive_cache, SETTING_BYTES, 128 << 20, 1ull << 40, nullptr, "256M", \
      "maximum size of a node's disk cache for binlog files read from the archive") \
    X(backup_interval, SETTING_SECONDS, 0, 31536000, nullptr, "86400", \
      "seconds between the starts of two scheduled base backups; 0: none is scheduled, or overdue") \
    X(backup_rate, SETTING_BYTES, 0, 1ull << 40, nullptr, "100M", \
      "bytes per second, before compression, at which a base backup is copied; 0: no limit") \
    X(backup_from_source, SETTING_CHOICE, 0, 0, "off|on", "off", \
      "on: a base backup may be taken from the source; scheduled backups still prefer a replica") \
    X(backup_exclude, SETTING_TEXT, 0, 0, "DATABASE.TABLE,...", "", \
      "expendable tables whose engine would prevent a base backup; they are restored empty") \
    X(durability, SETTING_CHOICE, 0, 0, "server|cluster", "server", \
      "with cluster, only the nodes sync a commit, and the source does not; needs managed mode, and MySQL 8.0.17 or later") \
    X(auto_rebuild, SETTING_CHOICE, 0, 0, "off|on", "off", \
      "on: the gate rebuilds a former source that cannot be rewound, and keeps its old data; needs managed mode") \
    X(fetch_rate, SETTING_BYTES, 0, 1ull << 40, nullptr, "0", \
      "bytes per second at which a member fetches missing files; 0: four fifths of the possible rate, to leave room for commits, or all of it if the source writes nearly as fast") \
    X(scrub_interval, SETTING_SECONDS, 0, 31536000, nullptr, "604800", \
      "seconds between checks of all binlog files on a node's disk, each of which takes up to half of that time at 16 to 256 MiB/s; the Raft log is checked at least every ten minutes; 0: never") \
    X(log_compression, SETTING_CHOICE, 0, 0, "auto|off|on", "auto", \
      "compress events with lz4 in the log and between members, where it saves an eighth; auto: while a member is far away or behind, and large entries while a link or a disk is slow") \
    X(fastest_leader, SETTING_CHOICE, 0, 0, "on|off", "on", \
      "on: leadership moves automatically to a voter with which commits are clearly faster") \
    X(mode, SETTING_CHOICE, 0, 0, "copy|protected|managed", "copy", \
      "what the cluster does for its source; changed by holdfast source protect, release, manage and unmanage") \
    X(waive, SETTING_TEXT, 0, 0, "CHECK,...", "", \
      "checks of the database servers whose failure is ignored; holdfast status shows them") \
    X(probe, SETTING_CHOICE, 0, 0, "auto|on|off", "auto", \
      "commit a test transaction on the source every three seconds, to prove that commits wait; auto: only in managed mode") \
    X(give_up_after, SETTING_SECONDS, 0, 4294967, nullptr, "0", \
      "seconds after which a commit on a protected source returns without an ACK; 0: never") \
    X(account_hosts, SETTING_TEXT, 0, 0, "PATTERN,...", "", \
      "the hosts from which Holdfast's accounts on the database servers may log in, such as 10.1.%, for nodes whose addresses change; by default the addresses of the nodes. holdfast rotate accounts applies it") \
    X(administrators, SETTING_TEXT, 0, 0, "USER,...", "", \
      "accounts of operators on the database servers; only these may have the right to ignore read_only") \
    X(failover, SETTING_CHOICE, 0, 0, "off|auto", "off", \
      "auto: the cluster promotes the best candidate when the source is gone; needs managed mode") \
    X(paused_until, SETTING_NUMBER, 0, UINT32_MAX, nullptr, "0", \
      "Unix time until which the source is not replaced automatically; set by holdfast pause; 0: no pause") \
    X(failover_after, SETTING_SECONDS, 2, 86400, nullptr, "4", \
      "seconds for which a majority of the nodes must get no answer from the source before a failover") \
    X(failover_stall, SETTING_SECONDS, 0, 86400, nullptr, "20", \
      "seconds without a prompt commit before a source is replaced whose volume, path to the nodes or process is faulty; 0: never") \
    X(failover_pause, SETTING_SECONDS, 0, 31536000, nullptr, "3600", \
      "after two automatic failovers within this many seconds, the next one waits six times as long for the source; a slow or full volume causes at most one") \
    X(verify_rate, SETTING_NUMBER, 0, 100, nullptr, "5", \
      "percentage of the time in which the leader queries the source to verify the replicas, in managed mode; 0: off") \
    X(verify_interval, SETTING_SECONDS, 1, 31536000, nullptr, "600", \
      "seconds between the end of one verification of a replica and the start of the next") \
    X(recovery_wait, SETTING_SECONDS, 1, 86400, nullptr, "120", \
      "seconds for which no failover begins after the gate has let the source start")

enum setting_id {
#define SETTING_ENUM(name, ...) SETTING_ID_##name,
    SETTINGS(SETTING_ENUM)
#undef SETTING_ENUM
        SETTING_COUNT
};

struct setting {
    const char *name;
    enum setting_kind kind;
    uint64_t min, max;
    /* the valid values, joined by |; SETTING_TEXT: the format; NULL for numbers */
    const char *choices;
    const char *standard;
    const char *help;
};

extern const struct setting SETTINGS_TABLE[SETTING_COUNT];

/* The name without holdfast_, in upper or lower case. NULL: unknown. */
const struct setting *setting_find(const char *name);

/* Writes which values are valid, for people: "0 to 20000", "any, caching_sha2_password, …". */
void setting_range(const struct setting *setting, struct buf *out);

/* Converts `text` to the form in which the value is stored. E_INVALID: it is not a valid value. */
[[nodiscard]] int setting_read(const struct setting *setting, const char *text,
                               char value[sizeof((struct entry_setting *)0)->value]);

/* The current value. */
const char *setting_text(const struct state *state, enum setting_id id);
/* The current value of a number or a size; 0 for an empty default. */
uint64_t setting_number(const struct state *state, enum setting_id id);
/* The same for a setting of the kind SETTING_SECONDS. */
static inline struct duration setting_duration(const struct state *state, enum setting_id id)
{
    return SECONDS(setting_number(state, id));
}

#endif
