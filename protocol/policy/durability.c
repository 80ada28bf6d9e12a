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
    constexpr int TAKEOVER_S = 5;
    constexpr int MOVE_S = 20; /* for the candidates of a dead node to move to another one */
    constexpr int GUARD_SILENT_S = 10;
    constexpr int CHECKS_VALID_S = 120;
    constexpr int CALM_S = 3;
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
    if (!f->is_protected && !(is_relaxed && f->leading_s < TAKEOVER_S)) {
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
    if (f->standby < (is_relaxed && f->unready_s < MOVE_S ? STANDBY_INTERRUPTED : STANDBY_READY)) {
        return SYNCS_NO_CANDIDATE;
    }
    if (f->unguarded_s >= GUARD_SILENT_S) {
        return SYNCS_NO_GUARD;
    }
    if (f->has_unknown_checks || f->unchecked_s >= CHECKS_VALID_S) {
        return SYNCS_UNCHECKED;
    }
    return f->calm_s < CALM_S || !f->is_rechecked ? SYNCS_SETTLING : SYNCS_NOT_NEEDED;
}
