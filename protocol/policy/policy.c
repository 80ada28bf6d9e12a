/* policy.c: applies the mode and the waivers of a cluster to the table of checks. */
#include "protocol/policy/policy.h"

#include "protocol/admin/limits.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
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

bool check_is_for_semi_sync(enum check_id id)
{
    return id == CHECK_semi_sync || id == CHECK_wait_point || id == CHECK_timeout ||
           id == CHECK_wait_without_replica || id == CHECK_other_clients;
}

bool check_may_be_waived(enum check_id id, enum mode mode)
{
    switch (id) {
    /* Each source change would begin another domain. */
    case CHECK_gtid_domain: return mode != MODE_MANAGED;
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
    case CHECK_imported:
    case CHECK_cluster_account: return false;
    default: return !check_is_for_relaxing(id);
    }
}

int policy_waive(struct policy *policy, const char *names, struct errmsg *em)
{
    LOCAL_STR(list) = mem_str(strcmp(names, "none") != 0 ? names : "");
    int rv = 0;
    for (char *rest = list, *name; (name = strsep(&rest, ", "));) {
        const struct check_row *row = name[0] ? check_find(name) : nullptr;
        if (row && check_may_be_waived(row->id, policy->mode)) {
            policy->waived.has[row->id] = true;
        } else if (row && check_may_be_waived(row->id, MODE_PROTECTED)) {
            rv = err_set(em, E_INVALID, "the check %s can be waived only in protected mode", name);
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
        CHECK(check_may_be_waived(id, MODE_COPY));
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

struct managed_obstacle policy_managed_obstacle(const struct dialect *dialect,
                                                const struct gtid_set *before,
                                                const struct gtid_set *now)
{
    if (!dialect->can_be_managed) {
        return (struct managed_obstacle){"runs a MySQL version before 8.0"};
    }
    struct managed_obstacle obstacle = {""};
    struct gtid last, first;
    uint32_t used[2];
    size_t n = 0, at = 0;
    bool is_newest;
    while (dialect->has_gtid_domains && before && now && n < 2 &&
           gtid_set_next(now, &at, &last, &is_newest)) {
        uint64_t from = gtid_set_newest(before, last.domain, &first) ? first.gno : 0;
        if (is_newest && last.gno > from && last.gno - from > STRAY_TRANSACTIONS_MAX) {
            used[n++] = last.domain;
        }
    }
    if (n == 2) {
        snprintf(obstacle.text, sizeof obstacle.text,
                 "writes to several GTID domains (%" PRIu32 " and %" PRIu32 ")", used[0], used[1]);
    }
    return obstacle;
}
