/* handlers.h: the statements about status, problems and metrics. */
#ifndef HOLDFAST_NODE_STATUS_HANDLERS_H
#define HOLDFAST_NODE_STATUS_HANDLERS_H

#include "node/admin/handler.h"

/* proxies.c */
void sql_report_proxy(struct sql_call *call);

/* sql_alarm.c */
void sql_show_alarms(struct sql_call *call);
void sql_acknowledge_alarm(struct sql_call *call);
void sql_report_loss(struct sql_call *call);

/* sql_metrics.c */
void sql_show_metrics(struct sql_call *call);

/* sql_problems.c */
void sql_show_problems(struct sql_call *call);

/* sql_status.c */
void sql_show_status(struct sql_call *call);
void sql_flush_status(struct sql_call *call);

/* Makes the rows of SHOW STATUS. */
struct table *sql_status_table(struct sql_call *call);

#endif
