/* log_checks.h: the running CHECK BINARY LOGS.
 *
 * node/services.c owns struct log_checks; everything runs on the loop. */
#ifndef HOLDFAST_NODE_BINLOG_LOG_CHECKS_H
#define HOLDFAST_NODE_BINLOG_LOG_CHECKS_H

#include "node/admin/control.h"

struct log_checks;

struct log_checks *log_checks_new(void); /* free it with mem_free when cluster_close is done */
/* Called when the node closes: stops the check, and replies to its client. */
void sql_verify_stop(struct control *control);

#endif
