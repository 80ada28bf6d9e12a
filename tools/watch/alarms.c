/* alarms.c: runs a command of the operator's when an alarm begins, and when it ends: to send a
 * mail, or to call a pager.
 *
 * Happy path: every LOOK_S seconds the node is asked for its alarms, and whether commits are
 * protected. The command is run for each alarm that is new, and for each that has ended. It is also
 * run for an alarm that began and ended between two looks. Each node has a holdfast-watch. For an
 * alarm of the whole cluster, only the one of the leader runs the command. If there is no leader,
 * each one does, because only one node may be left. If another node has become the leader when the
 * alarm ends, two nodes run the command for the end: the leader, and the one that ran it for the
 * beginning. For an alarm that only one node knows, the holdfast-watch of that node runs the
 * command.
 *
 * The command is run without a shell, as
 *
 *     COMMAND begins|ends KIND WHERE TEXT
 *
 * Failure modes: a command that takes longer than LIMIT_S is killed, with all that it has started.
 * If it cannot be started, the next look tries again. While the node does not answer, its alarms
 * are unknown, and no command is run. */
#include "tools/watch/watch.h"

#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

/* LIMIT_S: seconds that the command may take. BLIP_S: seconds without protection that are no alarm
 * yet. */
enum { LIMIT_S = 30, BLIP_S = 15 };

extern char **environ;

static bool start_command(struct watch *watch, const struct alarm_seen *a, const char *what)
{
    const char *const argv[] = {watch->alarm_command, what, a->kind, a->where, a->text, NULL};
    posix_spawnattr_t attributes;
    struct alarm_run *run = watch->running;
    while (run < watch->running + RUNNING_MAX && run->pid) {
        run++;
    }
    if (run == watch->running + RUNNING_MAX) {
        report_note("%s waits: %d commands are running already", watch->alarm_command, RUNNING_MAX);
        return false;
    }
    posix_spawnattr_init(
        &attributes); /* a process group of its own, which can be killed as a whole */
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP);
    int rv = posix_spawn(&run->pid, watch->alarm_command, NULL, &attributes,
                         (char **)(uintptr_t)argv, environ);
    posix_spawnattr_destroy(&attributes);
    run->since = clock_seconds();
    if (rv) {
        run->pid = 0;
        report_note("cannot run %s: %s", watch->alarm_command, strerror(rv));
    }
    return rv == 0;
}

void alarms_end_commands(struct watch *watch)
{
    for (size_t i = 0; i < RUNNING_MAX; i++) {
        struct alarm_run *run = &watch->running[i];
        int status = 0;
        if (run->pid && waitpid(run->pid, &status, WNOHANG) == run->pid) {
            run->pid = 0;
            if (status) {
                report_note("%s has failed (status %d)", watch->alarm_command,
                            WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status));
            }
        } else if (run->pid && clock_seconds() - run->since > LIMIT_S) {
            kill(-run->pid, SIGKILL);
        }
    }
}

/* Notes that the alarm exists now. If it is new and `tell` is set, starts the command. */
static void take_alarm(struct watch *watch, bool tell, const char *kind, const char *where,
                       const char *text)
{
    struct alarm_seen *place = NULL;
    for (size_t i = 0; i < ALARMS_SEEN; i++) {
        struct alarm_seen *a = &watch->alarms[i];
        if (a->kind[0] && !strcmp(a->kind, kind) && !strcmp(a->where, where)) {
            place = a;
            break;
        }
        place = place || a->kind[0] ? place : a;
    }
    if (!place) {
        return;
    }
    if (!place->kind[0]) {
        place->first = watch->look;
        place->told = false;
    }
    snprintf(place->kind, sizeof place->kind, "%s", kind);
    snprintf(place->where, sizeof place->where, "%s", where);
    snprintf(place->text, sizeof place->text, "%s", text);
    place->look = watch->look;
    /* Run the command if the alarm was first seen in this poll of the node, or in the one before.
     * The latter covers an alarm that began under another leader, which died before its own
     * holdfast-watch saw the alarm. */
    if (tell && !place->told && watch->look - place->first <= 1) {
        place->told = start_command(watch, place, "begins");
        place->first = watch->look; /* if the command did not start, the next poll tries again */
    }
}

/* Makes an alarm if commits are not protected for BLIP_S. A shorter time may be only the election
 * of a new leader. Only the leader knows whether commits are protected. */
static void take_verdict(struct watch *watch, bool tell, const struct result *status)
{
    double now = clock_seconds();
    if (!tell || value_is_yes(status_get(status, "protected"))) {
        watch->unprotected_since = 0;
        return;
    }
    watch->unprotected_since = watch->unprotected_since > 0 ? watch->unprotected_since : now;
    if (now - watch->unprotected_since >= BLIP_S) {
        take_alarm(watch, tell, "not_protected", status_get_text(status, "source"),
                   status_get_text(status, "protected_reason"));
    }
}

/* Takes the alarms that are status variables, and not rows of SHOW ALARMS. Only the leader knows
 * them. A change_problem is reported for "cluster", not for the source's address. That address
 * changes during a handover, so the alarm would seem to end and begin again. */
static void take_status_alarms(struct watch *watch, bool tell, const struct result *status)
{
    const char *source = status_get_text(status, "source_alarm"),
               *change = status_get_text(status, "change_alarm");
    if (tell && source[0]) {
        take_alarm(watch, tell, "source_problem", status_get_text(status, "source"), source);
    }
    if (tell && change[0]) {
        take_alarm(watch, tell, "change_problem", "cluster", change);
    }
}

/* Takes the rows of SHOW ALARMS. Alarms with an id belong to the cluster. The others are known to
 * this node alone, so the command is run here. The exception is an unreachable member: all nodes
 * notice it, so it counts as an alarm of the cluster. */
static void take_rows(struct watch *watch, bool tell, const struct result *rows)
{
    unsigned long newest = watch->newest_alarm;
    for (size_t i = 0; i < rows->nrows; i++) {
        const char *kind = rows_cell(rows, i, "Kind"), *where = rows_cell(rows, i, "Source"),
                   *text = rows_cell(rows, i, "Text");
        unsigned long id = strtoul(rows_cell(rows, i, "Id"), NULL, 10);
        bool is_own = !id && strcmp(kind, "member_unreachable") != 0;
        if (!strcmp(rows_cell(rows, i, "State"), "open")) {
            take_alarm(watch, tell || is_own, kind, where, text);
        } else if (id > watch->newest_alarm && watch->look > 1) {
            /* The alarm began and ended between two polls of the node. Report its beginning now.
             * The next poll does not find it open, and reports its end. */
            take_alarm(watch, tell, kind, where, text);
        }
        newest = id > newest ? id : newest;
    }
    watch->newest_alarm = newest;
}

/* Another node leads now. Has the alarm ended there too? Some kinds of alarms are known only to the
 * leader, so their absence on this node proves nothing. */
static bool leader_confirms_end(struct watch *watch, const char *kind)
{
    const char *variable = !strcmp(kind, "source_problem")   ? "source_alarm"
                           : !strcmp(kind, "change_problem") ? "change_alarm"
                                                             : NULL;
    LOCAL_RESULT(r);
    if (!variable && strcmp(kind, "not_protected") != 0) {
        return true;
    }
    if (node_query(&watch->node, "SHOW CLUSTER STATUS LIKE 'Holdfast_%'", &r)) {
        return false;
    }
    return variable ? !status_get_text(&r, variable)[0] : value_is_yes(status_get(&r, "protected"));
}

void alarms_look(struct watch *watch)
{
    LOCAL_RESULT(status);
    LOCAL_RESULT(alarms);
    LOCAL_RESULT(members);
    if (!watch->alarm_command ||
        node_query(&watch->node, "SHOW STATUS LIKE 'Holdfast_%'", &status) ||
        node_query(&watch->node, "SHOW ALARMS", &alarms) ||
        node_query(&watch->node, "SHOW CLUSTER MEMBERS", &members) ||
        value_is_yes(status_get(&status, "joining"))) {
        return;
    }
    bool tell = value_is_yes(status_get(&status, "leads")) ||
                !strcmp(status_get_text(&status, "leader_id"), "0");
    watch->look++;
    take_verdict(watch, tell, &status);
    take_status_alarms(watch, tell, &status);
    take_rows(watch, tell, &alarms);
    for (size_t i = 0; i < members.nrows; i++) {
        const char *note = rows_cell(&members, i, "Note"), *state = rows_cell(&members, i, "State");
        if (note[0] && !rows_cell(&members, i, "Goal")[0] && strcmp(state, "unreachable") != 0) {
            char where[64];
            snprintf(where, sizeof where, "node %s", rows_cell(&members, i, "Id"));
            take_alarm(watch, tell, "member_problem", where, note);
        }
    }
    for (size_t i = 0; i < ALARMS_SEEN; i++) {
        struct alarm_seen *a = &watch->alarms[i];
        bool over = a->kind[0] && a->look != watch->look &&
                    (tell || !a->told || leader_confirms_end(watch, a->kind));
        /* the command is not run for the end of an errant_replica alarm */
        bool ends = (tell || a->told) && strcmp(a->kind, "errant_replica") != 0;
        if (over && (!ends || start_command(watch, a, "ends"))) {
            a->kind[0] = 0;
        }
    }
}
