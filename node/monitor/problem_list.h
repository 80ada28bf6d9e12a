/* problem_list.h: a list of problems, and how the code that finds a problem adds it:
 *
 *     struct problem *p = problem_add(list, PROBLEM_source_stopped, address,
 *                                     "following %s is stopped", address);
 *     problem_advise(p, "Protect the source again", "holdfast source protect %s", address);
 *
 * node/status/problems.h makes the list of a node. The caller owns the list. No I/O. */
#ifndef HOLDFAST_NODE_MONITOR_PROBLEM_LIST_H
#define HOLDFAST_NODE_MONITOR_PROBLEM_LIST_H

#include "protocol/base/time.h"
#include "protocol/admin/problem_kinds.h"
#include "protocol/policy/findings.h"
#include "protocol/policy/setting_checks.h"

#include <stddef.h>
#include <stdint.h>

/* Distinguishes the cases of replica_stopped and of writes_down, which have different causes and
 * consequences. */
enum problem_detail {
    DETAIL_NONE,
    DETAIL_UNREACHABLE,
    DETAIL_DISCONNECTED,
    DETAIL_APPLIER_ERROR,
    DETAIL_NO_CONNECTIONS
};

struct problem {
    struct problem *next;
    enum problem_kind kind;
    /* The thing that has the problem: "db1:3306", "node 2", "cluster". Kind and subject identify a
     * problem while it lasts, so the subject must not contain a value that changes. */
    char *subject;
    /* When it began. Leave it 0 unless a better time is known than that at which the problem was
     * first found. */
    struct wall_time since;
    char *text;         /* what is wrong: in lower case, without a full stop and without advice */
    const char *action; /* what to do: a constant that begins with a capital, without a full stop */
    char *own_action;   /* `action`, if it is no constant; see problem_advise_on_check */
    char *command;      /* the command or statement that the action refers to; NULL: none */
    uint64_t alarm;     /* id of the stored alarm that this problem shows; 0: none */
    char code[FINDING_CODE_SIZE]; /* of the first finding, if it shows a stored check; otherwise ""
                                   */
    enum problem_detail detail;
    /* An election or a switchover causes it for a moment, without any fault. It is shown as a
     * warning, although its kind is critical. problems_find clears this if it lasts. */
    bool is_passing;
    struct problem *cause; /* the problem of which this one is a consequence; NULL: none */
};

struct problem_list {
    struct problem *first; /* in the order of PROBLEM_KINDS */
};

void problem_list_free(struct problem_list *list);
/* Declares an empty list. It is freed at the end of its block. */
#define LOCAL_PROBLEMS(name) \
    __attribute__((cleanup(problem_list_free))) struct problem_list name = {nullptr}

/* Adds a problem with this text. Then call problem_advise, or set p->action if there is no
 * command. */
struct problem *problem_add(struct problem_list *list, enum problem_kind kind, const char *subject,
                            const char *fmt, ...) __attribute__((format(printf, 4, 5)));
void problem_advise(struct problem *p, const char *action, const char *command, ...)
    __attribute__((format(printf, 3, 4)));

/* Advises the remedy of a check that this server has failed, followed by the constant `then`. */
void problem_advise_on_check(struct problem *p, enum check_id check, const char *server,
                             const char *then);
/* Advises the statement that corrects a setting of the source, or else the remedy of its check. */
void problem_advise_on_setting(struct problem *p, const struct check_result *c, const char *source);

/* problem_causes.c: sets `cause` in each problem that is a consequence of another one, and adds the
 * consequences to the text of the root cause. Call it once, on the complete list. */
void problem_list_link_causes(struct problem_list *list);

/* The subject "node 2". */
struct node_subject {
    char text[32];
};
struct node_subject problem_node(uint64_t id);

/* Writes the texts of the problems with this effect, separated by "; ". False: there are none. */
bool problem_list_join(const struct problem_list *list, enum problem_effect effect, char *text,
                       size_t size);

#endif
