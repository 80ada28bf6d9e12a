/* handlers.h: the statements that imitate MySQL and MariaDB. */
#ifndef HOLDFAST_NODE_COMPAT_HANDLERS_H
#define HOLDFAST_NODE_COMPAT_HANDLERS_H

#include "node/admin/handler.h"

/* replica_status.c */
void sql_show_replica_status(struct sql_call *call);
void sql_show_all_slaves(struct sql_call *call);
void sql_show_named_slave(struct sql_call *call);

/* select.c */
void sql_select(struct sql_call *call);
void sql_do(struct sql_call *call);
void sql_set(struct sql_call *call);
void sql_nothing(struct sql_call *call);
void sql_use(struct sql_call *call);
void sql_refuse_tables(struct sql_call *call);
void sql_refuse_lock(struct sql_call *call);

/* show.c */
void sql_show_warnings(struct sql_call *call);
void sql_show_count(struct sql_call *call);
void sql_show_nothing(struct sql_call *call);
void sql_flush_logs(struct sql_call *call);
void sql_show_log_status(struct sql_call *call);
void sql_show_replicas(struct sql_call *call);
void sql_show_processlist(struct sql_call *call);
void sql_kill(struct sql_call *call);

/* variables.c */
void sql_show_variables(struct sql_call *call);

#endif
