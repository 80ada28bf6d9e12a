/* command.h: reads and builds the commands that a client sends after the login, and the packets of
 * a binlog dump, with or without semi-sync.
 *
 * Parsers take a whole packet and must end exactly where it ends; otherwise they return E_MALFORMED
 * (answer the client with error 1835, unless noted). Returned pointers point into the packet.
 * Builders put packets into the wire; those for commands reset the wire's sequence number first.
 * The functions have no state. */
#ifndef HOLDFAST_PROTOCOL_WIRE_COMMAND_H
#define HOLDFAST_PROTOCOL_WIRE_COMMAND_H

#include "protocol/base/err.h"
#include "protocol/wire/packet.h"

struct wire;

enum command : uint8_t {
    COM_QUIT = 0x01,
    COM_INIT_DB = 0x02,
    COM_QUERY = 0x03,
    COM_FIELD_LIST = 0x04,
    COM_STATISTICS = 0x09,
    COM_PROCESS_KILL = 0x0c,
    COM_DEBUG = 0x0d,
    COM_PING = 0x0e,
    COM_CHANGE_USER = 0x11,
    COM_BINLOG_DUMP = 0x12,
    COM_REGISTER_SLAVE = 0x15,
    COM_STMT_PREPARE = 0x16,
    COM_STMT_EXECUTE = 0x17,
    COM_STMT_SEND_LONG_DATA = 0x18,
    COM_STMT_CLOSE = 0x19,
    COM_STMT_RESET = 0x1a,
    COM_SET_OPTION = 0x1b,
    COM_STMT_FETCH = 0x1c,
    COM_BINLOG_DUMP_GTID = 0x1e,
    COM_RESET_CONNECTION = 0x1f,
    COM_FEED = 0x68, /* our own: see protocol/admin/feed.h */
};

/* Sets the message for a packet that cannot be read. Returns E_MALFORMED. */
[[nodiscard]] int command_malformed(struct errmsg *em, const char *what);

/* For commands without a body, such as QUIT, PING, STATISTICS and RESET_CONNECTION. */
int command_put(struct wire *w, enum command command);

/* ---- COM_QUERY ---- */

/* Finds the text of the statement. Query attributes come before it if both sides have that
 * capability. `caps` are the capabilities that both sides have. */
[[nodiscard]] int command_query(const struct packet *p, uint32_t caps, const char **text, size_t *n,
                                struct errmsg *em);
int command_put_query(struct wire *w, uint32_t caps, const char *text, size_t n);

/* ---- COM_INIT_DB, COM_PROCESS_KILL ---- */

[[nodiscard]] int command_init_db(const struct packet *p, char *db, size_t size, struct errmsg *em);
/* COM_SET_OPTION has one option: 0 allows several statements in one text, 1 allows only one (*off
 * is true). */
[[nodiscard]] int command_set_option(const struct packet *p, bool *off, struct errmsg *em);
[[nodiscard]] int command_kill(const struct packet *p, uint32_t *thread_id, struct errmsg *em);

/* ---- COM_REGISTER_SLAVE ---- */

struct register_slave {
    uint32_t server_id;
    char host[256];
    char user[97];
    char password[33];
    uint16_t port;
    uint32_t rank;
    uint32_t master_id;
};

/* E_TOOBIG: a text is too long. Then send the message in `em` to the client, with error 1105. */
[[nodiscard]] int command_register_slave(const struct packet *p, struct register_slave *r,
                                         struct errmsg *em);
int command_put_register_slave(struct wire *w, const struct register_slave *r);

/* ---- COM_BINLOG_DUMP, COM_BINLOG_DUMP_GTID ---- */

constexpr int DUMP_NON_BLOCK = 0x0001; /* end the dump after the newest event */
/* The same bit has two meanings. MySQL: the replica understands HEARTBEAT_V2. MariaDB: it wants
 * ANNOTATE_ROWS events. */
constexpr int DUMP_HEARTBEAT_V2 = 0x0002;
constexpr int DUMP_ANNOTATE_ROWS = 0x0002;
constexpr int DUMP_SKIP_TAGGED =
    0x0004; /* MySQL 8.3+: the set omits tagged GTIDs; a source ignores it */

constexpr int DUMP_FILE_MAX = 511;

struct binlog_dump {
    bool by_gtid; /* the command is COM_BINLOG_DUMP_GTID */
    uint16_t flags;
    uint32_t server_id;
    uint64_t pos;
    char file[DUMP_FILE_MAX + 1]; /* "" if the client named no file */
    const uint8_t
        *gtids; /* only with by_gtid: the replica's GTID set, encoded (protocol/binlog/gtid.h) */
    size_t ngtids;
};

/* Reads COM_BINLOG_DUMP or COM_BINLOG_DUMP_GTID. */
[[nodiscard]] int command_binlog_dump(const struct packet *p, struct binlog_dump *d,
                                      struct errmsg *em);

/* Builds the command that by_gtid selects. E_INVALID: a position above 4 GiB without by_gtid. */
[[nodiscard]] int command_put_binlog_dump(struct wire *w, const struct binlog_dump *d);

/* ---- the dump's stream, and semi-sync ---- */

constexpr int SEMISYNC_MAGIC = 0xef;

enum stream_kind { STREAM_EVENT, STREAM_END, STREAM_ERROR };

struct stream_packet {
    enum stream_kind kind;
    const uint8_t *event; /* STREAM_EVENT: the event from its header to its checksum */
    size_t n;
    bool wants_ack;
    unsigned code; /* STREAM_ERROR: the server's error number and text */
    char sqlstate[6];
    char message[512];
};

/* Reads a packet of the stream. `semisync`: both sides have switched semi-sync on, so two extra
 * bytes must come before each event. */
[[nodiscard]] int stream_parse(const struct packet *p, bool semisync, struct stream_packet *s,
                               struct errmsg *em);

/* Puts `count` events, which follow each other in memory. Event i has sizes[i] bytes, fits into one
 * packet fragment, and does not ask for an ACK. */
int stream_put_events(struct wire *w, bool semisync, const uint8_t *events, const uint32_t *sizes,
                      size_t count);

/* Puts an event into the stream: the byte 00, with semi-sync the bytes ef and `ask`, then the
 * event. After an event that asks for an ACK, the next packet has sequence number 1; the function
 * takes care of that. */
int stream_put_event(struct wire *w, bool semisync, bool ask, const void *event, size_t n);

/* Begins an event of n bytes that the caller puts piece by piece with wire_more. The event does not
 * ask for an ACK. */
int stream_open_event(struct wire *w, bool semisync, size_t n);

/* Puts a replica's semi-sync ACK for this file and position. The packet has sequence number 0. */
int semisync_ack_put(struct wire *w, const char *file, uint64_t pos);

#endif
