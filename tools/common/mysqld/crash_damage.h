/* crash_damage.h: finds candidates that a power cut during DDL has damaged; see
 * decide_damage_watch. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_CRASH_DAMAGE_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_CRASH_DAMAGE_H

#include "tools/common/procedure/server.h"

/* Has it crashed, and has to catch up before the crash is forgotten? Needs run_read_cluster. */
bool crash_damage_is_possible(struct run *r, const struct server *s);
/* Refuses and closes the server if it is damaged. That also ends the session. */
void crash_damage_contain(struct run *r, struct server *s);

#endif
