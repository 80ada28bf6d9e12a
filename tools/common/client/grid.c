/* grid.c: lays out a table within GRID_WIDTH; see grid.h. Widths count bytes, so a line with other
 * characters than ASCII is only shorter than it could be. */
#include "tools/common/client/grid.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/client/out.h"

#include <ctype.h>
#include <stdarg.h>
#include <string.h>

enum { GAP = 2 /* blanks between two columns */, CELL_MAX = 64 << 20 /* bytes */ };

void grid_free(struct grid *grid)
{
    for (size_t i = 0; i < grid->n_cells; i++) {
        mem_free(grid->cells[i]);
    }
    mem_free(grid->cells);
}

void grid_add(struct grid *grid, const char *text)
{
    LOCAL_BUF(plain, SIZE_MAX);
    out_text(&plain, "", text ? text : "", "");
    if (!(grid->n_cells & (grid->n_cells - 1))) { /* the array doubles at each power of two */
        grid->cells = mem_grow(grid->cells, 2 * grid->n_cells + 1, sizeof *grid->cells);
    }
    grid->cells[grid->n_cells++] = mem_str(buf_cstr(&plain));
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

/* Sets the width of each column; 0: it has no value. Returns the first column that does not fit. */
static size_t grid_measure(const struct grid *grid, size_t indent, size_t *widths)
{
    size_t used = indent;
    for (size_t i = 0; i < grid->n_cells; i++) {
        size_t column = i % grid->n_columns, n = strlen(grid->cells[i]);
        widths[column] = n > widths[column] ? n : widths[column];
    }
    for (size_t column = 0; column < grid->n_columns; column++) {
        size_t title = strlen(grid->titles[column]);
        if (!widths[column]) {
            continue;
        }
        widths[column] = title > widths[column] ? title : widths[column];
        if (column && used + widths[column] > GRID_WIDTH) {
            return column;
        }
        used += widths[column] + GAP;
    }
    return grid->n_columns;
}

static void grid_put_line(struct buf *b, const char *const *cells, const size_t *widths, size_t n,
                          size_t indent)
{
    while (n && !cells[n - 1][0]) {
        n--;
    }
    size_t blanks = indent;
    for (size_t column = 0; column < n; column++) {
        const char *text = cells[column][0] ? cells[column] : "-";
        if (widths[column]) {
            buf_printf(b, "%*s%s", (int)blanks, "", text);
            blanks = widths[column] - strlen(text) + GAP;
        }
    }
    buf_str(b, "\n");
}

void grid_print(struct buf *b, const struct grid *grid, size_t indent)
{
    CHECK(grid->n_cells % grid->n_columns == 0);
    size_t *widths = mem_array(grid->n_columns, sizeof *widths);
    size_t fitting = grid_measure(grid, indent, widths), begin = b->len;
    if (grid->n_cells) {
        grid_put_line(b, grid->titles, widths, fitting, indent);
    }
    for (size_t i = begin; i < b->len; i++) {
        b->data[i] = (uint8_t)toupper(b->data[i]);
    }
    for (size_t at = 0; at < grid->n_cells; at += grid->n_columns) {
        const char *const *row = (const char *const *)grid->cells + at;
        grid_put_line(b, row, widths, fitting, indent);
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
