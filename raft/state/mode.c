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
    (void)policy_waive(&policy, setting_text(s, SETTING_ID_waive), NULL);
    return policy;
}
