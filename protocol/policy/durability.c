/* durability.c: decides when a source may commit without its own syncs. */
#include "protocol/policy/durability.h"

#include <string.h>

const char *const SYNC_STATE_NAMES[SYNC_STATES] = {"durable", "relaxed", "lost"};

const char *sync_state_shown(const char *word)
{
    return word && !strcmp(word, SYNC_STATE_NAMES[SYNC_UNRECOVERED]) ? "unrecovered" : word;
}

bool sync_state_may_follow(enum sync_state state, enum sync_state next)
{
    return next == state || next == SYNC_DURABLE || next == state + 1;
}

enum standby decide_standby(const struct policy *policy, struct server_status status,
                            const struct check_set *failed)
{
    if (status.state != STATE_REPLICA || status.data != DATA_TRUSTED || failed->has[CHECK_syncs] ||
        decide_promotion(policy, status, failed).fitness < promotion_needs(SOURCE_CHANGE_AUTO)) {
        return STANDBY_NONE;
    }
    return failed->has[CHECK_replicates] ? STANDBY_INTERRUPTED : STANDBY_READY;
}

enum sync_reason decide_durability(const struct durability_facts *f)
{
    /* for a new leader to connect to the source and reach a verdict */
    constexpr struct duration TAKEOVER_TIME = SECONDS(5);
    /* for the candidates of a dead node to move to another one */
    constexpr struct duration MOVE_TIME = SECONDS(20);
    constexpr struct duration GUARD_SILENT_TIME = SECONDS(10);
    constexpr struct duration CHECKS_VALID_TIME = SECONDS(120);
    constexpr struct duration CALM_TIME = SECONDS(3);
    bool is_relaxed = f->state == SYNC_RELAXED;
    if (!f->is_enabled) {
        return SYNCS_BY_SETTING;
    }
    if (!f->is_supported) {
        return SYNCS_UNSUPPORTED;
    }
    if (f->mode != MODE_MANAGED) {
        return SYNCS_NOT_MANAGED;
    }
    if (f->is_changing) {
        return SYNCS_CHANGING;
    }
    if (!f->is_open || f->state == SYNC_UNRECOVERED) {
        return SYNCS_NOT_OPEN;
    }
    if (!f->is_protected && !(is_relaxed && time_lt(f->leading_for, TAKEOVER_TIME))) {
        return SYNCS_UNPROTECTED;
    }
    if (!f->holds_all_commits) {
        return SYNCS_NOT_FENCED;
    }
    if (f->fails_recovery_check) {
        return SYNCS_NO_RECOVERY;
    }
    if (f->is_outside_profile) {
        return SYNCS_OUTSIDE_PROFILE;
    }
    if (f->standby <
        (is_relaxed && time_lt(f->unready_for, MOVE_TIME) ? STANDBY_INTERRUPTED : STANDBY_READY)) {
        return SYNCS_NO_CANDIDATE;
    }
    if (time_ge(f->unguarded_for, GUARD_SILENT_TIME)) {
        return SYNCS_NO_GUARD;
    }
    if (f->has_unknown_checks || time_ge(f->unchecked_for, CHECKS_VALID_TIME)) {
        return SYNCS_UNCHECKED;
    }
    return time_lt(f->calm_for, CALM_TIME) || !f->is_rechecked ? SYNCS_SETTLING : SYNCS_NOT_NEEDED;
}
