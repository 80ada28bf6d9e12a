/* mode.c: reads the mode from the replicated settings. */
#include "raft/state/mode.h"

#include <string.h>

enum mode state_mode(const struct state *s)
{
    int mode = state_name_find(MODE_NAMES, MODES, setting_text(s, SETTING_ID_mode));
    return mode < 0 ? MODE_COPY : (enum mode)mode;
}

struct policy state_policy(const struct state *s)
{
    struct policy policy = {
        .mode = state_mode(s),
        .relaxes_source = !strcmp(setting_text(s, SETTING_ID_durability), "cluster")};
    /* A waiver may name a check that a later version has removed. */
    (void)policy_waive(&policy, setting_text(s, SETTING_ID_waive), nullptr);
    return policy;
}

enum acknowledging state_acknowledging(const struct state *s)
{
    return s->has_source ? s->source.acknowledge : ACKNOWLEDGE_OFF;
}

/* A failover protects the new source, and leaves copy mode only at its last step. */
bool state_acknowledges(const struct state *s)
{
    const struct source_change *change = source_change_unfinished(s);
    return state_mode(s) != MODE_COPY || state_acknowledging(s) != ACKNOWLEDGE_OFF ||
           (change && change->step >= SOURCE_CHANGE_FOLLOWING && change->step < SOURCE_CHANGE_DONE);
}

struct managed_obstacle state_managed_obstacle_since(const struct state *s,
                                                     const struct gtid_set *before)
{
    const struct state_era *era = state_era(s);
    if (!era || !s->executed) {
        return (struct managed_obstacle){""};
    }
    struct dialect dialect = dialect_parse(era->origin.flavour, era->origin.version);
    return policy_managed_obstacle(&dialect, before, s->executed);
}

struct managed_obstacle state_managed_obstacle(const struct state *s)
{
    return state_managed_obstacle_since(s, state_file(s) ? state_file(s)->before : nullptr);
}
