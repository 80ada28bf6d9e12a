/* verifier.h: schedules the background verification, and reports its problems.
 *
 * The leader runs one `holdfast verify` at a time (node/failover/jobs.c), so all replicas together
 * stay within the rate. Each run ends after a minute, and the most urgent replica gets the next
 * turn. The places and the results are in the replicated state; only failures are kept here. Runs
 * on the loop. */
#ifndef HOLDFAST_NODE_FAILOVER_VERIFIER_H
#define HOLDFAST_NODE_FAILOVER_VERIFIER_H

#include "node/monitor/problem_list.h"
#include "raft/state/state.h"

struct control;

/* False: nothing is due. */
bool verifier_take(struct control *control, char address[MEMBER_ADDRESS_SIZE]);
bool verifier_must_stop(const struct control *control);
void verifier_log_pass(const struct control *control); /* the job has reached the end of its pass */
void verifier_ended(struct control *control, bool ok, const char *error);
void verifier_find_problems(const struct control *control, struct problem_list *list);

#endif
