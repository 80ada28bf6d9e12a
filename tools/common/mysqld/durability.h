/* durability.h: what the commands check and wait for with durability=cluster. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_DURABILITY_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_DURABILITY_H

#include "tools/common/procedure/server.h"

/* Each appends what it finds wrong with an open server, or nothing. */
void durability_put_skipped_syncs(struct run *r, struct server *s, struct buf *faults);
void durability_put_recovery_faults(struct run *r, struct server *s, struct buf *faults);
void durability_put_other_engine(struct run *r, struct server *s, struct buf *faults);

/* Makes a relaxed source sync its commits again, for the next few seconds. Fails if its guard does
 * not confirm that. A source that the cluster does not reach causes only a warning. */
bool durability_restore_syncs(struct run *r);
/* The same for an emergency: it waits only briefly, and never fails. */
void durability_try_restoring_syncs(struct run *r);

#endif
