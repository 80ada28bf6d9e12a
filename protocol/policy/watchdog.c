/* watchdog.c: finds one of the five causes in an observation, and chooses the remedy. */
#include "protocol/policy/watchdog.h"

#include "protocol/base/check.h"
#include "protocol/base/mutation.h"

/* a small commit that takes longer is not prompt */
constexpr struct duration PROMPT_TIME = MILLISECONDS(2000);
/* longer than the interval of the probe */
constexpr struct duration RECENT_TIME = MILLISECONDS(4000);
/* by then the link has tried a new connection */
constexpr struct duration OTHER_LEADER_TIME = MILLISECONDS(7000);
/* a leader acts only on what it has seen itself for this long */
constexpr struct duration CONFIRMED_TIME = MILLISECONDS(3000);

const char *const CAUSE_NAMES[CAUSES] = {"", "ended", "silent", "volume", "path", "hung"};

static const char *const REASONS[CAUSES] = {
    [CAUSE_ENDED] = "the source's process has ended",
    [CAUSE_SILENT] = "the source does not answer",
    [CAUSE_VOLUME] = "the source cannot write to its disk",
    [CAUSE_PATH] = "the source's commits do not reach the cluster",
    [CAUSE_HUNG] = "the source hangs"};

/* ---- the cause ---- */

static struct decision found(enum cause cause, const char *reason)
{
    return (struct decision){
        .cause = cause, .is_known = true, .reason = reason ? reason : REASONS[cause]};
}

static struct decision found_large_commit(void)
{
    struct decision d = found(CAUSE_NONE, "a large transaction is committing");
    d.is_large = true;
    return d;
}

static struct decision keep_last_cause(const struct observation *o, const char *reason)
{
    enum cause last = o->last_cause >= CAUSE_VOLUME ? o->last_cause : CAUSE_NONE;
    return (struct decision){.cause = last, .reason = last ? REASONS[last] : reason};
}

/* Only a guard that tests its volumes can tell a hung server from a busy one. */
static bool guard_measures(const struct observation *o)
{
    return o->guard.health != VOLUME_UNTESTED;
}

/* A slow volume still lets a group of commits through every few seconds, long after their clients
 * have given up. So the probe has to be prompt, too. But it needs no new page, so only a client's
 * commit speaks for a volume that takes no writes. */
static struct decision find_volume_fault(const struct observation *o)
{
    enum volume_health health = o->guard.health;
    struct duration quiet_for = health >= VOLUME_FULL ? o->client_quiet_for : o->quiet_for;
    if (time_lt(quiet_for, RECENT_TIME) && time_lt(o->probe_time, PROMPT_TIME) &&
        (health != VOLUME_SLOW || o->is_steady)) {
        return found(CAUSE_NONE, nullptr);
    }
    if (health == VOLUME_SLOW || health == VOLUME_FULL) {
        struct decision d = found(CAUSE_VOLUME,
                                  health == VOLUME_SLOW
                                      ? "a volume of the source needs seconds for each sync"
                                      : "a volume of the source is full");
        d.needs_healthy_candidate = true;
        return d;
    }
    bool fails = health > VOLUME_FULL || (o->cannot_write && time_lt(o->probe_time, PROMPT_TIME)) ||
                 (o->redo_hangs && !guard_measures(o) && !o->large_commit_may_last);
    return found(fails ? CAUSE_VOLUME : CAUSE_NONE, nullptr);
}

static struct decision find_stall(const struct observation *o)
{
    struct decision volume = find_volume_fault(o);
    if (volume.cause || o->has_new_commit) {
        return volume;
    }
    if (o->is_unwritable &&
        o->link != LINK_BROKEN) { /* else another leader may be able to open it */
        return found(CAUSE_HUNG, "the source cannot be made writable");
    }
    bool is_overloaded = o->guard.health == VOLUME_OVERLOADED;
    bool binlog_grows = guard_measures(o) && o->guard.binlog_quiet_ms < duration_ms(CONFIRMED_TIME);
    bool path_fails = o->commits_wait || o->link == LINK_BROKEN;
    if (is_overloaded) {
        return found(CAUSE_NONE, nullptr);
    }
    if (o->statements_hang) {
        return found(CAUSE_HUNG, "the source answers no statement");
    }
    if (o->link == LINK_FULL) { /* clients would fill the next source, too */
        return found(CAUSE_NONE, "the source has no connection left for the leader");
    }
    if (o->link == LINK_OPENING) { /* on a slow source, that can take many seconds */
        return keep_last_cause(o, o->commits_wait ? "the leader is connecting to the source"
                                                  : nullptr);
    }
    if (path_fails) {
        /* The storage engine's work on a large transaction keeps no commit from the cluster. */
        bool is_working = binlog_grows || (o->large_commit_may_last && !o->commits_wait);
        return is_working && o->commit_blocks_dump ? found_large_commit()
                                                   : found(CAUSE_PATH, nullptr);
    }
    if (o->probe_hangs && guard_measures(o)) {
        return o->large_commit_may_last ? found_large_commit()
               : binlog_grows           ? found(CAUSE_NONE, nullptr)
                                        : found(CAUSE_HUNG, "commits hang inside the source");
    }
    /* A refused login is no cause in itself, because it may pass before any client notices. */
    const char *reason = o->link == LINK_DENIED ? "the leader cannot log in to the source"
                                                : nullptr;
    return o->lacks_facts || o->probe_hangs ? keep_last_cause(o, reason)
                                            : found(CAUSE_NONE, reason);
}

static struct decision find_cause(const struct observation *o)
{
    if (o->is_changing) { /* the change may be undone, so the evidence stays as it is */
        return (struct decision){.cause = o->last_cause, .reason = REASON_CHANGE};
    }
    if (o->awaits_recovery) {
        return found(CAUSE_NONE, "the source is starting");
    }
    if (o->is_gone) {
        return found(o->has_ended ? CAUSE_ENDED : CAUSE_SILENT, nullptr);
    }
    if (!o->expects_commits) {
        return found(CAUSE_NONE, nullptr);
    }
    if (!o->can_store) {
        return found(CAUSE_NONE, "the cluster cannot store the binlog");
    }
    if (o->link == LINK_BUSY && !o->has_new_commit) {
        return found_large_commit();
    }
    return o->answers ? find_stall(o) : found(CAUSE_SILENT, nullptr);
}

/* ---- the remedy ---- */

static struct duration time_until(const struct observation *o, struct duration stalled_for)
{
    struct duration to_limit = time_diff_or_zero(stalled_for, o->stalled_for);
    struct duration to_confirm = time_diff_or_zero(CONFIRMED_TIME, o->confirmed_for);
    return time_max(to_limit, to_confirm);
}

/* Returns why another source would not help against this stall; NULL: it may. */
static const char *find_stall_obstacle(const struct observation *o, const struct decision *d)
{
    if (!time_is_set(o->stall_limit)) {
        return "failover_stall is 0";
    }
    if (o->is_spent) {
        return "the last source was replaced because its commits waited, and no commit has succeeded since";
    }
    if (d->needs_healthy_candidate && o->replaced_weak_source) {
        return "another source with a slow or full volume was replaced within failover_pause";
    }
    if (d->needs_healthy_candidate && !o->has_healthy_candidate) {
        return "no candidate is known to have healthy volumes";
    }
    if (d->awaits_guards) {
        return "no guard reaches the cluster, so the fault is not that of the source";
    }
    return nullptr;
}

static void choose_failover(const struct observation *o, struct decision *d)
{
    if (!d->cause || !o->is_automatic || o->is_changing) {
        return;
    }
    if (d->cause < CAUSE_VOLUME) {
        d->remedy = REMEDY_FAILOVER;
        d->due_in = o->is_gone ? DURATION_ZERO : time_add(o->silence_left, MILLISECONDS(1));
        return;
    }
    d->awaits_guards = d->cause == CAUSE_PATH && o->link < LINK_DENIED && o->lacks_all_guards &&
                       !o->is_blind;
    d->explanation = find_stall_obstacle(o, d);
    if (!d->explanation && o->has_candidate && !MUTATED(WATCHDOG)) {
        /* No client writes on a read-only source, so its load cannot cause flapping. */
        struct duration limit = duration_mul(o->stall_limit, o->is_unwritable ? 1 : o->flap_factor);
        struct duration duration = time_until(o, limit);
        duration = time_lt(o->guarded_for, limit) && time_lt(o->guarded_for, o->stalled_for)
                       ? time_sub(limit, o->guarded_for)
                       : duration;
        d->remedy = REMEDY_FAILOVER;
        d->due_in = time_is_set(duration) || d->is_known ? duration : CONFIRMED_TIME;
    }
}

static void hand_over(struct decision *d, uint64_t successor, struct duration due_in,
                      const char *why)
{
    if (successor && !MUTATED(HAND_OVER)) {
        d->remedy = REMEDY_LEADER;
        d->successor = successor;
        d->due_in = due_in;
        d->explanation = why;
    }
}

/* Another leader is the cheaper remedy, so it comes first, even if the limit has passed. But a
 * transfer can fail again and again, and must not postpone the failover for ever. A voter that does
 * not reach the source must not lead unless that source has to be replaced. */
static void choose_leader(const struct observation *o, struct decision *d)
{
    bool is_due = decision_is_failover(*d);
    bool is_overdue = d->cause >= CAUSE_VOLUME && o->is_automatic && !d->explanation &&
                      !time_is_set(time_until(o, duration_mul(o->stall_limit, o->flap_factor)));
    uint64_t promoter = is_due || is_overdue || o->is_changing ? o->reaches_candidate
                                                               : o->reaches_both;
    if (o->is_blind && promoter) {
        hand_over(d, promoter, DURATION_ZERO, "it reaches a candidate, and this node does not");
    } else if (o->job_has_failed && is_due) {
        hand_over(d, promoter, DURATION_ZERO, "this node has failed to restore writes");
    } else if (d->cause == CAUSE_SILENT && !o->is_gone && !o->is_changing) {
        hand_over(d, o->hears_source, DURATION_ZERO, "it hears the source, and this node does not");
    } else if (d->cause == CAUSE_PATH && !o->is_changing &&
               !(is_due &&
                 time_ge(o->confirmed_for, time_add(OTHER_LEADER_TIME, CONFIRMED_TIME)))) {
        hand_over(d, o->reaches_source, time_until(o, OTHER_LEADER_TIME),
                  "commits wait, and it may have a better path to the source");
    }
}

struct decision decide_remedy(const struct observation *o)
{
    struct decision d = find_cause(o);
    choose_failover(o, &d);
    choose_leader(o, &d);
    CHECK(!d.cause || d.reason);
    CHECK((d.remedy == REMEDY_LEADER) == (d.successor != 0));
    if (decision_is_failover(d)) {
        CHECK(d.cause && d.is_known && o->is_automatic && !o->is_changing && !o->awaits_recovery);
        CHECK(o->is_gone ||
              (o->can_store && time_ge(o->stalled_for, o->stall_limit) && !o->is_spent));
        CHECK(!d.needs_healthy_candidate || o->has_healthy_candidate);
    }
    return d;
}
