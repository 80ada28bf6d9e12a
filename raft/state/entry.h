/* entry.h: the commands in the log. A proposer builds them, and the state machine of every node
 * reads them.
 *
 * An entry has a header (version, kind, length of the body, and the proposer: node, term,
 * sequence), a body, and zeros up to a multiple of 8, because libraft cannot read other lengths
 * back. It is built with entry_begin, the fields, and entry_end. An attachment may follow, padded
 * in the same way: the note that names the author (audit.h). raft/cluster_propose.c fills in
 * the proposer. A node stops at a kind or version that its program does not know. So entries of a
 * new kind are written only when all members know it. */
#ifndef HOLDFAST_RAFT_ENTRY_H
#define HOLDFAST_RAFT_ENTRY_H

#include "protocol/admin/states.h"
#include "protocol/admin/limits.h"
#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"
#include "protocol/binlog/gtid.h"
#include "protocol/binlog/pattern.h"
#include "protocol/wire/auth_hash.h"
#include "storage/store.h"

constexpr int ENTRY_HEAD = 32;
/* under load, an entry is filled with about this many bytes of events */
constexpr int ENTRY_EVENTS_TARGET = 1 << 20;
constexpr int ENTRY_MAX = 7 << 20;  /* maximum bytes of a whole entry; less than WAL_WRITE_MAX */
constexpr int FILE_NAME_SIZE = 256; /* bytes of a file name, with its NUL */

enum entry_kind : uint8_t {
    /* each leader's first entry; cuts an unfinished transaction from the end of the newest file */
    ENTRY_NOOP = 1,
    ENTRY_FILE,          /* a new binlog file begins */
    ENTRY_EVENTS,        /* bytes for the newest file */
    ENTRY_SOURCE,        /* all settings of the source to follow */
    ENTRY_USER,          /* accounts, each with all its fields, or their removal */
    ENTRY_SETTING,       /* sets a cluster setting: its name and value */
    ENTRY_ALARM,         /* an alarm begins, ends, or is acknowledged by an operator */
    ENTRY_PURGE,         /* all files before a certain one are removed */
    ENTRY_MEMBER,        /* a plan for a member begins or ends, or the feature level rises */
    ENTRY_RESET,         /* all files are moved away, and their GTIDs forgotten */
    ENTRY_SOURCE_CHANGE, /* a step of a source change: see source_change.h */
    ENTRY_RECORD,        /* a fact that the cluster stores for itself: see records.h */
    ENTRY_IMPORTED, /* GTIDs that a MySQL source has executed, but that are in none of its files */
    ENTRY_SERVER,   /* events that change the state of a database server: see servers.h */
    ENTRY_SCHEDULE, /* the list of the source's scheduled events: see schedule.h */
    ENTRY_AUDIT,    /* notes for the audit trail that belong to no other entry: see audit.h */
};

struct entry_head {
    uint32_t level; /* the feature level whose layouts the body has */
    enum entry_kind kind;
    uint64_t node;
    uint64_t term;
    uint64_t seq;
    struct cur attachment; /* usually empty */
};

/* The server from which a file comes. */
struct entry_origin {
    enum flavour flavour;
    uint32_t server_id;
    char uuid[UUID_TEXT_SIZE]; /* the server's server_uuid; "" for MariaDB, which has none */
    char version[64];
};

struct entry_file {
    uint64_t era;
    char name[FILE_NAME_SIZE];
    struct entry_origin origin;
    /* GTID state in the head of the source's file. NULL: the head has none, so the GTIDs that are
     * held when the entry is applied count. */
    struct gtid_set *before;
};

/* How the bytes of events are stored in an entry. */
enum entry_compression : uint8_t { ENTRY_PLAIN, ENTRY_LZ4 };

/* The events are in the entry itself, or in `unpacked`, a separate block. `txns` is in the entry;
 * read it with entry_txn_next. Whoever reads an entry frees that block with entry_events_free, or
 * passes it on. */
struct entry_events {
    uint64_t era;
    uint64_t offset; /* offset in the binlog file at which `bytes` belongs */
    /* size of the file without an unfinished transaction at its end; at most offset + n */
    uint64_t boundary;
    /* end position to acknowledge to the source; 0: the source did not ask for an ACK */
    uint64_t ack;
    /* time of the last event, by the source's clock, in seconds since 1970; 0: unknown */
    uint32_t timestamp;
    char name[FILE_NAME_SIZE];
    struct cur txns;
    const uint8_t *bytes;
    size_t n;
    /* allocated block with the decompressed events; NULL: they are not compressed */
    uint8_t *unpacked;
    size_t packed; /* compressed size of the events in bytes; 0: they are not compressed */
    size_t how_at; /* offset in the entry of the byte that says how the events are stored */
};

constexpr int SOURCE_PASSWORD_SIZE = 128;

struct source_settings {
    char host[256];
    uint16_t port;
    char user[97];
    char password[SOURCE_PASSWORD_SIZE]; /* may be encrypted, so read it with source_password */
    struct seal seal; /* needed to decrypt `password`; seal.key 0: the password is not encrypted */
    char ssl_mode[24];
    char ssl_ca[512], ssl_cert[512], ssl_key[512]; /* PEM files on each node; "" for none */
    char compression[16];                          /* none | zlib | zstd[:level] */
    /* where to begin in the source's binlog: "oldest", "now", a file name or a GTID set */
    char start[FILE_NAME_SIZE];
    bool running;
    /* Without TLS: the password may be encrypted with the key that the server offers, which nobody
     * has checked. */
    bool public_key;
    enum acknowledging acknowledge; /* see state_acknowledges */
};

/* The password is encrypted before it enters an entry, if this node has a key. It is decrypted when
 * a connection to the source is opened. */
/* E_DENIED: the password was encrypted with another key. */
[[nodiscard]] int source_password(const struct source_settings *s, const struct seal_key *key,
                                  char password[SOURCE_PASSWORD_SIZE], struct errmsg *em);

constexpr int ROLE_REPLICA = 1;
constexpr int ROLE_MONITOR = 2;
constexpr int ROLE_ADMIN = 4;
constexpr int ROLE_GATE = 8;
constexpr int ROLE_BACKUP = 16;

constexpr int USER_NAME_SIZE = 97;
constexpr int USER_HOST_SIZE = 96;

/* The last transaction that the dumps of an account get: see node/serve/dump_limit.c. */
struct account_limit {
    uint64_t era; /* 0: the account has no limit */
    char file[FILE_NAME_SIZE];
    uint64_t offset; /* where that transaction begins */
};

/* How the binlog is changed for the readers of an account: see protocol/binlog/filter.h. */
struct account_filter {
    char tables[ACCOUNT_TABLES_SIZE]; /* see protocol/binlog/pattern.h; "": all tables */
    bool omits_rows;   /* the reader gets everything, except the row events of `tables` */
    bool omits_others; /* with omits_rows: except those of all other tables instead */
    bool unpack;       /* compressed events are sent as plain ones */
};

/* Binlog files stay for the readers of an account: see node/retention/holds.h. */
struct account_hold {
    uint64_t id;        /* its places refer to it, also after RENAME USER; 0: there is no hold */
    uint64_t seconds;   /* for so long a reader may be away */
    uint64_t max_bytes; /* 0: the default */
};

/* The password with which a node logs in to a database server under the account's name: see
 * node/serve/relay.h. */
struct account_relay {
    bool is_on;
    char password[SOURCE_PASSWORD_SIZE]; /* encrypted like that of the source */
    struct seal seal;
};

/* Name and host pattern together identify an account. */
struct user_account {
    char name[USER_NAME_SIZE];
    char host[USER_HOST_SIZE]; /* %, localhost, an address, a pattern or a network */
    uint32_t roles;
    /* the only plugin for this account; AUTH_OTHER: any that the client supports */
    enum auth_plugin plugin;
    bool locked; /* nobody can log in with this account */
    bool require_tls;
    struct account_secret secret;
    struct account_limit limit;
    struct account_filter filter;
    struct account_hold hold;
    struct account_relay relay;
};

/* One account of a USER entry. All accounts of the entry take effect together. */
struct entry_user {
    bool drop;
    struct user_account account;
};

struct entry_setting {
    char name[64];
    char value[SETTING_VALUE_SIZE];
};

/* The oldest file that stays. The entry has no effect if this is the oldest file already. */
struct entry_purge {
    uint64_t era;
    char name[FILE_NAME_SIZE];
};

/* On each node, all files are moved to the directory binlog/old/<keep>. The entry has no effect
 * while a source is followed. */
struct entry_reset {
    char keep[64];
};

/* Events that an operator has to know of, even after they are over. Columns: name, number, name in
 * SQL.
 *
 * - LOSS_WINDOW: commits on the source returned without our acknowledgement.
 * - OTHER_CLIENT: another semi-sync client could acknowledge instead of us.
 * - ERRANT_REPLICA: a replica has transactions that neither the cluster nor its source has; `from`
 *   names them.
 * - FILES_HELD: many files that are due to be purged stay because a replica needs them; `source`
 *   names the replica.
 * - ARCHIVE_GAP: files were purged before they were archived; `from` and `to` name the first and
 *   the last one.
 * - LOCAL_WRITE: the replica that `source` names has logged the data change `from`.
 * - HOLD_GIVEN_UP: files from `from` on are no longer held for the reader that `source` names.
 * - FAILOVER: the cluster has automatically replaced the server that `source` names. */
#define ALARM_KINDS(X) \
    X(LOSS_WINDOW, 1, loss_window) \
    X(OTHER_CLIENT, 2, other_client) \
    X(ERRANT_REPLICA, 3, errant_replica) \
    X(FILES_HELD, 4, files_held) \
    X(ARCHIVE_GAP, 5, archive_gap) \
    X(HOLD_GIVEN_UP, 6, hold_given_up) \
    X(COMMITS_LOST, 7, commits_lost) \
    X(LOSS_ACCEPTED, 8, loss_accepted) \
    X(KEY_CHANGED, 9, key_changed) \
    X(LOCAL_WRITE, 10, local_write) \
    X(FAILOVER, 11, failover)

enum alarm_kind : uint8_t {
#define ALARM_ENUM(name, number, text) ALARM_##name = number,
    ALARM_KINDS(ALARM_ENUM)
#undef ALARM_ENUM
};

#define ALARM_ONE_MORE(name, number, text) +1
constexpr int ALARM_KINDS_END = 1 ALARM_KINDS(ALARM_ONE_MORE); /* the first number without a kind */
#undef ALARM_ONE_MORE

const char *alarm_kind_text(enum alarm_kind kind);

struct alarm {
    uint64_t id; /* given when the entry that begins the alarm is applied; never used again */
    enum alarm_kind kind;
    struct wall_time since; /* when the alarm began, by the leader's clock */
    struct wall_time until; /* when the alarm ended, by the same clock; 0: it is not over */
    bool acknowledged;
    /* host:port of the source, or the name of the replica that the alarm is about */
    char source[300];
    /* The GTIDs that were held when the alarm began, or file:position. For an errant replica: the
     * transactions that only it has. Ends in "..." if it is too long. For a loss window whose
     * transactions are in no binlog: ALARM_UNLOGGED. */
    char from[512];
    /* The GTIDs, or file:position, when the alarm ended. For an errant replica: its server_uuid,
     * and ALARM_NONE_LEFT when it no longer has transactions of its own. */
    char to[512];
    char text[512];
};

#define ALARM_NONE_LEFT "none"

enum alarm_verb : uint8_t {
    ALARM_BEGIN = 1, /* has no effect if an alarm of this kind is still open */
    ALARM_END,       /* sets until, to and text; an operator has to acknowledge the alarm again */
    ALARM_ACKNOWLEDGE,
};

struct entry_alarm {
    enum alarm_verb verb;
    struct alarm alarm; /* END and ACKNOWLEDGE: alarm.id says which alarm */
};

constexpr int MEMBER_ADDRESS_SIZE = 300; /* max bytes of "host:port", with its NUL */

/* The role that the operator wants a member to get. The leader carries out this plan step by step.
 */
enum member_goal : uint8_t { MEMBER_VOTER = 1, MEMBER_STANDBY, MEMBER_GONE };

enum member_verb : uint8_t {
    MEMBER_PLAN = 1, /* sets a goal for this id, and replaces the plan that it had */
    /* The goal is reached or given up: ends the plan. Has no effect if the member's plan no longer
     * matches `goal` and `counter` of this entry. */
    MEMBER_DONE,
    MEMBER_LEVEL, /* all members know this feature level, so later entries may have it */
};

struct entry_member {
    enum member_verb verb;
    uint64_t id;
    enum member_goal goal;
    bool fresh;       /* PLAN: the member gets a new data directory */
    bool again;       /* PLAN: a current or former member has this id */
    uint64_t counter; /* DONE: member_plan.counter of the plan that ends */
    uint32_t level;
    char address[MEMBER_ADDRESS_SIZE]; /* host:port; only in a PLAN with `fresh` */
};

/* ---- building ---- */
void entry_begin(struct buf *b, enum entry_kind kind); /* b must be empty */
/* Adds the padding and fills in the length. Errors stay in b->err. */
void entry_end(struct buf *b);
/* The same for an attachment, which has been appended to a complete entry of `from` bytes. */
void entry_end_attachment(struct buf *b, size_t from);
/* Fills in who has proposed the entry. */
void entry_own(struct buf *b, uint64_t node, uint64_t term, uint64_t seq);
/* An entry is built at the feature level of this program (raft/core/message.h). This marks it
 * with the cluster's level, so that all members can read it. Call it before entry_own. */
void entry_set_level(struct buf *b, uint32_t level);

void entry_noop(struct buf *b);
/* A NOOP that also says: little is being written, so drop the log before this entry. */
void entry_quiet_noop(struct buf *b);
void entry_put_file(struct buf *b, const struct entry_file *f);
/* txns: built with entry_txn_put; bytes: the events. */
void entry_put_events(struct buf *b, const struct entry_events *e, const struct buf *txns,
                      const void *bytes, size_t n);
void entry_put_source(struct buf *b, const struct source_settings *s);
/* n must be at least 1 */
void entry_put_users(struct buf *b, const struct entry_user *users, size_t n);
void entry_put_setting(struct buf *b, const char *name, const char *value);
void entry_put_alarm(struct buf *b, const struct entry_alarm *a);
void entry_put_purge(struct buf *b, const struct entry_purge *p);
void entry_put_reset(struct buf *b, const struct entry_reset *r);
/* `gtids` may be NULL. */
void entry_put_imported(struct buf *b, uint64_t era, const struct gtid_set *gtids);
void entry_put_member(struct buf *b, const struct entry_member *m);

constexpr int ENTRY_PACK_LEAST = 512; /* entries with fewer bytes of events are not compressed */

/* Makes a copy of a complete EVENTS entry with compressed events, in the empty buffer `packed`.
 * False: it is another kind of entry, or less than an eighth would be saved. */
[[nodiscard]] bool entry_pack(const struct buf *entry, struct buf *packed);
/* Do both entries have the same node, term and sequence number? */
bool entry_is_same_proposal(const void *data, size_t n, const struct buf *other);
void entry_events_free(struct entry_events *e);

/* Appends a transaction to the list: its end and its GTID, relative to the transaction before it,
 * which the caller keeps in `last`. At first, last->end is the offset of the entry's bytes in the
 * file, and the rest is zero. */
void entry_txn_put(struct buf *txns, struct store_txn *last, const struct store_txn *txn);
/* Replaces *last by the next transaction. Before the first call, set *last as described for
 * entry_txn_put. False at the end, or if the list is malformed (cur_ok tells which). */
bool entry_txn_next(struct cur *txns, struct store_txn *last);

/* ---- reading: E_MALFORMED, E_VERSION ---- */
[[nodiscard]] int entry_read(const void *data, size_t n, struct entry_head *head, struct cur *body);
/* f->before belongs to the caller */
[[nodiscard]] int entry_read_file(struct cur *body, struct entry_file *f);
/* Can also return E_TOOBIG or E_CORRUPT, if the compressed events are invalid. */
[[nodiscard]] int entry_read_events(struct cur *body, struct entry_events *e);
[[nodiscard]] int entry_read_source(struct cur *body, struct source_settings *s);
/* Reads the next account. More follow while bytes are left. */
[[nodiscard]] int entry_read_user(struct cur *body, struct entry_user *u);
[[nodiscard]] int entry_read_setting(struct cur *body, struct entry_setting *s);
[[nodiscard]] int entry_read_alarm(struct cur *body, struct entry_alarm *a);
[[nodiscard]] int entry_read_purge(struct cur *body, struct entry_purge *p);
[[nodiscard]] int entry_read_reset(struct cur *body, struct entry_reset *r);
/* The caller frees *gtids, also after an error. It may be NULL. */
[[nodiscard]] int entry_read_imported(struct cur *body, uint64_t *era, struct gtid_set **gtids);
[[nodiscard]] int entry_read_member(struct cur *body, struct entry_member *m);

/* Fields that the manifest in a snapshot has in common with the entries. */
void entry_source_put(struct buf *b, const struct source_settings *s);
void entry_source_get(struct cur *c, struct source_settings *s);
void entry_account_put(struct buf *b, const struct user_account *a);
void entry_account_get(struct cur *c, struct user_account *a);
void entry_alarm_put(struct buf *b, const struct alarm *a);
void entry_alarm_get(struct cur *c, struct alarm *a);
void entry_origin_put(struct buf *b, const struct entry_origin *o);
void entry_origin_get(struct cur *c, struct entry_origin *o);
void entry_set_put(struct buf *b, const struct gtid_set *set); /* NULL is fine */
[[nodiscard]] int entry_set_get(struct cur *c, struct gtid_set **set);

#endif
