/* column_definitions.h: the parts of a column's definition that a server does not print exactly.
 *
 * SHOW CREATE TABLE and information_schema turn an emoji in an ENUM, a SET or a default into '?',
 * and round the default of a FLOAT to 6 digits. A dump would copy that, and the two catalogs would
 * look equal. So these functions get the values from the table itself. */
#ifndef HOLDFAST_TOOLS_ROWS_VERIFY_COLUMN_DEFINITIONS_H
#define HOLDFAST_TOOLS_ROWS_VERIFY_COLUMN_DEFINITIONS_H

#include "tools/common/procedure/server.h"

/* Lists the columns that may be printed wrongly. For messages, the field `what` is a text such as
 * "the default of shop.orders.icon". `tables` is a condition on TABLE_SCHEMA and TABLE_NAME that
 * leaves out views; NULL: all tables. */
bool column_definitions_list(struct run *r, struct server *s, const char *tables,
                             struct result *columns);
/* Appends the true members, or the true default, of a column of that list. The list may be from
 * another server. Returns false if the server does not tell them; the run goes on then. May leave
 * sql_log_bin off in the session. */
bool column_definitions_read(struct run *r, struct server *s, const struct result *columns,
                             size_t i, struct buf *values);
/* Would a dump of this server change these values? */
bool column_definitions_is_lost(struct run *r, const struct server *s, const struct result *columns,
                                size_t i, struct buf *values);

#endif
