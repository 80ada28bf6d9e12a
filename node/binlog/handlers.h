/* handlers.h: the statements about the contents of binlog files. */
#ifndef HOLDFAST_NODE_BINLOG_HANDLERS_H
#define HOLDFAST_NODE_BINLOG_HANDLERS_H

#include "node/admin/handler.h"

/* sql_logs.c */
void sql_show_logs(struct sql_call *call);
void sql_show_all_logs(struct sql_call *call);
void sql_show_purged(struct sql_call *call);
void sql_show_start(struct sql_call *call);
void sql_show_events(struct sql_call *call);

/* sql_verify.c */
void sql_check_source(struct sql_call *call);
void sql_release_source(struct sql_call *call);
void sql_check_logs(struct sql_call *call);

#endif
