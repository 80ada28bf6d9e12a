/* verdict.h: is everything that the source commits safe? The answer is the second line of `status`.
 * Commits are protected if the leader finds none of the problems here.
 *
 * Pure. Called on the loop. */
#ifndef HOLDFAST_NODE_MONITOR_VERDICT_H
#define HOLDFAST_NODE_MONITOR_VERDICT_H

#include "node/monitor/problem_list.h"
#include "node/source/source.h"
#include "raft/state/state.h"

struct monitor_report;

struct verdict_facts {
    size_t voters;
    uint64_t self, leader; /* ids of this node and of the leader; leader 0: none is known */
    /* why there is no leader, in words (quorum_text); NULL: unknown */
    const char *quorum;
    bool is_released;       /* `source release` has run without a majority */
    bool formed;            /* the cluster exists: its first members have found each other */
    const char *joining;    /* this node's address while it waits to be added; otherwise NULL */
    bool needs_replacement; /* it waits because it has lost its data directory */
    struct wall_time leaderless_since; /* 0: unknown */
    const struct state *state;
    /* this node's link, which follows the source while this node leads */
    const struct source_status *source;
    const struct monitor_report *report; /* what the monitor knows of the source; NULL: nothing */
};

/* Adds the problems with EFFECT_UNPROTECTED. If another node leads, only that one knows the source,
 * so an empty list does not mean that commits are protected: use verdict(). */
void verdict_find_problems(const struct verdict_facts *facts, struct problem_list *list);

/* Gives the problem this action, and `holdfast source protect` as its command. */
void verdict_advise_protect(struct problem *p, const char *action, const char *address);

/* True: protected. False: `reason` has everything that is missing, separated by "; ". */
bool verdict(const struct verdict_facts *facts, char *reason, size_t size);

#endif
