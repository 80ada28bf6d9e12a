/* decode_impl.h: the state of the decoder, for its files. decode.c finds the packets and prints the
 * lines. describe.c follows the dialogue, and says what each packet means. */
#ifndef HOLDFAST_TOOLS_TAP_DECODE_IMPL_H
#define HOLDFAST_TOOLS_TAP_DECODE_IMPL_H

#include "protocol/binlog/event.h"
#include "protocol/wire/packet.h"
#include "tools/tap/decode.h"

constexpr int TAP_KEPT_MAX = 1 << 20; /* bytes at the beginning of a packet that are looked at */
constexpr int TAP_SHOWN_MAX = 4096;   /* bytes of a packet that are printed, as text or in hex */
constexpr int TAP_COMMANDS_MAX = 256; /* commands that a client may send ahead of their answers */
constexpr int TAP_ASKS_MAX = 1024; /* events that may wait for an ACK; older ones are forgotten */

/* One packet on its way to a line. */
struct tap_line {
    struct packet packet; /* at most TAP_KEPT_MAX bytes */
    uint64_t size;        /* bytes of the whole packet */
    uint64_t now;
    struct buf text;
    /* Only the first `public` bytes may be printed. The size is not printed either, because it may
     * be that of a password. SIZE_MAX: the packet has no secret. */
    size_t public;
};

/* What the server sends next. */
enum tap_expects {
    EXPECTS_GREETING,
    EXPECTS_NOTHING,
    EXPECTS_LOGIN,
    EXPECTS_ANSWER, /* the first packet of an answer */
    EXPECTS_COLUMNS,
    EXPECTS_COLUMNS_END,
    EXPECTS_ROWS,
    EXPECTS_DEFINITIONS, /* of the parameters and columns of a prepared statement */
    EXPECTS_FILE_END,    /* nothing until the client has sent a file for LOAD DATA LOCAL */
    EXPECTS_EVENTS
};

struct tap_decoder {
    unsigned connection;
    bool hex;
    /* The rest of the connection is not shown. The text says why, until its line is printed. */
    bool is_blind;
    const char *why_blind;

    /* the packet that each side is sending, by enum tap_side */
    struct tap_incoming {
        uint8_t header[PACKET_HEADER];
        size_t header_len;
        uint32_t left; /* bytes that the fragment still lacks */
        uint64_t size;
        uint8_t seq;
        struct buf kept;
    } incoming[2];

    /* describe.c */
    enum tap_expects expects;
    uint32_t caps;
    bool has_response; /* the client has answered the greeting */
    bool is_logged_in;
    /* the commands that are not answered yet, the oldest first */
    struct tap_command {
        uint8_t kind;
        bool is_secret; /* its answer may repeat a password */
    } commands[TAP_COMMANDS_MAX];
    size_t n_commands;
    uint64_t left;        /* packets that are still to come of the columns or definitions */
    bool had_secret;      /* a statement had a password; SHOW WARNINGS may repeat it */
    bool prepared_secret; /* the values of a prepared statement may be passwords */

    /* the dump */
    struct event_format format;
    struct gtid gtid; /* of the newest transaction */
    struct tap_ask {
        uint32_t position;
        uint64_t at;
        struct gtid gtid;
    } asks[TAP_ASKS_MAX]; /* a ring */
    size_t asked, acked;  /* asks so far; those among them that need no ACK any more */
};

/* Both set line->text and line->public. */
void tap_describe_client(struct tap_decoder *d, struct tap_line *line);
void tap_describe_server(struct tap_decoder *d, struct tap_line *line);

/* Gives up on the connection, because the next bytes could be anything, also a password. */
void tap_lose_track(struct tap_decoder *d);

#endif
