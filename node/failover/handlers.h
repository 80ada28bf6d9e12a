/* handlers.h: the statements about the source and the other database servers. */
#ifndef HOLDFAST_NODE_FAILOVER_HANDLERS_H
#define HOLDFAST_NODE_FAILOVER_HANDLERS_H

#include "node/admin/handler.h"

/* durability.c */
void sql_show_durability(struct sql_call *call);
void sql_alter_durability(struct sql_call *call);

/* sql_servers.c */
void sql_show_servers(struct sql_call *call);
void sql_show_checks(struct sql_call *call);
void sql_show_findings(struct sql_call *call);
void sql_check_server(struct sql_call *call);
void sql_check_filtered(struct sql_call *call);
void sql_alter_server(struct sql_call *call);
void sql_note_release(struct sql_call *call);
void sql_show_cut_rows(struct sql_call *call);
void sql_alter_cut_rows(struct sql_call *call);
void sql_show_source_events(struct sql_call *call);
void sql_alter_source_events(struct sql_call *call);

/* sql_barrier.c */
void sql_show_barrier(struct sql_call *call);
void sql_alter_barrier(struct sql_call *call);

/* sql_source.c */
void sql_change_source(struct sql_call *call);
void sql_run_replica(struct sql_call *call);
void sql_reset_replica(struct sql_call *call);

/* sql_source_change.c */
void sql_show_source_changes(struct sql_call *call);
void sql_show_source(struct sql_call *call);
void sql_alter_source_change(struct sql_call *call);
void sql_check_login(struct sql_call *call);
void sql_start_drill(struct sql_call *call);
void sql_start_switchover(struct sql_call *call);

/* verifier.c */
void sql_report_verification(struct sql_call *call);

#endif
