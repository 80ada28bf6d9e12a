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
 * struct control owns the roster. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_REPLICAS_ROSTER_H
#define HOLDFAST_NODE_REPLICAS_ROSTER_H

#include "node/sql/table.h"
#include "protocol/admin/states.h"
#include "protocol/base/env.h"
#include "protocol/policy/flow.h"
#include "raft/state/servers.h"

struct control;

struct sighting {
    uint32_t server_id;
    uint64_t at; /* when it was reported, ns of the loop's clock */
    enum replication_state state;
    bool has_lag;
    bool lag_is_exact;   /* false: the lag may be greater */
    uint64_t lag, delay; /* seconds; the lag includes the delay that the DBA has set */
    uint64_t version;    /* 80023 is 8.0.23; 0: unknown */
    char upstream[MEMBER_ADDRESS_SIZE]; /* the address from which it replicates */
    char error[300];
    struct flow_candidate flow; /* carried over from one sighting to the next */
};

/* A known replica that has its own account on the nodes, but is connected to none of them. */
struct absence {
    uint32_t server_id;
    uint64_t since; /* ns of the loop's clock */
};

/* Zero at first. */
struct roster {
    struct table *connections; /* with the columns below; NULL: there is no list yet */
    struct sighting *sightings;
    size_t n_sightings;
    struct absence *absences;
    size_t n_absences;
    struct env_timer timer;
    bool ticks, gathering, proposing;
};

/* The columns of SHOW CLUSTER REPLICAS LOCAL. */
enum {
    CONNECTION_NODE,
    CONNECTION_SERVER_ID,
    CONNECTION_ADDRESS,
    CONNECTION_ACCOUNT,
    CONNECTION_STATE,
    CONNECTION_UNSENT_BYTES = 7,
    CONNECTION_SINCE = 9,
    CONNECTION_HOST,
    CONNECTION_UUID,
    CONNECTION_ACCOUNT_HOST, /* from here on, only nodes see the columns */
    CONNECTION_NEEDS_ERA,    /* see replica_needs in retention.h; NULL: unknown */
    CONNECTION_NEEDS_FILE,
    CONNECTION_COLUMNS
};

void roster_begin(struct control *control); /* from now on the list is renewed every second */
void roster_close(struct control *control);

/* The last sighting of a server. Its state is REPLICATION_UNKNOWN if there is no recent one. */
const struct sighting *roster_sighting(const struct control *control, uint32_t server_id);
/* For how many nanoseconds this replica has been absent. 0: it is not. */
uint64_t roster_absent_for(const struct control *control, uint32_t server_id);
/* Gives one known server after the other, except the source. Begin with *at = 0. */
const struct record_server *roster_next_replica(const struct control *control, size_t *at);

size_t roster_connections(const struct control *control); /* the number of rows */
uint64_t connection_number(const struct table *connections, size_t row, size_t column);
bool connection_is(const struct table *connections, size_t row, enum replica_status status);
/* Names a client by its report_host, or else by the host from which it connects. */
void connection_host(const struct table *connections, size_t row, char host[MEMBER_ADDRESS_SIZE]);

/* sql_replicas.c: asks all members, and replaces roster.connections. */
void replicas_renew(struct control *control);

/* flow_control.c: takes a new sighting. True: this node wants REPORT PROGRESS for that server. */
bool flow_control_note_sighting(struct control *control, struct sighting *sighting);

/* ---- sql_nodes.c: the addresses at which replicas reach the nodes ---- */

struct cluster_member_info;
/* "": unknown, or the node does not listen on the network. */
const char *nodes_address(const struct control *control, const struct cluster_member_info *m);
/* The same for this node. */
void nodes_own_address(const struct control *control, char address[MEMBER_ADDRESS_SIZE]);
enum member_status nodes_status(const struct cluster_member_info *m);
/* On the leader: stores an address that has changed, so that it is known when its node is dead. */
void nodes_store_addresses(struct control *control);

#endif
