/* packet.h: the constants of MySQL's protocol that Holdfast uses: packet sizes, capability bits,
 * column types, character sets and error numbers. There is no state. */
#ifndef HOLDFAST_PROTOCOL_WIRE_PACKET_H
#define HOLDFAST_PROTOCOL_WIRE_PACKET_H

#include "protocol/base/cursor.h"

/* A logical packet, with its fragments joined. The bytes belong to the wire that returned it (see
 * wire_next). */
struct packet {
    const uint8_t *data;
    size_t len;
    uint8_t seq; /* sequence number of the first fragment */
};

/* The first byte of a packet; 0 if the packet is empty. */
static inline uint8_t packet_kind(const struct packet *p)
{
    return p->len ? p->data[0] : 0;
}

/* A cursor after the first byte, which the caller has already looked at. */
static inline struct cur packet_body(const struct packet *p)
{
    struct cur c = cur_of(p->data, p->len);
    cur_skip(&c, 1);
    return c;
}

/* max payload bytes of a fragment; bytes of the header before each fragment */
constexpr int PACKET_FRAGMENT = 0xffffff;
constexpr int PACKET_HEADER = 4;

/* Capability bits. A capability may only be used if both sides have it. */
enum packet_cap : uint32_t {
    CAP_LONG_PASSWORD = 1u << 0, /* MariaDB servers do not set it */
    CAP_FOUND_ROWS = 1u << 1,
    CAP_LONG_FLAG = 1u << 2,
    CAP_CONNECT_WITH_DB = 1u << 3,
    CAP_COMPRESS = 1u << 5,
    CAP_PROTOCOL_41 = 1u << 9,
    CAP_SSL = 1u << 11,
    CAP_TRANSACTIONS = 1u << 13,
    CAP_SECURE_CONNECTION = 1u << 15,
    CAP_MULTI_STATEMENTS = 1u << 16,
    CAP_MULTI_RESULTS = 1u << 17,
    CAP_PS_MULTI_RESULTS = 1u << 18,
    CAP_PLUGIN_AUTH = 1u << 19,
    CAP_CONNECT_ATTRS = 1u << 20,
    CAP_AUTH_LENENC = 1u << 21,
    CAP_SESSION_TRACK = 1u << 23,
    CAP_DEPRECATE_EOF = 1u << 24,
    CAP_ZSTD = 1u << 26,
    CAP_QUERY_ATTRIBUTES = 1u << 27,
};

/* CAPS_SERVER: the capabilities that a Holdfast server offers, plus CAP_SSL if it has a
 * certificate. CAPS_CLIENT: those that our client asks for by default. Its options can add TLS,
 * compression and a database. Neither has CAP_QUERY_ATTRIBUTES, because a relay could not pass such
 * commands to MariaDB or to an old MySQL. */
#define CAPS_BOTH \
    (CAP_LONG_PASSWORD | CAP_LONG_FLAG | CAP_PROTOCOL_41 | CAP_TRANSACTIONS | \
     CAP_SECURE_CONNECTION | CAP_MULTI_RESULTS | CAP_PLUGIN_AUTH | CAP_CONNECT_ATTRS | \
     CAP_AUTH_LENENC | CAP_DEPRECATE_EOF)
#define CAPS_SERVER \
    ((uint32_t)(CAPS_BOTH | CAP_FOUND_ROWS | CAP_CONNECT_WITH_DB | CAP_MULTI_STATEMENTS | \
                CAP_PS_MULTI_RESULTS | CAP_COMPRESS | CAP_ZSTD))
#define CAPS_CLIENT ((uint32_t)CAPS_BOTH)

enum packet_status : uint16_t {
    STATUS_IN_TRANSACTION = 0x0001,
    STATUS_AUTOCOMMIT = 0x0002,
    STATUS_MORE_RESULTS = 0x0008,
    STATUS_CURSOR_EXISTS = 0x0040,
    STATUS_NO_BACKSLASH_ESCAPES = 0x0200
};

enum packet_charset : uint8_t {
    CHARSET_UTF8MB4_GENERAL = 45,
    CHARSET_BINARY = 63,
    CHARSET_UTF8MB4_0900 = 255
};

/* Types of columns, of query attributes, and of the columns in TABLE_MAP events. */
enum packet_type : uint8_t {
    TYPE_TINY = 1,
    TYPE_SHORT = 2,
    TYPE_LONG = 3,
    TYPE_FLOAT = 4,
    TYPE_DOUBLE = 5,
    TYPE_NULL = 6,
    TYPE_TIMESTAMP = 7,
    TYPE_LONGLONG = 8,
    TYPE_INT24 = 9,
    TYPE_DATE = 10,
    TYPE_TIME = 11,
    TYPE_DATETIME = 12,
    TYPE_YEAR = 13,
    TYPE_VARCHAR = 15,
    TYPE_BIT = 16,
    TYPE_TIMESTAMP2 = 17,
    TYPE_DATETIME2 = 18,
    TYPE_TIME2 = 19,
    TYPE_BLOB_COMPRESSED = 140, /* only MariaDB has the two ..._COMPRESSED types */
    TYPE_VARCHAR_COMPRESSED = 141,
    TYPE_VECTOR = 242,
    TYPE_JSON = 245,
    TYPE_NEWDECIMAL = 246,
    TYPE_ENUM = 247,
    TYPE_SET = 248,
    TYPE_LONG_BLOB = 251,
    TYPE_BLOB = 252,
    TYPE_VAR_STRING = 253,
    TYPE_STRING = 254,
    TYPE_GEOMETRY = 255,
};

enum packet_column_flag : uint16_t {
    COLUMN_NOT_NULL = 0x0001,
    COLUMN_UNSIGNED = 0x0020,
    COLUMN_BINARY = 0x0080,
};

/* Error numbers: name, number, SQL state. */
#define PACKET_ERRORS(X) \
    X(ER_CON_COUNT, 1040, "08004") \
    X(ER_HANDSHAKE, 1043, "08S01") \
    X(ER_DBACCESS_DENIED, 1044, "42000") \
    X(ER_ACCESS_DENIED, 1045, "28000") \
    X(ER_NO_DB, 1046, "3D000") \
    X(ER_UNKNOWN_COM, 1047, "08S01") \
    X(ER_SERVER_SHUTDOWN, 1053, "08S01") \
    X(ER_PARSE, 1064, "42000") \
    X(ER_UNKNOWN, 1105, "HY000") \
    X(ER_NET_PACKET_TOO_LARGE, 1153, "08S01") \
    X(ER_NET_PACKETS_OUT_OF_ORDER, 1156, "08S01") \
    X(ER_UNKNOWN_VARIABLE, 1193, "HY000") \
    X(ER_SPECIFIC_ACCESS_DENIED, 1227, "42000") \
    X(ER_WRONG_VALUE_FOR_VAR, 1231, "42000") \
    X(ER_WRONG_TYPE_FOR_VAR, 1232, "42000") \
    X(ER_NOT_SUPPORTED_YET, 1235, "42000") \
    X(ER_DUMP_FATAL, 1236, "HY000") \
    X(ER_SP_DOES_NOT_EXIST, 1305, "42000") \
    X(ER_QUERY_INTERRUPTED, 1317, "70100") \
    X(ER_CANNOT_USER, 1396, "HY000") \
    X(ER_PLUGIN_IS_NOT_LOADED, 1524, "HY000") \
    X(ER_MALFORMED_GTID_ENCODING, 1773, "HY000") \
    X(ER_MALFORMED_PACKET, 1835, "HY000") \
    X(ER_BAD_GTID_LIST, 1941, "HY000") \
    X(ER_SECURE_TRANSPORT, 3159, "HY000") \
    X(ER_SAME_SLAVE, 4052, "HY000")

enum packet_error : uint16_t {
#define PACKET_ERROR_ENUM(name, number, state) name = number,
    PACKET_ERRORS(PACKET_ERROR_ENUM)
#undef PACKET_ERROR_ENUM
};

#endif
