/* cut.h: carries the list of cut rows (protocol/binlog/cut_rows.h) from the gate to the rejoin,
 * through the cluster. Without the list, the server is suspect after its rejoin. So
 * these functions never fail the run. */
#ifndef HOLDFAST_TOOLS_ROWS_VERIFY_CUT_H
#define HOLDFAST_TOOLS_ROWS_VERIFY_CUT_H

#include "tools/common/procedure/run.h"

void cut_store(struct run *r, const struct change *change, const struct buf *list);
void cut_erase(struct run *r, uint32_t server_id); /* the list has values of rows */

#endif
