/* procedures.h: the commands that report on database servers. The caller calls run_begin before and
 * run_end after a procedure (tools/common/procedure/run.h). */
#ifndef HOLDFAST_TOOLS_SERVER_CHECKS_PROCEDURES_H
#define HOLDFAST_TOOLS_SERVER_CHECKS_PROCEDURES_H

#include "tools/common/procedure/server.h"

bool check_servers(struct run *r);
void report_errant(struct run *r, char *address);
/* server clear */
void clear_marks(struct run *r, uint32_t server_id);

#endif
