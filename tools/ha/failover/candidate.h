/* candidate.h: which servers may become the source, and which one is the best? Nothing here changes
 * anything. All functions need run_read_cluster. */
#ifndef HOLDFAST_TOOLS_HA_FAILOVER_CANDIDATE_H
#define HOLDFAST_TOOLS_HA_FAILOVER_CANDIDATE_H

#include "tools/ha/failover/procedures.h"
#include "tools/server/checks/inspect.h"

struct candidate {
    struct server server;
    /* The facts that decide its rank, the most important first. */
    bool may_differ; /* from the source, which the operator has accepted */
    uint64_t extra;  /* transactions that it has received from the source, and the cluster lacks */
    uint64_t rank;   /* promotion_rank */
    uint64_t lacks;  /* transactions */
};

/* The servers that may become the source, the best first. */
struct candidates {
    struct candidate all[SERVERS_MAX];
    size_t n;
};

void candidates_free(struct candidates *list);
#define LOCAL_CANDIDATES(name) \
    __attribute__((cleanup(candidates_free))) struct candidates name = {.n = 0}

/* Opens and inspects the servers that the options name, or else the known candidates. Fails, with
 * all reasons, if none may become the source. planned: for a switchover. */
bool candidates_find(struct run *r, const struct candidate_options *options, bool planned,
                     struct candidates *list);
/* Takes a candidate out of the list. Its connection moves to *to; NULL: it is closed. */
void candidates_remove(struct candidates *list, size_t i, struct server *to);
/* Do two candidates differ only in what they lack? Then the one that catches up first is better. */
bool candidates_are_equal(const struct candidate *a, const struct candidate *b);

#endif
