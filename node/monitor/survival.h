/* survival.h: which losses the cluster can currently survive: a single node, or a whole site.
 *
 * Only voters count. Where the database servers are is not known. A pure function. */
#ifndef HOLDFAST_NODE_MONITOR_SURVIVAL_H
#define HOLDFAST_NODE_MONITOR_SURVIVAL_H

#include "raft/cluster.h"

struct survival {
    size_t nodes; /* how many more voters may be lost without stopping commits */
    /* The site of every voter is known. Otherwise the next two are unknown, and false. */
    bool sites_known;
    bool site_keeps_commits; /* the loss of any one site loses no acknowledged commit */
    bool site_goes_on;       /* and commits go on */
    char text[256];          /* for people; it follows the word "survives" */
};

struct survival survival_of(const struct cluster_member_info *infos, size_t n);

#endif
