/* backups.c: the schedule and the retention of base backups, as pure functions. */
#include "protocol/policy/backups.h"

#include <stdio.h>

constexpr int RETRY_S = 900; /* after a failure; longer than the period of the hosts' timers */
constexpr int SKEW_S = 300;  /* a time that is further in the future came from a wrong clock */

const char *const BACKUP_STATE_NAMES[BACKUP_STATES] = {"free",    "running", "uploaded", "good",
                                                       "damaged", "failed",  "deleting"};
const char *const BACKUP_KEEPING_NAMES[BACKUP_KEEPINGS] = {
    nullptr, "unfinished", "last_failure", "in_use", "newest", "archive_expire", "rehearsed"};

enum backup_state backup_state_of(const struct backup_facts *b)
{
    return b->record->state == BACKUP_RUNNING && !b->has_lease ? BACKUP_FAILED : b->record->state;
}

bool backup_is_in_use(const struct backup_facts *b)
{
    return b->record->reader && b->has_lease;
}

static bool backup_is_sound(const struct backup_facts *b)
{
    return b->record->state == BACKUP_GOOD && b->has_binlog && !b->may_differ;
}

bool backup_is_usable(const struct backup_facts *b)
{
    return backup_is_sound(b) && !b->needs_older_server;
}

bool backup_is_disputed(const struct base_backup *b)
{
    return b->state == BACKUP_DAMAGED && b->failed_test == BACKUP_TEST_COMPARISON;
}

/* A damaged backup counts too: the report may be false, and a later test can withdraw it. */
bool backup_needs_binlog(const struct base_backup *b)
{
    return b->state >= BACKUP_RUNNING && b->state <= BACKUP_DAMAGED;
}

void backup_note_test(struct base_backup *b, enum backup_test test, const char *damage)
{
    if (b->state == BACKUP_DAMAGED && test < b->failed_test) {
        return;
    }
    if (b->state == BACKUP_DAMAGED && !damage[0] && test != BACKUP_TEST_OBJECTS) {
        b->epoch = 0; /* a node has to confirm the host's claim */
    }
    b->state = damage[0] ? BACKUP_DAMAGED : b->size ? BACKUP_GOOD : BACKUP_UPLOADED;
    b->failed_test = test;
    snprintf(b->error, sizeof b->error, "%s", damage);
}

void backup_clear_warning(struct base_backup *b, enum backup_test test)
{
    if (test >= b->warned_test) {
        b->warned_by[0] = b->warning[0] = '\0';
    }
}

void backup_note_foreign_test(struct base_backup *b, enum backup_test test, const char *damage,
                              const char *account)
{
    bool is_own_warning = !strcmp(b->warned_by, account);
    if (damage[0] && (!b->warning[0] || (is_own_warning && test >= b->warned_test))) {
        snprintf(b->warned_by, sizeof b->warned_by, "%s", account);
        snprintf(b->warning, sizeof b->warning, "%s reports damage: %s", account, damage);
        b->warned_test = test;
        b->epoch = 0; /* a node looks for the objects */
    } else if (!damage[0] && is_own_warning) {
        backup_clear_warning(b, test);
    }
    if (!damage[0] && b->state == BACKUP_DAMAGED && b->failed_test == BACKUP_TEST_OBJECTS) {
        b->epoch = 0; /* they may be back */
    }
}

struct backup_summary backup_summarize(const struct backup_set *set)
{
    struct backup_summary s = {.oldest = nullptr};
    for (size_t i = 0; i < set->n; i++) {
        const struct base_backup *b = set->all[i].record;
        enum backup_state state = backup_state_of(&set->all[i]);
        s.is_under_way |= state == BACKUP_RUNNING || state == BACKUP_UPLOADED;
        if (backup_is_usable(&set->all[i])) {
            s.oldest = s.oldest ? s.oldest : b;
            s.newest = b;
        }
        if (state == BACKUP_GOOD && b->rehearsed > s.rehearsed) {
            s.rehearsed = b->rehearsed;
        }
    }
    return s;
}

/* Returns the index after the newest good backup. */
static size_t backup_after_good(const struct backup_set *set)
{
    size_t i = set->n;
    while (i && set->all[i - 1].record->state != BACKUP_GOOD) {
        i--;
    }
    return i;
}

const struct base_backup *backup_last_failure(const struct backup_set *set, uint32_t server_id)
{
    for (size_t i = set->n; i-- && set->all[i].record->state != BACKUP_GOOD;) {
        enum backup_state state = backup_state_of(&set->all[i]);
        if (set->all[i].record->server_id == server_id &&
            (state == BACKUP_FAILED || state == BACKUP_DAMAGED)) {
            return set->all[i].record;
        }
    }
    return nullptr;
}

/* ---- making backups ---- */

const char *decide_backup_donor(struct server_status status, bool allows_source)
{
    if (status.state == STATE_SOURCE) {
        return allows_source
                   ? nullptr
                   : "it is the source. Use a replica, or run holdfast setting set backup_from_source=on";
    }
    if (status.state != STATE_REPLICA) {
        return SERVER_STATE_MEANINGS[status.state];
    }
    if (status.match == MATCH_DIFFERS) {
        return "it differs from the source; see holdfast verify";
    }
    if (status.data == DATA_SUSPECT) {
        return "it may be missing rows, for example because it was filtered; see holdfast verify";
    }
    return status.data == DATA_CRASHED
               ? "it has not been checked since it crashed; run holdfast check"
               : nullptr;
}

static bool backup_is_recent(const struct backup_set *set, uint64_t time, uint64_t seconds)
{
    return time + seconds > set->now && time <= set->now + SKEW_S;
}

bool decide_backup_due(const struct backup_set *set)
{
    for (size_t i = 0; i < set->n; i++) {
        const struct backup_facts *b = &set->all[i];
        bool counts = (backup_is_usable(b) && !set->is_outdated) ||
                      b->record->state == BACKUP_UPLOADED;
        if (backup_state_of(b) == BACKUP_RUNNING ||
            (counts && backup_is_recent(set, b->record->started, set->interval))) {
            return false;
        }
    }
    return set->interval;
}

bool decide_backup_turn(const struct backup_set *set, uint32_t server_id, bool is_last_resort)
{
    uint64_t pause = set->interval < RETRY_S ? set->interval : RETRY_S;
    if (!decide_backup_due(set) || (is_last_resort && !decide_backup_overdue(set, false))) {
        return false;
    }
    if (!backup_last_failure(set, server_id)) {
        return true;
    }
    /* The attempts of all servers count, or two failing hosts could alternate forever. */
    for (size_t i = backup_after_good(set); i < set->n; i++) {
        const struct base_backup *b = set->all[i].record;
        if (b->era && (!b->ended || backup_is_recent(set, b->ended, pause))) {
            return false;
        }
    }
    return true;
}

bool decide_backup_overdue(const struct backup_set *set, bool has_hosts)
{
    struct backup_summary s = backup_summarize(set);
    if (!set->interval) {
        return false;
    }
    if (s.newest) {
        return !backup_is_recent(set, s.newest->ended, set->interval + set->interval / 2);
    }
    if (s.is_under_way) { /* the first backup may hang */
        return !backup_is_recent(set, set->all[0].record->started, set->interval);
    }
    return has_hosts || backup_after_good(set);
}

/* ---- retention ---- */

/* The anchor is the newest sound backup that ended before the window of archive_expire. Every
 * second of the window can be restored from it, if necessary with an older server, so only backups
 * before it may expire. A node must
 * have found its objects after it reached that age; this also takes a second clock to agree. A
 * backup with a warning displaces no other, because the warning may be right. While a server
 * differs from the source, its recent backups do not expire, because they may be the only correct
 * ones. */
void decide_backup_retention(const struct backup_set *set, struct backup_plan *plans)
{
    bool has_good = false, has_rehearsed = false, has_anchor = false;
    for (size_t i = set->n; i--;) {
        const struct backup_facts *facts = &set->all[i];
        const struct base_backup *b = facts->record;
        enum backup_state state = backup_state_of(facts);
        struct backup_plan *plan = &plans[i];
        *plan = (struct backup_plan){.keeping = KEEP_NOT};
        if (state == BACKUP_RUNNING || state == BACKUP_UPLOADED) {
            plan->keeping = KEEP_UNFINISHED;
            plan->checks = state == BACKUP_UPLOADED;
        } else if (state == BACKUP_FAILED) {
            plan->keeping = backup_last_failure(set, b->server_id) == b ? KEEP_FAILURE : KEEP_NOT;
        } else if (state != BACKUP_DELETING) {
            plan->keeping = backup_is_in_use(facts)             ? KEEP_IN_USE
                            : state == BACKUP_GOOD && !has_good ? KEEP_NEWEST
                            : !has_anchor || facts->may_differ  ? KEEP_WINDOW
                            : b->rehearsed && !has_rehearsed    ? KEEP_REHEARSED
                                                                : KEEP_NOT;
            plan->checks = plan->keeping &&
                           (b->epoch != set->epoch || facts->lacks_version ||
                            (facts->has_extra_accounts && !b->has_extra_accounts) ||
                            (facts->may_differ && b->failed_test != BACKUP_TEST_COMPARISON));
        }
        plan->deletes = !plan->keeping || (state == BACKUP_FAILED && !b->is_swept);
        if (i && !has_anchor && backup_is_sound(facts) && !b->warning[0] && set->expire &&
            b->ended + set->expire < set->now) {
            has_anchor = b->epoch == set->epoch && b->ended + set->expire < b->checked;
            plan->checks = !has_anchor;
        }
        has_good |= state == BACKUP_GOOD;
        has_rehearsed |= state == BACKUP_GOOD && b->rehearsed && !b->warning[0];
    }
}

bool decide_backup_is_last(const struct backup_set *set, const struct base_backup *b)
{
    bool still_differs = false, has_other = false;
    for (size_t i = 0; i < set->n; i++) {
        const struct backup_facts *other = &set->all[i];
        still_differs |= other->record == b && other->may_differ;
        /* A backup from before the dispute may be a copy of the server that was wrong. */
        has_other |= other->record != b && backup_is_usable(other) && !other->record->warning[0] &&
                     other->record->epoch == set->epoch &&
                     (!backup_is_disputed(b) || other->record->started >= b->checked);
    }
    return (still_differs || !has_other) &&
           (b->state == BACKUP_GOOD || b->state == BACKUP_UPLOADED || backup_is_disputed(b));
}
