/* process_list.c: summarizes the sessions of the source; see process_list.h. A list may have 50,000
 * rows and is read on the loop, so a sleeping session costs only a few comparisons. */
#include "node/monitor/process_list.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/probe.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* a global lock may be this much older than the first sign of it */
constexpr struct duration LOCK_NOTICED_TIME = SECONDS(4);

enum list_column { ID, USER, HOST, DATABASE, COMMAND, SECONDS, STATE, STATEMENT };

enum activity {
    IS_INTERNAL, /* a dump, or a thread of the server */
    IS_OTHER,    /* it sleeps, or runs a statement */
    IS_COMMITTING,
    ENDS_QUERY,        /* it commits or rolls back, depending on the server */
    TAKES_GLOBAL_LOCK, /* it already keeps writes out, but waits for older statements */
    AWAITS_GLOBAL_LOCK,
    AWAITS_TABLE_LOCK
};

static const char *cell(const struct result *list, size_t row, enum list_column column)
{
    const char *text = result_value(list, row, column, nullptr);
    return text ? text : "";
}

static uint64_t cell_number(const struct result *list, size_t row, enum list_column column)
{
    return strtoull(cell(list, row, column), nullptr, 10);
}

static bool begins_with(const char *text, const char *start)
{
    return !strncasecmp(text, start, strlen(start));
}

static const char *skip_space(const char *sql)
{
    return sql + strspn(sql, " \t\r\n");
}

/* A comment that the server executes is not skipped. */
static const char *skip_comments(const char *sql)
{
    for (;;) {
        sql = skip_space(sql);
        bool is_block = begins_with(sql, "/*") && sql[2] != '!' && !begins_with(sql + 2, "M!");
        bool is_line = sql[0] == '#' || begins_with(sql, "-- ");
        const char *end = is_block ? strstr(sql + 2, "*/") : is_line ? strchr(sql, '\n') : nullptr;
        if (!end) {
            return sql;
        }
        sql = end + (is_block ? 2 : 1);
    }
}

/* Any account chooses the text of its statements, so nothing may stand between these words. */
static bool statement_lists_binlog(const char *sql)
{
    static const char *const WORDS[] = {"SHOW", "BINLOG", "EVENTS", nullptr};
    for (const char *const *word = WORDS; *word; word++) {
        if (!begins_with(sql, *word)) {
            return false;
        }
        sql = skip_space(sql + strlen(*word));
    }
    return true;
}

/* DDL does not count, because backups hold it up on purpose. */
static bool statement_writes(const char *sql)
{
    return begins_with(sql, "INSERT") || begins_with(sql, "UPDATE") || begins_with(sql, "DELETE") ||
           begins_with(sql, "REPLACE") || begins_with(sql, "COMMIT");
}

static enum activity session_activity(const struct result *list, size_t row)
{
    const char *command = cell(list, row, COMMAND);
    if (!strcmp(command, "Sleep") || !strcmp(command, "Killed")) {
        return IS_OTHER;
    }
    if (!strcmp(command, "Daemon") || begins_with(command, "Binlog Dump") ||
        !strcmp(cell(list, row, USER), "system user")) {
        return IS_INTERNAL;
    }
    const char *state = cell(list, row, STATE), *sql = skip_comments(cell(list, row, STATEMENT));
    if (begins_with(state, "Waiting for") && begins_with(sql, "FLUSH") &&
        strcasestr(sql, "READ LOCK")) {
        return TAKES_GLOBAL_LOCK;
    }
    if (strstr(state, "global read lock") || strstr(state, "commit lock") ||
        strstr(state, "backup lock")) {
        return AWAITS_GLOBAL_LOCK;
    }
    if (strstr(state, "metadata lock") || strstr(state, "table flush") ||
        (strstr(state, "table level lock") && cell_number(list, row, SECONDS) > 1)) {
        return AWAITS_TABLE_LOCK;
    }
    bool commits = strcasestr(state, "commit") || strcasestr(state, "semi-sync ACK") ||
                   !strcasecmp(sql, "COMMIT");
    if (commits && !strcasestr(state, "alter")) {
        return IS_COMMITTING;
    }
    return strcasecmp(state, "query end") ? IS_OTHER : ENDS_QUERY;
}

static struct blocker session_as_blocker(const struct result *list, size_t row, bool is_guess)
{
    struct blocker blocker = {.id = cell_number(list, row, ID), .is_guess = is_guess};
    snprintf(blocker.user, sizeof blocker.user, "%s", cell(list, row, USER));
    return blocker;
}

/* The list does not show who has a lock. But the holder has usually been idle since it took the
 * lock, so the guess is the session whose age is nearest to the lock's. An earlier guess stays. */
static struct blocker find_lock_holder(const struct result *list, uint64_t holder_id,
                                       uint64_t guessed_id, struct duration lock_time)
{
    struct blocker guess = {};
    struct duration nearest = DURATION_MAX;
    for (size_t row = 0; row < list->nrows; row++) {
        uint64_t id = cell_number(list, row, ID);
        struct duration duration = SECONDS(cell_number(list, row, SECONDS));
        enum activity activity = session_activity(list, row);
        if (holder_id ? id == holder_id : activity == TAKES_GLOBAL_LOCK) {
            return session_as_blocker(list, row, false);
        }
        struct duration distance = id == guessed_id ? DURATION_ZERO
                                   : time_gt(duration, lock_time)
                                       ? time_sub(time_add(SECONDS(1), duration), lock_time)
                                       : time_sub(time_add(SECONDS(1), lock_time), duration);
        if (activity == IS_OTHER && time_lt(distance, nearest) &&
            (id == guessed_id || time_le(duration, time_add(lock_time, LOCK_NOTICED_TIME))) &&
            !begins_with(cell(list, row, USER), "holdfast_")) {
            nearest = distance;
            guess = session_as_blocker(list, row, true);
        }
    }
    return guess;
}

static int compare_users(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void find_busiest_account(struct process_summary *summary, const struct result *list)
{
    const char **users = mem_array(list->nrows + 1, sizeof *users);
    for (size_t row = 0; row < list->nrows; row++) {
        users[row] = cell(list, row, USER);
    }
    qsort(users, list->nrows, sizeof *users, compare_users);
    for (size_t i = 0, n = 0; i < list->nrows; i++) {
        n = i && !strcmp(users[i], users[i - 1]) ? n + 1 : 1;
        if (n > summary->busiest_sessions) {
            summary->busiest_sessions = n;
            summary->busiest = (struct blocker){};
            strncat(summary->busiest.user, users[i], PROCESS_USER_SIZE - 1);
        }
    }
    mem_free(users);
}

/* Prefers the session that was followed before, and otherwise the oldest one. */
static void note_committer(struct process_summary *summary, const struct process_summary *before,
                           const struct result *list, size_t row, struct duration elapsed)
{
    struct duration duration = SECONDS(cell_number(list, row, SECONDS));
    struct duration commit_time =
        time_add(time_is_set(before->commit_time) ? before->commit_time : SECONDS(1), elapsed);
    bool is_same = cell_number(list, row, ID) == before->committer.id &&
                   time_gt(duration, SECONDS(1)) && time_ge(duration, before->statement_time);
    summary->committers++;
    summary->old_committers += time_gt(duration, SECONDS(1));
    summary->awaits_ack |= time_is_set(duration) &&
                           strcasestr(cell(list, row, STATE), "semi-sync ACK");
    if (is_same ||
        (!time_is_set(summary->commit_time) && time_ge(duration, summary->statement_time))) {
        summary->committer = session_as_blocker(list, row, false);
        summary->statement_time = duration;
        summary->commit_time = !is_same ? DURATION_ZERO : time_min(commit_time, duration);
    }
}

bool process_list_summarize(struct process_summary *summary, const struct result *list,
                            const struct process_context *context)
{
    if (list->ncols <= STATEMENT) {
        return false;
    }
    const struct process_summary before = *summary;
    struct duration lock_time = context->locked_for, binlog_read_time = {};
    *summary = (struct process_summary){};
    for (size_t row = 0; row < list->nrows; row++) {
        enum activity activity = session_activity(list, row);
        summary->sees_others = summary->sees_others ||
                               strcmp(cell(list, row, USER), cell(list, 0, USER)) != 0;
        const char *sql = skip_comments(cell(list, row, STATEMENT));
        if (activity == IS_INTERNAL || (activity == IS_OTHER && !sql[0])) {
            continue;
        }
        struct duration duration = SECONDS(cell_number(list, row, SECONDS));
        if (statement_lists_binlog(sql) && time_gt(duration, binlog_read_time)) {
            binlog_read_time = duration;
        }
        if (begins_with(cell(list, row, USER), PROBE_ACCOUNT) && !strcasecmp(sql, "COMMIT") &&
            time_gt(duration, summary->probe_commit_time)) {
            summary->probe_commit_time = duration;
        }
        if (activity == IS_COMMITTING || (activity == ENDS_QUERY && !context->names_commit_stage)) {
            note_committer(summary, &before, list, row, context->elapsed);
        } else if (activity == IS_OTHER || activity == ENDS_QUERY) {
            summary->old_writers += time_gt(duration, SECONDS(1)) && statement_writes(sql);
        } else if (activity == AWAITS_TABLE_LOCK) {
            summary->table_waiters += statement_writes(sql);
        } else if (activity == TAKES_GLOBAL_LOCK || statement_writes(sql)) {
            summary->global_waiters++;
            lock_time = time_max(duration, lock_time);
        }
    }
    /* On MariaDB, SHOW BINLOG EVENTS locks out commits, without a timeout. But one that is younger
     * than the probe is itself waiting for whatever holds up the probe. */
    summary->probe_commit_time = time_ge(binlog_read_time, summary->probe_commit_time)
                                     ? DURATION_ZERO
                                     : summary->probe_commit_time;
    if (time_is_set(context->locked_for) || summary->global_waiters) {
        summary->holder = find_lock_holder(list, context->holder_id, before.holder.id, lock_time);
    }
    if (context->is_full) {
        find_busiest_account(summary, list);
    }
    return true;
}
