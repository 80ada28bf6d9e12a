/* audit_trail.h: records who changes the cluster and who reads the binlog: in the node's log, and
 * in the replicated state (raft/state/audit.h).
 *
 * A handler needs no code for this. A statement is recorded
 * - if it changes the replicated state (control_change);
 * - if it succeeds on the loop, unless it begins with SHOW, CHECK or REPORT, or is a dry run;
 * - if its row has READS_DATA.
 *
 * The recorded text is rebuilt from the statement's keywords, numbers and punctuation. Every string
 * and every other value becomes '?', unless the handler has called sql_disclose for it. A handler
 * whose words can differ from their effect describes the effect instead (audit_trail_describe). The
 * text of a change of the state is never shortened, or padding could hide what matters.
 *
 * A refusal for a missing privilege goes only to the journal. There, the changes of administrators,
 * jobs and tokens always get a line. Other lines have a quota, and the excess is reported.
 *
 * No statement waits for the trail. A change fails only if its notes do not fit into its entry.
 *
 * node/services.c owns struct audit_trail; everything runs on the loop. */
#ifndef HOLDFAST_NODE_ADMIN_AUDIT_TRAIL_H
#define HOLDFAST_NODE_ADMIN_AUDIT_TRAIL_H

#include "node/admin/handler.h"

/* Free it with audit_trail_free when cluster_close is done. */
struct audit_trail *audit_trail_new(struct control *control);
void audit_trail_free(struct audit_trail *trail);
void audit_trail_renew(struct audit_trail *trail); /* call it every second */

/* For a function that builds an entry: adds a note that replaces the text of the statement. */
void audit_trail_describe(struct control *control, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));
/* The entry for a statement's change is about to be proposed: attaches the notes to it. */
void audit_trail_change_begins(struct audit_trail *trail, const struct sql_statement *statement,
                               struct buf *entry);
/* Call this after each build, with the outcome of the proposal. Changes are made one at a time. */
void audit_trail_change_ends(struct audit_trail *trail, int status);
/* The reply to a statement is complete. */
void audit_trail_replied(struct audit_trail *trail, struct sql_statement *statement,
                         const struct reply *reply);
/* A client has begun to read the binlog or rows, has read a password, or was refused on its worker.
 */
void audit_trail_access(struct control *control, const struct audit_author *author,
                        const char *text, bool is_refused);
/* Returns the text that is recorded for a statement. The caller frees it, on any thread. */
char *audit_trail_text_of(const struct sql_statement *statement);
/* Another member asks this node, the leader, to store its notes. */
void audit_trail_asked(struct audit_trail *trail, uint64_t from, uint64_t ticket, struct cur *body);

void sql_show_audit(struct sql_call *call);

#endif
