/* previous.h: everything that the commands do only for nodes of version 0.3. Such a node runs this
 * program between the upgrade of its package and its restart. The next version replaces this file.
 * node/admin/previous.h is the other direction. */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_PREVIOUS_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_PREVIOUS_H

#include "tools/common/procedure/known_servers.h"

/* Fails if the cluster has not finished its upgrade from 0.2 to 0.3. Needs the status. */
bool previous_check_level(struct run *r);
/* Reads a server's unfinished work, channel notes and pending demotion from a row of SHOW SERVERS.
 * False: the row does not have them in the form of version 0.3. */
bool previous_read_marks(const struct result *rows, size_t row, struct known_server *k);
/* Stores the same, if the statement since `attempt` has failed because the leader runs 0.3. */
bool previous_store_marks(struct run *r, struct attempt attempt, const struct known_server *k);

#endif
