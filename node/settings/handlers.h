/* handlers.h: the statements about the cluster's settings. */
#ifndef HOLDFAST_NODE_SETTINGS_HANDLERS_H
#define HOLDFAST_NODE_SETTINGS_HANDLERS_H

#include "node/admin/handler.h"

/* sql_settings.c */
void sql_show_settings(struct sql_call *call);

/* Returns the name that SET has next, if it has the prefix of the cluster's settings; else NULL. */
const char *sql_setting_name(const struct sql_call *call);
void sql_set_setting(struct sql_call *call); /* handles such a SET */

#endif
