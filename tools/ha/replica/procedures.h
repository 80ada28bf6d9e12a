/* procedures.h: the commands that change where and what a replica replicates. The caller calls
 * run_begin before and run_end after a procedure (tools/common/procedure/run.h). */
#ifndef HOLDFAST_TOOLS_HA_REPLICA_PROCEDURES_H
#define HOLDFAST_TOOLS_HA_REPLICA_PROCEDURES_H

#include "tools/common/procedure/server.h"

struct move_options {
    struct server_list named;
    bool to_source;
    bool no_account; /* do not create the failover account */
};

struct rejoin_options {
    struct server_list named; /* the server, and then the replicas that were connected to it */
    bool no_checksum;
    bool allow_errant; /* accept its local writes if all its data equals the source's */
    /* Adds to the refusal of a server with errant transactions how to rebuild it; may be NULL. */
    void (*explain_rebuild)(struct run *r, struct server *s);
};

void move_replicas(struct run *r, const struct move_options *options);
/* The same for a procedure that has logged in already. It prints no verdict. */
void move_each_replica(struct run *r, const struct move_options *options);
void rejoin_server(struct run *r, const struct rejoin_options *options);
/* The same for a server that is open and claimed. Returns true if it differs from the source. */
bool rejoin_open_server(struct run *r, struct server *s, const struct rejoin_options *options);
void watch_replicas(struct run *r); /* runs until a signal ends the process */
/* The work of one child of watch_replicas. It ends when the server is unreachable or the source. */
void watch_one_server(struct run *r, const struct known_server *known);
void fill_gtids(struct run *r, struct server_list named);
void compensate_servers(struct run *r, struct server_list named);

#endif
