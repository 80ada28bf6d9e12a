/* states.c: the names of the states in states.h. */
#include "protocol/admin/states.h"

#include <string.h>

const char *const SOURCE_CHANGE_KIND_NAMES[SOURCE_CHANGE_KINDS] = {"switch", "promote", "auto"};

const char *const SOURCE_CHANGE_STEP_NAMES[SOURCE_CHANGE_STEPS] = {
    "begun", "closed", "following", "final", "writable", "done", "undoing", "undone"};

const char *const ACKNOWLEDGING_NAMES[ACKNOWLEDGINGS] = {"on", "off", "while_awaited"};

const char *const SOURCE_PHASE_NAMES[SOURCE_PHASES] = {[SOURCE_OFF] = "off",
                                                       [SOURCE_WAITING] = "waiting to reconnect",
                                                       [SOURCE_PREPARING] = "preparing",
                                                       [SOURCE_CONNECTING] = "connecting",
                                                       [SOURCE_ASKING] = "asking",
                                                       [SOURCE_PROVING] = "comparing histories",
                                                       [SOURCE_STREAMING] = "streaming",
                                                       [SOURCE_REFUSED] = "not following"};

const char *const FAILOVER_STATE_NAMES[FAILOVER_STATES] = {
    "off", "unknown", "not possible", "ready", "waiting", "promoting", "paused"};

const char *const DRAIN_STATE_NAMES[DRAIN_STATES] = {"no", "restarting", "drained"};

const char *const SATURATION_NAMES[SATURATIONS] = {nullptr, "processor", "disk", "network"};

const char *const DRILL_STATE_NAMES[DRILL_STATES] = {"none", "running", "passed", "failed"};

const char *const SERVER_ROLE_NAMES[SERVER_ROLES] = {"unmanaged", "source", "replica", "replaced",
                                                     "changing"};

const char *const LEAVE_STATE_NAMES[LEAVE_STATES] = {"none", "running", "done", "failed"};

const char *const MEMBER_STATUS_NAMES[MEMBER_STATUSES] = {"leader", "follower", "unreachable",
                                                          "awaited", "former"};

const char *const REPLICA_STATUS_NAMES[REPLICA_STATUSES] = {
    "connected", "waits for a later position", "gone", "refused", "stranded"};

const char *const REPLICATION_STATE_NAMES[REPLICATION_STATES] = {
    "unknown",         "replicating", "reconnecting",    "disconnected", "receiver stopped",
    "applier stopped", "closed",      "not replicating", "unreachable"};

const char *const TOPOLOGY_KIND_NAMES[TOPOLOGY_KINDS] = {"source", "node", "replica"};

const char *const LOG_STATE_NAMES[LOG_STATES] = {"written", "sealed", "archived", "lost"};

const char *const FILE_STATUS_NAMES[FILE_STATUSES] = {"sound", "damaged", "index damaged",
                                                      "index rebuilt", "unreadable"};

const char *const WRITES_STATE_NAMES[WRITES_STATES] = {"unknown", "yes", "slow", "down"};

int state_name_find(const char *const *names, size_t n, const char *name)
{
    for (size_t i = 0; name && i < n; i++) {
        if (!strcmp(names[i], name)) {
            return (int)i;
        }
    }
    return -1;
}

bool replica_status_is_connected(const char *name)
{
    int status = state_name_find(REPLICA_STATUS_NAMES, REPLICA_STATUSES, name);
    return status != REPLICA_IS_GONE && status != REPLICA_IS_REFUSED &&
           status != REPLICA_IS_STRANDED;
}
