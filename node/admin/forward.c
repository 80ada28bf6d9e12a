/* forward.c: forwards a statement to the leader, and returns its reply.
 *
 * Happy path: the text of the statement and the client's account go to the leader. The leader looks
 * up the account's roles and runs the statement. Its reply has the kind, texts and rows, and the
 * index of the last log entry that the leader had applied. When this node has applied that entry
 * too, the client gets the reply.
 *
 * Failure modes:
 * - There is no leader: the client is told why.
 * - The connection to the leader is lost meanwhile: the client is told that the statement may or
 *   may not have taken effect.
 * - The reply cannot be read: the client gets an error that says so. */
#include "node/admin/forward.h"

#include "node/admin/handler.h"
#include "node/monitor/quorum.h"

#include "protocol/admin/limits.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"

/* the time that a reply waits for this node to apply the leader's entries */
constexpr struct duration BEHIND_TIME = SECONDS(2);

/* A reply does not wait for that if a write to this node's log has hung for this time. */
constexpr struct duration HANGS_TIME = MILLISECONDS(500);

struct forwarded_request { /* a request of this node's clients that was sent to the leader */
    struct forwarded_request *next;
    struct forward *forward;
    struct sql_request *request; /* NULL: the client has its reply */
    /* The newest log entry that the leader had applied when it replied. This node must apply it,
     * too, before the client gets the reply. 0: the leader has not replied yet. */
    uint64_t index;
    /* when the client gets the reply at the latest, even if this node has not applied the entry */
    struct instant until;
};

struct forward {
    struct control *control;
    struct forwarded_request *requests;
    struct env_timer timer;
    struct env_msg replies_msg;
    bool replies_posted;
    bool closing;
};

/* ---- on the member that the client is connected to ---- */

static void end_forwarded(struct forwarded_request *e)
{
    MEM_UNLINK(e->forward->requests, e);
    if (e->request) {
        control_reply(e->request);
    }
    mem_free(e);
}

static void send_due_replies(struct forward *f)
{
    uint64_t applied = cluster_state(f->control->cluster)->index;
    struct instant now = env_now(f->control->loop);
    /* A node whose disk hangs applies nothing. If each statement waited in vain, a source change
     * that runs there would keep clients from writing for half a minute. */
    bool waits = false, hangs = time_ge(cluster_writing(f->control->cluster), HANGS_TIME);
    for (struct forwarded_request *e = f->requests, *next; e; e = next) {
        next = e->next;
        if (e->index && (applied >= e->index || time_ge(now, e->until) || hangs)) {
            end_forwarded(e);
        } else {
            waits = waits || e->index;
        }
    }
    if (waits) {
        env_timer_start(&f->timer, MILLISECONDS(100));
    }
}

static void run_due_replies(struct env_msg *msg)
{
    struct forward *f = CONTAINER_OF(msg, struct forward, replies_msg);
    f->replies_posted = false;
    if (!f->closing) {
        send_due_replies(f);
    }
}

static void post_due_replies(struct forward *f)
{
    if (!f->replies_posted) {
        f->replies_posted = true;
        env_post_run(f->control->loop, &f->replies_msg, run_due_replies);
    }
}

static void forward_timer_fired(struct env_timer *timer)
{
    send_due_replies(CONTAINER_OF(timer, struct forward, timer));
}

void forward_applied(struct forward *f)
{
    /* This call comes from inside the state machine, so send the replies later, from a message. */
    if (f->requests) {
        post_due_replies(f);
    }
}

static void leader_replied(void *arg, int status, struct cur *answer)
{
    struct forwarded_request *e = arg;
    struct forward *f = e->forward;
    struct sql_request *request = e->request;
    if (!request) {
        end_forwarded(e);
        return;
    }
    char text[512];
    /* Run the statement here in two cases. E_AGAIN: this node leads by now. `moved`: the statement
     * moves the leadership (ALTER CLUSTER LEADER), and the old leader closed the connection before
     * it replied. Then this node waits until it knows the new leader. */
    bool moved = status == E_RESET && request->move.from;
    if (status == E_AGAIN || moved) {
        e->request = nullptr;
        end_forwarded(e);
        if (moved) {
            request->move.until = env_after(f->control->loop, LEADER_MOVE_TIME);
        }
        request->statement->is_audited = false;
        sql_run(f->control, request);
        return;
    }
    if (!status && !reply_read(answer, &request->reply, &e->index)) {
        reply_fail(
            &request->reply, ERROR_outcome_unknown,
            "the leader's answer is invalid; it is unknown whether the statement took effect: check the result");
    } else if (status == E_NOTLEADER) {
        quorum_text(f->control->cluster, f->control->loop, true, text, sizeof text);
        reply_fail(&request->reply, ERROR_no_leader,
                   "no leader is reachable, so nothing was done: %s", text);
    } else if (status == E_TOOBIG) {
        reply_error(&request->reply, 1153, "08S01",
                    "the statement is too long to be forwarded; run it on the leader");
    } else if (status) {
        reply_fail(
            &request->reply, ERROR_outcome_unknown,
            "the leader did not answer (%s): the statement may or may not take effect; check the result, and run it again if needed",
            err_text(status));
    }
    e->index = e->index ? e->index : 1;
    e->until = env_after(f->control->loop, BEHIND_TIME);
    post_due_replies(f);
}

void forward_request(struct forward *f, struct sql_request *request)
{
    struct forwarded_request *e = MEM_NEW(struct forwarded_request, .forward = f,
                                          .request = request);
    if (request->statement->row->where & MOVES_LEADER) {
        request->move.from = cluster_leader(f->control->cluster);
    }
    e->next = f->requests;
    f->requests = e;
    LOCAL_SECRET(b, FORWARD_MAX); /* it may contain a password */
    buf_u8(&b, CONTROL_STATEMENT);
    buf_lenenc_bytes(&b, request->statement->text, request->statement->n);
    sql_session_put(&request->statement->session, &b);
    audit_author_put(&b, &request->statement->session.author);
    request->statement->is_audited = true; /* by the leader */
    cluster_ask(f->control->cluster, 0, &b, leader_replied, e);
}

/* ---- start and end ---- */

struct forward *forward_new(struct control *control)
{
    struct forward *f = MEM_NEW(struct forward, .control = control);
    env_timer_open(control->loop, &f->timer, forward_timer_fired);
    return f;
}

void forward_close(struct forward *f)
{
    f->closing = true;
    env_timer_close(&f->timer);
    for (struct forwarded_request *e = f->requests, *next; e; e = next) {
        next = e->next;
        struct sql_request *request = e->request;
        e->request = nullptr;
        /* The leader has replied. Send the reply now, even if this node has not applied the entry
         * yet. */
        if (request && e->index) {
            control_reply(request);
        } else if (request) {
            control_reply_closing(request, true);
        }
        /* The cluster has already called leader_replied for this request, and will not call it
         * again. */
        if (e->index) {
            end_forwarded(e);
        }
    }
}

/* ---- on the member that runs the statement ---- */

/* A request of another member. */
struct remote_request {
    struct sql_request request;
    uint64_t from, ticket;
};

static void remote_request_done(struct sql_request *request)
{
    struct remote_request *v = CONTAINER_OF(request, struct remote_request, request);
    struct cluster *cluster = request->control->cluster;
    LOCAL_BUF(b, FORWARD_MAX);
    reply_put(&b, &request->reply, cluster_state(cluster)->index);
    if (b.err) {
        struct reply error = {.kind = REPLY_OK};
        reply_fail(
            &error, ERROR_limit_exceeded,
            "the leader's answer is too long to be forwarded; run the statement on the leader");
        buf_reset(&b);
        reply_put(&b, &error, 1);
    }
    cluster_answer(cluster, v->from, v->ticket, &b);
    reply_free(&request->reply);
    mem_free(v);
}

/* In most cases the statement comes to this node because this node leads. The statement runs as if
 * it had been typed here, and the reply goes back with the index of the newest log entry that this
 * node has applied. */
void forward_asked(struct control *control, struct view *view, uint64_t from, uint64_t ticket,
                   struct cur *body)
{
    size_t n;
    const uint8_t *text = cur_lenenc_bytes(body, &n);
    struct sql_session session = {.env = control->loop, .view = view, .author.node = from};
    sql_session_read(&session, body);
    if (!cur_done(body) || control->closing) {
        return; /* Do not answer: the asking node has a time limit. */
    }
    struct remote_request *v =
        MEM_NEW(struct remote_request, .from = from, .ticket = ticket, .request.control = control,
                .request.worker = control->loop, .request.connection_id = session.connection_id,
                .request.is_forwarded = true, .request.done = remote_request_done);
    sql_run_as(control, session, (const char *)text, n, &v->request);
}
