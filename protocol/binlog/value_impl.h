/* value_impl.h: what value.c and value_json.c share. A function that returns false has found bytes
 * that are not a value of its type. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_VALUE_IMPL_H
#define HOLDFAST_PROTOCOL_BINLOG_VALUE_IMPL_H

#include "protocol/binlog/value.h"

void value_put_unsigned(struct buf *out, uint64_t number);
void value_put_signed(struct buf *out, uint64_t bits, size_t size); /* of `size` bytes */
/* These three read their value from the cursor. */
[[nodiscard]] bool value_put_shortest(struct buf *out, struct cur *c, bool is_float);
[[nodiscard]] bool value_put_decimal(struct buf *out, struct cur *c, unsigned digits,
                                     unsigned scale);
[[nodiscard]] bool value_put_json(struct buf *out, struct cur *c, bool is_old_text);

/* Appends a TYPE_DATE, TYPE_TIME or TYPE_DATETIME as text, with `digits` digits after the point.
 * `packed` has these bit fields, the highest first: year * 13 + month, 5 bits for the day, 5 for
 * the hour, 6 for the minute, 6 for the second. A TIME has no date, and 10 bits for the hour. */
[[nodiscard]] bool value_put_packed_time(struct buf *out, uint8_t type, uint64_t packed,
                                         uint64_t microseconds, unsigned digits);

#endif
