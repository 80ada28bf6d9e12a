/* audit_trail.h: records who changes the cluster and who reads the binlog: in the node's log, and
 * in the replicated state (raft/state/audit.h).
 *
 * A handler needs no code for this. A statement is recorded
 * - if it changes the replicated state (control_change);
 * - if it succeeds on the loop, unless it begins with SHOW, CHECK or REPORT, or is a dry run;
 * - if its row has READS_DATA.
 *
 * The recorded text is rebuilt from the statement's keywords, numbers and punctuation. Every string
 * and every other value becomes '?', unless the handler has called sql_disclose for it.
 *
 * No statement waits for the trail, and none fails because of it.
 *
 * node/services.c owns struct audit_trail; everything runs on the loop. */
#ifndef HOLDFAST_NODE_ADMIN_AUDIT_TRAIL_H
#define HOLDFAST_NODE_ADMIN_AUDIT_TRAIL_H

#include "node/admin/handler.h"

/* Free it with audit_trail_free when cluster_close is done. */
struct audit_trail *audit_trail_new(struct control *control);
void audit_trail_free(struct audit_trail *trail);
void audit_trail_renew(struct audit_trail *trail); /* call it every second */

/* The entry for a statement's change is about to be proposed: attaches the note to it. */
void audit_trail_change_begins(struct audit_trail *trail, const struct sql_statement *statement,
                               struct buf *entry);
/* `status` is the outcome of that proposal. Changes are made one at a time. */
void audit_trail_change_ends(struct audit_trail *trail, int status);
/* The reply to a statement is complete. */
void audit_trail_replied(struct audit_trail *trail, struct sql_statement *statement,
                         const struct reply *reply);
/* A client has begun to read the binlog, or has read a password. */
void audit_trail_read(struct control *control, const struct audit_author *author, const char *text);
/* Another member asks this node, the leader, to store its notes. */
void audit_trail_asked(struct audit_trail *trail, uint64_t from, uint64_t ticket, struct cur *body);

void sql_show_audit(struct sql_call *call);

#endif
