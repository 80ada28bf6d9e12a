/* local_nodes.h: asks all nodes of this machine in parallel, so that a hung node does not delay the
 * others. Each node is asked on its own thread and connection. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_LOCAL_NODES_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_LOCAL_NODES_H

#include "tools/common/client/local_clusters.h"
#include "tools/common/client/node.h"

/* The time for questions whose answer is shown within a second. */
#define LOCAL_NODES_QUICK_S 0.75

/* Prepares `node` for the cluster's socket. Nothing is connected yet. */
void local_node_init(struct node *node, const struct local_cluster *cluster);

/* Asks one node, and stores what it has learned in `answer`. It must change nothing else. */
typedef void local_node_question(const struct local_cluster *cluster, struct node *node,
                                 void *answer);

/* `answers` has an element of `size` bytes for each cluster. Returns after `seconds` at the latest,
 * because each statement fails from then on. Failures are not printed. */
void local_nodes_ask(const struct local_clusters *list, double seconds, local_node_question *ask,
                     void *answers, size_t size);

/* After a statement has failed: writes why, in one line. */
void local_node_explain(const struct node *node, char *text, size_t size);

#endif
