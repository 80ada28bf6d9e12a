/* grid.c: lays out a table within GRID_WIDTH; see grid.h. */
#include "tools/common/client/grid.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/client/out.h"

#include <ctype.h>
#include <stdarg.h>
#include <string.h>

constexpr int GAP = 2;             /* blanks between two columns */
constexpr int CELL_MAX = 64 << 20; /* bytes */

void grid_free(struct grid *grid)
{
    for (size_t i = 0; i < grid->n_cells; i++) {
        mem_free(grid->cells[i]);
    }
    mem_free(grid->cells);
}

static void grid_add_bytes(struct grid *grid, const char *bytes, size_t n)
{
    LOCAL_BUF(plain, SIZE_MAX);
    out_plain(&plain, bytes, n);
    if (!(grid->n_cells & (grid->n_cells - 1))) { /* the array doubles at each power of two */
        grid->cells = mem_grow(grid->cells, 2 * grid->n_cells + 1, sizeof *grid->cells);
    }
    grid->cells[grid->n_cells++] = mem_str(buf_cstr(&plain));
}

void grid_add(struct grid *grid, const char *text)
{
    grid_add_bytes(grid, text ? text : "", text ? strlen(text) : 0);
}

void grid_printf(struct grid *grid, const char *fmt, ...)
{
    LOCAL_BUF(text, CELL_MAX);
    BUF_FORMAT(&text, fmt);
    grid_add(grid, buf_cstr(&text));
}

/* A word that is longer than a line, such as a GTID set, is broken between two characters. */
void grid_put_note(struct buf *b, size_t indent, const char *fmt, ...)
{
    LOCAL_BUF(text, CELL_MAX);
    LOCAL_BUF(plain, SIZE_MAX);
    BUF_FORMAT(&text, fmt);
    out_text(&plain, "", buf_cstr(&text), "");
    size_t hanging = indent + 2;
    for (const char *line = buf_cstr(&plain); *line; indent = hanging) {
        size_t room = GRID_WIDTH - indent, n = strnlen(line, room);
        while (n && line[n] && line[n] != ' ') {
            n--;
        }
        for (n = n ? n : room; n > 1 && (line[n] & 0xc0) == 0x80;) {
            n--;
        }
        buf_printf(b, "%*s%.*s\n", (int)indent, "", (int)n, line);
        line += n + strspn(line + n, " ");
    }
}

static size_t grid_count_characters(const char *text)
{
    size_t count = 0;
    for (; *text; text++) {
        count += (*text & 0xc0) != 0x80;
    }
    return count;
}

/* Sets the width of each column; 0: it has no value. Returns the first column that does not fit. */
static size_t grid_measure(const struct grid *grid, size_t indent, size_t *widths)
{
    size_t used = indent;
    for (size_t i = 0; i < grid->n_cells; i++) {
        size_t column = i % grid->n_columns, n = grid_count_characters(grid->cells[i]);
        widths[column] = n > widths[column] ? n : widths[column];
    }
    for (size_t column = 0; column < grid->n_columns; column++) {
        size_t title = grid_count_characters(grid->titles[column]);
        if (!widths[column] && !grid->is_verbatim) {
            continue;
        }
        widths[column] = title > widths[column] ? title : widths[column];
        if (column && !grid->is_verbatim && used + widths[column] > GRID_WIDTH) {
            return column;
        }
        used += widths[column] + GAP;
    }
    return grid->n_columns;
}

static void grid_put_line(struct buf *b, const struct grid *grid, const char *const *cells,
                          const size_t *widths, size_t n, size_t indent)
{
    while (n && !cells[n - 1][0]) {
        n--;
    }
    size_t blanks = indent;
    for (size_t column = 0; column < n; column++) {
        const char *text = cells[column][0] || grid->is_verbatim ? cells[column] : "-";
        if (widths[column]) {
            buf_printf(b, "%*s%s", (int)blanks, "", text);
            blanks = widths[column] - grid_count_characters(text) + GAP;
        }
    }
    buf_str(b, "\n");
}

void grid_print(struct buf *b, const struct grid *grid, size_t indent)
{
    CHECK(grid->n_cells % grid->n_columns == 0);
    size_t *widths = mem_array(grid->n_columns, sizeof *widths);
    size_t fitting = grid_measure(grid, indent, widths), begin = b->len;
    if (grid->n_cells || grid->is_verbatim) {
        grid_put_line(b, grid, grid->titles, widths, fitting, indent);
    }
    for (size_t i = begin; i < b->len && !grid->is_verbatim; i++) {
        b->data[i] = (uint8_t)toupper(b->data[i]);
    }
    for (size_t at = 0; at < grid->n_cells; at += grid->n_columns) {
        const char *const *row = (const char *const *)grid->cells + at;
        grid_put_line(b, grid, row, widths, fitting, indent);
        for (size_t column = fitting; column < grid->n_columns; column++) {
            if (row[column][0]) {
                grid_put_note(b, indent + 4, "%s: %s", grid->titles[column], row[column]);
            }
        }
    }
    mem_free(widths);
}

void grid_print_rows(struct buf *b, const struct result *rows, const char *const *titles, size_t n,
                     size_t indent)
{
    __attribute__((cleanup(grid_free))) struct grid grid = {.titles = titles, .n_columns = n};
    for (size_t i = 0; i < rows->nrows * n; i++) {
        LOCAL_STR(column) = mem_str(titles[i % n]);
        for (char *blank; (blank = strchr(column, ' '));) {
            *blank = '_';
        }
        grid_add(&grid, result_get(rows, i / n, column));
    }
    grid_print(b, &grid, indent);
}

void grid_print_result(struct buf *b, const struct result *rows, bool is_verbatim)
{
    __attribute__((cleanup(grid_free))) struct grid titles = {};
    for (size_t column = 0; column < rows->ncols; column++) {
        grid_add(&titles, result_column_name(rows, column));
        for (char *c = titles.cells[column]; *c && !is_verbatim; c++) {
            *c = (char)(*c == '_' ? ' ' : tolower((unsigned char)*c));
        }
    }
    __attribute__((cleanup(grid_free))) struct grid grid = {
        .titles = (const char *const *)titles.cells,
        .n_columns = rows->ncols,
        .is_verbatim = is_verbatim};
    for (size_t i = 0, n; i < rows->nrows * rows->ncols; i++) {
        const char *value = result_value(rows, i / rows->ncols, i % rows->ncols, &n);
        if (value) {
            grid_add_bytes(&grid, value, n);
        } else {
            grid_add(&grid, is_verbatim ? "NULL" : "");
        }
    }
    grid_print(b, &grid, 0);
}
