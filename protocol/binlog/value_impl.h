/* value_impl.h: what value.c and value_json.c share. A function that returns false has found bytes
 * that are not a value of its type. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_VALUE_IMPL_H
#define HOLDFAST_PROTOCOL_BINLOG_VALUE_IMPL_H

#include "protocol/binlog/value.h"

void value_put_unsigned(struct buf *out, uint64_t number);
void value_put_signed(struct buf *out, uint64_t bits, size_t size); /* of `size` bytes */
/* These three read their value from the cursor. */
bool value_put_shortest(struct buf *out, struct cur *c, bool is_float);
bool value_put_decimal(struct buf *out, struct cur *c, unsigned digits, unsigned scale);
bool value_put_json(struct buf *out, struct cur *c, bool is_old_text);

/* `packed` is a date and a time in bit fields: year * 13 + month, day (5 bits), hour (5), minute
 * (6), second (6). A TIME has 10 bits for the hour, and no date. `type` is TYPE_DATE, TYPE_TIME or
 * TYPE_DATETIME. `digits` of the microseconds are printed. */
bool value_put_packed_time(struct buf *out, uint8_t type, uint64_t packed, uint64_t microseconds,
                           unsigned digits);

#endif
