/* table_map.h: reads the columns of a table from a TABLE_MAP event.
 *
 * Every such event has the types of the columns, which is all that a replica needs. The rest
 * depends on binlog_row_metadata (MySQL 8.0, MariaDB 10.5). MINIMAL adds signs and the collations
 * of texts. FULL also adds the names, the primary key and the values of ENUM and SET columns. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_TABLE_MAP_H
#define HOLDFAST_PROTOCOL_BINLOG_TABLE_MAP_H

#include "protocol/binlog/collation.h"
#include "protocol/binlog/event.h"

/* Bytes. A column's name has up to 64 characters of 4 bytes, and a NUL. */
constexpr int TABLE_MAP_NAME_SIZE = 257;
/* A column has up to 65 digits, but a DECIMAL in a JSON document may have more. */
constexpr int DECIMAL_DIGITS_MAX = 81;

/* The facts that an event may lack. */
constexpr int TABLE_MAP_SIGNS = 1;
constexpr int TABLE_MAP_COLLATIONS = 2;        /* of texts */
constexpr int TABLE_MAP_CHOICE_COLLATIONS = 4; /* of ENUM and SET columns */
constexpr int TABLE_MAP_CHOICES = 8;           /* the values of ENUM and SET columns */
constexpr int TABLE_MAP_NAMES = 16;            /* and the primary key */

#define COLLATION_UNKNOWN "?"

struct table_map_column {
    char name[TABLE_MAP_NAME_SIZE]; /* "": unknown */
    /* "" if the column has no collation, or the collation "binary". COLLATION_UNKNOWN if the event
     * does not have it, or has a number that is not in collation.c. */
    char collation[COLLATION_NAME_SIZE];
    bool is_nullable, is_key; /* is_key: part of the primary key */

    /* In a row, a value has either a length of length_size bytes in front, or fixed_size bytes. */
    uint8_t length_size, fixed_size;
    uint8_t type; /* enum packet_type */
    bool is_unsigned, is_compressed;
    bool has_old_json_text; /* value_exact prints JSON as MySQL 5.7 does; the caller sets it */
    /* Texts: max bytes of a value. BLOB: 1 to 4, for TINYBLOB to LONGBLOB. Times: digits after the
     * point. NEWDECIMAL: all digits in the low byte, those after the point in the next byte. BIT:
     * number of bits / 8 in the second byte, the remainder in the low byte. */
    uint32_t size;
    /* The kind of a geometry, the dimensions of a vector, or the number of values of an ENUM or
     * SET. */
    uint64_t detail;
    /* The values of an ENUM or SET, as length-encoded strings. With TABLE_MAP_CHOICES they are in
     * the event, and in the column's character set. Otherwise they are UTF-8 (schema_describe). */
    struct cur values;
};

struct table_map {
    enum flavour flavour;
    char db[TABLE_MAP_NAME_SIZE], table[TABLE_MAP_NAME_SIZE];
    size_t n;
    struct table_map_column *columns __attribute__((counted_by(n)));
    unsigned logged;   /* TABLE_MAP_...: the facts that the event has */
    bool is_described; /* schema_describe has added all other facts */
};

/* Reads the names of database and table in a TABLE_MAP event. Afterwards the cursor `body` is at
 * the number of columns; check the cursor with cur_ok. */
[[nodiscard]] int table_map_read_head(const struct event_format *f, const uint8_t *event, size_t n,
                                      struct cur *body, struct cur *db, struct cur *table,
                                      struct errmsg *em);

/* Is this a TABLE_MAP event of that table? */
bool table_map_is_of(const struct event_format *f, const uint8_t *event, size_t n, const char *db,
                     const char *table);

/* Reads the body of such an event, without header and checksum. E_UNSUPPORTED: a type is unknown.
 * If the function returns 0, the caller must free the map. */
[[nodiscard]] int table_map_read_body(enum flavour flavour, struct span body, struct table_map *map,
                                      struct errmsg *em);
void table_map_free(struct table_map *map);

/* Is it a TIME, DATETIME or TIMESTAMP in the format from before MySQL 5.6? In MariaDB such a column
 * may have digits after the point, and its values are then longer. The event does not say so; a
 * caller that knows the number of digits (0 to 6) sets it. */
bool table_map_is_old_time(const struct table_map_column *column);
bool table_map_lacks_old_digits(const struct table_map *map);
void table_map_set_old_digits(struct table_map_column *column, unsigned digits);

/* Bytes of a value of the type DECIMAL(digits, scale). 0: there is no such type. */
size_t decimal_size(unsigned digits, unsigned scale);

#endif
