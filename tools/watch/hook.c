/* hook.c: runs the operator's alarm hook when a problem begins, and when it ends: to send a mail,
 * or to call a pager. The hook is run without a shell, as
 *
 *     PROGRAM begins|ends KIND SUBJECT TEXT SEVERITY SINCE ACTION COMMAND
 *
 * Happy path: the node is asked for SHOW PROBLEMS every few seconds. A problem begins when it has
 * lasted for the delay of its kind, and ends when it has been absent for GONE_S. Each node has a
 * holdfast-watch, and each runs the hook for the problems that its own node reports. So it is the
 * leader's for a problem of the cluster; without a leader it is all of them, because only one may
 * be left. The others follow these problems too, so that a new leader does not announce them again.
 * If the leader has changed when such a problem ends, both the old and the new one run the hook.
 *
 * Failure modes: a hook that takes longer than LIMIT_S is killed, with all that it has started. If
 * it cannot be started, the next look tries again. No problem ends while it is unknown: while the
 * node does not answer, or, for a problem of the cluster, while there is no leader. */
#include "tools/watch/watch.h"

#include "protocol/admin/problem_kinds.h"
#include "protocol/base/mem.h"

#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

enum {
    LIMIT_S = 30, /* seconds that the hook may take */
    /* Seconds for which a problem must be absent. A new leader needs a moment to find it again. */
    GONE_S = 3 * HOOK_LOOK_S,
    /* seconds after which the leader's holdfast-watch has surely seen a problem that we see */
    TOLD_BY_LEADER_S = 2 * HOOK_LOOK_S
};

/* The columns of SHOW PROBLEMS that become arguments, in this order. Alarm only identifies. */
enum { KIND, SUBJECT, TEXT, SEVERITY, SINCE, ACTION, COMMAND, ALARM, FIELDS };
static const char *const COLUMNS[FIELDS] = {"Kind",  "Subject", "Text",    "Severity",
                                            "Since", "Action",  "Command", "Alarm"};

struct seen_problem {
    struct seen_problem *next;
    char *field[FIELDS];
    bool of_cluster;
    double first_at, last_at; /* when it was first and last in the list (clock_seconds) */
    enum { NOT_TOLD, TOLD_HERE, TOLD_BY_LEADER } told;
};

extern char **environ;

/* ---- running the hook ---- */

static bool hook_start(struct hook *hook, const struct seen_problem *p, const char *event)
{
    char *const *f = p->field;
    const char *const argv[] = {hook->program, event,    f[KIND],   f[SUBJECT], f[TEXT],
                                f[SEVERITY],   f[SINCE], f[ACTION], f[COMMAND], NULL};
    posix_spawnattr_t attributes;
    struct hook_run *run = hook->running;
    while (run < hook->running + HOOK_RUNNING_MAX && run->pid) {
        run++;
    }
    if (run == hook->running + HOOK_RUNNING_MAX) {
        report_note("%s waits: %d hooks are running already", hook->program, HOOK_RUNNING_MAX);
        return false;
    }
    /* a process group of its own, which can be killed as a whole */
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP);
    int rv = posix_spawn(&run->pid, hook->program, NULL, &attributes, (char **)(uintptr_t)argv,
                         environ);
    posix_spawnattr_destroy(&attributes);
    run->since = clock_seconds();
    if (rv) {
        run->pid = 0;
        report_note("cannot run %s: %s", hook->program, strerror(rv));
    }
    return rv == 0;
}

void hook_reap(struct hook *hook)
{
    for (size_t i = 0; i < HOOK_RUNNING_MAX; i++) {
        struct hook_run *run = &hook->running[i];
        int status = 0;
        if (run->pid && waitpid(run->pid, &status, WNOHANG) == run->pid) {
            run->pid = 0;
            if (status) {
                report_note("%s has failed (status %d)", hook->program,
                            WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status));
            }
        } else if (run->pid && clock_seconds() - run->since > LIMIT_S) {
            kill(-run->pid, SIGKILL);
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
    while (p &&
           !(hook_same_subject(p, rows_cell(rows, row, "Kind"), rows_cell(rows, row, "Subject")) &&
             !strcmp(p->field[ALARM], rows_cell(rows, row, "Alarm")))) {
        p = p->next;
    }
    if (!p) {
        p = hook->seen = MEM_NEW(struct seen_problem, .next = hook->seen, .first_at = now);
    }
    for (size_t i = 0; i < FIELDS; i++) {
        mem_free(p->field[i]);
        p->field[i] = mem_str(rows_cell(rows, row, COLUMNS[i]));
    }
    p->last_at = now;
    return p;
}

static void hook_take_row(struct hook *hook, const struct result *rows, size_t row,
                          const char *node_id, double now)
{
    const struct problem_kind_row *kind = problem_kind_find(rows_cell(rows, row, "Kind"));
    bool own = !strcmp(rows_cell(rows, row, "Node"), node_id);
    bool of_cluster = kind && kind->scope == SCOPE_CLUSTER;
    if (!own && !of_cluster) {
        return;
    }
    struct seen_problem *p = hook_remember(hook, rows, row, now);
    double overdue = now - p->first_at - (kind ? kind->delay_s : 0);
    p->of_cluster = of_cluster;
    if (p->told != NOT_TOLD) {
        return;
    }
    if (own && overdue >= 0 && hook_start(hook, p, "begins")) {
        p->told = TOLD_HERE;
    } else if (!own && overdue >= TOLD_BY_LEADER_S) {
        p->told = TOLD_BY_LEADER;
    }
}

/* ---- problems that end ---- */

static void hook_forget(struct hook *hook, struct seen_problem *p)
{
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

static void hook_end_absent(struct hook *hook, bool leads, double now)
{
    for (struct seen_problem *p = hook->seen, *next; p; p = next) {
        next = p->next;
        if (now - p->last_at < GONE_S ||
            (p->of_cluster && p->told != NOT_TOLD && now - hook->leaderless_at < GONE_S)) {
            continue;
        }
        bool tell = (p->told == TOLD_HERE || (p->told == TOLD_BY_LEADER && leads)) &&
                    !hook_has_twin(hook, p);
        if (!tell || hook_start(hook, p, "ends")) {
            hook_forget(hook, p);
        }
    }
}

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
        report_note("the node does not tell %s", STATUS_NAMES[STATUS_node_id]);
        return;
    }
    for (size_t row = 0; row < problems.nrows; row++) {
        hook_take_row(hook, &problems, row, node_id, now);
        if (!strcmp(rows_cell(&problems, row, "Kind"), PROBLEM_KIND_ROWS[PROBLEM_no_leader].name)) {
            hook->leaderless_at = now;
        }
    }
    hook_end_absent(hook, value_is_yes(status_value(&status, STATUS_leads)), now);
}

void hook_free(struct hook *hook)
{
    while (hook->seen) {
        hook_forget(hook, hook->seen);
    }
}
