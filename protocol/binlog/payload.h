/* payload.h: returns the events of a compressed transaction (MySQL) one by one. It needs memory for
 * the largest of them, and not for the transaction.
 *
 * The caller owns the struct and uses it on one thread. It can be used for many transactions.
 * A packer does the opposite. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_PAYLOAD_H
#define HOLDFAST_PROTOCOL_BINLOG_PAYLOAD_H

#include "protocol/binlog/event.h"

struct payload_stream;

struct payload_stream *payload_stream_new(void);
void payload_stream_free(struct payload_stream *s);           /* NULL is allowed */
size_t payload_stream_memory(const struct payload_stream *s); /* bytes; NULL is allowed */

/* The bytes of the payload must stay valid until its last event was taken. */
[[nodiscard]] int payload_stream_begin(struct payload_stream *s,
                                       const struct event_payload *payload, struct errmsg *em);
/* Returns 1 and the next event, 0 at the end, or an error. The event has no checksum, and is valid
 * until the next call. */
[[nodiscard]] int payload_stream_next(struct payload_stream *s, struct span *event,
                                      struct errmsg *em);

struct payload_packer;

struct payload_packer *payload_packer_new(void);
void payload_packer_free(struct payload_packer *p);           /* NULL is allowed */
size_t payload_packer_memory(const struct payload_packer *p); /* bytes; NULL is allowed */

void payload_packer_begin(struct payload_packer *p);
void payload_packer_add(struct payload_packer *p, struct span event);
/* Appends the fields of a TRANSACTION_PAYLOAD event to `head`. Returns the compressed events, which
 * follow them, and are valid until the next call. Empty: they are too large for an event. */
struct span payload_packer_end(struct payload_packer *p, struct buf *head);

#endif
