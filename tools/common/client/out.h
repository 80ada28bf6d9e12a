/* out.h: the output of a program: text for people (for tables, see grid.h), JSON for programs. Both
 * are built in a buffer and written at the end. Only out_write and out_print have side effects. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_OUT_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_OUT_H

#include "protocol/admin/columns.h"
#include "protocol/base/buf.h"
#include "protocol/base/err.h"
#include "protocol/wire/result.h"

/* ---- text ---- */

bool out_is_utf8(const uint8_t *text, size_t n);

/* Appends bytes of unknown origin in a form that is safe for a terminal: characters that are
 * not printable (protocol/base/text.h) become \n, \t or \xNN. */
void out_plain(struct buf *b, const char *text, size_t n);
/* Appends `before`, then `text` as out_plain does, then `after`. `before` and `after` are texts of
 * this program and need no escaping. */
void out_text(struct buf *b, const char *before, const char *text, const char *after);

/* Appends "title: value". All values begin in the same column. An empty value or NULL becomes
 * "-". */
void out_pair(struct buf *b, unsigned indent, unsigned width, const char *title, const char *value);

/* Appends each row as lines "name: value". */
void out_vertical(struct buf *b, const struct result *r);

/* ---- JSON ---- */

/* A JSON document that is being written. Commas, line breaks and indentation are added
 * automatically. `key` is only for values in an object; in a list it is NULL. */
struct json {
    struct buf *b;
    unsigned depth;
    bool first; /* nothing was written at this depth yet */
    bool is_line;
};

/* Begins a document with '{' or '['; json_end ends it with '}' or ']'. */
struct json json_begin(struct buf *b, char bracket);
struct json json_begin_line(struct buf *b); /* an object without line breaks */
void json_end(struct json *j, char bracket);
void json_open(struct json *j, const char *key, char bracket);                /* '{' or '[' */
void json_close(struct json *j, char bracket);                                /* '}' or ']' */
void json_text(struct json *j, const char *key, const char *value, size_t n); /* value NULL: null */
void json_str(struct json *j, const char *key, const char *value);            /* NULL: null */
void json_bool(struct json *j, const char *key, bool value);
void json_u64(struct json *j, const char *key, uint64_t value);
/* for a text that is known to be a JSON value, such as a number with an exponent */
void json_raw(struct json *j, const char *key, const char *number);
/* Writes a number if the text is a decimal number; otherwise a string. NULL and "" become null. */
void json_number(struct json *j, const char *key, const char *digits);
/* Writes one value of a result: a number from a numeric column, true or false from a column of yes
 * and no, otherwise a string or null. */
void json_cell(struct json *j, const char *key, const struct result *r, size_t row, size_t column);
/* Writes one row as an object. The keys are the column names in lower case; out.c lists the
 * exceptions. */
void json_row(struct json *j, const char *key, const struct result *r, size_t row);
/* Writes all rows as a list of such objects. */
void json_rows(struct json *j, const char *key, const struct result *r);
/* Like json_rows, but writes a whole document. */
void out_json_rows(struct buf *b, const struct result *r);

/* ---- output ---- */

/* Writes everything to `fd`. It is not an error if the reader has closed the pipe; then `b` is not
 * empty afterwards. */
[[nodiscard]] int out_write(int fd, struct buf *b, struct errmsg *em);
/* Like out_write, for all output that may reach a terminal. Apart from newlines and tabs, it
 * escapes what out_plain does, so a name that was appended without escaping cannot control the
 * terminal. */
[[nodiscard]] int out_print(int fd, struct buf *b, struct errmsg *em);

#endif
