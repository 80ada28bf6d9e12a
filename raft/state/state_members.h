/* state_members.h: the part of the replicated state that says who has to be a member. The current
 * members are in libraft's configuration. Whichever node leads changes that configuration step by
 * step until it matches the plans (raft/members/members.c).
 *
 * Owner: raft/state/state.c. */
#ifndef HOLDFAST_RAFT_STATE_MEMBERS_H
#define HOLDFAST_RAFT_STATE_MEMBERS_H

#include "raft/state/entry.h"

constexpr int MEMBER_PLANS_MAX = 16;

struct member_plan {
    uint64_t id;
    enum member_goal goal;
    /* The cluster numbers its members' data directories (INCARNATION_COUNTER). This is the number
     * reserved for the member's new directory. 0: the member keeps its current directory. */
    uint64_t counter;
    bool again; /* a current or former member has this id */
    /* host:port of the node with the new data directory; set only if `counter` is not 0 */
    char address[MEMBER_ADDRESS_SIZE];
};

struct state_members {
    uint32_t level; /* feature level that entries may have */
    /* the last number that was given to a new data directory; none is given twice */
    uint64_t counter;
    uint64_t *retired; /* ids of removed members, which are never used again */
    size_t n_retired;
    struct member_plan plans[MEMBER_PLANS_MAX];
    size_t n_plans;
};

void state_members_free(struct state_members *m);
/* E_MALFORMED, E_VERSION. *status is E_CONTRADICTION if the entry changes nothing. */
[[nodiscard]] int state_members_apply(struct state_members *m, struct cur *body, int *status);
void state_members_encode(const struct state_members *m, struct buf *b);
void state_members_decode(struct cur *c, struct state_members *m);

/* Returns the plan for this member, or NULL. */
const struct member_plan *state_members_plan(const struct state_members *m, uint64_t id);
/* Returns the plan that waits for a new data directory at this address, or NULL. */
const struct member_plan *state_members_expected_at(const struct state_members *m,
                                                    const char *address);
bool state_members_retired(const struct state_members *m, uint64_t id);
/* E_TOOBIG: all numbers for data directories (`counter`) are used up, so none can be added. */
[[nodiscard]] int state_members_check_counter(const struct state_members *m, struct errmsg *em);

#endif
