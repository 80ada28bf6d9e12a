/* event.h: reads binlog events, and builds the few that we make ourselves.
 *
 * Unless noted, an event is passed as a whole (const uint8_t *event, size_t n), with header, body
 * and checksum. The parsers check all lengths and return E_MALFORMED with a message. Pointers that
 * they return point into the event. Nothing is allocated except for sets and bufs. For bytes from
 * outside, call event_crc_check first; the parsers do not check the checksum again. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_EVENT_H
#define HOLDFAST_PROTOCOL_BINLOG_EVENT_H

#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"
#include "protocol/base/err.h"
#include "protocol/binlog/gtid.h"

#include <stddef.h>
#include <stdint.h>

/* The first 4 bytes of a binlog file. Its first event is at offset 4. */
#define EVENT_MAGIC "\xfe\x62\x69\x6e"
#define EVENT_MAGIC_ENCRYPTED "\xfd\x62\x69\x6e"

constexpr int EVENT_MAGIC_SIZE = 4;
constexpr int EVENT_HEADER_SIZE = 19;
constexpr int EVENT_CRC_SIZE = 4;
constexpr int EVENT_NAME_SIZE = 512;   /* bytes of a file name, with its NUL */
constexpr int EVENT_VERSION_SIZE = 51; /* bytes of a server version, with its NUL */
constexpr int EVENT_FORMAT_MAX = 1024; /* max bytes of a format description event (FDE) */
/* the largest max_allowed_packet, and a margin */
constexpr int EVENT_SIZE_MAX = (1 << 30) + (1 << 20);

/* ---- types ---- */

/* name, number, text in SHOW BINLOG EVENTS, role in a transaction (enum kind in txn.c). Only
 * MariaDB has types from 160 on. */
#define EVENT_TABLE(X) \
    X(START_V3, 1, "Start_v3", BETWEEN) \
    X(QUERY, 2, "Query", QUERY) \
    X(STOP, 3, "Stop", BETWEEN) \
    X(ROTATE, 4, "Rotate", BETWEEN) \
    X(INTVAR, 5, "Intvar", PRELUDE) \
    X(APPEND_BLOCK, 9, "Append_block", PRELUDE) \
    X(DELETE_FILE, 11, "Delete_file", PRELUDE) \
    X(RAND, 13, "RAND", PRELUDE) \
    X(USER_VAR, 14, "User var", PRELUDE) \
    X(FORMAT_DESCRIPTION, 15, "Format_desc", BETWEEN) \
    X(XID, 16, "Xid", XID) \
    X(BEGIN_LOAD_QUERY, 17, "Begin_load_query", PRELUDE) \
    X(EXECUTE_LOAD_QUERY, 18, "Execute_load_query", LOAD_QUERY) \
    X(TABLE_MAP, 19, "Table_map", ROWS) \
    X(WRITE_ROWS_V1, 23, "Write_rows_v1", ROWS) \
    X(UPDATE_ROWS_V1, 24, "Update_rows_v1", ROWS) \
    X(DELETE_ROWS_V1, 25, "Delete_rows_v1", ROWS) \
    X(INCIDENT, 26, "Incident", INCIDENT) \
    X(HEARTBEAT, 27, "Heartbeat", HEARTBEAT) \
    X(IGNORABLE, 28, "Ignorable", IGNORABLE) \
    X(ROWS_QUERY, 29, "Rows_query", ROWS) \
    X(WRITE_ROWS, 30, "Write_rows", ROWS) \
    X(UPDATE_ROWS, 31, "Update_rows", ROWS) \
    X(DELETE_ROWS, 32, "Delete_rows", ROWS) \
    X(GTID, 33, "Gtid", GTID) \
    X(ANONYMOUS_GTID, 34, "Anonymous_Gtid", GTID) \
    X(PREVIOUS_GTIDS, 35, "Previous_gtids", BETWEEN) \
    X(TRANSACTION_CONTEXT, 36, "Transaction_context", ROWS) \
    X(VIEW_CHANGE, 37, "View_change", ROWS) \
    X(XA_PREPARE, 38, "XA_prepare", XA_PREPARE) \
    X(PARTIAL_UPDATE_ROWS, 39, "Update_rows_partial", ROWS) \
    X(TRANSACTION_PAYLOAD, 40, "Transaction_payload", PAYLOAD) \
    X(HEARTBEAT_V2, 41, "Heartbeat", HEARTBEAT) \
    X(GTID_TAGGED, 42, "Gtid_tagged", GTID) \
    X(ANNOTATE_ROWS, 160, "Annotate_rows", ROWS) \
    X(BINLOG_CHECKPOINT, 161, "Binlog_checkpoint", BETWEEN) \
    X(MARIADB_GTID, 162, "Gtid", GTID) \
    X(GTID_LIST, 163, "Gtid_list", BETWEEN) \
    X(START_ENCRYPTION, 164, "Start_encryption", BETWEEN) \
    X(QUERY_COMPRESSED, 165, "Query_compressed", QUERY) \
    X(WRITE_ROWS_COMPRESSED, 166, "Write_rows_compressed_v1", ROWS) \
    X(UPDATE_ROWS_COMPRESSED, 167, "Update_rows_compressed_v1", ROWS) \
    X(DELETE_ROWS_COMPRESSED, 168, "Delete_rows_compressed_v1", ROWS) \
    X(ROWS_FRAGMENT, 172, "Partial_rows", ROWS)

enum event_type : uint8_t {
#define EVENT_ENUM(name, number, text, kind) EVENT_##name = number,
    EVENT_TABLE(EVENT_ENUM)
#undef EVENT_ENUM
};

const char *event_type_name(uint8_t type); /* "Unknown" if the type is not in the table */
bool event_type_is_known(uint8_t type);

/* Only in a format description: the file is being written, or its server crashed. Not part of
 * the checksum. */
constexpr int EVENT_FLAG_IN_USE = 0x0001;
constexpr int EVENT_FLAG_ARTIFICIAL = 0x0020; /* the source made the event for the stream only */
/* a reader that does not know the type may skip the event */
constexpr int EVENT_FLAG_IGNORABLE = 0x0080;
/* MariaDB: the event was logged with @@skip_replication on */
constexpr int EVENT_FLAG_SKIP = 0x8000;

/* ---- header and format ---- */

struct event_header {
    uint32_t timestamp;
    uint8_t type;
    uint32_t server_id;
    uint32_t size; /* bytes of the whole event */
    /* End of the event in the source's file. May be 0, and wraps at 4 GiB. So compute positions by
     * adding up sizes. */
    uint32_t log_pos;
    uint16_t flags;
};

/* The flags and the size in the header of an event. */
static inline uint16_t event_flags(const uint8_t *event)
{
    return (uint16_t)(event[17] | event[18] << 8);
}

static inline uint32_t event_size(const uint8_t *event)
{
    return le_u32(event + 9);
}

/* Reads the header at p. The event may be incomplete: n must be 19 or more. E_MALFORMED if the
 * header gives a size below 19. */
[[nodiscard]] int event_peek(const uint8_t *p, size_t n, struct event_header *h, struct errmsg *em);
/* Reads the header of a complete event, whose size must be n. */
[[nodiscard]] int event_header_read(const uint8_t *event, size_t n, struct event_header *h,
                                    struct errmsg *em);

enum event_checksum : uint8_t { CHECKSUM_NONE = 0, CHECKSUM_CRC32 = 1 };

/* The content of the current file's format description. It may be copied freely. */
struct event_format {
    enum flavour flavour;
    char version[EVENT_VERSION_SIZE]; /* version of the server, such as "9.7.4-2" */
    /* the server's start time (seconds since 1970) in its first file after a start; 0 in later
     * files */
    uint32_t created;
    enum event_checksum checksum;
    uint8_t post_header_count;
    /* For each event type, the bytes of its post header (the fixed fields after the common header).
     * 0 for types above post_header_count. */
    uint8_t post_header[256];
};

/* Initializes the format for the time before the first format description event (FDE): no version,
 * and the checksum that was agreed on. */
void event_format_init(struct event_format *f, enum flavour flavour, enum event_checksum checksum);

/* Reads a format description event (FDE). Does not change *f on error. Does not check the CRC; see
 * event_crc_check. */
[[nodiscard]] int event_format_read(const uint8_t *event, size_t n, struct event_format *f,
                                    struct errmsg *em);

/* Bytes of the checksum at the end of an event of this type: 4 or 0. An FDE always has 4. */
size_t event_crc_size(const struct event_format *f, uint8_t type);

/* Checks the checksum, if the event has one. E_CORRUPT if it is wrong; the message has both values.
 * The in-use bit of an FDE counts as 0. */
[[nodiscard]] int event_crc_check(const struct event_format *f, const uint8_t *event, size_t n,
                                  struct errmsg *em);

/* Computes the checksum and stores it in the last 4 bytes. n must be 23 or more. */
void event_crc_set(uint8_t *event, size_t n);

/* Sets the message for an event whose body cannot be read. Returns E_MALFORMED. */
[[nodiscard]] int event_malformed(const uint8_t *event, size_t n, struct errmsg *em);

/* Gives the body without header and checksum. */
[[nodiscard]] int event_body(const struct event_format *f, const uint8_t *event, size_t n,
                             struct cur *body, struct errmsg *em);

/* ---- parsers ---- */

/* bits in the flags byte of MariaDB's GTID event (MariaDB calls it flags2) */
constexpr int GTID_STANDALONE = 0x01;
constexpr int GTID_GROUP_COMMIT_ID = 0x02;
constexpr int GTID_TRANSACTIONAL = 0x04;
constexpr int GTID_ALLOW_PARALLEL = 0x08;
constexpr int GTID_DDL = 0x20;
constexpr int GTID_PREPARED_XA = 0x40;
constexpr int GTID_COMPLETED_XA = 0x80;

struct event_gtid {
    struct gtid gtid; /* FLAVOUR_NONE for ANONYMOUS_GTID */
    /* MySQL: bit 0 says that the transaction may be logged as statements. MariaDB: the GTID_...
     * bits above. */
    uint8_t flags;
    uint64_t commit_id; /* MariaDB: id of the group commit; set only with GTID_GROUP_COMMIT_ID */
    uint64_t transaction_length; /* MySQL: bytes of the whole transaction; 0 = unknown */
    /* When it was committed, in seconds since 1970. Before MySQL 8.0 and on MariaDB this is the
     * time in the header, which a client can set. */
    uint32_t time;
};

static inline bool event_is_gtid(uint8_t type)
{
    return type == EVENT_GTID || type == EVENT_ANONYMOUS_GTID || type == EVENT_GTID_TAGGED ||
           type == EVENT_MARIADB_GTID;
}
[[nodiscard]] int event_gtid_read(const struct event_format *f, const uint8_t *event, size_t n,
                                  struct event_gtid *g, struct errmsg *em);

/* flags of a GTID_LIST, in the top four bits of its first field */
constexpr int GTID_LIST_UNTIL_REACHED = 1;
constexpr int GTID_LIST_IGN_GTIDS = 2;
/* Reads PREVIOUS_GTIDS into a MySQL set, or GTID_LIST into a MariaDB state. Replaces the content of
 * `set`. `flags` gets the flags of a GTID_LIST, and may be NULL. */
[[nodiscard]] int event_gtid_list_read(const struct event_format *f, const uint8_t *event, size_t n,
                                       struct gtid_set *set, uint8_t *flags, struct errmsg *em);
/* Reads a PREVIOUS_GTIDS or GTID_LIST event into a new set, which the caller frees, also after an
 * error. For an event of another type *set is NULL. The event's header must have been checked. */
[[nodiscard]] int event_gtid_state(const struct event_format *f, const uint8_t *event, size_t n,
                                   struct gtid_set **set, struct errmsg *em);

struct event_rotate {
    uint64_t pos;
    char name[EVENT_NAME_SIZE];
};
[[nodiscard]] int event_rotate_read(const struct event_format *f, const uint8_t *event, size_t n,
                                    struct event_rotate *r, struct errmsg *em);

/* The content of QUERY, EXECUTE_LOAD_QUERY and QUERY_COMPRESSED (whose text is compressed). The
 * pointers point into the event. There is no NUL at the end. */
struct event_query {
    uint32_t thread;
    uint16_t error;
    const char *db;
    size_t db_len;
    const char *text;
    size_t text_len;
    struct span status; /* settings of the session; see event_query_session */
};
[[nodiscard]] int event_query_read(const struct event_format *f, const uint8_t *event, size_t n,
                                   struct event_query *q, struct errmsg *em);
/* Like event_query_read, if only the first `there` bytes of the event are available. They must
 * include all that comes before the text. The text that is returned lacks its end. */
[[nodiscard]] int event_query_read_head(const struct event_format *f, const uint8_t *event,
                                        size_t there, struct event_query *q, struct errmsg *em);
/* Is the text exactly this word, such as "COMMIT", in upper or lower case? */
bool event_query_is(const struct event_query *q, const char *word);
/* Does the text begin with these words, such as "XA START ", in upper or lower case? */
bool event_query_begins(const struct event_query *q, const char *words);

/* How the server has read the text of a statement. Both are 0 if the event does not say. */
struct event_session {
    uint64_t sql_mode;
    uint16_t collation; /* the number of a collation of the client's character set */
};
struct event_session event_query_session(const struct event_query *q);

/* MySQL: the databases that the statement has used, each with a NUL at its end. */
struct span event_query_databases(const struct event_query *q);

/* The transaction number (xid) of a DDL statement in MySQL. 0: there is none, so a crash does not
 * roll the statement back. */
uint64_t event_ddl_xid(const struct event_format *f, const uint8_t *event, size_t n);

/* The content of TRANSACTION_PAYLOAD: the events of a transaction, compressed. */
constexpr int PAYLOAD_ZSTD = 0;
constexpr int PAYLOAD_PLAIN = 255;
enum payload_field : uint64_t {
    PAYLOAD_FIELD_END,
    PAYLOAD_FIELD_PACKED_SIZE,
    PAYLOAD_FIELD_COMPRESSION,
    PAYLOAD_FIELD_SIZE
};
struct event_payload {
    uint64_t compression; /* PAYLOAD_... */
    uint64_t size;        /* bytes of the uncompressed events */
    const uint8_t *data;  /* pointer into the event */
    size_t n;
};
[[nodiscard]] int event_payload_read(const struct event_format *f, const uint8_t *event, size_t n,
                                     struct event_payload *payload, struct errmsg *em);
/* Appends the uncompressed events, which have no checksums. E_TOOBIG: they do not fit in `out`. */
[[nodiscard]] int event_payload_unpack(const struct event_payload *payload, struct buf *out,
                                       struct errmsg *em);

/* ---- text ---- */

/* Appends what SHOW BINLOG EVENTS prints about the event in the column Info. Statements and names
 * keep the bytes that they have in the event. `f` is the format of the event's file. */
void event_info(const struct event_format *f, const uint8_t *event, size_t n, struct buf *out);

/* ---- builders ---- */

/* Each function appends one event to `out`; on failure out->err is set. `checksum` is the algorithm
 * of the last FDE that the receiver got, or the one that was agreed on before the first FDE. */

/* An artificial ROTATE: timestamp and log_pos are 0. */
void event_build_rotate(struct buf *out, uint32_t server_id, enum event_checksum checksum,
                        const char *name, uint64_t pos);

/* Heartbeats have no artificial flag. Both versions have the low 32 bits of pos in log_pos; v2 also
 * has the whole value in a field of its own. */
void event_build_heartbeat(struct buf *out, uint32_t server_id, enum event_checksum checksum,
                           bool v2, const char *name, uint64_t pos);

/* An artificial GTID_LIST with all GTIDs of `state`, and with `flags` (GTID_LIST_...). log_pos has
 * the low 32 bits of pos. */
void event_build_gtid_list(struct buf *out, uint32_t server_id, enum event_checksum checksum,
                           const struct gtid_set *state, uint8_t flags, uint64_t pos);

/* Appends a whole MySQL binlog file that is still in use, and has neither transactions nor previous
 * GTIDs. `fde` is a valid format description, and `f` its content. */
void event_build_crashed_file(struct buf *out, const uint8_t *fde, const struct event_format *f,
                              uint32_t server_id);

/* Changes that event_build_format makes in a format description event (FDE). CREATED_0 sets
 * `created` to 0; otherwise a replica drops its temporary tables. LOG_POS_0 sets log_pos to 0, for
 * a dump that begins in the middle of a file. */
constexpr int EVENT_FDE_AS_IS = 0;
constexpr int EVENT_FDE_CREATED_0 = 1;
constexpr int EVENT_FDE_LOG_POS_0 = 2;
/* Copies a file's FDE for a stream. The copy has the in-use bit cleared, the changes that `how`
 * asks for, and a correct CRC. E_MALFORMED: it is not an FDE. */
[[nodiscard]] int event_build_format(struct buf *out, const uint8_t *fde, size_t n, unsigned how,
                                     struct errmsg *em);

#endif
