/* schedule.h: stores the list that says which scheduled events run on the source. The list is a
 * text that only tools/common/mysqld/scheduled_events.c understands.
 *
 * Its beginning is in the record EVENTS. The rest is in records
 * of the kind EVENTS_PART. One SCHEDULE entry replaces them all, so nobody sees half of a new list.
 *
 * Pure functions. */
#ifndef HOLDFAST_RAFT_STATE_SCHEDULE_H
#define HOLDFAST_RAFT_STATE_SCHEDULE_H

#include "raft/state/state.h"

void schedule_put_list(const struct state *s, struct buf *list);
/* Builds the entry that stores this list. */
void schedule_put_entry(const struct state *s, bool scheduler, const char *list, struct buf *entry);
[[nodiscard]] int schedule_apply(struct state *s, struct cur *body); /* E_MALFORMED */

#endif
