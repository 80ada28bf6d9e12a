/* scheduled_events.h: carries the scheduled events over to a new source. A replica has them all
 * disabled, and cannot tell which of them run on the source. So the cluster stores that while the
 * source is running. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_SCHEDULED_EVENTS_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_SCHEDULED_EVENTS_H

#include "tools/common/procedure/server.h"

/* Stores which events run on the source, and whether its event scheduler is on. */
bool events_remember(struct run *r, struct server *source);
/* Enables and disables the events on a new source as they were on `old`. NULL: as the cluster has
 * stored it. */
bool events_restore(struct run *r, struct server *source, struct server *old);
/* Returns how many of the source's events a replica lacks. The replicated statements of
 * events_restore would stop such a replica. If it has filters, only its own databases count. */
unsigned events_count_missing(struct run *r, struct server *s);
/* MariaDB: read_only does not stop an event whose definer is an administrator. Leaves sql_log_bin
 * off. */
void events_disable_on_old_source(struct run *r, struct server *s);
/* Disables the events of a copy, as replication would have. Switch sql_log_bin off before. */
bool events_disable_on_replica(struct run *r, struct server *s);
/* Returns true if the event scheduler was on. */
bool events_stop_scheduler(struct run *r, struct server *s);
/* Starts the event scheduler if it was on when it was last stored. */
bool events_start_scheduler(struct run *r, struct server *source);

#endif
