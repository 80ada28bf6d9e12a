/* policy.c: applies the mode and the waivers of a cluster to the table of checks. */
#include "protocol/policy/policy.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <string.h>

const char *const MODE_NAMES[MODES] = {"copy", "protected", "managed"};

bool check_is_in_profile(enum check_id id)
{
#define PROFILE_MEMBER(name, requirement) [CHECK_##name] = true,
    static const bool members[CHECK_COUNT] = {SERVER_PROFILE(PROFILE_MEMBER)};
#undef PROFILE_MEMBER
    CHECK(id < CHECK_COUNT);
    return members[id];
}

bool check_doubts_data(enum check_id id)
{
    return CHECK_ROWS[id].dangers & DANGER_ROWS || id == CHECK_replication || id == CHECK_skips ||
           id == CHECK_errant || id == CHECK_imported;
}

bool check_is_for_relaxing(enum check_id id)
{
    return id == CHECK_syncs || id == CHECK_recovery || id == CHECK_innodb_only;
}

bool check_may_be_waived(enum check_id id)
{
    switch (id) {
    /* A commit could return without the cluster's ACK. */
    case CHECK_semi_sync:
    case CHECK_wait_point:
    case CHECK_timeout:
    case CHECK_wait_without_replica:
    case CHECK_other_clients:
    case CHECK_binlog_error_action:
    case CHECK_filters:
    case CHECK_waiting_commits:
    case CHECK_semi_sync_clients:
    case CHECK_semi_sync_replica:
    case CHECK_released:
    case CHECK_second_source:
    case CHECK_gate:
    /* The cluster could not acknowledge this server's commits at all. */
    case CHECK_reachable:
    case CHECK_rejoined:
    case CHECK_log_bin:
    case CHECK_plugin:
    case CHECK_one_ack:
    case CHECK_cluster_account: return false;
    default: return !check_is_for_relaxing(id);
    }
}

int policy_waive(struct policy *policy, const char *names, struct errmsg *em)
{
    LOCAL_STR(list) = mem_str(strcmp(names, "none") != 0 ? names : "");
    int rv = 0;
    for (char *rest = list, *name; (name = strsep(&rest, ", "));) {
        const struct check_row *row = name[0] ? check_find(name) : NULL;
        if (row && check_may_be_waived(row->id)) {
            policy->waived.has[row->id] = true;
        } else if (row) {
            rv = err_set(
                em, E_INVALID,
                "the check %s cannot be waived, because the protection of commits depends on it",
                name);
        } else if (name[0]) {
            rv = err_set(em, E_INVALID,
                         "unknown check '%.64s'; holdfast check names the failed ones", name);
        }
    }
    return rv;
}

void policy_put_waivers(const struct policy *policy, struct buf *names)
{
    const char *comma = "";
    for (enum check_id id = 0; id < CHECK_COUNT; id++) {
        if (policy->waived.has[id]) {
            buf_printf(names, "%s%s", comma, CHECK_ROWS[id].name);
            comma = ",";
        }
    }
}

bool policy_forbids_replica_writes(const struct policy *policy)
{
    return policy->mode == MODE_MANAGED && !policy->waived.has[CHECK_writable];
}

bool policy_excludes(const struct policy *policy, enum check_id id)
{
    return policy->mode == MODE_MANAGED && check_is_in_profile(id) && !policy->waived.has[id] &&
           id != CHECK_administrators;
}

enum check_effect policy_effect(const struct policy *policy, enum check_id id)
{
    CHECK(policy->mode < MODES && id < CHECK_COUNT);
    if (policy->waived.has[id]) {
        CHECK(check_may_be_waived(id));
        return CHECK_IGNORED;
    }
    if (check_is_for_relaxing(id) && !(policy->relaxes_source && policy->mode == MODE_MANAGED)) {
        return CHECK_IGNORED;
    }
    /* Only `source manage` insists on it: one GRANT must not end the automatic failover. */
    if (id == CHECK_administrators && policy->mode == MODE_MANAGED) {
        return CHECK_WARNS;
    }
    return policy_excludes(policy, id) ? CHECK_BLOCKS : CHECK_ROWS[id].effect;
}
