/* table.h: the reply to a statement, before it is encoded: OK, an error, or rows of text. It is
 * built on a worker or on the loop, and then handed over as a whole. Its receiver frees it. */
#ifndef HOLDFAST_NODE_SQL_TABLE_H
#define HOLDFAST_NODE_SQL_TABLE_H

#include "protocol/admin/columns.h"
#include "protocol/admin/errors.h"
#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"

#include <stddef.h>
#include <stdint.h>

/* The column type that the client is told. The values themselves are always sent as text. */
enum table_type : uint8_t {
    TABLE_TEXT,
    TABLE_NUMBER, /* unsigned 64 bits */
    TABLE_LONG,   /* unsigned 32 bits */
    TABLE_DOUBLE,
    TABLE_BLOB,  /* long text */
    TABLE_NULL,  /* the column of SELECT NULL */
    TABLE_SHORT, /* unsigned 16 bits */
    TABLE_FLOAT,
    TABLE_DATETIME,
};

struct table;
struct sql_statement;
struct sql_vars;

enum reply_kind : uint8_t { REPLY_OK, REPLY_ERROR, REPLY_ROWS };

/* One row of SHOW WARNINGS after the statement. */
struct reply_note {
    const char *level; /* string constant: Note, Warning or Error */
    uint16_t code;
    char text[256];
};

struct reply;

/* The part of a reply that would take too long on the loop. A handler embeds this struct in one
 * that has copies of the facts, or references to immutable ones. The client's worker calls
 * finish(). The statement must not be AT_LEADER, because only rows can be forwarded. */
struct reply_work {
    void (*finish)(struct reply_work *work, struct reply *reply);
    void (*free)(struct reply_work *work); /* on any thread, whether or not finish() has run */
};

struct reply {
    enum reply_kind kind;
    uint64_t affected;
    uint16_t warnings;
    uint16_t code;     /* MySQL's error number; only for REPLY_ERROR */
    char state[6];     /* the error's SQLSTATE */
    char message[512]; /* error text; for REPLY_OK the info text, usually "" */
    struct table *table;
    struct reply_note *notes; /* array of `warnings` notes; further notes were dropped */
    bool keeps_notes;         /* for SHOW WARNINGS: the session keeps the notes that it has */
    /* Set by the loop if it only collected data: the worker runs this statement with the data and
     * makes the final reply (sql_finish_on_worker). NULL: this is the final reply. */
    struct sql_statement *again;
    struct sql_vars *loop_values; /* the data that `again` asked for, by name */
    struct reply_work *work;      /* makes the final reply; NULL: none */
    char *denied; /* for the audit trail: the statement that a worker has denied; NULL: none */
};

/* Does the reply say that the account is missing a privilege? */
static inline bool reply_is_denial(const struct reply *reply)
{
    constexpr int KILL_DENIED = 1095;
    constexpr int PRIVILEGE_MISSING = 1227;
    return reply->kind == REPLY_ERROR &&
           (reply->code == KILL_DENIED || reply->code == PRIVILEGE_MISSING);
}

/* maximum number of notes in one reply; further ones are dropped */
constexpr int REPLY_NOTES_MAX = 64;

struct table *table_new(void);
/* Makes a table with the columns that protocol/admin/columns.h declares. */
struct table *table_for(enum answer_kind answer);
struct table *table_without_optional(enum answer_kind answer);
/* For an answer whose columns our programs do not name. Makes a table from the names, with a blank
 * between them. A name may begin with a type: see table_typed_column. */
struct table *table_of(const char *columns);
void table_free(struct table *table); /* accepts NULL */
/* Call this for all columns before the first row. */
void table_column(struct table *table, const char *name, enum table_type type);
/* Like table_column. The first character of the name may give the type: # NUMBER, ~ LONG, % SHORT,
 * = DOUBLE, ^ FLOAT, @ DATETIME, & BLOB. Without such a character the type is TEXT. */
void table_typed_column(struct table *table, const char *name);
/* Is there a row with NULL in this column? */
bool table_has_null(const struct table *table, size_t column);
/* Begins a row. Then add its cells, one for each column, in order. */
void table_begin_row(struct table *table);
/* Begins a row and adds its first cells, at most 12: texts (NULL: the SQL value NULL) and unsigned
 * numbers. More cells may follow. */
#define TABLE_ROW(table, ...) \
    (table_begin_row(table), \
     TABLE_NTH(__VA_ARGS__, TABLE_12, TABLE_11, TABLE_10, TABLE_9, TABLE_8, TABLE_7, TABLE_6, \
               TABLE_5, TABLE_4, TABLE_3, TABLE_2, TABLE_1, )(table, __VA_ARGS__))
#define TABLE_NTH(a, b, c, d, e, f, g, h, i, j, k, l, nth, ...) nth
#define TABLE_1(t, v) \
    _Generic((v), \
        char *: table_text, \
        const char *: table_text, \
        void *: table_text, \
        typeof(nullptr): table_text, \
        default: table_number)(t, v)
#define TABLE_2(t, v, ...) TABLE_1(t, v), TABLE_1(t, __VA_ARGS__)
#define TABLE_3(t, v, ...) TABLE_1(t, v), TABLE_2(t, __VA_ARGS__)
#define TABLE_4(t, v, ...) TABLE_1(t, v), TABLE_3(t, __VA_ARGS__)
#define TABLE_5(t, v, ...) TABLE_1(t, v), TABLE_4(t, __VA_ARGS__)
#define TABLE_6(t, v, ...) TABLE_1(t, v), TABLE_5(t, __VA_ARGS__)
#define TABLE_7(t, v, ...) TABLE_1(t, v), TABLE_6(t, __VA_ARGS__)
#define TABLE_8(t, v, ...) TABLE_1(t, v), TABLE_7(t, __VA_ARGS__)
#define TABLE_9(t, v, ...) TABLE_1(t, v), TABLE_8(t, __VA_ARGS__)
#define TABLE_10(t, v, ...) TABLE_1(t, v), TABLE_9(t, __VA_ARGS__)
#define TABLE_11(t, v, ...) TABLE_1(t, v), TABLE_10(t, __VA_ARGS__)
#define TABLE_12(t, v, ...) TABLE_1(t, v), TABLE_11(t, __VA_ARGS__)
/* table_text and table_bytes add the SQL value NULL for a NULL pointer. */
void table_text(struct table *table, const char *text);
void table_bytes(struct table *table, const void *text, size_t n);
void table_number(struct table *table, uint64_t v);
void table_number_if(struct table *table, bool known, uint64_t v); /* NULL if it is unknown */
void table_printf(struct table *table, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

size_t table_bytes_held(const struct table *table); /* size of the rows, bytes (roughly) */
size_t table_columns(const struct table *table);
size_t table_rows(const struct table *table);
const char *table_name(const struct table *table, size_t column);
enum table_type table_type(const struct table *table, size_t column);
/* Returns NULL for the SQL value NULL. *n gets the length of the text; n may be NULL. */
const char *table_cell(const struct table *table, size_t row, size_t column, size_t *n);
/* Like table_cell, but "" for the SQL value NULL. */
const char *table_cell_text(const struct table *table, size_t row, size_t column);
/* Appends a row of another table, which begins with the same columns. Those that it does not have
 * become NULL. */
void table_copy_row(struct table *to, const struct table *from, size_t row);

/* reply_ok, reply_error and reply_rows overwrite the reply, but keep its notes. The reply must be
 * zeroed or have been used before. */
void reply_ok(struct reply *reply);
/* Always returns false. */
bool reply_error(struct reply *reply, uint16_t code, const char *state, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
/* Fails with one of the NODE_ERRORS of protocol/admin/errors.h. */
#define reply_fail(reply, name, ...) reply_error(reply, error_number(name), "HY000", __VA_ARGS__)
void reply_rows(struct reply *reply, struct table *table); /* takes the table */
void reply_note(struct reply *reply, const char *level, uint16_t code, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
void reply_free(struct reply *reply);

/* ---- replies that are sent to another node ---- */

/* `index`: the newest log entry that the sending node had applied when it made the reply. */
void reply_put(struct buf *b, const struct reply *r, uint64_t index);
/* False: the bytes are invalid, and there is nothing to free. */
bool reply_read(struct cur *c, struct reply *r, uint64_t *index);
/* Reads a text that another node has sent. Cuts it if it does not fit. */
void reply_read_text(struct cur *c, char *to, size_t size);

#endif
