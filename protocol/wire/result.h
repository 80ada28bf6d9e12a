/* result.h: the answers of a server: OK, ERR, EOF and result sets. The server side writes them, the
 * client side reads them.
 *
 * `caps` are always the capabilities that both sides have. The writers put packets into the wire
 * and continue its sequence numbers; their errors are sticky in the wire's output. The caller owns
 * the structs and uses them on one thread. */
#ifndef HOLDFAST_PROTOCOL_WIRE_RESULT_H
#define HOLDFAST_PROTOCOL_WIRE_RESULT_H

#include "protocol/base/buf.h"
#include "protocol/base/err.h"
#include "protocol/wire/packet.h"

#include <stdarg.h>

struct wire;

/* ---- writing: single packets ---- */

constexpr int ERR_TEXT_MAX = 511; /* max bytes of an error text, as in MySQL */

struct ok_info {
    uint64_t affected;
    uint64_t insert_id;
    uint16_t status; /* bits of enum packet_status */
    uint16_t warnings;
    const char *info; /* a message for the client; NULL: none */
};

/* puts a plain OK packet, without row counts or a text */
int put_ok(struct wire *w, uint32_t caps);
int put_ok_info(struct wire *w, uint32_t caps, const struct ok_info *info);

/* If `sqlstate` is NULL, it is derived from `code`. The text is cut at ERR_TEXT_MAX bytes, but
 * never inside a UTF-8 character. */
int put_err(struct wire *w, unsigned code, const char *sqlstate, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
int put_err_text(struct wire *w, unsigned code, const char *sqlstate, const char *text);

/* The classic EOF packet. It also ends a non-blocking dump, whatever the capabilities are. */
int put_eof(struct wire *w, uint16_t status, uint16_t warnings);

/* ---- writing: result sets ---- */

struct column {
    const char *name;
    uint8_t type;     /* enum packet_type */
    uint32_t length;  /* max bytes of a value as text */
    uint16_t charset; /* 0: use utf8mb4 for a text column, binary for a number */
    uint16_t flags;
    uint8_t decimals;  /* digits after the point; MySQL sends 31 for text columns */
    const char *table; /* name of the column's table; NULL is sent as "" */
};

int put_column(struct wire *w, const struct column *column); /* puts one column definition */
/* Puts an EOF packet or, with CAP_DEPRECATE_EOF, an OK packet that begins with the byte 0xfe. It
 * ends the rows of a result set, and is also the answer to COM_SET_OPTION. */
int put_end(struct wire *w, uint32_t caps, uint16_t status, uint16_t warnings);

#define COLUMN_TEXT(name_, chars_) \
    {.name = (name_), .type = TYPE_VAR_STRING, .length = (chars_) * 4u, .decimals = 31}
#define COLUMN_U64(name_) \
    {.name = (name_), \
     .type = TYPE_LONGLONG, \
     .length = 21, \
     .flags = COLUMN_NOT_NULL | COLUMN_BINARY | COLUMN_UNSIGNED}

/* To write a result set, call rowset_begin, then for each row rowset_row and one value function for
 * each column in order, then rowset_end_with. The wrong number of values fails a CHECK. The caller
 * owns the struct; it needs no freeing. Between these calls, do not put anything else into the
 * wire. */
struct rowset {
    struct wire *w;
    uint32_t caps;
    size_t ncols;
    size_t at; /* number of the next column; ncols: the row is complete */
    bool in_row;
    uint64_t nrows;
    struct buf *row; /* the packet that is being built */
    /* Write rows in the binary format of prepared statements. The caller sets this after
     * rowset_begin. */
    bool binary;
    size_t nulls; /* binary rows: offset in `row` of the bitmap that marks NULL values */
};

void rowset_begin(struct rowset *rs, struct wire *w, uint32_t caps, const struct column *columns,
                  size_t ncols);
void rowset_row(struct rowset *rs); /* begins a row, and ends the previous one */
void rowset_null(struct rowset *rs);
void rowset_bytes(struct rowset *rs, const void *data, size_t n);
/* Only for binary rows: puts a number, or the bytes of a floating-point number. `width` is the
 * number of bytes that the column's type has. Texts are put with rowset_bytes there, too. */
void rowset_fixed(struct rowset *rs, uint64_t v, size_t width);
int rowset_end_with(struct rowset *rs, uint16_t status, uint16_t warnings);

/* ---- reading ---- */

constexpr int RESULT_MORE = 0;
constexpr int RESULT_DONE = 1;
constexpr int RESULT_COLUMNS_MAX = 4096;

/* The answer to one command. Call result_packet for each packet until it does not return
 * RESULT_MORE. The whole answer is kept in memory. It fails if the values need more than `max`
 * bytes, or their index (16 bytes per value) does. */
struct result {
    /* from the OK packet, or from the packet that ends a result set */
    uint64_t affected;
    uint64_t insert_id;
    /* if STATUS_MORE_RESULTS is set, another result follows: call result_reset and continue */
    uint16_t status;
    uint16_t warnings;
    /* From an ERR packet. result_packet then returns E_PEER, or E_DENIED for the errors 1044, 1045
     * and 1227, and the message in `em` is "message (code)". */
    unsigned code;
    char sqlstate[6];
    char message[512];

    bool has_rows; /* this is a result set, even if it has no rows */
    size_t ncols;
    size_t nrows;

    /* private to result_read.c */
    int state;
    size_t seen_cols;
    struct buf text; /* names and values, each followed by a NUL */
    /* array of struct result_cell: first the columns, then the values of all rows */
    struct buf index;
};

void result_init(struct result *r, size_t max);
void result_reset(struct result *r); /* empties the result, so that it can take the next answer */
/* Forgets the rows that have been read so far, so that an answer of any size can be read. */
void result_drop_rows(struct result *r);
void result_free(struct result *r);
/* These pass the columns and rows of a complete result to another process of the same program.
 * result_load returns false, and leaves `r` unchanged, if the bytes are invalid. */
void result_save(const struct result *r, struct buf *out);
[[nodiscard]] bool result_load(struct result *r, const void *data, size_t n);
void result_copy(struct result *to, const struct result *from); /* replaces `to` */
size_t result_size(const struct result *r); /* bytes of its values and their index */

/* Takes the next packet. Returns RESULT_MORE or RESULT_DONE. E_PEER, E_DENIED: an error of the
 * server; the connection can be used again. E_MALFORMED, E_TOOBIG: close the connection. */
[[nodiscard]] int result_packet(struct result *r, uint32_t caps, const struct packet *p,
                                struct errmsg *em);

/* NULL if there is no such column */
const char *result_column_name(const struct result *r, size_t col);
uint8_t result_column_type(const struct result *r, size_t col);
/* Finds the number of a column by its name, in upper or lower case. -1: there is no such column. */
int result_column(const struct result *r, const char *name);

/* The value, followed by a NUL. *n is its length without the NUL; `n` may be NULL. Returns NULL for
 * an SQL NULL, and if the row or column does not exist. Valid until result_reset or result_free. */
const char *result_value(const struct result *r, size_t row, size_t col, size_t *n);
const char *result_get(const struct result *r, size_t row, const char *column);

/* Reads an ERR packet without a struct result. Returns 0 or E_MALFORMED. */
[[nodiscard]] int err_packet_parse(const struct packet *p, unsigned *code, char sqlstate[6],
                                   char *message, size_t size);

#endif
