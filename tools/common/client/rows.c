/* rows.c: finds values in the answer to a statement. */
#include "tools/common/client/rows.h"

#include "protocol/admin/states.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { RESULT_MAX = 64 << 20 }; /* bytes */

struct result rows_new(void)
{
    struct result result;
    result_init(&result, RESULT_MAX);
    return result;
}

const char *rows_cell(const struct result *r, size_t row, const char *column)
{
    const char *value = result_get(r, row, column);
    return value ? value : "";
}

const char *rows_either(const struct result *r, const char *newer, const char *older)
{
    return rows_cell(r, 0, result_get(r, 0, newer) ? newer : older);
}

const char *rows_find(const struct result *r, const char *prefix, const char *name)
{
    size_t n = strlen(prefix);
    for (size_t i = 0; i < r->nrows; i++) {
        const char *key = result_value(r, i, 0, NULL);
        if (key && strncasecmp(key, prefix, n) == 0 && strcasecmp(key + n, name) == 0) {
            return result_value(r, i, 1, NULL);
        }
    }
    return NULL;
}

bool value_is_yes(const char *value)
{
    return value && (strcasecmp(value, "yes") == 0 || strcasecmp(value, "on") == 0 ||
                     strcasecmp(value, "true") == 0 || strcmp(value, "1") == 0);
}

const char *row_text(struct row_reader *in, const char *column)
{
    if (result_column(in->rows, column) < 0) {
        in->bad = column;
    }
    return rows_cell(in->rows, in->row, column);
}

uint64_t row_number(struct row_reader *in, const char *column)
{
    return strtoull(row_text(in, column), NULL, 10);
}

int row_state(struct row_reader *in, const char *column, const char *const *names, size_t n)
{
    int state = state_name_find(names, n, row_text(in, column));
    if (state < 0) {
        in->bad = column;
        return 0;
    }
    return state;
}

bool row_is_yes(struct row_reader *in, const char *column)
{
    return value_is_yes(row_text(in, column));
}

size_t rows_next_by_number(const struct result *r, const char *column, unsigned long long *number)
{
    unsigned long long after = *number;
    size_t next = r->nrows;
    for (size_t row = 0; row < r->nrows; row++) {
        unsigned long long value = strtoull(rows_cell(r, row, column), NULL, 10);
        if (value > after && (next == r->nrows || value < *number)) {
            next = row;
            *number = value;
        }
    }
    return next;
}
