/* verifier.h: schedules the background verification, and reports its problems.
 *
 * The leader runs one `holdfast verify` at a time (node/failover/jobs.c), so all replicas together stay
 * within the rate. Each run ends after a minute, and the most urgent replica gets the next turn.
 * The places and the results are in the replicated state; only failures are kept here. Runs on the
 * loop. */
#ifndef HOLDFAST_NODE_FAILOVER_VERIFIER_H
#define HOLDFAST_NODE_FAILOVER_VERIFIER_H

#include "node/monitor/problem_list.h"
#include "raft/state/state.h"

enum { VERIFIER_REPLICAS_MAX = 256 };

struct control;

struct verifier {
    uint64_t calm_since; /* ns; 0: nothing may be verified now */
    uint64_t look_at;
    struct verifier_turn {
        uint32_t server_id;
        unsigned failures;           /* in a row */
        uint64_t ended_at, retry_at; /* ns */
        char error[240];
    } turns[VERIFIER_REPLICAS_MAX], *running;
};

/* False: nothing is due. */
bool verifier_take(struct control *control, char address[MEMBER_ADDRESS_SIZE]);
bool verifier_must_stop(const struct control *control);
void verifier_ended(struct control *control, bool ok, const char *error);
void verifier_find_problems(const struct control *control, struct problem_list *list);

#endif
