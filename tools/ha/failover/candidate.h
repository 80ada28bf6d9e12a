/* candidate.h: which servers may become the source, and which one is the best? Each server has a
 * side run of its own, so a slow one delays no other. All functions need run_read_cluster. */
#ifndef HOLDFAST_TOOLS_HA_FAILOVER_CANDIDATE_H
#define HOLDFAST_TOOLS_HA_FAILOVER_CANDIDATE_H

#include "tools/common/procedure/side_run.h"
#include "tools/ha/failover/procedures.h"
#include "tools/server/checks/inspect.h"

enum candidate_state {
    CANDIDATE_INSPECTED, /* its inspection is under way */
    CANDIDATE_FIT,
    CANDIDATE_READY, /* its side run has succeeded */
    CANDIDATE_OUT    /* it has failed, or has been taken */
};

/* What its guard's report says about a candidate. The last is the best. */
enum host_rank {
    HOST_BROKEN, /* a volume is full, failing or hung */
    HOST_UNGUARDED,
    HOST_SLOW,
    HOST_UNPROVEN, /* a volume is untested or overloaded */
    HOST_HEALTHY
};

struct candidate {
    struct candidates *list;
    char address[SERVER_NAME_SIZE];
    enum candidate_state state;
    struct side_run *side_run;
    struct server server;
    struct failure failure;
    double inspection_s;        /* how long its inspection took */
    double worked_at;           /* when it last received or applied, if only one long transaction */
    struct finding_text caveat; /* why applications may not work there; "": no reason is known */
    /* The facts that decide its rank, the most important first. */
    bool may_differ; /* from the source, which the operator has accepted */
    uint64_t extra;  /* transactions that it has received from the source, and the cluster lacks */
    enum host_rank host;
    uint64_t rank;  /* promotion_rank */
    uint64_t lacks; /* transactions */
};

struct candidates {
    const struct candidate_options *options;
    bool planned;                                    /* for a switchover */
    const struct global_variables *source_variables; /* NULL: they are not compared */
    /* Continues the side run of a fit candidate; may be NULL. It should return when is_over is
     * set. */
    void (*prepare)(struct run *r, struct candidate *c, void *arg);
    void *arg;

    struct candidate *all; /* in the order in which they were named */
    size_t n;
    double began_at;
    bool is_over;
};

void candidates_free(struct candidates *list);
#define LOCAL_CANDIDATES(name) __attribute__((cleanup(candidates_free))) struct candidates name

/* Inspects the servers that the options name, or else the known candidates. Fails, with all
 * reasons, if none may become the source. Once one may, the others get only a short time, unless
 * `needs_all`; they can still become fit later. */
bool candidates_find(struct run *r, struct candidates *list, bool needs_all);
/* The best of those that are fit or ready, or only of those that are ready. NULL: there is none. */
struct candidate *candidates_best(const struct candidates *list, enum candidate_state at_least);
bool candidates_are_left(const struct candidates *list); /* is any of them not out? */
/* Moves the connection of a ready candidate to *to. */
void candidate_take(struct candidate *c, struct server *to);
/* Do two candidates differ only in what they lack? Then the one that catches up first is better. */
bool candidates_are_equal(const struct candidate *a, const struct candidate *b);

#endif
