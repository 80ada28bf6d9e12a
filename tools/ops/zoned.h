/* zoned.h: finds stored values that depend on the time zone of the session that wrote the row.
 *
 * Example: `d DATE AS (DATE(ts)) VIRTUAL, KEY (d)`, where ts is a TIMESTAMP. A session in Tokyo
 * puts another day into the index than one in UTC. No checksum of the rows shows that. */
#ifndef HOLDFAST_TOOLS_OPS_ZONED_H
#define HOLDFAST_TOOLS_OPS_ZONED_H

#include "tools/ops/server.h"

/* Appends "the index on DATABASE.TABLE.COLUMN" for each such VIRTUAL column, and the like for an
 * index on an expression. `with_stored`: also each such STORED column. Each text ends with a NUL.
 */
bool zoned_put_names(struct run *r, struct server *s, bool with_stored, struct buf *names);
/* Is UTC the default zone of the server's sessions, in winter and in summer? */
bool zoned_is_utc(struct run *r, struct server *s);
/* Do the machines of two servers have the same zone? */
bool zoned_systems_agree(struct run *r, struct server *a, struct server *b);

#endif
