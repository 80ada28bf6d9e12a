/* handlers.h: the statements about the members. */
#ifndef HOLDFAST_NODE_ADMIN_MEMBERS_HANDLERS_H
#define HOLDFAST_NODE_ADMIN_MEMBERS_HANDLERS_H

#include "node/admin/handler.h"

/* sql_certificates.c */
void sql_show_certificates(struct sql_call *call);

/* sql_cluster.c */
void sql_show_members(struct sql_call *call);
void sql_transfer_leader(struct sql_call *call);
void sql_expect_member(struct sql_call *call);
void sql_change_member(struct sql_call *call);
void sql_accept_loss(struct sql_call *call);

/* sql_drain.c */
void sql_drain_node(struct sql_call *call);
void sql_show_readiness(struct sql_call *call);

/* sql_nodes.c */
void sql_show_nodes(struct sql_call *call);

#endif
