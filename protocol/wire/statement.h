/* statement.h: the packets of prepared statements: the answer to COM_STMT_PREPARE, and the values
 * in COM_STMT_EXECUTE.
 *
 * The packet does not say how many parameters a statement has; the session that prepared it must
 * know. Parsers take a whole packet and return 0 or E_MALFORMED. The values point into the packet.
 * The functions have no state. */
#ifndef HOLDFAST_PROTOCOL_WIRE_STATEMENT_H
#define HOLDFAST_PROTOCOL_WIRE_STATEMENT_H

#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"
#include "protocol/base/err.h"
#include "protocol/wire/packet.h"

struct wire;

/* STATEMENT_LAST: this id means the statement that was prepared last. TYPE_UNSIGNED: this bit in
 * the type of a value marks it as unsigned. */
constexpr uint32_t STATEMENT_LAST = 0xffffffffu;
constexpr int TYPE_UNSIGNED = 0x8000;

/* The value of a parameter or of a query attribute. */
struct statement_value {
    uint16_t type; /* enum packet_type, perhaps with TYPE_UNSIGNED */
    bool is_null;
    /* The client has sent the value before, with COM_STMT_SEND_LONG_DATA. So COM_STMT_EXECUTE does
     * not contain it, and statement_values leaves `data` and `n` as the caller has set them. */
    bool is_given;
    const uint8_t *data; /* the bytes that were sent, without their length */
    size_t n;
};

/* Reads the id at the beginning of EXECUTE, SEND_LONG_DATA, CLOSE, RESET and FETCH. STATEMENT_LAST
 * means the statement that was prepared last. */
[[nodiscard]] int statement_id(const struct packet *p, uint32_t *id, struct errmsg *em);

/* Reads the n values of COM_STMT_EXECUTE. Keep `values` from one call to the next: a client may
 * send the types only once. */
[[nodiscard]] int statement_values(const struct packet *p, uint32_t caps,
                                   struct statement_value *values, size_t n, struct errmsg *em);

/* Reads COM_STMT_SEND_LONG_DATA: a piece of the value of one parameter. */
[[nodiscard]] int statement_long_data(const struct packet *p, uint16_t *parameter,
                                      const uint8_t **data, size_t *n, struct errmsg *em);

/* Reads `count` values with their NULL bitmap and types, and stores the first n. The others are
 * query attributes. */
void statement_read_values(struct cur *c, uint32_t caps, struct statement_value *values, size_t n,
                           uint64_t count);

/* Puts a text as an SQL string. Quotes and backslashes are doubled, so the text cannot end the
 * string early, whether or not the server treats a backslash as an escape. */
void statement_quote(struct buf *b, const char *text);
/* Appends the value as it is written in a statement, such as 17, 'it''s' or NULL. */
void statement_value_put(struct buf *b, const struct statement_value *value);

/* Puts the answer to COM_STMT_PREPARE: the id and n parameters, but no columns. The rows later come
 * with their column definitions. */
int put_prepared(struct wire *w, uint32_t caps, uint32_t id, size_t n);

#endif
