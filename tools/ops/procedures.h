/* procedures.h: everything that `holdfast` does with database servers. Each procedure has a file of
 * its name. The caller does run_begin before and run_end after it (run.h).
 *
 * A person runs them, or a node does, as a child process (node/jobs.c). */
#ifndef HOLDFAST_TOOLS_OPS_PROCEDURES_H
#define HOLDFAST_TOOLS_OPS_PROCEDURES_H

#include "tools/ops/server.h"
#include "tools/ops/server_config.h"

/* ---- protection ---- */

struct protect_options {
    char *address;
    unsigned long give_up_after; /* seconds after which commits return without an ACK; 0: never */
    bool has_give_up_after;      /* false: the cluster's setting stays as it is */
};

void protect_source(struct run *r, const struct protect_options *options);
/* `address`: the source as this machine reaches it; NULL: not given. */
void release_source(struct run *r, char *address);
void stop_following(struct run *r);

/* ---- source changes ---- */

/* Which server is to become the source. */
struct candidate_options {
    struct server_list named; /* without `best`, exactly one */
    bool best;                /* the best of the named ones, or else of the known candidates */
    bool accept_own;          /* accept transactions that only that server has */
};

struct promote_options {
    struct candidate_options candidate;
    bool force; /* promote although the source answers */
};

struct prepare_options {
    struct server_list named;
    bool accept_own;
    bool start_read_only; /* let all servers start read-only */
    bool automatic;       /* that, and set failover=auto */
    bool remove, has_priority;
    unsigned long priority;
};

struct account_options {
    bool renew;    /* replace the account for failovers, even if it works */
    bool existing; /* store the account of --target-user */
    bool remove;
};

void switch_source(struct run *r, const struct candidate_options *options);
void promote_replica(struct run *r, const struct promote_options *options);
void resume_change(struct run *r);
void prepare_candidates(struct run *r, const struct prepare_options *options);
void remove_candidates(struct run *r, struct server_list named);
void set_failover_account(struct run *r, const struct account_options *options);
void check_servers(struct run *r);
void reopen_source(struct run *r);
void drill_failover(struct run *r);

/* ---- replicas ---- */

struct move_options {
    struct server_list named;
    bool to_source;
};

struct add_options {
    char *address;
    const char *donor; /* NULL: choose one */
    bool replace, no_checksum;
};

void move_replicas(struct run *r, const struct move_options *options);
/* The same for a procedure that has logged in already. It prints no verdict. */
void move_each_replica(struct run *r, const struct move_options *options);
void add_replica(struct run *r, const struct add_options *options);

/* ---- other servers ---- */

struct rewind_options {
    const char *data_dir;
    const char *server_config; /* NULL: the usual files */
    /* Only the gate sets this: the configuration, which it has read already. The gate starts the
     * server itself, so the rewind does not say how to. */
    const struct server_config *gate_config;
};

struct rejoin_options {
    struct server_list named; /* the server, and then the replicas that were connected to it */
    bool no_checksum;
};

/* Returns false if the cluster did not answer: then the failure of the run is not a refusal. */
bool rewind_server(struct run *r, const struct rewind_options *options);
void rejoin_server(struct run *r, const struct rejoin_options *options);
/* The same for a server that is open and claimed. Returns true if it differs from the source. */
bool rejoin_open_server(struct run *r, struct server *s, const struct rejoin_options *options);
void watch_replicas(struct run *r); /* runs until a signal ends the process */
void examine_server(struct run *r, char *address);
void fill_source(struct run *r, struct server_list named);
void compensate_servers(struct run *r, struct server_list named);

/* server clear */
void clear_marks(struct run *r, uint32_t server_id);

#endif
