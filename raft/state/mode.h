/* mode.h: the mode of the cluster. */
#ifndef HOLDFAST_RAFT_STATE_MODE_H
#define HOLDFAST_RAFT_STATE_MODE_H

#include "protocol/policy/policy.h"
#include "raft/state/settings.h"

enum mode state_mode(const struct state *s);
struct policy state_policy(const struct state *s);

#endif
