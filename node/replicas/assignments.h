/* assignments.h: decides which database server each relay of this node uses (node/serve/relay.h),
 * and ends that use when the server is no longer fit for it.
 *
 * node/services.c owns the assignments. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_REPLICAS_ASSIGNMENTS_H
#define HOLDFAST_NODE_REPLICAS_ASSIGNMENTS_H

#include "node/serve/assignment.h"

struct control;

struct assignments *assignments_new(struct control *control);
void assignments_close(struct assignments *assignments); /* no answer is sent from now on */
void assignments_free(struct assignments *assignments);  /* call it when cluster_close is done */

/* Answers with serve_answer_assignment. */
void assignments_request(struct control *control, const struct assignment_request *request);
void assignments_renew(struct assignments *assignments); /* call it every second */

#endif
