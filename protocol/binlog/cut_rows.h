/* cut_rows.h: a short list of the rows that the cut transactions of a rewind have
 * written. The rejoin compares these rows with the new source.
 *
 * The gate makes the list while its server is stopped, so it may not know a table's key. It keeps
 * every value that could be part of a key. Once half of the room is used, it keeps only one row for
 * each table of a transaction: InnoDB has committed either all rows of a transaction or none.
 *
 * The functions do no I/O. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_CUT_ROWS_H
#define HOLDFAST_PROTOCOL_BINLOG_CUT_ROWS_H

#include "protocol/admin/limits.h"
#include "protocol/binlog/rows.h"

/* The cluster stores the list in parts. */
constexpr int CUT_PART_BYTES = 4000;
constexpr int CUT_PARTS = 64;
static_assert(CUT_ROWS_BYTES == (CUT_PARTS - 1) * CUT_PART_BYTES, "the parts must hold the list");

/* Begins zeroed. */
struct cut_rows {
    struct buf list;          /* `err` is set if a transaction is missing in it */
    struct cut_table *tables; /* of the present transaction */
    size_t n_tables;
    const struct cut_table *current; /* the table of the row that was added last */
    size_t current_at;               /* the end of that row in the list */
};

void cut_rows_free(struct cut_rows *cut);
/* Takes each event of the cut transactions, and those inside a compressed transaction. */
void cut_rows_add(struct cut_rows *cut, const struct event_format *f, const uint8_t *event,
                  size_t n);

/* Reads the next row of a list. *table is the body of its TABLE_MAP event, and must be kept between
 * calls. False: the end, or the cursor is bad. */
[[nodiscard]] bool cut_rows_next(struct cur *list, struct span *table, struct span *row);
/* Reads such a row into map->n cells. */
[[nodiscard]] bool cut_rows_read(struct span row, const struct table_map *map, struct cell *cells);

#endif
