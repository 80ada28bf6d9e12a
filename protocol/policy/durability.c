/* durability.c: decides when a source may commit without its own syncs. */
#include "protocol/policy/durability.h"

const char *const SYNC_STATE_NAMES[SYNC_STATES] = {"durable", "relaxed", "lost"};

bool sync_state_may_follow(enum sync_state state, enum sync_state next)
{
    return next == state || next == SYNC_DURABLE || next == state + 1;
}
