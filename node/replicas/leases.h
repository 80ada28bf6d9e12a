/* leases.h: decides which database server each relay of this node uses (node/serve/relay.h), and
 * ends that use when the server is no longer fit for it.
 *
 * node/services.c owns the leases. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_REPLICAS_LEASES_H
#define HOLDFAST_NODE_REPLICAS_LEASES_H

#include "node/serve/lease.h"

struct control;

struct leases *leases_new(struct control *control);
void leases_close(struct leases *leases); /* no answer is sent from now on */
void leases_free(struct leases *leases);  /* call it when cluster_close is done */

/* Answers with serve_answer_lease. */
void leases_request(struct control *control, const struct lease_request *request);
void leases_renew(struct leases *leases); /* call it every second */

#endif
