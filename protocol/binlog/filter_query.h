/* filter_query.h: decides whether a reader that is limited to some tables gets a logged statement,
 * and removes the names of other tables from it. Private to filter.c. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_FILTER_QUERY_H
#define HOLDFAST_PROTOCOL_BINLOG_FILTER_QUERY_H

#include "protocol/binlog/event.h"
#include "protocol/binlog/pattern.h"

enum filter_query_result {
    FILTER_QUERY_HIDDEN,
    FILTER_QUERY_SHOWN,
    FILTER_QUERY_EDITED, /* it is shown, but its text was changed */
    /* It may change the reader's tables, so it cannot be left out. But its text may tell of other
     * tables, so it cannot be shown either. */
    FILTER_QUERY_REFUSED
};

/* Does the statement only begin or end a transaction, or a part of one? */
bool filter_query_is_control(const struct event_query *q);

/* `text` is the memory that q->text points to. Its length does not change. */
enum filter_query_result filter_query_judge(const struct table_list *tables, enum flavour flavour,
                                            const struct event_query *q, uint8_t *text);

/* Overwrites the names of other databases in the fields before the text. `event` is the memory that
 * `q` was read from. */
void filter_query_mask_databases(const struct table_list *tables, const struct event_query *q,
                                 uint8_t *event);

#endif
