/* grid.h: a table for people that fits a terminal, whatever its cells contain.
 *
 * Put the most important columns first. A column without any value is left out. The columns that do
 * not fit are printed below each row, as "title: value". Nothing is ever cut. No I/O. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_GRID_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_GRID_H

#include "protocol/base/buf.h"
#include "protocol/wire/result.h"

constexpr int GRID_WIDTH = 100; /* characters of a line */

struct grid {
    const char *const *titles; /* in lower case */
    size_t n_columns;
    char **cells; /* row by row, already safe for a terminal */
    size_t n_cells;
    bool is_verbatim; /* the titles and all columns stay as they are, however wide the lines get */
};

void grid_free(struct grid *grid);
/* Declares an empty table with the titles of this array. It is freed at the end of its block. */
#define LOCAL_GRID(name, array) \
    __attribute__((cleanup(grid_free))) struct grid name = { \
        .titles = (array), .n_columns = sizeof(array) / sizeof *(array)}

/* Adds the next cell. NULL is the same as "". */
void grid_add(struct grid *grid, const char *text);
void grid_printf(struct grid *grid, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void grid_print(struct buf *b, const struct grid *grid, size_t indent);

/* Prints these columns of a node's answer. A title names its column, with blanks for underscores. A
 * column that the node has not sent is left out. */
void grid_print_rows(struct buf *b, const struct result *rows, const char *const *titles, size_t n,
                     size_t indent);
/* Prints all columns of an answer. */
void grid_print_result(struct buf *b, const struct result *rows, bool is_verbatim);
/* Appends a paragraph, wrapped at GRID_WIDTH. Its later lines are indented by two more. */
void grid_put_note(struct buf *b, size_t indent, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

#endif
