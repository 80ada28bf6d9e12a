/* sql_filter.c: LIKE 'pattern' and WHERE condition, as in SHOW VARIABLES and SHOW STATUS.
 *
 * A condition compares the columns Variable_name and Value with =, <>, LIKE and IN. AND, OR, NOT
 * and parentheses join comparisons. The condition is read once to find syntax errors, and then read
 * again for each row. This is fast enough, because there are few rows.
 *
 * LIKE works only on names, and its pattern has a maximum length. So a short statement cannot cause
 * a long computation. */
#include "node/sql/sql_call.h"

#include <string.h>
#include <strings.h>

struct filter_row {
    const char *name, *value;
};

static const char *filter_read_pattern(struct sql_call *call)
{
    const char *pattern = sql_take_string(call);
    if (pattern && strlen(pattern) > SQL_PATTERN_MAX) {
        sql_fail(call, ERROR_limit_exceeded, "the pattern is longer than %d bytes",
                 SQL_PATTERN_MAX);
        return nullptr;
    }
    return pattern;
}

static bool filter_match_condition(struct sql_call *call, struct sql_filter *filter,
                                   const struct filter_row *row);

static bool filter_match_in(struct sql_call *call, const char *column)
{
    bool is = false;
    sql_need_mark(call, "(");
    do {
        const char *text = sql_take_either(call, TOKEN_STRING, TOKEN_NUMBER);
        is = is || (text && strcasecmp(column, text) == 0);
    } while (sql_take_mark(call, ","));
    sql_need_mark(call, ")");
    return is;
}

static bool filter_match_comparison(struct sql_call *call, struct sql_filter *filter,
                                    const struct filter_row *row)
{
    const struct sql_token *token = sql_take(call);
    bool named = sql_is_name(token);
    bool is_value = named && strcasecmp(token->text, "Value") == 0;
    if (!is_value && !(named && strcasecmp(token->text, "Variable_name") == 0)) {
        call->at -= token->kind != TOKEN_END;
        return sql_syntax(call);
    }
    filter->uses_value = filter->uses_value || is_value;
    const char *column = is_value ? row->value : row->name;
    bool negated = sql_take_word(call, "NOT");
    if (sql_take_word(call, "IN")) {
        return filter_match_in(call, column) != negated;
    }
    if (!is_value && sql_take_word(call, "LIKE")) {
        const char *pattern = filter_read_pattern(call);
        return pattern && sql_like(column, pattern) != negated;
    }
    bool differs = sql_take_mark(call, "<>") || sql_take_mark(call, "!=");
    if (negated || (!differs && !sql_take_mark(call, "="))) {
        return sql_syntax(call);
    }
    const char *text = sql_take_either(call, TOKEN_STRING, TOKEN_NUMBER);
    return text && (strcasecmp(column, text) == 0) != differs;
}

static bool filter_match_not(struct sql_call *call, struct sql_filter *filter,
                             const struct filter_row *row)
{
    bool negated = false;
    while (sql_take_word(call, "NOT")) {
        negated = !negated;
    }
    if (!sql_take_mark(call, "(")) {
        return filter_match_comparison(call, filter, row) != negated;
    }
    if (call->depth >= SQL_DEPTH_MAX) {
        return sql_error(call, 1436, "HY000", "the condition is nested deeper than %d",
                         SQL_DEPTH_MAX);
    }
    call->depth++;
    bool is = filter_match_condition(call, filter, row);
    call->depth--;
    sql_need_mark(call, ")");
    return is != negated;
}

/* AND binds tighter than OR. */
static bool filter_match_condition(struct sql_call *call, struct sql_filter *filter,
                                   const struct filter_row *row)
{
    bool any = false, all = true;
    for (;;) {
        all = filter_match_not(call, filter, row) && all;
        if (sql_take_word(call, "OR") || sql_take_mark(call, "||")) {
            any = any || all;
            all = true;
        } else if (!sql_take_word(call, "AND") && !sql_take_mark(call, "&&")) {
            return any || all;
        }
    }
}

bool sql_filter_read(struct sql_call *call, struct sql_filter *filter)
{
    *filter = (struct sql_filter){};
    if (sql_take_word(call, "LIKE")) {
        filter->like = filter_read_pattern(call);
    } else if (sql_take_word(call, "WHERE")) {
        static const struct filter_row none = {"", ""};
        filter->where = call->at;
        filter_match_condition(call, filter, &none);
    }
    return sql_expect_end(call);
}

bool sql_filter_match(struct sql_call *call, const struct sql_filter *filter, const char *name,
                      const char *value)
{
    if (filter->like) {
        return sql_like(name, filter->like);
    }
    if (!filter->where) {
        return true;
    }
    struct sql_filter scratch = *filter;
    struct filter_row row = {name, value ? value : ""};
    size_t end = call->at;
    call->at = filter->where;
    bool is = filter_match_condition(call, &scratch, &row);
    call->at = end;
    return is;
}

void sql_filter_rows(struct sql_call *call, struct table *all)
{
    struct sql_filter filter;
    if (sql_filter_read(call, &filter)) {
        struct table *table = table_for(ANSWER_VARIABLE);
        for (size_t row = 0; row < table_rows(all); row++) {
            const char *name = table_cell(all, row, 0, nullptr),
                       *value = table_cell(all, row, 1, nullptr);
            if (sql_filter_match(call, &filter, name, value)) {
                TABLE_ROW(table, name, value);
            }
        }
        reply_rows(call->reply, table);
    }
    table_free(all);
}
