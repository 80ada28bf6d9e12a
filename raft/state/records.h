/* records.h: facts that the cluster stores for itself in the replicated state, so that the next
 * leader knows them too. An operator does not set them; for that there is settings.h.
 *
 * A RECORD entry carries one record. It replaces the stored record with the same kind and key. Most
 * kinds have no key, so the state has at most one record of them.
 *
 * A new kind needs a struct, a row in RECORD_KINDS, and its list of fields in records.c. A change
 * to the fields of a kind needs a new feature level.
 *
 * Owner: raft/state/state.c. Pure functions, with the same result on every node. */
#ifndef HOLDFAST_RAFT_STATE_RECORDS_H
#define HOLDFAST_RAFT_STATE_RECORDS_H

#include "protocol/admin/archiving.h"
#include "protocol/admin/limits.h"
#include "protocol/admin/own_accounts.h"
#include "protocol/admin/states.h"
#include "protocol/admin/token.h"
#include "protocol/binlog/cut_rows.h"
#include "protocol/policy/backups.h"
#include "protocol/policy/barrier.h"
#include "protocol/policy/binlog_rate.h"
#include "protocol/policy/durability.h"
#include "protocol/policy/findings.h"
#include "protocol/policy/server_state.h"
#include "protocol/policy/verification.h"
#include "protocol/wire/seal.h"
#include "protocol/wire/server_key.h"
#include "raft/state/entry.h"

/* The UUID under which the source knows the cluster as its replica. */
struct record_identity {
    char uuid[UUID_TEXT_SIZE];
};

/* A member that has moved: see raft/members/address.c. */
struct record_address {
    uint64_t id, incarnation; /* a new data directory may have another address */
    char address[MEMBER_ADDRESS_SIZE];
};

/* The last answers of the source to the checks of its settings: see node/failover/fence.c. */
struct record_fence {
    uint64_t era; /* 0: the source has not been checked */
    char cluster[UUID_TEXT_SIZE];
    uint64_t seen;    /* when the source was seen in this state, seconds since 1970 */
    uint64_t timeout; /* the source's semi-sync timeout, seconds */
    /* The first setting that prevents an automatic failover, that prevents a rewind, and that may
     * prevent one. "": there is none. */
    char no_failover[120], no_rewind[120], rewind_risk[120];
};

/* The source's counts of commits with and without an ACK: see node/monitor/loss.h. */
struct record_counters {
    char source[MEMBER_ADDRESS_SIZE]; /* host:port; "": no source has been protected yet */
    uint64_t yes_tx, no_tx;
};

/* A database server: see raft/state/servers.h. Its server_id identifies it; an address may move. */
struct record_server {
    uint32_t server_id;
    char address[MEMBER_ADDRESS_SIZE]; /* "": only its gate knows it, or it was removed */
    char uuid[UUID_TEXT_SIZE];   /* MySQL's server_uuid; "": unknown, or another server has it */
    bool candidate;              /* it may become the source */
    uint32_t priority;           /* a failover prefers the candidate with the highest */
    uint32_t version;            /* 80023 is 8.0.23; 0: unknown */
    struct stored_status status; /* servers_status completes it; only servers.c changes it */
    /* MariaDB: transactions that only it has, and that are harmless, such as the load of a dump */
    char accepted[SERVER_GTIDS_SIZE];
    /* MariaDB: transactions with its own server_id that its binlog lacks, and whose rows a
     * comparison has found there (tools/common/mysqld/own_server_id.h) */
    char compared[SERVER_GTIDS_SIZE];

    /* When the server had started that a procedure last opened or checked, in seconds since 1970
     * by its own clock. 0: the present start has not been checked. */
    uint64_t checked_start;
    bool relaxed; /* innodb_flush_log_at_trx_commit was not 1 since that start */

    /* what its gate has told */

    uint64_t starts;               /* number of starts through the gate */
    uint32_t max_user_connections; /* MariaDB: the value to restore when it is opened */
    /* The source is starting: no failover before this time. */
    struct wall_time recovery_until;

    char refusal[400];   /* why it is blocked or refused; "" in any other state */
    uint32_t unfinished; /* bits of enum unfinished_work */
    struct channel_notes channel;
    bool demotion_pending; /* an old source is still offline: see tools/common/mysqld/demotion.h */
};

/* A check (protocol/policy/checks.h) that a server failed when it was last asked. */
struct record_check {
    uint32_t server_id;
    char name[48];
    struct check_findings found; /* none: the check has passed since */
};

/* A part of the rows that a rewind has cut from a server: see tools/rows/verify/cut.h. */
struct record_cut_rows {
    uint32_t server_id, part, length;
    uint8_t bytes[CUT_PART_BYTES];
};

constexpr int EVENTS_PART_SIZE = 4096;

/* Which scheduled events run on the source: see raft/state/schedule.h. */
struct record_events {
    bool scheduler; /* event_scheduler is ON */
    char list[EVENTS_PART_SIZE];
};

struct record_events_part {
    uint32_t offset; /* in the whole list */
    char list[EVENTS_PART_SIZE];
};

/* A variable that says how the source writes its binlog: see node/source/source_variables.h. */
struct record_variable {
    char name[64];
    bool exists; /* the source has this variable */
    char value[256];
};

/* Where replicas reach a node: see node/admin/members/sql_nodes.c. */
struct record_node {
    uint64_t id;
    char address[MEMBER_ADDRESS_SIZE];
    char former[MEMBER_ADDRESS_SIZE]; /* the address before that; "": it has not moved */
};

/* The archive: see docs/backups.md. Its two positions decide what a purge does with a file; see
 * state_purge. A position that names no listed file is before the oldest one. */
struct record_archive {
    char url[512];    /* "": there is no archive */
    char cluster[64]; /* the folder of this cluster below the URL */
    /* paths on each node; "": not given */
    char credentials_file[512], ca_file[512], key_file[512];
    bool running; /* files are uploaded and expire; otherwise the archive is only read */
    /* the oldest file that has not expired */
    uint64_t first_era;
    char first_file[FILE_NAME_SIZE];
    /* The file that is being uploaded. Those before it are complete, or lost (FILE_LOST). */
    uint64_t next_era;
    char next_file[FILE_NAME_SIZE];
    uint64_t next_offset; /* bytes of that file that the archive has */

    /* Counts each `archive set` and `archive off`. The work of an uploader that has missed one is
     * refused. */
    uint64_t epoch;
    char key_id[64]; /* identifies the key of the encryption; "": there is none */
    /* The first file after the last gap, unless that is before the oldest file. */
    uint64_t unbroken_era;
    char unbroken_file[FILE_NAME_SIZE];
    /* the first and the last transaction since then, in seconds since 1970; 0: unknown */
    uint32_t first_time, last_time;
    /* Files that have expired and may not be deleted yet: "ERA/NAME/ERA/NAME/". */
    char expired[2048];
    /* What the rotations of the key have left (tools/backup/archive/keyring.h), and the key to
     * which the last link leads. They outlast `archive off`, because the nodes' key files are
     * older. */
    char key_links[ARCHIVE_LINKS_SIZE], linked_key_id[64];
};

/* A place that all members try before it becomes the archive: see tools/backup/archive/trial.c. */
struct record_trial {
    uint64_t id; /* 0: nothing is being tried */
    enum trial_step step;
    char url[512], cluster[64], credentials_file[512], ca_file[512], key_file[512];
};

/* An external backup: see node/retention/inventory.h. The slot of a forgotten one is used
 * again. */
struct record_backup {
    uint32_t slot;
    char name[128];         /* "": the slot is free */
    struct wall_time since; /* when it was recorded */
    char gtids[1024];       /* for people; may be cut */
    /* the oldest file that a server made from it needs */
    uint64_t era;
    char file[FILE_NAME_SIZE];
};

enum place_state : uint8_t { PLACE_HELD, PLACE_GIVEN_UP, PLACE_RELEASED };

/* The files that stay for one reader of an account with a hold: see node/retention/holds.h.
 */
struct record_place {
    uint32_t slot;
    uint64_t hold; /* account_hold.id; the slot is free if no account has it */
    enum place_state state;
    bool has_reader; /* false: the place waits for the account's first reader */
    uint32_t server_id;
    /* the oldest file that stays */
    uint64_t era;
    char file[FILE_NAME_SIZE];
    /* The file that the reader had reached at `next_at`. The place moves there later. */
    uint64_t next_era;
    char next_file[FILE_NAME_SIZE];
    /* seen_at: the last news of the reader */
    struct wall_time next_at, seen_at;
};

/* A token (protocol/admin/token.h): see node/accounts/sql_tokens.c. */
struct record_token {
    uint32_t slot;
    char id[TOKEN_ID_SIZE]; /* "": the slot is free */
    enum token_kind kind;
    struct wall_time expires;
    uint8_t key[TLS_PSK_BYTES];
    struct seal seal; /* of the key */
    uint32_t uses, used;
    uint8_t used_by[TOKEN_USES_MAX]
                   [TOKEN_CLAIM_BYTES]; /* a hash of each request that has used it */
    uint64_t finished; /* bit i: the member or the account of used_by[i] was created */
};

/* The account with which the nodes check and change the database servers: see node/failover/jobs.c.
 */
struct record_failover_account {
    char user[97];                       /* "": there is none */
    char password[SOURCE_PASSWORD_SIZE]; /* encrypted like that of the source */
    struct seal seal;
    /* How the source's certificate was verified when the password was stored. "": it was not. */
    char ssl_mode[24], ssl_ca[512];
};

struct stored_login {
    char user[OWN_USER_SIZE];            /* "": there is no such account */
    char password[SOURCE_PASSWORD_SIZE]; /* encrypted like that of the source */
    struct seal seal;
};

/* The accounts of the database server at an address: see raft/state/credentials.h. */
struct record_credential {
    char address[MEMBER_ADDRESS_SIZE];
    uint32_t server_id; /* as the server has claimed it */
    struct stored_login logins[OWN_ACCOUNTS];
    bool is_limited;                /* the failover account can watch and verify, but not promote */
    bool has_old_accounts;          /* those that it has replaced may still be on the server */
    char hosts[ACCOUNT_HOSTS_SIZE]; /* the host patterns of the accounts, separated by commas */
    char tls_option[8];             /* what they REQUIRE: "", "SSL" or "X509" */
};

/* The key from which the names of locks are derived: see node/source/login_policy.h. */
struct record_lock_key {
    uint8_t key[SEAL_KEY];
    struct seal seal;
};

/* The keys of the database server at an address: see raft/state/pins.h. */
struct record_pin {
    char address[MEMBER_ADDRESS_SIZE];
    struct server_key key;
    bool by_operator; /* false: by a first contact */
};

/* The result of the probes: see node/monitor/monitor_probe.c. */
struct record_proof {
    uint32_t early_server_id; /* the source whose commits return before our ACK; 0: none */
};

/* Whether a server syncs its commits, as its gate has reported. */
struct record_durability {
    uint32_t server_id;
    enum sync_state state;
    char note[400]; /* why the gate cannot take the next step; "": nothing prevents that */
};

/* The barrier of a server: see node/monitor/monitor_barrier.c. */
struct record_barrier {
    uint32_t server_id;
    struct barrier is;
};

/* The secrets that are to be replaced: see node/accounts/old_secrets.c. */
struct record_old_secrets {
    uint64_t removals; /* how many members had been removed when this was stored */
    uint64_t counter;  /* state_members.counter at that time, by which a replacement is noticed */
    uint64_t member;   /* the last one who has left, and knew some of these secrets; 0: none did */
    bool is_rotating;  /* a rotation has begun since that removal */
    bool has_more;     /* there were more old secrets than `marks` can hold */
    uint32_t n;
    uint8_t marks[OLD_SECRETS_MAX][4]; /* a checksum of each; encrypted like a password */
    struct seal seal;
};

/* Columns: kind, member of struct record, its type, and how many of its first fields are the
 * key. */
#define RECORD_KINDS(X) \
    X(IDENTITY, identity, record_identity, 0) \
    X(ADDRESS, address, record_address, 2) \
    X(FENCE, fence, record_fence, 0) \
    X(COUNTERS, counters, record_counters, 0) \
    X(SERVER, server, record_server, 1) \
    X(CHECK, check, record_check, 2) \
    X(EVENTS, events, record_events, 0) \
    X(VARIABLE, variable, record_variable, 1) \
    X(NODE, node, record_node, 1) \
    X(ARCHIVE, archive, record_archive, 0) \
    X(TRIAL, trial, record_trial, 0) \
    X(BACKUP, backup, record_backup, 1) \
    X(PLACE, place, record_place, 1) \
    X(TOKEN, token, record_token, 1) \
    X(FAILOVER_ACCOUNT, failover_account, record_failover_account, 0) \
    X(PIN, pin, record_pin, 1) \
    X(CUT_ROWS, cut_rows, record_cut_rows, 2) \
    X(PROOF, proof, record_proof, 0) \
    X(VERIFICATION, verification, verification, 1) \
    X(BASE_BACKUP, base_backup, base_backup, 1) \
    X(DURABILITY, durability, record_durability, 1) \
    X(EVENTS_PART, events_part, record_events_part, 1) \
    X(HISTORY, history, binlog_history, 0) \
    X(CREDENTIAL, credential, record_credential, 1) \
    X(LOCK_KEY, lock_key, record_lock_key, 0) \
    X(BARRIER, barrier, record_barrier, 1) \
    X(OLD_SECRETS, old_secrets, record_old_secrets, 0)

/* clang-format off */
enum record_kind : uint8_t {
#define RECORD_ENUM(kind, member, type, keys) RECORD_##kind,
    RECORD_KINDS(RECORD_ENUM)
#undef RECORD_ENUM
    RECORD_KIND_COUNT
};
/* clang-format on */

struct record {
    enum record_kind kind;
    union {
#define RECORD_MEMBER(kind, member, type, keys) struct type member;
        RECORD_KINDS(RECORD_MEMBER)
#undef RECORD_MEMBER
    };
};

struct records {
    struct record *all;
    size_t n;
};

/* The stored record with the kind and the key of `key`. NULL: there is none. */
const struct record *records_find(const struct records *records, const struct record *key);
/* The stored record of a kind without a key. If there is none, all fields of the result are 0. */
const struct record *records_get(const struct records *records, enum record_kind kind);
void records_set(struct records *records, const struct record *record);
/* Removes the records for which is_obsolete() is true. The others keep their order. */
void records_remove(struct records *records,
                    bool (*is_obsolete)(const struct record *record, const void *arg),
                    const void *arg);
size_t records_count(const struct records *records, enum record_kind kind);
struct records records_copy(const struct records *records);
void records_free(struct records *records);

void entry_put_record(struct buf *b, const struct record *record);
/* E_MALFORMED, E_VERSION */
[[nodiscard]] int entry_read_record(struct cur *body, struct record *record);

/* Events for a server, with the new values of its other fields. `server.status` is ignored. */
struct entry_server {
    uint32_t events; /* a bit for each enum server_event before ON_CHOSEN; applied in that order */
    struct record_server server;
};
void entry_put_server(struct buf *b, const struct entry_server *e);
[[nodiscard]] int entry_read_server(struct cur *body, struct entry_server *e);

/* All records, for the manifest in a snapshot. */
void records_encode(const struct records *records, struct buf *b);
[[nodiscard]] int records_decode(struct cur *c, struct records *records); /* E_MALFORMED */

/* For holdfast debug: "record=fence era=2 ...". */
void record_print(const struct record *record, struct buf *out);

#endif
