/* results.h: records the progress and the findings of a pass in the cluster.
 *
 * All functions need run_read_cluster. */
#ifndef HOLDFAST_TOOLS_ROWS_VERIFY_RESULTS_H
#define HOLDFAST_TOOLS_ROWS_VERIFY_RESULTS_H

#include "protocol/policy/verification.h"
#include "tools/common/procedure/server.h"

struct recording {
    /* The caller sets these first. */
    struct run *r;
    struct server *replica;
    enum pass_kind kind;
    const char *tables; /* of a partial pass */

    /* The caller updates these, and the place, the percentage and the gap of `pass`. */
    struct differing_objects unsaved; /* mismatches before the place */
    struct differing_objects ahead;   /* mismatches beyond it */
    bool is_rejoin;                   /* it covers what a rejoin compares */
    bool has_all_definitions;         /* a partial pass has compared them, too */
    struct stored_pass pass;

    bool is_active;             /* false: saving and finishing do nothing */
    struct verification stored; /* as it was last read or written */
    uint64_t now;               /* the leader's time then */
};

/* Begins a pass, or takes over the unfinished one of the same kind and tables. */
bool recording_begin(struct recording *rec, bool may_resume);
/* Both fail if the pass has been invalidated. */
bool recording_save(struct recording *rec);
bool recording_finish(struct recording *rec);
/* Call it after reconnecting. Fails if the replica has restarted in a way that invalidates the
 * pass. */
bool recording_check_replica(struct recording *rec);

bool results_read(struct run *r, uint32_t server_id, struct verification *v, uint64_t *now);
/* Appends a list of patterns that matches the differing tables. */
void results_put_tables(const struct verification *v, struct buf *patterns);
bool results_come_automatically(struct run *r); /* verification_is_automatic */
/* `holdfast replica waive`. `tables` NULL: all recorded differences. */
void results_waive(struct run *r, const char *address, const char *tables);

#endif
