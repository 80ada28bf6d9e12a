/* schema_text.c: writes a client's expressions anew, so that the source can run them safely.
 *
 * The cluster's account may have more privileges on the source than the client has on the node. And
 * a server splits some texts differently than our lexer: for it 1e0INTO is a number and a keyword,
 * and two dashes with a blank after them begin a comment. So no piece of the client's text is
 * copied:
 * - A word is written as a keyword or a function only if the lists below have it. Every other word
 * is put in backquotes, so the source can only take it for a name.
 * - Strings are quoted anew, and there is a blank between any two tokens.
 * - Parentheses have to match, so an expression cannot leave the place that its caller gave it.
 *
 * The result cannot name a table, call a stored function, or read a variable.
 *
 * An account that is limited to tables may only compare. The source also works on the rows that are
 * hidden from that account, so a count, or the error of an overflow, would tell about them. */
#include "node/compat/schema.h"

#include "protocol/base/mem.h"
#include "protocol/wire/statement.h"

/* Maximum number of tokens of a statement. A server works through an expression by recursion. */
enum { TOKENS_MAX = 2048 };

static const char KEYWORDS[] =
    "AND|OR|NOT|IN|IS|NULL|TRUE|FALSE|LIKE|ESCAPE|BETWEEN|BINARY|COLLATE|"
    "CASE|WHEN|THEN|ELSE|END|AS|ASC|DESC|DISTINCT";
/* REPLACE and REPEAT are missing on purpose: a few nested calls fill the source's memory. */
static const char FUNCTIONS[] =
    "IF|IFNULL|NULLIF|COALESCE|ISNULL|UPPER|LOWER|UCASE|LCASE|CONCAT|SUBSTRING|SUBSTR|LEFT|RIGHT|"
    "LOCATE|INSTR|LENGTH|CHAR_LENGTH|TRIM|COUNT|MIN|MAX|SUM";
/* In backquotes these words would be harmless too, but the source's error would be confusing. */
static const char REFUSED[] =
    "SELECT|FROM|INTO|UNION|EXCEPT|INTERSECT|WITH|TABLE|VALUES|PROCEDURE|FOR|LOCK|JOIN";

static bool is_mark(const struct sql_token *token, const char *mark)
{
    return token->kind == TOKEN_MARK && strcmp(token->text, mark) == 0;
}

void schema_refuse_token(struct sql_call *call)
{
    sql_error(
        call, 1235, "42000",
        "a node has no tables. The source answers a simple SELECT from one table of INFORMATION_SCHEMA, but '%.64s' is not supported in it",
        sql_peek(call)->text);
}

/* Writes the next token, which is a word or a name in backquotes, and what belongs to it: the
 * parenthesis of a function, or the column after a table. False: it is not allowed. */
static bool put_word(struct sql_call *call, struct buf *sql, unsigned *depth)
{
    const struct sql_token *t = sql_peek(call); /* after the last token there is TOKEN_END */
    bool calls = is_mark(t + 1, "(");
    if (sql_is_one_of(t, KEYWORDS)) {
        buf_str(sql, t->text);
    } else if (calls && sql_is_one_of(t, "DATABASE|SCHEMA") && is_mark(t + 2, ")")) {
        /* the node's session on the source has no database */
        if (call->session->db[0]) {
            statement_quote(sql, call->session->db);
        } else {
            buf_str(sql, "NULL");
        }
        call->at += 2;
    } else if (calls && sql_is_one_of(t, FUNCTIONS)) {
        buf_printf(sql, "%s(", t->text); /* with a blank, COUNT would be a stored function */
        call->at++;
        ++*depth;
    } else if (calls || sql_is_one_of(t, REFUSED)) {
        return false;
    } else {
        sql_put_name(sql, t->text);
        if (is_mark(t + 1, ".") && is_mark(t + 2, "*")) {
            buf_str(sql, ".*");
            call->at += 2;
        } else if (is_mark(t + 1, ".") && sql_is_name(t + 2) && !is_mark(t + 3, "(")) {
            buf_u8(sql, '.');
            sql_put_name(sql, t[2].text);
            call->at += 2;
        }
    }
    return true;
}

static bool put_mark(const struct sql_token *t, struct buf *sql, unsigned *depth)
{
    static const char *const marks[] = {"(",  ")",  ",", "=", "<>", "!=", "<", ">",
                                        "<=", ">=", "+", "-", "*",  "/",  "%"};
    bool known = false;
    for (size_t i = 0; i < sizeof marks / sizeof *marks; i++) {
        known = known || is_mark(t, marks[i]);
    }
    if (!known || (is_mark(t, ")") && !*depth)) {
        return false;
    }
    *depth = *depth + is_mark(t, "(") - is_mark(t, ")");
    buf_str(sql, t->text);
    return true;
}

static bool computes(const struct sql_token *t)
{
    bool all_columns = is_mark(t, "*") && (is_mark(t + 1, ",") || sql_is_word(t + 1, "FROM"));
    return sql_is_word(t, "DISTINCT") || (sql_is_one_of(t, FUNCTIONS) && is_mark(t + 1, "(")) ||
           (t->kind == TOKEN_MARK && strchr("+-*/%", t->text[0]) && !all_columns);
}

static bool put_token(struct sql_call *call, struct buf *sql, unsigned *depth)
{
    const struct sql_token *t = sql_peek(call);
    if (computes(t) && schema_is_limited(call->session)) {
        return sql_error(call, 1235, "42000",
                         "'%.64s' is not supported for an account that is limited to tables",
                         t->text);
    }
    buf_u8(sql, ' ');
    switch (t->kind) {
    case TOKEN_WORD:
    case TOKEN_QUOTED: return put_word(call, sql, depth);
    case TOKEN_MARK: return put_mark(t, sql, depth);
    case TOKEN_STRING: statement_quote(sql, t->text); return true;
    case TOKEN_NUMBER: buf_str(sql, t->text); return true;
    default: return false;
    }
}

/* The source names a column without an alias by its text, and ours differs from the client's. */
static void put_heading(const struct sql_call *call, struct buf *sql, const struct sql_token *first,
                        const struct sql_token *last)
{
    enum { HEADING_MAX = 255 }; /* bytes */
    size_t n = last->end - first->at;
    if (n <= HEADING_MAX) {
        LOCAL_STR(heading) = mem_printf("%.*s", (int)n, call->text + first->at);
        buf_str(sql, " AS ");
        sql_put_name(sql, heading);
    }
}

void schema_put_expressions(struct sql_call *call, struct buf *sql, const char *until)
{
    bool select_list = strcmp(until, "FROM") == 0;
    const struct sql_token *first = sql_peek(call); /* of the expression that is written now */
    unsigned depth = 0;
    if (call->tokens->n > TOKENS_MAX) {
        sql_fail(call, "the statement is too long: it has more than %d tokens", TOKENS_MAX);
    }
    while (!call->failed && sql_peek(call)->kind != TOKEN_END &&
           (depth || !sql_is_one_of(sql_peek(call), until))) {
        if (!put_token(call, sql, &depth) || depth > SQL_DEPTH_MAX) {
            schema_refuse_token(call);
        }
        const struct sql_token *last = sql_take(call), *next = sql_peek(call);
        if (select_list && !depth && is_mark(last, ")") &&
            (is_mark(next, ",") || sql_is_word(next, "FROM"))) {
            put_heading(call, sql, first, last);
        }
        if (!depth && (is_mark(last, ",") || sql_is_word(last, "DISTINCT"))) {
            first = next;
        }
    }
    if (depth) {
        sql_syntax(call);
    }
}
