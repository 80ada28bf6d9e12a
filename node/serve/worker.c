/* worker.c: carries out the orders of the loop on the worker, sends notes to the loop, and sends
 * statements to the loop and their answers back.
 *
 * Happy path: an order is a message with everything that it needs, and is freed after it has run. A
 * session is found by its connection id. If it has ended meanwhile, the order does nothing.
 *
 * A statement that must run on the loop gets its answer on the loop first. From there the answer
 * goes to the worker, if the serving part still exists. So a worker may end while answers are
 * outstanding.
 *
 * Shutdown: all sessions are ended. But a replica that has received only a part of a transaction
 * gets the rest, within FINISH_LIMIT: a MariaDB replica that uses file and position cannot recover
 * if the connection ends among the rows of a statement. After the last session has ended, the
 * worker unsubscribes from the store. When that is confirmed, it tells the loop; this is its last
 * act. */
#include "node/serve/worker.h"

#include "node/serve/dump.h"
#include "node/serve/relay.h"
#include "node/serve/session.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <string.h>

constexpr struct duration FINISH_LIMIT = SECONDS(1);

/* ---- sessions ---- */

static struct session **find_session(struct worker *w, uint32_t connection_id)
{
    struct session **at = &w->sessions[connection_id / w->count % WORKER_BUCKETS];
    while (*at && (*at)->sql.connection_id != connection_id) {
        at = &(*at)->next;
    }
    return at;
}

static void worker_take_connection(struct worker *w, struct env_socket *socket,
                                   uint32_t connection_id, int how)
{
    struct session *session = nullptr;
    if (w->closing) {
        env_socket_close(socket);
    } else {
        session = session_new(w, socket, connection_id, how == ACCEPT_SERVE);
    }
    if (!session) {
        struct serve_replica who = {.connection_id = connection_id};
        session_note(w, NOTE_SESSION_ENDED, &who);
        return;
    }
    struct session **bucket = &w->sessions[connection_id / w->count % WORKER_BUCKETS];
    session->next = *bucket;
    *bucket = session;
    w->n_sessions++;
    if (how == ACCEPT_REFUSE) {
        session_refuse(session);
    }
}

/* ---- the end ---- */

static void report_worker_closed(struct env_msg *msg)
{
    struct worker *w = CONTAINER_OF(msg, struct worker, closed_msg);
    w->closed(w);
}

static void worker_left_store(struct store_sub *sub)
{
    struct worker *w = sub->owner;
    env_timer_close(&w->reporting);
    env_timer_close(&w->finish_timer);
    env_post_run(w->loop, &w->closed_msg, report_worker_closed);
}

static void leave_store_when_empty(struct worker *w)
{
    if (w->closing && w->n_sessions == 0) {
        store_unsubscribe(&w->sub, worker_left_store);
    }
}

static void end_all_sessions(struct worker *w, bool after_transaction)
{
    for (size_t i = 0; i < WORKER_BUCKETS; i++) {
        for (struct session *s = w->sessions[i]; s; s = s->next) {
            if (after_transaction) {
                session_finish(s);
            } else {
                session_stop(s, END_SHUTDOWN);
            }
        }
    }
}

static void finish_timer_fired(struct env_timer *timer)
{
    end_all_sessions(CONTAINER_OF(timer, struct worker, finish_timer), false);
}

static void begin_closing(struct worker *w)
{
    CHECK(!w->closing);
    w->closing = true;
    env_timer_start(&w->finish_timer, FINISH_LIMIT);
    end_all_sessions(w, true);
    leave_store_when_empty(w);
}

void worker_session_ended(struct session *session)
{
    struct worker *w = session->worker;
    struct session **at = find_session(w, session->sql.connection_id);
    struct serve_replica who = {.connection_id = session->sql.connection_id};
    CHECK(*at == session);
    *at = session->next;
    w->n_sessions--;
    session_note(w, NOTE_SESSION_ENDED, &who);
    leave_store_when_empty(w);
}

/* ---- orders ---- */

static void apply_view(struct worker *w, struct view *view)
{
    struct view *old = w->view;
    bool same = old->n_users == view->n_users &&
                memcmp(old->users, view->users, view->n_users * sizeof *view->users) == 0;
    w->view = view;
    view_unref(old);
    for (size_t i = 0; !same && i < WORKER_BUCKETS; i++) {
        for (struct session *s = w->sessions[i], *next; s; s = next) {
            /* the session may end, but it stays on the list until the next turn of the worker's
             * loop */
            next = s->next;
            session_accounts_changed(s);
        }
    }
}

static void worker_store_changed(struct store_sub *sub);

static void run_order(struct env_msg *msg)
{
    struct order *o = CONTAINER_OF(msg, struct order, msg);
    struct worker *w = o->worker;
    struct session *session = *find_session(w, o->connection_id);
    struct dump *dump = session && !session_is_over(session) ? session->dump : nullptr;
    switch (o->kind) {
    case ORDER_ACCEPT: worker_take_connection(w, o->socket, o->connection_id, o->how); break;
    case ORDER_VIEW: apply_view(w, o->view); break;
    case ORDER_STALE:
        mem_free(w->stale);
        w->stale = o->text ? mem_str(o->text) : nullptr;
        worker_store_changed(&w->sub);
        break;
    case ORDER_END_SESSION:
        if (session && (o->why != END_NOT_LOGGED_IN || session->state == SESSION_LOGIN) &&
            (o->why != END_QUERY_KILLED || session->state == SESSION_RELAYING)) {
            session_stop(session, o->why);
        }
        break;
    case ORDER_ANSWER:
        if (session && session->state == SESSION_WAITING) {
            session_answered(session, &o->reply);
        } else if (dump) {
            dump_answered(dump, &o->reply);
            reply_free(&o->reply);
        } else {
            reply_free(&o->reply);
        }
        break;
    case ORDER_JUDGE:
        if (dump) {
            dump_judged(dump, o->verdict, o->gtids);
        }
        break;
    case ORDER_HELD:
        if (dump) {
            dump_held(dump, o->held);
        }
        break;
    case ORDER_CURRENT:
        if (dump) {
            dump_current(dump, o->text);
        }
        break;
    case ORDER_ASSIGNMENT:
        if (session && !session_is_over(session) && session->relay) {
            relay_answered(session->relay, o->assignment);
        }
        break;
    case ORDER_CLOSE: begin_closing(w); break;
    }
    mem_free(o->text);
    mem_free(o->assignment);
    gtid_set_free(o->gtids);
    if (o->held) {
        gtid_set_free(o->held->executed);
        gtid_set_free(o->held->logged);
        gtid_set_free(o->held->imported);
        mem_free(o->held);
    }
    mem_free(o);
}

void worker_order(struct worker *w, const struct order *order)
{
    struct order *o = mem_dup(order, sizeof *order);
    o->msg.run = run_order;
    o->worker = w;
    env_post(w->env, &o->msg);
}

/* ---- dumps ---- */

static void worker_store_changed(struct store_sub *sub)
{
    struct worker *w = sub->owner;
    struct dump *next;
    for (struct dump *d = LIST_FIRST(&w->dumps); d; d = next) {
        next = dump_next(d);
        dump_changed(d);
    }
}

static void report_moved_dumps(struct env_timer *timer)
{
    struct worker *w = CONTAINER_OF(timer, struct worker, reporting);
    w->reporting_soon = false;
    store_sub_forget_parts(&w->sub);
    for (struct dump *d = LIST_FIRST(&w->dumps); d; d = dump_next(d)) {
        dump_rest(d);
    }
}

/* ---- statements that run on the loop ---- */

struct forwarded_statement {
    struct sql_request request;
    struct serve_anchor *anchor; /* holds a reference */
    struct worker *worker;       /* valid while anchor->serve is not NULL */
};

void serve_anchor_unref(struct serve_anchor *anchor)
{
    if (atomic_fetch_sub(&anchor->refs, 1) == 1) {
        pthread_mutex_destroy(&anchor->throttle_lock);
        mem_free(anchor->throttle);
        mem_free(anchor);
    }
}

static void statement_done(struct sql_request *request)
{
    struct forwarded_statement *forwarded = CONTAINER_OF(request, struct forwarded_statement,
                                                         request);
    if (forwarded->anchor->serve) {
        worker_order(forwarded->worker,
                     ORDER(.kind = ORDER_ANSWER, .connection_id = request->connection_id,
                           .reply = request->reply));
    } else {
        reply_free(&request->reply);
    }
    serve_anchor_unref(forwarded->anchor);
    mem_free(forwarded);
}

void worker_submit(struct session *session, struct sql_statement *statement)
{
    struct worker *w = session->worker;
    struct forwarded_statement *forwarded = mem_new(sizeof *forwarded);
    atomic_fetch_add(&w->anchor->refs, 1);
    forwarded->anchor = w->anchor;
    forwarded->worker = w;
    forwarded->request.control = w->host->control;
    /* here done() runs on the loop: see the head of this file */
    forwarded->request.worker = w->loop;
    forwarded->request.statement = statement;
    forwarded->request.connection_id = session->sql.connection_id;
    forwarded->request.done = statement_done;
    w->host->submit(w->host->control, &forwarded->request);
}

/* ---- open ---- */

static void worker_run_open(struct env_msg *msg)
{
    struct worker *w = CONTAINER_OF(msg, struct worker, open_msg);
    env_timer_open(w->env, &w->reporting, report_moved_dumps);
    env_timer_open(w->env, &w->finish_timer, finish_timer_fired);
    w->sub.owner = w;
    store_subscribe(w->store, &w->sub, w->env, worker_store_changed);
    store_sub_pause(&w->sub, true);
}

void worker_open(struct worker *w)
{
    env_post_run(w->env, &w->open_msg, worker_run_open);
}
