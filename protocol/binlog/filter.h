/* filter.h: changes the events of a binlog for one reader. It removes everything unrelated to the
 * reader's tables, and unpacks compressed events.
 *
 * The reader gets every transaction with its GTID, even if nothing is left in it. It gets the rows
 * of its tables and their DDL (filter_query.c), and no other statement.
 *
 * Each event that comes out has an end position in the original file, and a reader may continue at
 * any of these positions. Where one event becomes several, they have positions inside it.
 *
 * The caller feeds whole transactions in order. Before each event, it calls filter_next until that
 * returns 0. One thread uses a filter. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_FILTER_H
#define HOLDFAST_PROTOCOL_BINLOG_FILTER_H

#include "protocol/binlog/event.h"
#include "protocol/binlog/pattern.h"

struct filter;

struct filter_options {
    struct table_list tables;
    const char *omitted_rows; /* tables of which only the statements are shown; NULL: none */
    bool omits_others;        /* that applies to all tables except those, in any case of letters */
    /* Unpacks what MariaDB has compressed. MySQL's compressed transactions are always unpacked,
     * because they could not be filtered otherwise. */
    bool unpacks_events;
    /* The reader finds its position by adding up the sizes of events, and may connect again after
     * any of them. So each event is replaced by one of the same size: a hidden one by an event
     * that does nothing, and a compressed transaction by another compressed one. */
    bool keeps_sizes;
};

struct filter *filter_new(const struct filter_options *options); /* copies the patterns */
void filter_free(struct filter *f);                              /* NULL is allowed */

/* For a reader that continues in the middle of a transaction. Feed that transaction from its
 * beginning: nothing comes out that ends at or before the position. */
void filter_skip_to(struct filter *f, uint64_t position);

enum {
    FILTER_TAKEN,     /* filter_next returns whatever is to be sent in its place */
    FILTER_AS_IT_IS,  /* send what filter_next returns now, and then this event */
    FILTER_NEEDS_ALL, /* feed the event again, with all its bytes */
    /* errors; others mean a damaged event */
    FILTER_BAD_POSITION = E_INVALID, /* no event that comes out ends where filter_skip_to said */
    FILTER_REFUSED = E_DENIED        /* the event can neither be shown nor left out */
};

/* `start`: where the event begins in its file. Unless `is_whole`, only its first TXN_HEAD bytes are
 * there. The format and a compressed transaction must stay valid while filter_is_busy. */
[[nodiscard]] int filter_feed(struct filter *f, const struct event_format *format,
                              const uint8_t *event, bool is_whole, uint64_t start,
                              struct errmsg *em);

struct filter_output {
    /* Valid until the next call. Empty: the filter has done some work, and there is no event
     * yet. */
    struct span bytes;
    size_t size; /* of the event; if that is more than bytes.len, filter_next_piece has the rest */
    size_t work; /* bytes that were unpacked for this */
};

/* Returns 1 and the next event, 0 if the filter needs to be fed, or an error. */
[[nodiscard]] int filter_next(struct filter *f, struct filter_output *out, struct errmsg *em);
/* `max` must be 4 or more. Only events above FILTER_WHOLE_MAX bytes come in pieces. */
struct span filter_next_piece(struct filter *f, size_t max);
constexpr int FILTER_WHOLE_MAX = 256 << 10;

/* Has filter_next more to return? */
bool filter_is_busy(const struct filter *f);
/* True once after events have become larger. A reader that adds up sizes is then ahead of its true
 * position. With `keeps_sizes` that is rare: a transaction did not compress as well as before. */
bool filter_take_growth(struct filter *f);
size_t filter_memory(const struct filter *f); /* bytes in its buffers */
/* Frees the buffers that are not needed now. */
void filter_rest(struct filter *f);

#endif
