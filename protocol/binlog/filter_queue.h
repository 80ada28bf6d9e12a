/* filter_queue.h: the events that a filter has decided on, until its caller takes them. Private to
 * filter.c.
 *
 * The newest events may be held: they are not returned before the filter has seen what follows. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_FILTER_QUEUE_H
#define HOLDFAST_PROTOCOL_BINLOG_FILTER_QUEUE_H

#include "protocol/binlog/event.h"

/* The head of an event in the queue. The event's `n` bytes follow, and then room for a checksum. */
struct queued_event {
    size_t n;       /* bytes of header and body */
    size_t size;    /* zeros are added to give the event this size with its checksum; 0: none are */
    bool is_hidden; /* the reader may not see the event; at most a filler of its size is sent */
    bool is_known;  /* the reader got the event before it reconnected */
    bool is_inner;  /* the event comes from a compressed transaction */
};

/* The events in the order in which they are sent. Call filter_queue_init first. */
struct filter_queue {
    struct buf bytes;
    size_t next, held; /* offsets in `bytes`: the first event, and the first one that is held */

    /* the event that was returned last, if zeros were added to it */
    struct buf filled; /* the whole event, or its current piece */
    size_t left;       /* bytes that have not been returned */
    size_t crc_size;
    uint32_t crc; /* of the bytes that have been returned */
};

void filter_queue_init(struct filter_queue *q);
void filter_queue_free(struct filter_queue *q);

/* Adds an event, and holds it. Returns the place for its bytes; NULL: it is too large. */
[[nodiscard]] uint8_t *filter_queue_add(struct filter_queue *q, const struct queued_event *event);
/* Returns the bytes of the oldest event that is held; NULL: there is none. */
uint8_t *filter_queue_first_held(struct filter_queue *q);
void filter_queue_hide_held(struct filter_queue *q);
void filter_queue_release(struct filter_queue *q);

/* Takes the next event that is not held; NULL: there is none. Valid until the next one is added. */
struct queued_event *filter_queue_take(struct filter_queue *q);
/* Completes an event that was taken: its size, its zeros and its checksum. Returns all of it, or
 * its beginning; then q->left says how much filter_queue_next_piece has to return. */
struct span filter_queue_complete(struct filter_queue *q, struct queued_event *event,
                                  size_t crc_size);
struct span filter_queue_next_piece(struct filter_queue *q, size_t max);

#endif
