/* control_change.c: replies to the workers' requests, and the changes of the replicated state that
 * they ask for.
 *
 * Changes are made one at a time.
 *
 * Happy path: a change waits in a queue. When it has its turn, build() reads the state and
 * makes a log entry. The cluster commits the entry, and the client gets OK. The next change is
 * built only after that.
 *
 * Example: two clients GRANT different roles to one account at the same time. If both entries were
 * built from the same state, the second would remove the role that the first granted.
 *
 * Failure modes: if this node is not the leader, nothing is changed. If it loses leadership before
 * the change is committed, it is unknown whether the change will take effect. The client is told
 * which of the two has happened. When the node closes, all waiting clients get a reply immediately.
 * A change that is already proposed stays without its request until the cluster
 * reports the result. */
#include "node/admin/audit_trail.h"

#include "protocol/base/check.h"
#include "protocol/base/err.h"
#include "protocol/base/mem.h"

#include <string.h>

/* clang-format off */
#define MSG_LEADERSHIP_LOST \
    "node %llu lost the leadership before the change was committed: it may or may not take effect; check the result, and run the statement again if needed"
/* clang-format on */

/* ---- replies ---- */

void control_reply_closing(struct sql_request *request, bool unknown)
{
    reply_free(&request->reply);
    reply_error(
        &request->reply, 1053, "08S01", "Server shutdown in progress%s",
        unknown
            ? "; it is unknown whether the statement took effect: check when the node runs again"
            : "");
    control_reply(request);
}

static void request_answered(struct env_msg *msg)
{
    struct sql_request *request = CONTAINER_OF(msg, struct sql_request, msg);
    request->done(request);
}

void control_reply(struct sql_request *request)
{
    struct sql_statement *s = request->statement;
    struct reply *reply = &request->reply;
    if (s && request->control->audit) {
        audit_trail_replied(request->control->audit, s, reply);
    }
    if (reply->loop_values || reply->work ||
        (reply->kind == REPLY_ROWS && s && ON_WHICH(s->row->where) == ON_BOTH)) {
        /* This reply contains only data. sql_finish_on_worker makes the final reply from it, on the
         * worker. */
        reply->again = s;
    } else {
        sql_statement_free(s);
    }
    request->statement = nullptr;
    if (request->worker == request->control->loop) {
        /* Call done() at once. If it were posted as a message, the loop might end before the
         * message runs. */
        request->done(request);
        return;
    }
    env_post_run(request->worker, &request->msg, request_answered);
}

/* ---- changes ---- */

struct control_change {
    struct env_msg msg;
    struct control *control;
    struct sql_request *request; /* NULL: the client already has its reply */
    control_work *work;
    control_build *build;
    void *what;
    size_t n;
};

static void free_change(struct control_change *change)
{
    explicit_bzero(change->what, change->n); /* it may contain a password */
    mem_free(change->what);
    mem_free(change);
}

static void propose_next_change(struct control *control);

static void reply_change_status(const struct control *control, struct reply *reply, int status)
{
    unsigned long long self = cluster_id(control->cluster);
    unsigned long long leader = cluster_leader(control->cluster);
    if (!status) {
        reply_ok(reply);
        return;
    }
    reply_free(reply);
    if (status == E_NOTLEADER && leader && leader != self) {
        reply_fail(reply, ERROR_no_leader, "node %llu is not the leader; run this on node %llu",
                   self, leader);
    } else if (status == E_NOTLEADER) {
        reply_fail(
            reply, ERROR_no_leader,
            "nothing was changed: node %llu is not the leader, and no leader is known; try again in a moment",
            self);
    } else if (status == E_CANCELED) {
        reply_fail(reply, ERROR_outcome_unknown, MSG_LEADERSHIP_LOST, self);
    } else {
        reply_fail(reply, ERROR_busy, "nothing was changed: %s", err_text(status));
    }
}

static void end_change(struct control *control)
{
    struct control_change *change = control->change;
    if (change->request) {
        control_reply(change->request);
    }
    control->change = nullptr;
    free_change(change);
}

static void change_has_ended(struct env_msg *msg)
{
    struct control *control = CONTAINER_OF(msg, struct control_change, msg)->control;
    end_change(control);
    propose_next_change(control);
}

static void change_proposed(void *arg, int status)
{
    struct control_change *change = arg;
    struct control *control = change->control;
    CHECK(control->change == change);
    audit_trail_change_ends(control->audit, status);
    if (change->request) {
        reply_change_status(control, &change->request->reply, status);
    }
    /* The workers learn of a change through a message, too. So both happen before the loop accepts
     * another connection, and the client can log in at once with an account that it has created.
     * Another member gets its answer now, because the change may be about to disconnect it. */
    if (!status && change->request && !change->request->is_forwarded) {
        env_post_run(control->loop, &change->msg, change_has_ended);
    } else {
        change_has_ended(&change->msg);
    }
}

/* Builds the entry and proposes it. False: there is nothing to propose, and the reply is
 * complete. */
static bool propose_change(struct control_change *change)
{
    struct reply *reply = &change->request->reply;
    struct sql_statement *s = change->request->statement; /* NULL: the node's own change */
    LOCAL_BUF(entry, ENTRY_MAX);
    if (s) {
        s->is_audited = true;
    }
    if (!change->build(change->control, change->what, reply, &entry)) {
        return false;
    }
    if (s && !entry.err) {
        audit_trail_change_begins(change->control->audit, s, &entry);
    }
    if (entry.err) {
        reply_free(reply);
        return reply_fail(reply, ERROR_limit_exceeded, "cannot make the change: %s",
                          err_text(entry.err));
    }
    cluster_propose(change->control->cluster, &entry, change_proposed, change);
    return true;
}

static void propose_next_change(struct control *control)
{
    while (!control->change && (control->change = fair_queue_pop(&control->changes))) {
        if (!propose_change(control->change)) {
            audit_trail_change_ends(control->audit, E_INVALID);
            end_change(control);
        }
    }
}

static void queue_change(struct control_change *change)
{
    fair_queue_push(&change->control->changes, control_account(change->request), change);
    propose_next_change(change->control);
}

static struct control_change *new_change(struct control *control, struct sql_request *request,
                                         control_build *build, const void *what, size_t n)
{
    return MEM_NEW(struct control_change, .control = control, .request = request, .build = build,
                   .what = mem_dup(what, n), .n = n);
}

void control_change(struct control *control, struct sql_request *request, control_build *build,
                    const void *what, size_t n)
{
    queue_change(new_change(control, request, build, what, n));
}

/* ---- work before a change ---- */

static void begin_next_work(struct control *control);

static void change_work_done(struct env_msg *msg)
{
    struct control_change *change = CONTAINER_OF(msg, struct control_change, msg);
    change->control->working = nullptr;
    begin_next_work(change->control);
    if (change->request) {
        queue_change(change);
    } else { /* the node is closing, and the client already has its reply */
        free_change(change);
    }
}

static void run_change_work(struct env_msg *msg)
{
    struct control_change *change = CONTAINER_OF(msg, struct control_change, msg);
    if (!change->control->closing) {
        change->work(change->what);
    }
    env_post_run(change->control->loop, &change->msg, change_work_done);
}

static void begin_next_work(struct control *control)
{
    if (!control->working && (control->working = fair_queue_pop(&control->work))) {
        env_post_run(control->thread, &control->working->msg, run_change_work);
    }
}

void control_change_after(struct control *control, struct sql_request *request, control_work *work,
                          control_build *build, const void *what, size_t n)
{
    if (!control->thread) {
        if (env_spawn(control->loop, "work", &control->thread)) {
            control->thread = nullptr;
            reply_error(&request->reply, 1135, "HY000",
                        "nothing was changed: cannot start a thread");
            control_reply(request);
            return;
        }
        env_background(control->thread);
    }
    struct control_change *change = new_change(control, request, build, what, n);
    change->work = work;
    fair_queue_push(&control->work, control_account(request), change);
    begin_next_work(control);
}

static void close_queue(struct fair_queue *queue)
{
    for (struct control_change *change; (change = fair_queue_pop(queue));) {
        control_reply_closing(change->request, false);
        free_change(change);
    }
}

static void close_change(struct control_change *change, bool is_proposed)
{
    if (change) {
        control_reply_closing(change->request, is_proposed);
        change->request = nullptr;
    }
}

void control_close_changes(struct control *control)
{
    close_queue(&control->changes);
    close_queue(&control->work);
    close_change(control->change, true);
    close_change(control->working, false);
    if (control->thread) {
        /* env_join waits for the thread. The message of its change still comes back to the loop,
         * where change_work_done frees the change. */
        env_join(control->thread);
        control->thread = nullptr;
    }
}
