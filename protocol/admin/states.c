/* states.c: the names of the states in states.h. */
#include "protocol/admin/states.h"

#include <string.h>

const char *const HANDOVER_KIND_NAMES[HANDOVER_KINDS] = {"switch", "promote", "auto"};

const char *const HANDOVER_STEP_NAMES[HANDOVER_STEPS] = {
    "begun", "closed", "following", "final", "writable", "done", "undoing", "undone"};

const char *const SOURCE_PHASE_NAMES[SOURCE_PHASES] = {[SOURCE_OFF] = "off",
                                                       [SOURCE_WAITING] = "waiting to reconnect",
                                                       [SOURCE_PREPARING] = "preparing",
                                                       [SOURCE_CONNECTING] = "connecting",
                                                       [SOURCE_ASKING] = "asking",
                                                       [SOURCE_PROVING] = "comparing histories",
                                                       [SOURCE_STREAMING] = "streaming",
                                                       [SOURCE_REFUSED] = "not following"};

const char *const FAILOVER_STATE_NAMES[FAILOVER_STATES] = {"off",   "unknown", "not possible",
                                                           "ready", "waiting", "promoting"};

const char *const DRILL_STATE_NAMES[DRILL_STATES] = {"none", "running", "passed", "failed"};

int state_name_find(const char *const *names, size_t n, const char *name)
{
    for (size_t i = 0; name && i < n; i++) {
        if (!strcmp(names[i], name)) {
            return (int)i;
        }
    }
    return -1;
}
