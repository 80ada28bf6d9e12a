/* procedures.h: the commands that change the source, or reopen it after a restart. The caller calls
 * run_begin before and run_end after a procedure (tools/common/procedure/run.h). */
#ifndef HOLDFAST_TOOLS_HA_FAILOVER_PROCEDURES_H
#define HOLDFAST_TOOLS_HA_FAILOVER_PROCEDURES_H

#include "tools/common/procedure/server.h"

/* Which server is to become the source. */
struct candidate_options {
    struct server_list named; /* without `best`, exactly one */
    bool best;                /* the best of the named ones, or else of the known candidates */
    bool allow_errant;        /* accept transactions that only that server has */
    bool kills; /* a switchover kills long statements, and continues without its hook */
};

struct failover_options {
    struct candidate_options candidate;
    bool force; /* promote although the source answers */
};

void switchover_run(struct run *r, const struct candidate_options *options);
void switchover_by_leader(struct run *r, const struct candidate_options *options);
void failover_run(struct run *r, const struct failover_options *options);
/* The leader's jobs, and the same work for `source repair`, which has logged in already. */
void resume_change(struct run *r);
void reopen_source(struct run *r);
void resume_unfinished(struct run *r); /* needs run_read_cluster, and an unfinished change */
bool reopen_if_needed(struct run *r);  /* false: the source needed nothing */
void drill_failover(struct run *r);

#endif
