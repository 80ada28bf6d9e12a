/* handlers.h: the statements about replicas. */
#ifndef HOLDFAST_NODE_REPLICAS_HANDLERS_H
#define HOLDFAST_NODE_REPLICAS_HANDLERS_H

#include "node/admin/handler.h"

/* roster.c */
void sql_report_replica(struct sql_call *call);

/* sql_replicas.c */
void sql_show_cluster_replicas(struct sql_call *call);

/* sql_topology.c */
void sql_show_topology(struct sql_call *call);

/* sql_verification.c */
void sql_show_verification(struct sql_call *call);
void sql_alter_verification(struct sql_call *call);

#endif
