/* staleness.h: finds out whether this node may be missing transactions that the cluster holds.
 *
 * A replica that has read all that its node has shows no lag, however old that is. So a node that
 * neither receives entries nor finds a majority to confirm that there are none is *stale*, and its
 * workers send such replicas away (dump.c).
 *
 * serve.c owns it; everything runs on the loop. */
#ifndef HOLDFAST_NODE_SERVE_STALENESS_H
#define HOLDFAST_NODE_SERVE_STALENESS_H

#include "raft/cluster.h"

struct staleness;

/* changed() gets the explanation for clients when the node becomes stale, and NULL afterwards. */
struct staleness *staleness_new(struct env *loop, struct cluster *cluster,
                                void (*changed)(void *arg, const char *why), void *arg);
void staleness_free(struct staleness *staleness); /* NULL is fine */

/* For a client's question, whose cluster_read has ended with `status`. Counts a failure, and says
 * whether to read again. */
bool staleness_repeats_read(int status, unsigned *failed_reads);
/* Explains why a cluster_read has failed with `status`, and names the nodes to ask instead. The
 * caller frees the text. */
char *staleness_explain(const struct cluster *cluster, int status);

#endif
