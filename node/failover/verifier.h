/* verifier.h: schedules the background verification, and reports its problems.
 *
 * The leader runs one `holdfast verify` at a time (node/failover/jobs.c), for all replicas that are
 * due. Such a turn ends after about a minute; tools/rows/verify/scan.h says who comes first within
 * it. The places and the results are in the replicated state. Runs on the loop. */
#ifndef HOLDFAST_NODE_FAILOVER_VERIFIER_H
#define HOLDFAST_NODE_FAILOVER_VERIFIER_H

#include "node/monitor/problem_list.h"
#include "node/replicas/verification.h"
#include "raft/state/state.h"

struct control;

/* Begins a turn, and returns the number of its replicas. 0: nothing is due. The addresses are valid
 * until the replicated state changes. */
size_t verifier_take(struct control *control, const char *addresses[VERIFIER_REPLICAS_MAX]);
bool verifier_must_stop(const struct control *control);
void verifier_log_passes(const struct control *control); /* the job has not been stopped */
void verifier_ended(struct control *control, bool ok, const char *error);
void verifier_find_problems(const struct control *control, struct problem_list *list);

#endif
