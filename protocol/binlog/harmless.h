/* harmless.h: distinguishes logged events that change data from those that do not. Pure
 * functions. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_HARMLESS_H
#define HOLDFAST_PROTOCOL_BINLOG_HARMLESS_H

#include "protocol/binlog/event.h"

constexpr int HARMLESS_UNPACKED_MAX = 1 << 20; /* bytes; anything larger counts as a change */

/* Reads the statement of a query event. A compressed one is unpacked into `text`. */
[[nodiscard]] bool harmless_read_statement(const struct event_format *f, const uint8_t *event,
                                           size_t n, uint8_t type, struct buf *text,
                                           struct event_query *q);
/* Is this statement maintenance rather than a data change? Examples: FLUSH, ANALYZE TABLE. */
bool harmless_statement(const struct event_query *q);
/* Appends the first word of a statement. The rest may contain a password. */
void harmless_put_verb(const struct event_query *q, struct buf *out);

/* Can an event of this type be the first sign of a data change in its transaction? */
bool harmless_must_judge(uint8_t type);
/* False if the event shows that a client has changed data. Then appends a description without any
 * values, such as "rows of shop.orders". Unlike harmless_statement, it also accepts a statement
 * that only looks like one of the server's own. */
bool harmless_event(const struct event_format *f, const uint8_t *event, size_t n, struct buf *what);

#endif
