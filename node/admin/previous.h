/* previous.h: everything that the SQL interface keeps only for the commands and gates of version
 * 0.3. The next version replaces this file. tools/common/procedure/previous.h is the other
 * direction. */
#ifndef HOLDFAST_NODE_ADMIN_PREVIOUS_H
#define HOLDFAST_NODE_ADMIN_PREVIOUS_H

#include "node/admin/handler.h"

/* Appends the cells for the last three columns of SHOW SERVERS. */
void previous_put_server_cells(struct table *table, const struct record_server *server);

/* In ALTER SERVER SET, this name sets the unfinished work, the channel notes and the pending
 * demotion at once. */
#define PREVIOUS_MARKS "unfinished"
void previous_set_marks(struct record_server *server, uint32_t value);

/* Reads the sentence of ALTER SERVER CONDITION 'name' 'text'. */
void previous_read_sentence(struct sql_call *call, struct check_findings *found);

/* A member discards an answer to SHOW PROBLEMS LOCAL whose columns are not its own, and version 0.3
 * has no column Code. Frees `problems`, and returns its rows without that last column. */
struct table *previous_problems(struct table *problems);

void previous_show_archive_backups(struct sql_call *call);

#endif
