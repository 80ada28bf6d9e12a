/* watchdog.c: the rules for telling a fault from a busy source, and for choosing a remedy. */
#include "protocol/policy/watchdog.h"

#include "protocol/base/mutation.h"

enum {
    /* A commit may take 10x as long to write to the binlog as its transaction took to run. */
    COMMIT_TIME_FACTOR = 10,
    LARGE_COMMIT_MAX_S = 300,
    ROUNDING_S = 2,
    FIRST_COMMIT_S = 5,     /* on an idle source, the next probe begins within this time */
    OTHER_LEADER_MS = 7000, /* by then the link has tried a new connection */
    CONFIRMED_MS = 3000     /* a leader acts only on what it has seen itself for this long */
};

const char *const STALL_REASONS[STALLS] = {
    [STALL_NONE] = "",
    [STALL_UNKNOWN] = "",
    [STALL_CONNECTING] = "the leader is connecting to the source",
    [STALL_CHANGE] = "a source change is in progress",
    [STALL_CLUSTER] = "the cluster cannot store the binlog",
    [STALL_START] = "the source is starting",
    [STALL_SILENT] = "the source does not answer",
    [STALL_LOGIN] = "the leader cannot log in to the source",
    [STALL_LARGE] = "a large transaction seems to be committing",
    [STALL_PATH] = "the source's commits are not acknowledged",
    [STALL_DISK] = "the source cannot write to its disk",
    [STALL_HUNG] = "the source answers no statement",
    [STALL_CLOSED] = "the source cannot be made writable"};

/* Both times are rounded, so a small difference means nothing. */
static bool commit_may_be_large(const struct stall_facts *f)
{
    uint64_t since_s = f->quiet_s + ROUNDING_S;
    uint64_t ran_s = f->oldest_writer_s > since_s ? f->oldest_writer_s - since_s : 0;
    return f->quiet_s / COMMIT_TIME_FACTOR < ran_s && f->quiet_s < LARGE_COMMIT_MAX_S;
}

/* Readers commit too, so each look at a busy source finds some commit. Only one that has lasted
 * throughout is evidence. */
static bool commit_is_stuck(const struct stall_facts *f)
{
    return f->sessions == SESSIONS_COMMIT && f->oldest_commit_s >= ROUNDING_S &&
           f->oldest_commit_s + FIRST_COMMIT_S >= f->stalled_s;
}

enum stall decide_stall(const struct stall_facts *f)
{
    if (f->is_changing || !f->cluster_can_ack || f->awaits_recovery) {
        return f->is_changing ? STALL_CHANGE : f->awaits_recovery ? STALL_START : STALL_CLUSTER;
    }
    if (f->link == LINK_BUSY || !f->source_answers) {
        return f->link == LINK_BUSY ? STALL_LARGE : STALL_SILENT;
    }
    if (f->is_closed) {
        return STALL_CLOSED;
    }
    if (f->statements_hang) {
        return STALL_HUNG;
    }
    if (f->probes && (f->redo_hangs || f->commits_fail)) {
        return STALL_DISK;
    }
    if (commit_is_stuck(f)) {
        return commit_may_be_large(f) ? STALL_LARGE : STALL_DISK;
    }
    switch (f->link) {
    case LINK_DENIED: return STALL_LOGIN;
    case LINK_BROKEN: return STALL_PATH;
    case LINK_OPENING: return STALL_CONNECTING;
    default:
        return f->sessions == SESSIONS_AWAIT_ACK               ? STALL_PATH
               : f->sessions != SESSIONS_UNKNOWN || !f->probes ? STALL_NONE
                                                               : STALL_UNKNOWN;
    }
}

static uint64_t time_until(const struct remedy_facts *f, uint64_t stalled_ms)
{
    uint64_t to_limit = stalled_ms > f->stalled_ms ? stalled_ms - f->stalled_ms : 0;
    uint64_t to_confirm = CONFIRMED_MS > f->confirmed_ms ? CONFIRMED_MS - f->confirmed_ms : 0;
    return to_limit > to_confirm ? to_limit : to_confirm;
}

/* Another leader is the cheaper remedy, so it comes first, even if the limit has passed. But a
 * transfer can fail again and again, and must not postpone the failover for ever. */
struct next_remedy decide_remedy(const struct remedy_facts *f)
{
    if (!stall_is_fault(f->stall) || MUTATED(WATCHDOG)) {
        return (struct next_remedy){REMEDY_NONE, 0};
    }
    bool may_replace = f->limit_s && f->has_candidate && !f->is_spent;
    uint64_t replace_ms = time_until(f, f->limit_s * 1000);
    bool has_tried = may_replace && !replace_ms &&
                     f->confirmed_ms >= OTHER_LEADER_MS + CONFIRMED_MS;
    if (f->stall == STALL_PATH && f->has_other_leader && !has_tried) {
        return (struct next_remedy){REMEDY_LEADER, time_until(f, OTHER_LEADER_MS)};
    }
    return may_replace ? (struct next_remedy){REMEDY_FAILOVER, replace_ms}
                       : (struct next_remedy){REMEDY_NONE, 0};
}
