/* sql_call.h: a small SQL language: reads tokens, computes expressions, filters rows. It knows none
 * of Holdfast's statements; those are in node/statements.c.
 *
 * A struct sql_call is one run of one statement. It is on the stack. The memory that it points to
 * belongs to the session (on a worker) or to the struct sql_statement (on the loop). Errors are
 * sticky: the first one is stored in the reply, and all later parsing functions fail without
 * another error. */
#ifndef HOLDFAST_NODE_SQL_SQL_CALL_H
#define HOLDFAST_NODE_SQL_SQL_CALL_H

#include "node/sql/sql_session.h"

#include "protocol/base/buf.h"

/* maximum of sql_call.depth, so that a nested expression cannot use up the stack */
constexpr int SQL_DEPTH_MAX = 64;
constexpr int SQL_COLUMNS_MAX = 4096; /* maximum number of columns in a result */
/* maximum size of all values that one statement computes, bytes */
constexpr int SQL_VALUES_MAX = 16 << 20;
constexpr int SQL_PATTERN_MAX = 256; /* maximum length of a LIKE pattern, bytes */

struct sql_names;

struct sql_call {
    const struct sql_row *row; /* the statement's row in the table of statements */
    const char *text;
    size_t n;
    const struct sql_tokens *tokens;
    size_t at; /* index of the next token */
    struct sql_session *session;
    const struct sql_names *names;
    struct env *env;             /* the worker or the loop, whichever runs the statement */
    struct control *control;     /* NULL on a worker */
    struct sql_request *request; /* NULL on a worker */
    struct reply *reply;
    struct sql_value *args; /* the arguments of the function that runs now */
    size_t n_args;
    unsigned depth; /* levels of nesting around the part that is read now */
    size_t spent;   /* bytes computed so far; limited by SQL_VALUES_MAX */
    bool failed;
    struct sql_statement *statement;
    bool needs_loop; /* set on a worker: the handler must run again on the loop */
    /* set on a worker: the statement runs again when the loop has sent a value (sql_ask) */
    bool asks;
    /* set on the loop: the handler must run again a moment later (node/admin/sql_run.c) */
    bool must_wait;
    /* The handler has passed the request on to somebody who replies. The request may already have
     * been answered and freed, so do not touch it. */
    bool later;
    /* SET reads its statement twice. The first pass sets nothing, so that a syntax error has no
     * effect. */
    bool dry;
};

/* ---- sql_parse.c: reading tokens ---- */

/* Stores the error in the reply. Always returns false. */
bool sql_error(struct sql_call *call, uint16_t code, const char *state, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
/* Fails with one of the NODE_ERRORS of protocol/admin/errors.h. */
#define sql_fail(call, name, ...) sql_error(call, error_number(name), "HY000", __VA_ARGS__)
bool sql_syntax(struct sql_call *call); /* error 1064 at the next token */

const struct sql_token *sql_peek(const struct sql_call *call);
/* Returns the next token and moves on. At the end it returns TOKEN_END again and again. */
const struct sql_token *sql_take(struct sql_call *call);
bool sql_is_word(const struct sql_token *token, const char *word);
/* `words` lists the alternatives: "FROM|WHERE" */
bool sql_is_one_of(const struct sql_token *token, const char *words);
bool sql_is_name(const struct sql_token *token); /* an identifier, with or without backquotes */
bool sql_is_mark(const struct sql_token *token, const char *mark);
bool sql_take_word(struct sql_call *call, const char *word); /* takes the word if it comes next */
bool sql_take_mark(struct sql_call *call, const char *mark);
/* Like sql_take_word; error 1064 if another token comes next. */
bool sql_need_word(struct sql_call *call, const char *word);
bool sql_need_mark(struct sql_call *call, const char *mark);
/* Reads an optional LIMIT [offset,] count, or LIMIT count OFFSET offset. */
void sql_read_range(struct sql_call *call, uint64_t *from, uint64_t *count);
/* Error 1064 if tokens are left. Returns false if anything has failed. */
bool sql_expect_end(struct sql_call *call);
/* Takes a whole number. Error 1064 if something else comes next. */
bool sql_read_number(struct sql_call *call, uint64_t *number);
bool sql_read_u32(struct sql_call *call, uint32_t *value); /* also fails if it does not fit */
/* Takes a token of one of these kinds. NULL and error 1064 if something else comes next. */
const char *sql_take_either(struct sql_call *call, enum sql_token_kind a, enum sql_token_kind b);
/* Takes a string. NULL and error 1064 if something else comes next. */
const char *sql_take_string(struct sql_call *call);
/* Declares that the token which was taken last is no secret. The audit trail shows only such
 * values (node/admin/audit_trail.h). */
void sql_disclose(struct sql_call *call);
const char *sql_take_public(struct sql_call *call); /* sql_take_string, and then sql_disclose */
const char *sql_take_name(struct sql_call *call);   /* like sql_take_string, for an identifier */

/* Takes the next tokens if they match `words`, such as "SHOW [GLOBAL|SESSION] STATUS": | separates
 * alternatives, and a word in brackets may be missing. Otherwise takes none and returns false. */
bool sql_match(struct sql_call *call, const char *words);

/* Sets error 1064 for a text that cannot be read at offset `at`. The error does not quote texts
 * that may contain a password. */
void sql_syntax_reply(struct reply *reply, const struct view *view, const char *text, size_t n,
                      size_t at);

/* ---- sql_expr.c: values and expressions ---- */

struct sql_value {
    char *text;  /* owned by the value; NULL: the SQL value NULL */
    bool number; /* sent to the client as a number */
};

struct sql_value sql_value_text(const char *text);
struct sql_value sql_value_number(int64_t n);
void sql_value_free(struct sql_value *value);
int64_t sql_value_int(const struct sql_value *value);

/* Reads and computes one expression. Returns false after an error. */
bool sql_expr(struct sql_call *call, struct sql_value *value);

/* maximum number of arguments of a function */
constexpr int SQL_ARGS_MAX = 8;

/* The variables and functions that expressions may use. node/compat supplies them (SQL_NAMES). Both
 * functions return false, without an error, if the name is unknown. */
struct sql_names {
    bool (*variable)(struct sql_call *call, const char *name, struct sql_value *value);
    bool (*function)(struct sql_call *call, const char *name, struct sql_value *args, size_t n,
                     struct sql_value *value);
};

/* ---- sql_filter.c: names and values, for SHOW VARIABLES and SHOW STATUS ---- */

/* An optional LIKE 'pattern' or WHERE condition, as read by sql_filter_read. It refers to tokens of
 * the call. */
struct sql_filter {
    const char *like; /* NULL: no pattern */
    size_t where;     /* index of the condition's first token; 0: no condition */
    bool uses_value;  /* the condition compares the column Value, not only the names */
};

/* Reads the filter. Error 1064 if the statement goes on after it. */
bool sql_filter_read(struct sql_call *call, struct sql_filter *filter);
bool sql_filter_match(struct sql_call *call, const struct sql_filter *filter, const char *name,
                      const char *value);

/* Replies with the rows of `table` that the rest of the statement selects. `table` has the columns
 * of ANSWER_VARIABLE. Takes the table. */
void sql_filter_rows(struct sql_call *call, struct table *table);

/* ---- accounts, versions ---- */

/* Returns the version without the "5.5.5-" that MariaDB's greeting puts before it. */
const char *sql_version(const struct view *view);
bool sql_is_mariadb(const struct sql_call *call);
/* The account that a statement names. */
struct sql_account_name {
    char name[USER_NAME_SIZE];
    char host[USER_HOST_SIZE];
};

/* Reads 'user' [@ 'host'] or CURRENT_USER [()]. Error 1064 if something else comes next. A host
 * that no client can have is refused, too. */
bool sql_account(struct sql_call *call, struct sql_account_name *who);
/* sql_own_account writes the account that the client is logged in to. sql_is_own: is `who` that
 * account? */
void sql_own_account(const struct sql_call *call, struct sql_account_name *who);
bool sql_is_own(const struct sql_call *call, const struct sql_account_name *who);

#endif
