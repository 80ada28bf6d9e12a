/* rows.h: finds values in the answer to a statement. The strings belong to the result. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_ROWS_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_ROWS_H

#include "protocol/admin/columns.h"
#include "protocol/wire/result.h"

/* Returns an empty result. Its limit is high enough for the longest answer of a node. */
struct result rows_new(void);
/* Declares such a result. It is freed at the end of its block. */
#define LOCAL_RESULT(name) __attribute__((cleanup(result_free))) struct result name = rows_new()

/* ---- the answers of nodes that protocol/admin/columns.h declares ---- */

/* Returns the name of a column that the answer to `sql` must have, but does not. NULL: none. */
const char *rows_missing_column(const struct result *r, const char *sql);

/* node_try has checked the columns, so a missing one belongs to another answer, and fails a CHECK.
 * If the value is NULL, or there is no such row, rows_value returns NULL and rows_text "". */
const char *rows_value(const struct result *r, size_t row, enum answer_column column);
const char *rows_text(const struct result *r, size_t row, enum answer_column column);
/* Like rows_text. NULL: this node does not send the column. */
const char *rows_optional(const struct result *r, size_t row, enum optional_column column);

/* Returns the row with the lowest number above `*number` in this column, and updates `*number`.
 * r->nrows: there is none. */
size_t rows_next_by_number(const struct result *r, enum answer_column column,
                           unsigned long long *number);

/* Reads the columns of one row. */
struct row_cursor {
    const struct result *rows;
    size_t row;
    const char *bad; /* a column with a value that we do not know; NULL: none */
};

const char *row_text(const struct row_cursor *in, enum answer_column column);
uint64_t row_number(const struct row_cursor *in, enum answer_column column);
uint8_t row_byte(struct row_cursor *in, enum answer_column column); /* above 255: sets `bad` */
bool row_is_yes(const struct row_cursor *in, enum answer_column column);
/* Returns the index of the value in one of the lists of protocol/admin/states.h, or sets `bad`. */
int row_state(struct row_cursor *in, enum answer_column column, const char *const *names, size_t n);

/* ---- other answers; see also run_cell ---- */

/* For a column that only some servers have. Returns `absent` if there is no such column or row, and
 * "" for NULL. */
const char *rows_cell_or(const struct result *r, size_t row, const char *column,
                         const char *absent);
/* Returns the value of a SELECT of one expression; "": it is NULL, or there is no row. */
const char *rows_single(const struct result *r);
/* Finds a value in rows of names and values, such as those of SHOW VARIABLES. `prefix` and `name`
 * together are the name. NULL: there is no such row. */
const char *rows_find(const struct result *r, const char *prefix, const char *name);

bool value_is_yes(const char *value); /* Is it yes, on, 1 or true? NULL is not. */

#endif
