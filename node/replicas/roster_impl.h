/* roster_impl.h: private to node/replicas: the state behind roster.h. */
#ifndef HOLDFAST_NODE_REPLICAS_ROSTER_IMPL_H
#define HOLDFAST_NODE_REPLICAS_ROSTER_IMPL_H

#include "node/replicas/roster.h"

/* A known replica that has its own account on the nodes, but is connected to none of them. */
struct absence {
    uint32_t server_id;
    struct instant since;
};

struct roster {
    struct table *connections; /* see roster_table; NULL: there is no list yet */
    struct sighting *sightings;
    size_t n_sightings;
    struct absence *absences;
    size_t n_absences;
    bool gathering, proposing;
};

/* sql_replicas.c: asks all members, and replaces roster.connections. */
void replicas_renew(struct control *control);

#endif
