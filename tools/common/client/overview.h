/* overview.h: all clusters of this machine, the worst first: for `holdfast status --all`, and for
 * the first page of holdfast-watch --all. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_OVERVIEW_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_OVERVIEW_H

#include "tools/common/client/local_nodes.h"
#include "tools/common/client/status.h"

/* Asks the nodes of the clusters in `list`, and appends the overview to `out`. A cluster that has
 * not answered after `seconds` is shown as unknown. Returns the worst state. */
enum status_check overview_show(const struct local_clusters *list, double seconds,
                                enum status_form form, struct buf *out);

#endif
