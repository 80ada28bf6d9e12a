/* rows.h: finds values in the answer to a statement. The strings belong to the result. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_ROWS_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_ROWS_H

#include "protocol/wire/result.h"

/* Returns an empty result. Its limit is high enough for the longest answer of a node. */
struct result rows_new(void);
/* Declares such a result. It is freed at the end of its block. */
#define LOCAL_RESULT(name) __attribute__((cleanup(result_free))) struct result name = rows_new()

/* Returns a value; "": it is NULL, or there is no such row or column. */
const char *rows_cell(const struct result *r, size_t row, const char *column);
/* Returns a value of the first row. `newer` and `older` are the names that the column has on newer
 * and on older servers. */
const char *rows_either(const struct result *r, const char *newer, const char *older);
/* Finds a value in rows of names and values, such as those of SHOW VARIABLES. `prefix` and `name`
 * together are the name. NULL: there is no such row. */
const char *rows_find(const struct result *r, const char *prefix, const char *name);

/* Reads the columns of one row, for a caller that must not take a missing column for "" or 0. */
struct row_reader {
    const struct result *rows;
    size_t row;
    const char *bad; /* a column that could not be read; NULL: none */
};

const char *row_text(struct row_reader *in, const char *column);
uint64_t row_number(struct row_reader *in, const char *column);
bool row_is_yes(struct row_reader *in, const char *column);
/* returns the index of the value in one of the lists of protocol/admin/states.h */
int row_state(struct row_reader *in, const char *column, const char *const *names, size_t n);

bool value_is_yes(const char *value); /* Is it yes, on, 1 or true? NULL is not. */

/* Returns the row with the lowest number above `*number` in this column, and updates `*number`.
 * r->nrows: there is none. */
size_t rows_next_by_number(const struct result *r, const char *column, unsigned long long *number);

#endif
