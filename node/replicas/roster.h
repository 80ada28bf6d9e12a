/* roster.h: what this node remembers of the replicas. It has two parts:
 *
 * - The list of the connections to all nodes, refreshed every second (sql_replicas.c). So the
 *   replicas of a node are still known when that node is dead.
 * - Sightings: what `holdfast replica watch` last saw on each known server. Only a login there can
 *   tell what a replica has applied.
 *
 * Both change all the time, so they are in memory and not in the Raft log. Each node has its own,
 * and so can answer a load balancer during an election.
 *
 * node/services.c owns the roster. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_REPLICAS_ROSTER_H
#define HOLDFAST_NODE_REPLICAS_ROSTER_H

#include "node/sql/table.h"
#include "protocol/admin/states.h"
#include "protocol/base/env.h"
#include "raft/state/servers.h"

struct control;

struct sighting {
    uint32_t server_id;
    struct instant at; /* when it was reported */
    enum replication_state state;
    bool has_lag;
    bool lag_is_exact;   /* false: the lag may be greater */
    uint64_t lag, delay; /* seconds; the lag includes the delay that the DBA has set */
    uint64_t version;    /* 80023 is 8.0.23; 0: unknown */
    char upstream[MEMBER_ADDRESS_SIZE]; /* the address from which it replicates */
    char error[300];
    /* The rest is carried over from one sighting to the next. */
    char ip[16];                /* the IPv4 address at which it last answered; "": unknown */
    uint64_t starts;            /* how often it had been started by then */
    struct instant advanced_at; /* when it last applied something or had no lag */
    uint64_t advanced_lag;      /* its lag then */
};

/* Free it with mem_free after roster_close, when cluster_close is done. */
struct roster *roster_new(void);
void roster_close(struct roster *roster);
void roster_renew(struct control *control); /* call it every second */
/* Call it every second. On the leader it stores a member's address that has changed, so that the
 * address is known when that node is dead. */
void roster_store_addresses(struct control *control);

/* The last sighting of a server. Its state is REPLICATION_UNKNOWN if there is no recent one. */
const struct sighting *roster_sighting(const struct control *control, uint32_t server_id);
/* The IPv4 address at which a server last answered; "": unknown. The source is not watched, so its
 * address is known only until it restarts. */
const char *roster_ip(const struct control *control, const struct record_server *server);
/* For how long this replica has been absent. 0: it is not. */
struct duration roster_absent_for(const struct control *control, uint32_t server_id);
/* Gives one known server after the other, except the source. Begin with *at = 0. */
const struct record_server *roster_next_replica(const struct control *control, size_t *at);

/* The rows of SHOW CLUSTER REPLICAS LOCAL of all nodes; NULL: there is no list yet. */
const struct table *roster_table(const struct control *control);
size_t roster_connections(const struct control *control); /* the number of rows */
uint64_t connection_number(const struct table *connections, size_t row, size_t column);
bool connection_is(const struct table *connections, size_t row, enum replica_status status);
/* Names a client by its report_host, or else by the host from which it connects. */
void connection_host(const struct table *connections, size_t row, char host[MEMBER_ADDRESS_SIZE]);

/* Asks the other members whether a client that this node has refused reads from one of them now.
 * Such a client is no longer listed as refused (sql_replicas.c). */
void replicas_forget_refused(struct control *control);

#endif
