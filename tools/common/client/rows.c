/* rows.c: finds values in the answer to a statement. */
#include "tools/common/client/rows.h"

#include "protocol/admin/states.h"
#include "protocol/admin/limits.h"
#include "protocol/base/check.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

struct result rows_new(void)
{
    struct result result;
    result_init(&result, RESULT_MAX);
    return result;
}

const char *rows_missing_column(const struct result *r, const char *sql)
{
    enum answer_kind answer = answer_to(sql);
    for (enum answer_column column = 0; column < N_ANSWER_COLUMNS; column++) {
        if (column_answer(column) == answer && result_column(r, column_name(column)) < 0) {
            return column_name(column);
        }
    }
    return nullptr;
}

const char *rows_value(const struct result *r, size_t row, enum answer_column column)
{
    int at = result_column(r, column_name(column));
    CHECK(at >= 0 || row >= r->nrows);
    return result_value(r, row, (size_t)at, nullptr);
}

const char *rows_text(const struct result *r, size_t row, enum answer_column column)
{
    const char *value = rows_value(r, row, column);
    return value ? value : "";
}

const char *rows_optional(const struct result *r, size_t row, enum optional_column column)
{
    const char *name = column_optional_name(column);
    return result_column(r, name) < 0 ? nullptr : rows_cell_or(r, row, name, "");
}

const char *rows_cell_or(const struct result *r, size_t row, const char *column, const char *absent)
{
    const char *value = result_get(r, row, column);
    return value ? value : row < r->nrows && result_column(r, column) >= 0 ? "" : absent;
}

const char *rows_single(const struct result *r)
{
    const char *value = result_value(r, 0, 0, nullptr);
    return value ? value : "";
}

const char *rows_find(const struct result *r, const char *prefix, const char *name)
{
    size_t n = strlen(prefix);
    for (size_t i = 0; i < r->nrows; i++) {
        const char *key = result_value(r, i, 0, nullptr);
        if (key && strncasecmp(key, prefix, n) == 0 && strcasecmp(key + n, name) == 0) {
            return result_value(r, i, 1, nullptr);
        }
    }
    return nullptr;
}

bool value_is_yes(const char *value)
{
    return value && (strcasecmp(value, "yes") == 0 || strcasecmp(value, "on") == 0 ||
                     strcasecmp(value, "true") == 0 || strcmp(value, "1") == 0);
}

const char *row_text(const struct row_cursor *in, enum answer_column column)
{
    return rows_text(in->rows, in->row, column);
}

uint64_t row_number(const struct row_cursor *in, enum answer_column column)
{
    return strtoull(row_text(in, column), nullptr, 10);
}

uint8_t row_byte(struct row_cursor *in, enum answer_column column)
{
    uint64_t number = row_number(in, column);
    if (number > UINT8_MAX) {
        in->bad = column_name(column);
        return 0;
    }
    return (uint8_t)number;
}

int row_state(struct row_cursor *in, enum answer_column column, const char *const *names, size_t n)
{
    int state = state_name_find(names, n, row_text(in, column));
    if (state < 0) {
        in->bad = column_name(column);
        return 0;
    }
    return state;
}

bool row_is_yes(const struct row_cursor *in, enum answer_column column)
{
    return value_is_yes(row_text(in, column));
}

size_t rows_next_by_number(const struct result *r, enum answer_column column,
                           unsigned long long *number)
{
    unsigned long long after = *number;
    size_t next = r->nrows;
    for (size_t row = 0; row < r->nrows; row++) {
        unsigned long long value = strtoull(rows_text(r, row, column), nullptr, 10);
        if (value > after && (next == r->nrows || value < *number)) {
            next = row;
            *number = value;
        }
    }
    return next;
}
