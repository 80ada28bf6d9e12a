/* sql_expr.c: evaluates the expressions that clients send: literals, variables, a few functions and
 * operators. Parsing and evaluation happen in one pass.
 *
 * Variables and functions come from call->names. If only the loop knows the value of one of them,
 * the run ends at this point without a result. The statement runs again when the loop has sent the
 * value (sql_ask).
 *
 * Failure modes: a syntax error, an unknown variable (1193) or function (1305), and nesting deeper
 * than SQL_DEPTH_MAX. */
#include "node/sql/sql_call.h"

#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

struct sql_value sql_value_text(const char *text)
{
    return (struct sql_value){.text = mem_str(text)};
}

struct sql_value sql_value_number(int64_t n)
{
    return (struct sql_value){.text = mem_printf("%" PRId64, n), .number = true};
}

void sql_value_free(struct sql_value *value)
{
    mem_free(value->text);
    *value = (struct sql_value){};
}

/* Servers convert a text to a number in the same way: they read the digits at its beginning. */
int64_t sql_value_int(const struct sql_value *value)
{
    return value->text ? strtoll(value->text, nullptr, 10) : 0;
}

static void value_set_number(struct sql_value *value, int64_t n)
{
    mem_free(value->text);
    *value = sql_value_number(n);
}

static bool expr_enter_level(struct sql_call *call)
{
    if (call->depth >= SQL_DEPTH_MAX) {
        return sql_error(call, 1436, "HY000", "the expression is nested deeper than %d",
                         SQL_DEPTH_MAX);
    }
    call->depth++;
    return true;
}

static bool expr_read_arguments(struct sql_call *call, struct sql_value *args, size_t *n)
{
    if (sql_take_mark(call, ")")) {
        return true;
    }
    do {
        if (*n == SQL_ARGS_MAX) {
            return sql_syntax(call);
        }
        if (!sql_expr(call, &args[*n])) {
            return false;
        }
        ++*n;
    } while (sql_take_mark(call, ","));
    return sql_need_mark(call, ")");
}

/* Reads a function call that begins at this word. Some functions need no parentheses, as in
 * servers. */
static bool expr_read_call(struct sql_call *call, struct sql_value *value)
{
    const struct sql_token *token = sql_take(call);
    bool bare = sql_is_word(token, "CURRENT_USER") || sql_is_word(token, "CURRENT_TIMESTAMP");
    struct sql_value args[SQL_ARGS_MAX] = {{}};
    size_t n = 0;
    bool ok;
    if (sql_take_mark(call, "(")) {
        ok = expr_read_arguments(call, args, &n);
    } else if (bare) {
        ok = true;
    } else {
        call->at--;
        return sql_syntax(call);
    }
    if (ok && !call->names->function(call, token->text, args, n, value)) {
        ok = sql_error(call, 1305, "42000", "FUNCTION %.64s does not exist", token->text);
    }
    for (size_t i = 0; i < n; i++) {
        sql_value_free(&args[i]);
    }
    return ok && !call->failed;
}

static bool expr_read_literal(struct sql_call *call, struct sql_value *value)
{
    if (sql_take_word(call, "NULL")) {
        *value = (struct sql_value){.number = true};
    } else if (sql_take_word(call, "TRUE")) {
        *value = sql_value_number(1);
    } else if (sql_take_word(call, "FALSE")) {
        *value = sql_value_number(0);
    } else {
        return false;
    }
    return true;
}

static bool expr_read_primary(struct sql_call *call, struct sql_value *value)
{
    const struct sql_token *token = sql_peek(call);
    switch (token->kind) {
    case TOKEN_STRING: *value = sql_value_text(sql_take(call)->text); return true;
    case TOKEN_NUMBER:
        *value = sql_value_text(sql_take(call)->text);
        value->number = !strchr(token->text, '.') && strlen(token->text) < 19;
        return true;
    case TOKEN_USER:
        *value = sql_value_text(sql_vars_get(call->session->vars, sql_take(call)->text));
        return true;
    case TOKEN_SYSTEM:
        sql_take(call);
        return call->names->variable(call, token->text, value) ||
               sql_error(call, 1193, "HY000", "Unknown system variable '%.64s'", token->text);
    case TOKEN_WORD: return expr_read_literal(call, value) || expr_read_call(call, value);
    case TOKEN_MARK:
        if (sql_take_mark(call, "(")) {
            return sql_expr(call, value) && sql_need_mark(call, ")");
        }
        return sql_syntax(call);
    default: return sql_syntax(call);
    }
}

static bool expr_read_unary(struct sql_call *call, struct sql_value *value)
{
    if (!expr_enter_level(call)) {
        return false;
    }
    bool ok;
    if (sql_take_mark(call, "-")) {
        ok = expr_read_unary(call, value);
        if (ok && value->text) {
            value_set_number(value, (int64_t)(0 - (uint64_t)sql_value_int(value)));
        }
    } else if (sql_take_mark(call, "!")) {
        ok = expr_read_unary(call, value);
        if (ok && value->text) {
            value_set_number(value, sql_value_int(value) == 0);
        }
    } else {
        ok = expr_read_primary(call, value);
    }
    call->depth--;
    return ok;
}

/* Compares as numbers if one of the values is a number, else as texts. Neither value is NULL.
 * Returns < 0, 0 or > 0. */
static int compare_values(const struct sql_value *a, const struct sql_value *b)
{
    if (a->number || b->number) {
        int64_t x = sql_value_int(a);
        int64_t y = sql_value_int(b);
        return x < y ? -1 : x > y;
    }
    return strcasecmp(a->text, b->text);
}

static int64_t apply_operator(const char *mark, const struct sql_value *a,
                              const struct sql_value *b)
{
    uint64_t x = (uint64_t)sql_value_int(a);
    uint64_t y = (uint64_t)sql_value_int(b);
    switch (mark[0]) {
    case '+': return (int64_t)(x + y);
    case '-': return (int64_t)(x - y);
    case '&': return mark[1] ? x && y : (int64_t)(x & y);
    case '|': return mark[1] ? x || y : (int64_t)(x | y);
    case '=': return compare_values(a, b) == 0;
    case '!': return compare_values(a, b) != 0;
    case '<':
        return mark[1] == '>' ? compare_values(a, b) != 0
               : mark[1]      ? compare_values(a, b) <= 0
                              : compare_values(a, b) < 0;
    default: return mark[1] ? compare_values(a, b) >= 0 : compare_values(a, b) > 0;
    }
}

/* The binary operators. Those that bind least are first. */
static const char *const operator_levels[][9] = {
    {"||"}, {"&&"}, {"=", "<>", "!=", "<=", ">=", "<", ">"}, {"|"}, {"&"}, {"+", "-"},
};

constexpr int OPERATOR_LEVELS = sizeof operator_levels / sizeof *operator_levels;

static const char *take_operator(struct sql_call *call, size_t level)
{
    for (size_t i = 0; operator_levels[level][i]; i++) {
        if (sql_take_mark(call, operator_levels[level][i])) {
            return operator_levels[level][i];
        }
    }
    return nullptr;
}

static bool expr_read_binary(struct sql_call *call, size_t level, struct sql_value *value)
{
    if (level == OPERATOR_LEVELS) {
        return expr_read_unary(call, value);
    }
    if (!expr_read_binary(call, level + 1, value)) {
        return false;
    }
    for (const char *mark = take_operator(call, level); mark; mark = take_operator(call, level)) {
        struct sql_value right = {};
        if (!expr_read_binary(call, level + 1, &right)) {
            sql_value_free(&right);
            return false;
        }
        if (value->text && right.text) {
            value_set_number(value, apply_operator(mark, value, &right));
        } else {
            sql_value_free(value);
        }
        sql_value_free(&right);
    }
    return true;
}

bool sql_expr(struct sql_call *call, struct sql_value *value)
{
    *value = (struct sql_value){};
    if (!expr_enter_level(call)) {
        return false;
    }
    bool ok = expr_read_binary(call, 0, value);
    call->depth--;
    call->spent += value->text ? strlen(value->text) : 0;
    /* A short statement can name a long variable many times. */
    if (ok && call->spent > SQL_VALUES_MAX) {
        ok = sql_error(call, 1301, "HY000", "the values are larger than %d bytes", SQL_VALUES_MAX);
    }
    if (!ok || call->failed) {
        sql_value_free(value);
    }
    return ok && !call->failed;
}
