/* handlers.h: the statements about purging, holds, the archive and backups. */
#ifndef HOLDFAST_NODE_RETENTION_HANDLERS_H
#define HOLDFAST_NODE_RETENTION_HANDLERS_H

#include "node/admin/handler.h"

/* sql_archive.c */
void sql_show_archive(struct sql_call *call);
void sql_show_archive_keys(struct sql_call *call);
void sql_show_archive_files(struct sql_call *call);
void sql_show_archive_members(struct sql_call *call);
void sql_report_trial(struct sql_call *call);
void sql_report_archive(struct sql_call *call);

/* sql_archive_alter.c */
void sql_alter_trial(struct sql_call *call);
void sql_archive_off(struct sql_call *call);
void sql_alter_archive_key(struct sql_call *call);
void sql_alter_archive(struct sql_call *call);

/* sql_backup_alter.c */
void sql_alter_backup(struct sql_call *call);

/* sql_backup_external.c */
void sql_keep_backup(struct sql_call *call);
void sql_forget_backup(struct sql_call *call);

/* sql_backup_show.c */
void sql_show_base_backups(struct sql_call *call);
void sql_show_backup_id(struct sql_call *call);
void sql_check_archived(struct sql_call *call);

/* sql_capacity.c */
void sql_check_capacity(struct sql_call *call);

/* sql_holds.c */
void sql_show_holds(struct sql_call *call);
void sql_release_hold(struct sql_call *call);

/* sql_purge.c */
void sql_purge_logs(struct sql_call *call);

/* sql_restore.c */
void sql_show_restore(struct sql_call *call);

#endif
