/* decisions.c: the rules for promoting, fencing, starting and rejoining a database server. */
#include "protocol/policy/decisions.h"

#include "protocol/base/check.h"
#include "protocol/base/mutation.h"

const char *const FENCE_NAMES[FENCES] = {"none", "until restart", "holds"};

/* ---- promotion ---- */

static enum fitness fitness_of_state(enum server_state state)
{
    if (!server_event_is_legal(state, ON_CHOSEN)) {
        return FIT_NEVER;
    }
    switch (state) {
    case STATE_REPLICA:
    case STATE_INTERRUPTED: return FIT_NOW;
    case STATE_DEMOTED: return FIT_LATER;
    default: return MUTATED(PROMOTE_OLD_SOURCE) ? FIT_NOW : FIT_WITH_LOSS;
    }
}

static enum fitness fitness_after_failing(const struct policy *policy, enum check_id id)
{
    enum check_effect effect = policy_effect(policy, id);
    unsigned dangers = CHECK_ROWS[id].dangers;
    if (policy_excludes(policy, id)) {
        return FIT_NEVER;
    }
    if (!(dangers & DANGER_FAILOVER) || effect < CHECK_DELAYS) {
        return FIT_NOW;
    }
    return effect == CHECK_DELAYS ? FIT_LATER : dangers & DANGER_ROWS ? FIT_WITH_LOSS : FIT_NEVER;
}

struct promotion decide_promotion(const struct policy *policy, struct server_status status,
                                  const struct check_set *failed)
{
    struct promotion p = {.by_state = fitness_of_state(status.state)};
    struct check_set all = *failed; /* the status may be newer than the last check */
    all.has[CHECK_gate] |= status.startup != STARTUP_GATE;
    all.has[CHECK_filtered] |= status.data == DATA_SUSPECT && !MUTATED(PROMOTE_SUSPECT);
    all.has[CHECK_differs] = status.match == MATCH_DIFFERS && !MUTATED(PROMOTE_DIFFERING);
    p.may_differ = status.match == MATCH_WAIVED;
    p.is_newer = failed->has[CHECK_version];
    p.is_verified = status.match == MATCH_VERIFIED;
    all.has[CHECK_gtid_strict_mode] = false; /* the promotion sets it */
    if (status.is_unsynced && p.by_state > FIT_WITH_LOSS) {
        p.by_state = FIT_WITH_LOSS;
    }
    p.fitness = p.by_state;
    for (enum check_id id = 0; id < CHECK_COUNT; id++) {
        p.by_check[id] = all.has[id] ? fitness_after_failing(policy, id) : FIT_NOW;
        p.may_differ |= all.has[id] && check_doubts_data(id);
        p.fitness = p.by_check[id] < p.fitness ? p.by_check[id] : p.fitness;
    }
    CHECK(p.fitness == FIT_NEVER || !policy_excludes(policy, CHECK_gate) ||
          status.startup == STARTUP_GATE);
    return p;
}

uint64_t promotion_rank(struct promotion p, uint32_t priority)
{
    uint64_t merits = 2u * (p.fitness == FIT_NOW) + !p.is_newer;
    /* A first verification can take days, and must not hand the role to a remote site meanwhile. */
    return (merits << 32 | priority) << 1 | p.is_verified;
}

enum fitness promotion_needs(enum source_change_kind kind)
{
    CHECK(kind < SOURCE_CHANGE_KINDS);
    return kind == SOURCE_CHANGE_SWITCHOVER ? FIT_NOW : FIT_LATER;
}

/* ---- the old source ---- */

enum fence decide_fence(const struct fence_facts *f)
{
    CHECK(f->mode < MODES);
    if ((f->mode == MODE_COPY || !f->waits_for_us) && !MUTATED(FENCE_RELEASED)) {
        return FENCE_NONE;
    }
    if (!f->waits_forever && !MUTATED(FENCE_TIMEOUT)) {
        return FENCE_NONE;
    }
    return f->startup == STARTUP_GATE && f->has_account ? FENCE_HOLDS : FENCE_UNTIL_RESTART;
}

enum failover_blocker decide_failover(const struct failover_facts *f)
{
    CHECK(f->source != STATE_DEMOTING || f->has_unfinished_change);
    if (f->mode != MODE_MANAGED) {
        return BLOCKER_MODE;
    }
    if (!f->has_candidates) {
        return BLOCKER_NO_CANDIDATE;
    }
    /* A change that is already decided cannot finish while its source is lost, so a failover may
     * supersede it. */
    if (f->source == STATE_DEMOTING || (f->has_unfinished_change && !f->is_lost)) {
        return BLOCKER_CHANGE;
    }
    if (!f->is_following || f->has_address_list) {
        return f->is_following ? BLOCKER_ADDRESS_LIST : BLOCKER_NOT_FOLLOWING;
    }
    if (f->fence == FENCE_NONE) {
        return BLOCKER_FENCE;
    }
    if (f->fence == FENCE_UNTIL_RESTART && !MUTATED(FAILOVER_UNGATED)) {
        return BLOCKER_GATE;
    }
    return f->is_outside_profile ? BLOCKER_PROFILE : BLOCKER_NONE;
}

/* ---- only the source takes writes ---- */

bool decide_forbidding_writes(const struct policy *policy, const struct write_facts *f)
{
    switch (f->state) {
    case STATE_SOURCE:
    case STATE_PROMOTING:
    case STATE_DEMOTING:
    case STATE_DEPOSED: /* it is killed and rewound instead */
    case STATE_DETACHED: return false;
    default:
        return policy_forbids_replica_writes(policy) && f->is_known && !f->is_being_built &&
               f->has_one_source;
    }
}

enum offline_reason decide_offline(const struct policy *policy, bool hook_is_pending,
                                   bool has_prepared_xa)
{
    if (policy->mode != MODE_MANAGED || policy->waived.has[CHECK_offline]) {
        return OFFLINE_NOT_NEEDED;
    }
    return hook_is_pending   ? OFFLINE_FOR_HOOK
           : has_prepared_xa ? OFFLINE_FOR_XA
                             : OFFLINE_NOT_NEEDED;
}

/* ---- a start ---- */

enum server_role decide_role(enum mode mode, struct server_status status, bool has_account)
{
    CHECK(status.state != STATE_SOURCE || !status.replaced_by);
    if (status.state == STATE_PROMOTING || status.state == STATE_DEMOTING) {
        return SERVER_CHANGING;
    }
    if (status.replaced_by) {
        return SERVER_REPLACED;
    }
    /* Without the account, no node could make the source writable after its start. */
    if (mode == MODE_COPY || (status.state == STATE_SOURCE && !has_account)) {
        return SERVER_UNMANAGED;
    }
    return status.state == STATE_SOURCE ? SERVER_SOURCE : SERVER_REPLICA;
}

bool decide_admission(enum server_state state, bool failover_is_imminent)
{
    return state == STATE_SOURCE ? !failover_is_imminent
                                 : state != STATE_PROMOTING && state != STATE_DEMOTING;
}

/* Only a crashed server whose binlog ends with its own transactions can need a rewind, so only that
 * one waits indefinitely. The gate must never be why a healthy database stays down. */
static struct start start_without_majority(const struct start_facts *f)
{
    if (f->marker == MARKER_WRITABLE) {
        return (struct start){.mode = START_WRITABLE};
    }
    bool may_need_rewind = f->crashed && !MUTATED(START_CRASHED);
    return (struct start){.mode = MUTATED(START_OPEN) ? START_CONFIGURED : START_READABLE,
                          .fenced = f->ends_with_own && !f->has_channel,
                          .waits = f->marker == MARKER_NONE && f->ends_with_own &&
                                   (may_need_rewind || !f->has_waited_long)};
}

struct start decide_start(const struct start_facts *f)
{
    if (!f->has_majority) {
        return start_without_majority(f);
    }
    switch (f->role) {
    case SERVER_UNMANAGED: return (struct start){.mode = START_CONFIGURED};
    case SERVER_REPLICA:
        return (struct start){.mode = f->stays_offline ? START_CLOSED : START_REPLICA};
    case SERVER_SOURCE:
        /* No client may read the last transactions before the cluster has them. */
        return (struct start){.mode = f->crashed || f->had_crashed ? START_CLOSED : START_READABLE,
                              .fenced = true};
    case SERVER_REPLACED:
        return (struct start){.mode = START_CLOSED,
                              .fenced = !f->has_channel,
                              .rewinds = f->crashed && f->ends_with_own && !MUTATED(START_REWIND)};
    default:
        CHECK(f->role == SERVER_CHANGING);
        return (struct start){.waits = !MUTATED(START_IN_CHANGE)};
    }
}

enum recovery_action decide_recovery(const struct recovery_facts *f)
{
    bool replays = f->can_replay && !f->may_have_only_copy;
    switch (f->role) {
    case SERVER_CHANGING: return RECOVERY_WAITS;
    case SERVER_SOURCE: return replays && f->has_waited_long ? RECOVERY_REPLAYS : RECOVERY_WAITS;
    case SERVER_REPLACED:
        return replays                 ? RECOVERY_REPLAYS
               : f->may_have_only_copy ? RECOVERY_BLOCKS
                                       : RECOVERY_REBUILDS;
    default: return RECOVERY_BLOCKS;
    }
}

enum reopening decide_reopening(enum mode mode, enum server_startup startup, bool has_account,
                                bool starts_without_semi_sync)
{
    if (mode == MODE_COPY) {
        return REOPEN_NOTHING;
    }
    if (startup != STARTUP_PLAIN && has_account) {
        return REOPEN_WRITES;
    }
    return starts_without_semi_sync ? REOPEN_SEMI_SYNC : REOPEN_NOTHING;
}

/* ---- jobs ---- */

enum failover_job decide_job(const struct job_facts *f)
{
    CHECK(f->requested == JOB_NONE || f->requested == JOB_SWITCHOVER ||
          f->requested == JOB_DRY_SWITCHOVER);
    if (f->reopening && MUTATED(REOPEN_IN_CHANGE)) {
        return JOB_REOPEN;
    }
    if (f->has_unfinished_change && !(f->has_account && f->runner_is_gone)) {
        return JOB_NONE;
    }
    if (f->failover_is_due) {
        return JOB_FAILOVER;
    }
    if (f->has_unfinished_change) {
        return MUTATED(RESUME) ? JOB_NONE : JOB_RESUME;
    }
    return f->reopening ? JOB_REOPEN : f->requested;
}

enum rejoining_by decide_rejoin(enum mode mode, struct server_status status, bool is_candidate,
                                bool has_account)
{
    bool leader_may = status.replaced_by ? mode == MODE_MANAGED : mode != MODE_COPY && has_account;
    switch (status.state) {
    case STATE_REPLICA:
        return status.data == DATA_CRASHED && is_candidate && leader_may ? REJOIN_BY_LEADER
                                                                         : REJOIN_BY_NOBODY;
    case STATE_INTERRUPTED:
    case STATE_DEMOTED:
    case STATE_REJOINING: return leader_may ? REJOIN_BY_LEADER : REJOIN_BY_OPERATOR;
    case STATE_DETACHED:
    case STATE_BLOCKED:
    case STATE_REFUSED: return REJOIN_BY_OPERATOR;
    case STATE_DEPOSED: /* its waiting commits would return OK once semi-sync is off */
        return MUTATED(REJOIN_DEPOSED) ? REJOIN_BY_LEADER : REJOIN_BY_NOBODY;
    default: return REJOIN_BY_NOBODY;
    }
}

const char *const REBUILD_VERDICT_NAMES[REBUILD_VERDICTS] = {"off",        "loss",    "errant",
                                                             "difference", "waiting", "allowed"};

enum rebuild_verdict decide_rebuild(const struct rebuild_facts *f)
{
    if (!f->is_enabled || f->mode != MODE_MANAGED ||
        (f->state != STATE_REJOINING && f->state != STATE_BLOCKED)) {
        return REBUILD_OFF;
    }
    return f->has_loss_alarm      ? REBUILD_AFTER_LOSS
           : f->has_errant_writes ? REBUILD_HAS_ERRANT
           : f->has_difference    ? REBUILD_HAS_DIFFERENCE
           : f->source_is_healthy ? REBUILD_ALLOWED
                                  : REBUILD_AWAITS_SOURCE;
}
