/* value.h: turns the cells of a row (rows.h) into values, for every column type of MySQL and
 * MariaDB. Pure functions. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_VALUE_H
#define HOLDFAST_PROTOCOL_BINLOG_VALUE_H

#include "protocol/binlog/rows.h"

/* Appends the exact form of a CELL_VALUE. Two values of a column are the same if their exact forms
 * are, except for JSON, whose text does not show all types.
 *
 *     integers, BIT, YEAR        the decimal number, without leading zeros
 *     ENUM, SET                  the same, of the index or of the bits
 *     DECIMAL                    as the server prints it, without ZEROFILL
 *     FLOAT, DOUBLE              "%.17g" of the value as a double
 *     dates and times            as the server prints them; a TIMESTAMP in UTC
 *     texts, BLOB                their bytes, uncompressed; a CHAR without its padding
 *     BINARY                     its bytes, with the padding; also MariaDB's INET4, INET6 and UUID,
 *                                as CAST(c AS BINARY) gives them
 *     GEOMETRY, VECTOR           their bytes
 *     MySQL's JSON               as the server prints it; see has_old_json_text in table_map.h
 *
 * Where the map lacks a fact (table_map.h), an integer counts as signed, and a BINARY as a CHAR.
 * E_MALFORMED: the bytes are not a value of that type. E_TOOBIG: `out` is full. */
[[nodiscard]] int value_exact(const struct table_map_column *column, const struct cell *cell,
                              struct buf *out, struct errmsg *em);

/* Would the server make the same document of the text of this JSON value? Not if the document has
 * a double, a DECIMAL, a date or a binary string. */
bool value_json_survives_text(const struct cell *cell);

/* Appends the shortest text that reads back as exactly this FLOAT or DOUBLE, in the style of the
 * servers: 0.1, 16777216, 1e15. E_MALFORMED: it is not a finite number. */
[[nodiscard]] int value_shortest(const struct table_map_column *column, const struct cell *cell,
                                 struct buf *out, struct errmsg *em);

enum json_operation : uint8_t { JSON_DIFF_REPLACE, JSON_DIFF_INSERT, JSON_DIFF_REMOVE };

/* One change of a CELL_JSON_DIFF. */
struct json_diff {
    enum json_operation operation;
    struct span path;
    struct cell value; /* of the same column; CELL_ABSENT for JSON_DIFF_REMOVE */
};

/* Reads the next change from a cursor over the cell's value. False: the end, or the cursor is bad.
 */
bool value_next_json_diff(struct cur *diffs, struct json_diff *diff);

#endif
