/* fragment.h: the fragments into which MariaDB 12.3 splits a row event that is larger than
 * binlog_row_event_fragment_threshold. Their chunks form that event, without its checksum. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_FRAGMENT_H
#define HOLDFAST_PROTOCOL_BINLOG_FRAGMENT_H

#include "protocol/binlog/event.h"

struct fragment {
    uint32_t count, number; /* the first has the number 1 */
    struct cur chunk;
};

/* Reads the body of an EVENT_ROWS_FRAGMENT. `previous` is the number of the fragment before it, or
 * 0 if a new row event has to begin. */
[[nodiscard]] int fragment_read(struct cur body, uint32_t previous, struct fragment *fragment,
                                struct errmsg *em);

/* The caller initializes and frees the buffer. */
struct fragment_joiner {
    struct buf event;
    uint32_t previous; /* not 0 while the event is incomplete */
};

/* Returns 1 if `joiner->event` is complete, 0 if more fragments follow, or an error. */
[[nodiscard]] int fragment_join(struct fragment_joiner *joiner, struct cur body, struct errmsg *em);

#endif
