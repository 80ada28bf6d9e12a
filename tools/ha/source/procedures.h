/* procedures.h: the commands that change the mode of the cluster, and its candidates. The caller
 * calls run_begin before and run_end after a procedure (tools/common/procedure/run.h). */
#ifndef HOLDFAST_TOOLS_HA_SOURCE_PROCEDURES_H
#define HOLDFAST_TOOLS_HA_SOURCE_PROCEDURES_H

#include "tools/common/mysqld/failover_account.h"

/* The format of the statement that starts or ends the cluster's ACKs in copy mode. */
#define SET_ACKNOWLEDGE "CHANGE REPLICATION SOURCE TO SOURCE_ACKNOWLEDGE='%s'"

struct protect_options {
    char *address;
    unsigned long give_up_after; /* seconds after which commits return without an ACK; 0: never */
    bool has_give_up_after;      /* false: the cluster's setting stays as it is */
    bool no_account;             /* do not create the failover account */
    bool for_managed; /* a step of `source manage`, which logs in, moves the replicas and reports */
};

struct manage_options {
    struct server_list named;
    bool allow_errant;
    bool automatic, manual; /* source manage: the kind of failover */
    bool candidate, no_candidate, has_priority;

    unsigned long priority;
};

void protect_source(struct run *r, const struct protect_options *options);
/* `address`: the source as this machine reaches it; NULL: not given. */
void release_source(struct run *r, char *address);
void repair_source(struct run *r, enum account_choice choice);
void stop_following(struct run *r);
void manage_source(struct run *r, const struct manage_options *options);
void unmanage_source(struct run *r);
void set_candidates(struct run *r, const struct manage_options *options);
void remove_candidates(struct run *r, struct server_list named);

#endif
