/* columns.h: finds the names of the columns for the rows that a decoder (decoder.h) returns.
 *
 * They come from the binlog where it has them. Otherwise they come from the source, but only if the
 * run has an account for it, and no DDL on that table is in the binlog after those rows. Where
 * neither works, a warning says why.
 *
 * The caller owns the struct and uses it on one thread. Errors are recorded in the run. */
#ifndef HOLDFAST_TOOLS_ROWS_LOG_COLUMNS_H
#define HOLDFAST_TOOLS_ROWS_LOG_COLUMNS_H

#include "tools/rows/log/decoder.h"

struct log_columns;

struct log_columns *log_columns_open(struct run *r); /* never NULL */
void log_columns_close(struct log_columns *columns); /* NULL is allowed */

/* Has to see every item of the decoder, also those that the caller does not want. */
void log_columns_pass(struct log_columns *columns, const struct log_item *item);

/* Returns the map for an item LOG_ROWS, with all that is known. Valid until the next call. */
const struct table_map *log_columns_of(struct log_columns *columns, const struct log_item *item);

#endif
