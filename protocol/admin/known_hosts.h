/* known_hosts.h: how a node tells its jobs the addresses at which it has just reached the replicas,
 * so that a failover needs no name server. The gate keeps the nodes' addresses in the same way. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_KNOWN_HOSTS_H
#define HOLDFAST_PROTOCOL_ADMIN_KNOWN_HOSTS_H

/* An environment variable. Its value has " NAME=IP" for each host. */
#define KNOWN_HOSTS_VARIABLE "HOLDFAST_KNOWN_HOSTS"

#endif
