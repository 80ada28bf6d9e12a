/* verdict.h: is everything that the source commits safe? The answer is the first line of `status`.
 *
 * Pure. Called on the loop. */
#ifndef HOLDFAST_NODE_MONITOR_VERDICT_H
#define HOLDFAST_NODE_MONITOR_VERDICT_H

#include "node/source/source.h"
#include "raft/cluster.h"
#include "raft/state/state.h"

#include "protocol/base/env.h"

struct monitor_report;

struct verdict_facts {
    size_t voters;
    uint64_t self, leader; /* ids of this node and of the leader; leader 0: none is known */
    const char *quorum;    /* why there is no leader, in words; NULL: unknown */
    const struct state *state;
    /* this node's link, which follows the source while this node leads */
    const struct source_status *source;
    const struct monitor_report *report; /* what the monitor knows of the source; NULL: nothing */
};

/* True: protected. False: `reason` has everything that is missing, separated by "; ". */
bool verdict(const struct verdict_facts *facts, char *reason, size_t size);

/* If the source's commits hang or are not protected, says what an operator must do, with the
 * statement or command. Otherwise the text is "". */
void verdict_source_alarm(const struct source_status *source, const struct monitor_report *report,
                          char *text, size_t size);

#endif
