/* hook.c: runs the operator's alarm hook when a problem begins, and when it ends: to send a mail,
 * or to call a pager. The hook is run without a shell, as
 *
 *     PROGRAM begins|ends KIND SUBJECT TEXT SEVERITY SINCE ACTION COMMAND [CLUSTER]
 *
 * Happy path: the node is asked for SHOW PROBLEMS every few seconds. A problem begins when it has
 * lasted for the delay of its kind, and ends when it has been absent for GONE_S. Each node has a
 * holdfast-watch, and each runs the hook for the problems that its own node reports. The leader's
 * node runs it for a problem of the cluster. Without a leader every node does, because only one may
 * be left. The others follow these problems too, so that a new leader does not announce them again.
 * If the leader has changed when such a problem ends, both the old and the new one run the hook.
 *
 * Failure modes: a hook that takes longer than LIMIT_S is killed, with all that it has started. If
 * it cannot be started, the next look tries again. No problem ends while it is unknown: while the
 * node does not answer, while there is no leader, or while the leader cannot observe the source
 * (enum problem_scope). The problems that the hook was told of are kept in a file, so that it hears
 * of their end after a restart, too. */
#include "tools/watch/watch.h"

#include "node/os/process.h"
#include "protocol/admin/problem_kinds.h"
#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"
#include "tools/common/client/input.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

constexpr int LIMIT_S = 30; /* seconds that the hook may take */
/* Seconds for which a problem must be absent. A new leader needs a moment to find it again. */
constexpr int GONE_S = 3 * HOOK_LOOK_S;
/* seconds after which the leader's holdfast-watch has surely seen a problem that we see */
constexpr int TOLD_BY_LEADER_S = 2 * HOOK_LOOK_S;

/* The columns of SHOW PROBLEMS that become arguments, in this order. Alarm only identifies. */
enum { KIND, SUBJECT, TEXT, SEVERITY, SINCE, ACTION, COMMAND, ALARM, FIELDS };
static const enum answer_column COLUMNS[FIELDS] = {
    PROBLEM_Kind,  PROBLEM_Subject, PROBLEM_Text,    PROBLEM_Severity,
    PROBLEM_Since, PROBLEM_Action,  PROBLEM_Command, PROBLEM_Alarm};

struct seen_problem {
    struct seen_problem *next;
    char *field[FIELDS];
    enum problem_scope scope;
    double first_at, last_at; /* when it was first and last in the list (clock_seconds) */
    bool is_passing;          /* the node expects it to end in a moment, as after a switchover */
    enum { NOT_TOLD, TOLD_HERE, TOLD_BY_LEADER } told;
};

/* ---- running the hook ---- */

[[nodiscard]] static bool hook_start(struct hook *hook, const struct seen_problem *p,
                                     const char *event)
{
    char *const *f = p->field;
    const char *const argv[] = {hook->program, event,         f[KIND],  f[SUBJECT],
                                f[TEXT],       f[SEVERITY],   f[SINCE], f[ACTION],
                                f[COMMAND],    hook->cluster, nullptr};
    struct errmsg em;
    struct hook_run *run = hook->running;
    while (run < hook->running + HOOK_RUNNING_MAX && run->pid) {
        run++;
    }
    if (run == hook->running + HOOK_RUNNING_MAX) {
        report_note("%s is waiting: %d hooks are already running", hook->program, HOOK_RUNNING_MAX);
        return false;
    }
    run->since = clock_seconds();
    if (process_start(&(struct process_options){argv, .group = PROCESS_OWN_GROUP}, &run->pid,
                      &em)) {
        report_note("%s", em.text);
    }
    return run->pid;
}

void hook_reap(struct hook *hook)
{
    for (size_t i = 0; i < HOOK_RUNNING_MAX; i++) {
        struct hook_run *run = &hook->running[i];
        int status = 0;
        if (!process_wait(&run->pid, 0, &status) && clock_seconds() - run->since > LIMIT_S) {
            kill(-run->pid, SIGKILL);
        } else if (status) {
            report_note("%s has failed (status %d)", hook->program, status);
        }
    }
}

/* ---- problems that begin ---- */

static bool hook_same_subject(const struct seen_problem *p, const char *kind, const char *subject)
{
    return !strcmp(p->field[KIND], kind) && !strcmp(p->field[SUBJECT], subject);
}

/* Returns the entry for this row of SHOW PROBLEMS, with the row's newest values. */
static struct seen_problem *hook_remember(struct hook *hook, const struct result *rows, size_t row,
                                          double now)
{
    struct seen_problem *p = hook->seen;
    while (p && !(hook_same_subject(p, rows_text(rows, row, PROBLEM_Kind),
                                    rows_text(rows, row, PROBLEM_Subject)) &&
                  !strcmp(p->field[ALARM], rows_text(rows, row, PROBLEM_Alarm)))) {
        p = p->next;
    }
    if (!p) {
        p = hook->seen = MEM_NEW(struct seen_problem, .next = hook->seen, .first_at = now);
    }
    for (size_t i = 0; i < FIELDS; i++) {
        mem_free(p->field[i]);
        p->field[i] = mem_str(rows_text(rows, row, COLUMNS[i]));
    }
    p->last_at = now;
    return p;
}

/* One outage of the source changes its kind: first the connection is lost, then the source is
 * unreachable. The delay counts from the beginning of the outage. */
static double hook_outage_began(const struct hook *hook, double first_at)
{
    for (const struct seen_problem *p = hook->seen; p; p = p->next) {
        if (p->scope == SCOPE_LINK && p->told == NOT_TOLD && p->first_at < first_at) {
            first_at = p->first_at;
        }
    }
    return first_at;
}

/* Returns true for a passing problem that was not reported yet, while commits get their ACKs.
 * Otherwise several switchovers in a row would look like one long outage. */
static bool hook_is_harmless(const struct hook *hook, const struct seen_problem *p)
{
    return p->told == NOT_TOLD && p->is_passing && hook->node_acknowledges;
}

static enum problem_scope hook_scope(const char *kind)
{
    const struct problem_kind_row *row = problem_kind_find(kind);
    return row ? row->scope : SCOPE_NODE;
}

static void hook_take_row(struct hook *hook, const struct result *rows, size_t row,
                          const char *node_id, double now)
{
    const struct problem_kind_row *kind = problem_kind_find(rows_text(rows, row, PROBLEM_Kind));
    enum problem_scope scope = hook_scope(rows_text(rows, row, PROBLEM_Kind));
    bool own = !strcmp(rows_text(rows, row, PROBLEM_Node), node_id);
    if (!own && scope == SCOPE_NODE) {
        return;
    }
    struct seen_problem *p = hook_remember(hook, rows, row, now);
    p->scope = scope;
    if (kind) {
        /* The node lowers the severity of a passing problem. The hook gets the real one, because it
         * runs only if the problem has lasted. */
        const char *severity = problem_severity((enum problem_kind)(kind - PROBLEM_KIND_ROWS));
        p->is_passing = strcmp(p->field[SEVERITY], severity) != 0;
        mem_free(p->field[SEVERITY]);
        p->field[SEVERITY] = mem_str(severity);
    }
    if (scope == SCOPE_LINK) {
        hook->linkless_at = now;
        p->first_at = hook_outage_began(hook, p->first_at);
    }
    double overdue = now - p->first_at - (kind ? kind->delay_s : 0);
    if (p->told != NOT_TOLD || (p->is_passing && !own) || hook_is_harmless(hook, p)) {
        return;
    }
    if (own && overdue >= 0 && hook_start(hook, p, "begins")) {
        p->told = TOLD_HERE;
        hook->changed = true;
    } else if (!own && overdue >= TOLD_BY_LEADER_S) {
        p->told = TOLD_BY_LEADER;
    }
}

/* ---- problems that end ---- */

static void hook_forget(struct hook *hook, struct seen_problem *p)
{
    hook->changed = hook->changed || p->told == TOLD_HERE;
    MEM_UNLINK(hook->seen, p);
    for (size_t i = 0; i < FIELDS; i++) {
        mem_free(p->field[i]);
    }
    mem_free(p);
}

/* Example: the source has had two loss windows, and one is acknowledged. A pager knows them by kind
 * and subject only, so it must not hear of an end yet. */
static bool hook_has_twin(const struct hook *hook, const struct seen_problem *p)
{
    for (const struct seen_problem *other = hook->seen; other; other = other->next) {
        if (other != p && hook_same_subject(other, p->field[KIND], p->field[SUBJECT])) {
            return true;
        }
    }
    return false;
}

static bool hook_is_unknown(const struct hook *hook, const struct seen_problem *p, double now)
{
    bool of_source = p->scope == SCOPE_LINK || p->scope == SCOPE_SOURCE;
    return (p->scope != SCOPE_NODE && now - hook->leaderless_at < GONE_S) ||
           (of_source && now - hook->linkless_at < GONE_S);
}

static void hook_end_absent(struct hook *hook, bool leads, double now)
{
    for (struct seen_problem *p = hook->seen, *next; p; p = next) {
        next = p->next;
        bool may_return = now - p->last_at < GONE_S && !hook_is_harmless(hook, p);
        if (may_return || (p->told != NOT_TOLD && hook_is_unknown(hook, p, now))) {
            continue;
        }
        bool tell = (p->told == TOLD_HERE || (p->told == TOLD_BY_LEADER && leads)) &&
                    !hook_has_twin(hook, p);
        if (!tell || hook_start(hook, p, "ends")) {
            hook_forget(hook, p);
        }
    }
}

/* ---- the state file: the fields of each problem that was told here, as strings with a length ----
 */

constexpr int STATE_MAX = 1 << 20; /* bytes */

/* A failure, such as a full disk, costs only the end of a problem after a restart. */
static void hook_save(struct hook *hook)
{
    LOCAL_BUF(state, STATE_MAX);
    for (const struct seen_problem *p = hook->seen; p; p = p->next) {
        for (size_t i = 0; p->told == TOLD_HERE && i < FIELDS; i++) {
            buf_lenenc_str(&state, p->field[i]);
        }
    }
    struct errmsg em;
    int fd = open(hook->state_file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0 || out_write(fd, &state, &em)) {
        report_note("cannot write %s: %s", hook->state_file, fd < 0 ? strerror(errno) : em.text);
    }
    if (fd >= 0) {
        close(fd);
    }
    hook->changed = false;
}

void hook_load(struct hook *hook)
{
    LOCAL_BUF(state, STATE_MAX);
    if (!hook->state_file || input_read_path(hook->state_file, &state)) {
        return;
    }
    struct cur c = cur_of(state.data, state.len);
    while (cur_ok(&c) && cur_left(&c)) {
        struct seen_problem *p = hook->seen = MEM_NEW(
            struct seen_problem, .next = hook->seen, .told = TOLD_HERE, .last_at = clock_seconds());
        for (size_t i = 0; i < FIELDS; i++) {
            size_t n = 0;
            const char *text = (const char *)cur_lenenc_bytes(&c, &n);
            p->field[i] = mem_printf("%.*s", (int)n, text ? text : "");
        }
        p->scope = hook_scope(p->field[KIND]);
        if (!cur_ok(&c)) { /* a crash has cut the file */
            hook_forget(hook, p);
        }
    }
}

/* ---- a look at the node ---- */

void hook_look(struct hook *hook, struct node *node)
{
    LOCAL_RESULT(status);
    LOCAL_RESULT(problems);
    if (node_query(node, "SHOW STATUS LIKE 'Holdfast_%'", &status) ||
        node_query(node, "SHOW PROBLEMS", &problems)) {
        return;
    }
    const char *node_id = status_value(&status, STATUS_node_id);
    double now = clock_seconds();
    if (!node_id) {
        report_note("the node did not report %s", STATUS_NAMES[STATUS_node_id]);
        return;
    }
    hook->node_acknowledges = value_is_yes(status_value(&status, STATUS_source_registered));
    for (size_t row = 0; row < problems.nrows; row++) {
        hook_take_row(hook, &problems, row, node_id, now);
        if (!strcmp(rows_text(&problems, row, PROBLEM_Kind),
                    PROBLEM_KIND_ROWS[PROBLEM_no_leader].name)) {
            hook->leaderless_at = now;
        }
    }
    hook_end_absent(hook, value_is_yes(status_value(&status, STATUS_leads)), now);
    if (hook->changed && hook->state_file) {
        hook_save(hook);
    }
}

void hook_free(struct hook *hook)
{
    while (hook->seen) {
        hook_forget(hook, hook->seen);
    }
    mem_free(hook->state_file);
}
