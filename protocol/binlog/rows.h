/* rows.h: splits row events into rows, and rows into cells. value.h says what a cell means.
 *
 * A row event has the number of a table, and only that table's TABLE_MAP event tells how long its
 * values are. An INSERT has an image of each row after the change, a DELETE one before it, and an
 * UPDATE both. An image may omit columns (binlog_row_image).
 *
 * All lengths are checked; data that does not fit is E_MALFORMED. Cells point into the event. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_ROWS_H
#define HOLDFAST_PROTOCOL_BINLOG_ROWS_H

#include "protocol/binlog/table_map.h"

enum rows_kind { ROWS_INSERT, ROWS_UPDATE, ROWS_DELETE, ROWS_KINDS };

/* the flags of a row event */
constexpr int ROWS_STATEMENT_END = 0x01;
/* foreign_key_checks was off, so no cascade has run */
constexpr int ROWS_NO_FOREIGN_KEY_CHECKS = 0x02;
/* MySQL 9.6 and later: rows that a cascade changes are logged */
constexpr int ROWS_CASCADES_LOGGED = 0x10;

struct rows_event {
    enum rows_kind kind;
    uint64_t table_id;
    uint16_t flags;
    bool has_json_diffs; /* a PARTIAL_UPDATE_ROWS event */
    size_t columns;
    /* One bit for each column: is it in the image? NULL: the rows have no such image. */
    const uint8_t *in_before, *in_after;
    struct cur rows; /* the rows that were not read yet */
};

enum cell_state {
    CELL_ABSENT, /* the image does not have this column */
    CELL_NULL,
    CELL_VALUE,
    CELL_JSON_DIFF /* not a value, but the changes to the JSON document of the image before */
};

struct cell {
    enum cell_state state;
    struct span packed; /* as it is in the image */
    struct span value;  /* the same without the length in front */
};

bool event_is_rows(uint8_t type);

/* Reads the head of a row event. The rows of MariaDB's compressed events are unpacked into
 * `unpacked`, whose old content is lost. */
[[nodiscard]] int rows_event_read(const struct event_format *f, const uint8_t *event, size_t n,
                                  struct buf *unpacked, struct rows_event *rows, struct errmsg *em);

/* Returns 1 and the next row, 0 at the end, or an error. `before` and `after` have room for map->n
 * cells. All cells of an image that the event does not have are CELL_ABSENT. */
[[nodiscard]] int rows_next(struct rows_event *rows, const struct table_map *map,
                            struct cell *before, struct cell *after, struct errmsg *em);
/* Counts the rows that are left, by their lengths alone. */
[[nodiscard]] int rows_count(const struct rows_event *rows, const struct table_map *map,
                             uint64_t *count, struct errmsg *em);

/* ---- single images, without JSON diffs ---- */

/* Appends the bits that say which of the n cells are not CELL_ABSENT. */
void rows_put_columns(struct buf *out, const struct cell *cells, size_t n);
/* Appends the image of those cells. */
void rows_put_image(struct buf *out, const struct cell *cells, size_t n);
/* Reads an image into map->n cells. `in_image` is what rows_put_columns writes. The cursor becomes
 * bad if the image does not fit. */
void rows_read_image(struct cur *c, const struct table_map *map, const uint8_t *in_image,
                     struct cell *cells);

#endif
