/* floor.c: decides whom a node may help to elect after its log has lost entries. */
#include "raft/core/floor.h"

#include "protocol/base/mutation.h"

bool log_position_before(struct log_position a, struct log_position b)
{
    return a.term != b.term ? a.term < b.term : a.index < b.index;
}

struct floor floor_raise(struct floor old, struct floor found)
{
    found.end = log_position_before(found.end, old.end) ? old.end : found.end;
    found.leader = !found.leader && old.term == found.term ? old.leader : found.leader;
    found.members_lost = found.members_lost || old.members_lost;
    return found;
}

enum floor_verdict floor_judge(const struct floor *floor, uint64_t self, struct voter_log candidate,
                               const struct voter_log *voters, size_t n)
{
    if (!log_position_before(candidate.end, floor->end) || MUTATED(FLOOR)) {
        return FLOOR_SAFE;
    }
    /* A leader commits only what is on its own disk (workaround 9). If that disk is damaged too,
     * the candidate has a floor, and refuses to vote for itself. */
    if (candidate.id == floor->leader && candidate.id != self && !MUTATED(FLOOR_LEADER)) {
        return FLOOR_SAFE;
    }
    /* A log that names only one voter may be just the beginning of the real one. */
    bool is_best = n > 1 && !floor->members_lost && !MUTATED(BEST_LOG);
    for (size_t i = 0; i < n; i++) {
        is_best = is_best && (voters[i].end.term || MUTATED(ALL_VOTERS)) &&
                  !log_position_before(candidate.end, voters[i].end);
    }
    return is_best ? FLOOR_BEST_LOG : FLOOR_REFUSES;
}
