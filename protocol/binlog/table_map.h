/* table_map.h: reads the columns of a table from a TABLE_MAP event.
 *
 * Every such event has the types of the columns, which is all that a replica needs. The event also
 * has the names, the primary key and the values of ENUM and SET columns, if the source runs with
 * binlog_row_metadata=FULL (MySQL 8.0, MariaDB 10.5). */
#ifndef HOLDFAST_PROTOCOL_BINLOG_TABLE_MAP_H
#define HOLDFAST_PROTOCOL_BINLOG_TABLE_MAP_H

#include "protocol/binlog/collation.h"
#include "protocol/binlog/event.h"

/* Bytes. A column's name has up to 64 characters of 4 bytes, and a NUL. */
enum { TABLE_MAP_NAME_SIZE = 257 };

struct table_map_column {
    char name[TABLE_MAP_NAME_SIZE];
    /* "" if the column has no collation, or the collation "binary" */
    char collation[COLLATION_NAME_SIZE];
    bool is_nullable, is_key; /* is_key: part of the primary key */

    /* used by table_map_type */
    uint8_t type; /* enum packet_type */
    bool is_unsigned, is_compressed;
    /* Texts: max bytes of a value. BLOB: 1 to 4, for TINYBLOB to LONGBLOB. Times: digits after the
     * point. NEWDECIMAL: all digits in the low byte, those after the point in the next byte. BIT:
     * number of bits / 8 in the second byte, the remainder in the low byte. */
    uint32_t size;
    /* The kind of a geometry, the dimensions of a vector, or the number of values of an ENUM or
     * SET. */
    uint64_t detail;
    struct cur values; /* the values of an ENUM or SET; points into the event */
};

struct table_map {
    enum flavour flavour;
    char db[TABLE_MAP_NAME_SIZE], table[TABLE_MAP_NAME_SIZE];
    size_t n;
    struct table_map_column *columns;
};

/* Reads the names of database and table in a TABLE_MAP event. Afterwards the cursor `body` is at
 * the number of columns; check the cursor with cur_ok. */
int table_map_read_head(const struct event_format *f, const uint8_t *event, size_t n,
                        struct cur *body, struct cur *db, struct cur *table, struct errmsg *em);

/* Is this a TABLE_MAP event of that table? */
bool table_map_is_of(const struct event_format *f, const uint8_t *event, size_t n, const char *db,
                     const char *table);

/* E_NOTFOUND: the event has no column names. E_UNSUPPORTED: a type or collation is unknown. If the
 * function returns 0, the caller must free the map. */
int table_map_read(const struct event_format *f, const uint8_t *event, size_t n,
                   struct table_map *map, struct errmsg *em);
/* The same for the body of such an event, without header and checksum. */
int table_map_read_body(enum flavour flavour, struct span body, struct table_map *map,
                        struct errmsg *em);
void table_map_free(struct table_map *map);

/* Appends the type of a column as the server prints it, such as varchar(20), int(10) unsigned or
 * enum('a','b'). The event does not have display widths or the lengths of floats. So float(7,4) is
 * printed as float, and tinyint(1) as tinyint (MySQL) or with the default width, tinyint(4)
 * (MariaDB). */
void table_map_type(const struct table_map *map, const struct table_map_column *column,
                    struct buf *out);

#endif
