/* node_list.h: the file from which a gate knows the nodes: their addresses and their certificates.
 *
 * The option file of `holdfast gate install` names it as ssl-ca. The guard keeps it current, over
 * a connection that the file itself has verified. So the gate follows the cluster when members are
 * added, replaced or moved.
 *
 *     # The nodes of the cluster. ...
 *     (the certificates of --ssl-ca, if that was given)
 *     # node 1 10.0.0.1:3307
 *     -----BEGIN CERTIFICATE-----
 *
 * A file that does not begin with that heading is the operator's, and is never written. */
#ifndef HOLDFAST_TOOLS_SERVER_HOST_NODE_LIST_H
#define HOLDFAST_TOOLS_SERVER_HOST_NODE_LIST_H

#include "tools/common/client/node.h"

constexpr int NODE_LIST_MAX = 1 << 20; /* bytes */

/* Makes a list with one node. `authorities`: more certificates to trust; may be "". */
void node_list_begin(struct buf *list, const char *authorities, const char *address,
                     const char *certificate);
/* Reads node->tls.ca. False: that is not such a list. */
[[nodiscard]] bool node_list_read(const struct node *node, struct buf *list);
/* Stores the addresses of the list, and returns their number. */
size_t node_list_addresses(const char *list, struct env_addr addrs[NODE_ADDRS_MAX]);
/* Asks the node for all members, and makes the next version of the list. A member that is down
 * keeps its certificate. False: node->error says why. */
[[nodiscard]] bool node_list_fetch(struct node *node, const char *list, struct buf *next);

#endif
