/* previous.h: everything that the commands do only for nodes of version 0.3. Such a node runs this
 * program between the upgrade of its package and its restart. The next version replaces this file.
 * node/admin/previous.h is the other direction. */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_PREVIOUS_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_PREVIOUS_H

#include "protocol/policy/findings.h"
#include "tools/common/procedure/known_servers.h"

/* Fails if the cluster has not finished its upgrade from 0.2 to 0.3. For run_read_cluster. */
bool previous_check_level(struct run *r);
/* Reads a server's unfinished work, channel notes and pending demotion from a row of SHOW SERVERS.
 * False: the row does not have them in the form of version 0.3. */
bool previous_read_marks(const struct result *rows, size_t row, struct known_server *k);
/* Stores the same, if the statement since `attempt` has failed because the leader runs 0.3. */
bool previous_store_marks(struct run *r, struct attempt attempt, const struct known_server *k);
/* Lists all servers in r->rows, if the statement since `attempt` has failed because a node of
 * version 0.3 takes no server_id in SHOW LOCAL SERVERS. */
void previous_list_local_servers(struct run *r, struct attempt attempt);

/* Returns true until the feature level has risen, and also if the level is unknown. Until then the
 * cluster stores one sentence for a failed check instead of its findings, and a node may not
 * understand the IP address in REPORT REPLICA. */
bool previous_may_run(struct run *r);
/* A leader of version 0.3 would refuse the result of a check that is new in this version. */
bool previous_lacks_check(struct run *r, enum check_id check);
struct finding_text previous_sentence(struct run *r, uint32_t server_id, enum check_id check,
                                      const struct check_findings *found);
/* Reads a row of SHOW SERVER CONDITIONS. */
struct finding previous_read_finding(const struct row_reader *row);

/* Returns true if `backup add` has recorded a backup with this name. A leader of version 0.3 leaves
 * such backups out of SHOW BACKUPS, so this asks with the statement of that version. */
bool previous_has_external_backup(struct run *r, const char *name);

#endif
