/* first_start.h: how `holdfast init` tells a node to form a new cluster. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_FIRST_START_H
#define HOLDFAST_PROTOCOL_ADMIN_FIRST_START_H

/* A node that finds this file in its data directory forms a cluster alone, and deletes the file.
 * This is not a key of the configuration, because that outlives the data. A node that has lost its
 * data would then form a second cluster, with the secret and the address of the first. */
#define NEW_CLUSTER_FILE "new-cluster"

#endif
