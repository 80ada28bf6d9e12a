/* time_zone_columns.h: finds stored values that depend on the time zone of the session that wrote
 * the row.
 *
 * Example: `d DATE AS (DATE(ts)) VIRTUAL, KEY (d)`, where ts is a TIMESTAMP. For 20:00 UTC, a
 * session in Tokyo's time zone writes the next day's date into the index, and a session in UTC does
 * not. A checksum of the rows does not read the index, so it misses the difference. */
#ifndef HOLDFAST_TOOLS_ROWS_VERIFY_TIME_ZONE_COLUMNS_H
#define HOLDFAST_TOOLS_ROWS_VERIFY_TIME_ZONE_COLUMNS_H

#include "tools/common/procedure/server.h"

/* Appends "the index on DATABASE.TABLE.COLUMN" for each such VIRTUAL column, and the like for an
 * index on an expression. `with_stored`: also each such STORED column. Each text ends with a NUL.
 * `among` is a condition on TABLE_SCHEMA and TABLE_NAME; NULL: all tables. */
bool time_zone_put_names(struct run *r, struct server *s, const char *among, bool with_stored,
                         struct buf *names);
/* Is UTC the default time zone of the server's sessions, in winter and in summer? */
bool time_zone_is_utc(struct run *r, struct server *s);
/* Do the operating systems of both servers have the same time zone, in winter and in summer? */
bool time_zone_systems_agree(struct run *r, struct server *a, struct server *b);

#endif
