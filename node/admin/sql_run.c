/* sql_run.c: parses the text of a statement and executes it.
 *
 * Happy path: on the worker, the text is split into tokens. The row whose words match its beginning
 * is found, and the session's roles are checked. Then the handler runs. If the row or the handler
 * asks for the loop, everything that the statement needs is copied into a struct sql_statement, and
 * the loop continues with it.
 *
 * On the loop a statement may have to wait: for a GTID, for a time, or until this node has applied
 * what was committed before. Then it runs again from its beginning.
 *
 * Failure modes: a statement is refused if too many are already waiting, in total or for its
 * account. If a client disconnects while its statement waits for a GTID, the statement is removed
 * within a second. When the node closes, all waiting statements get a reply. */
#include "node/admin/audit_trail.h"
#include "node/admin/forward.h"
#include "node/admin/handler.h"
#include "node/serve/serve.h"
#include "node/serve/staleness.h"

#include "protocol/admin/limits.h"
#include "protocol/base/check.h"
#include "protocol/base/err.h"
#include "protocol/base/mem.h"

#include <string.h>

/* time between two checks of things that no message reports, such as who leads */
constexpr struct duration LOOK_EVERY = MILLISECONDS(20);

/* Splits the text into tokens, and removes semicolons at its end. */
static bool read_statement_tokens(struct sql_session *session, struct sql_statement *s,
                                  struct reply *reply)
{
    size_t bad = 0;
    int rv = sql_lex(s->text, s->n, &s->tokens, &bad);
    if (rv == E_TOOBIG) {
        return reply_fail(reply, ERROR_limit_exceeded,
                          "the statement is too long: it has more than %d tokens", SQL_TOKENS_MAX);
    }
    if (rv) {
        sql_syntax_reply(reply, session->view, s->text, s->n, bad);
        return false;
    }
    struct sql_token *tokens = s->tokens.tokens;
    while (s->tokens.n && tokens[s->tokens.n - 1].kind == TOKEN_MARK &&
           strcmp(tokens[s->tokens.n - 1].text, ";") == 0) {
        tokens[--s->tokens.n].kind = TOKEN_END;
    }
    if (s->tokens.n == 0) {
        return reply_error(reply, 1065, "42000", "Query was empty");
    }
    return true;
}

static const struct sql_row *find_statement_row(struct sql_call *call)
{
    const struct sql_row *rows = call->statement->language->rows;
    size_t n = call->statement->language->n_rows, from = call->at;
    /* Skip MariaDB's SET STATEMENT name = value, ... FOR before a statement. Settings for a single
     * statement have no effect here. */
    if (sql_match(call, "SET STATEMENT")) {
        while (sql_peek(call)->kind != TOKEN_END && !sql_is_word(sql_peek(call), "FOR")) {
            sql_take(call);
        }
        if (!sql_take_word(call, "FOR")) {
            call->at = from;
        }
    }
    call->statement->begins_at = call->at;
    for (size_t i = 0; i < n; i++) {
        if (sql_match(call, rows[i].words)) {
            return &rows[i];
        }
    }
    return nullptr;
}

static struct sql_call make_call(struct sql_statement *s, struct sql_session *session,
                                 struct reply *reply)
{
    return (struct sql_call){.row = s->row,
                             .names = s->language->names,
                             .env = session->env,
                             .text = s->text,
                             .n = s->n,
                             .tokens = &s->tokens,
                             .at = s->at,
                             .statement = s,
                             .session = session,
                             .reply = reply};
}

static void run_row(struct sql_call *call)
{
    const struct sql_row *row = call->row;
    if (*row->rest || row->where & MORE_WORDS || sql_expect_end(call)) {
        row->run(call);
    }
}

/* Runs the handler on this thread. True: the loop must do something first, or run the statement. */
static bool run_handler(struct sql_call *call)
{
    run_row(call);
    if (call->asks || (call->needs_loop && !call->failed)) {
        CHECK(ON_WHICH(call->row->where) == ON_EITHER);
        reply_free(call->reply);
        return true;
    }
    return false;
}

/* The loop also sends the ACKs, so not everybody may make it read a long text. Administrators and
 * backup hosts have to, because their statements carry GTID sets. */
static bool may_be_long(const struct sql_statement *s, const struct sql_session *session)
{
    uint32_t roles = s->row->roles;
    return (roles && !(roles & ~(uint32_t)(ROLE_ADMIN | ROLE_BACKUP))) ||
           (session->by_socket && !(session->roles & ROLE_WATCH));
}

static bool start_statement(struct sql_statement *s, struct sql_session *session,
                            struct reply *reply)
{
    struct sql_call call = make_call(s, session, reply);
    s->row = call.row = find_statement_row(&call);
    s->at = call.at;
    if (!s->row) {
        sql_syntax(&call);
        return false;
    }
    if (s->row->roles && !sql_require_role(&call, s->row->roles)) {
        return false;
    }
    if (s->row->roles && !(s->row->where & IF_LIMITED) && sql_session_tables(session).patterns) {
        return sql_error(&call, 1227, "42000",
                         "Access denied; this account is limited to some tables");
    }
    if (ON_WHICH(s->row->where) != ON_LOOP && ON_WHICH(s->row->where) != ON_BOTH &&
        !run_handler(&call)) {
        return false;
    }
    if (s->n > LOOP_TEXT_MAX && !s->asks && !may_be_long(s, session)) {
        return sql_fail(&call, ERROR_limit_exceeded,
                        "the statement is longer than %d bytes: it has %zu", LOOP_TEXT_MAX, s->n);
    }
    return true;
}

/* If `goes_on` is true, prepares the statement for the loop. Otherwise it is finished, and is
 * freed. */
static enum sql_outcome hand_over_statement(struct sql_statement *s, bool goes_on,
                                            const struct sql_session *session, struct reply *reply,
                                            struct sql_statement **statement)
{
    if (!goes_on) {
        reply->denied = reply_is_denial(reply) ? audit_trail_text_of(s) : nullptr;
        sql_statement_free(s);
        return SQL_DONE;
    }
    sql_statement_take_session(s, session);
    reply_ok(reply);
    *statement = s;
    return SQL_LOOP;
}

enum sql_outcome sql_dispatch(const struct sql_language *language, struct sql_session *session,
                              const char *text, size_t n, struct reply *reply,
                              struct sql_statement **statement)
{
    reply_ok(reply);
    *statement = nullptr;
    session->wait_until = INSTANT_NONE;
    if (n > SQL_TEXT_MAX) {
        reply_error(reply, 1153, "08S01",
                    "Got a packet bigger than 'max_allowed_packet' bytes: %zu (at most %d)", n,
                    SQL_TEXT_MAX);
        return SQL_DONE;
    }
    struct sql_statement *s = MEM_NEW(struct sql_statement, .language = language,
                                      .text = mem_dup(text, n), .n = n);
    return hand_over_statement(
        s, read_statement_tokens(session, s, reply) && start_statement(s, session, reply), session,
        reply, statement);
}

enum sql_outcome sql_finish_on_worker(struct sql_session *session, struct reply *from_loop,
                                      struct reply *reply, struct sql_statement **statement)
{
    struct sql_statement *s = from_loop->again;
    struct sql_call call = make_call(s, session, reply);
    bool goes_on = false;
    reply_ok(reply);
    *statement = nullptr;
    from_loop->again = nullptr;
    if (from_loop->work) {
        from_loop->work->finish(from_loop->work, reply);
    } else if (ON_WHICH(s->row->where) == ON_BOTH) {
        sql_filter_rows(&call, from_loop->table);
        from_loop->table = nullptr;
    } else {
        session->loop_values = from_loop->loop_values;
        goes_on = run_handler(&call);
        session->loop_values = nullptr;
    }
    for (size_t i = 0; i < from_loop->warnings && !goes_on; i++) {
        reply_note(reply, from_loop->notes[i].level, from_loop->notes[i].code, "%s",
                   from_loop->notes[i].text);
    }
    reply_free(from_loop);
    return hand_over_statement(s, goes_on, session, reply, statement);
}

bool sql_find_marks(const struct sql_language *language, struct sql_session *session,
                    const char *text, size_t n, struct reply *reply, size_t **marks,
                    size_t *n_marks)
{
    struct sql_statement s = {.language = language, .text = (char *)(uintptr_t)text, .n = n};
    reply_ok(reply);
    *marks = nullptr;
    *n_marks = 0;
    struct sql_call call = make_call(&s, session, reply);
    bool known = read_statement_tokens(session, &s, reply) &&
                 (find_statement_row(&call) || sql_syntax(&call));
    for (size_t i = 0; known && i < s.tokens.n; i++) {
        if (s.tokens.tokens[i].kind == TOKEN_MARK && s.tokens.tokens[i].text[0] == '?') {
            *marks = *marks ? *marks : mem_array(s.tokens.n, sizeof **marks);
            (*marks)[(*n_marks)++] = s.tokens.tokens[i].at;
        }
    }
    if (*n_marks) {
        /* the session keeps the array, so it must not be larger than needed */
        *marks = mem_grow(*marks, *n_marks, sizeof **marks);
    }
    sql_tokens_free(&s.tokens);
    return known;
}

/* ---- statements that wait on the loop ---- */

constexpr int WAITERS_MAX = 1024; /* maximum number of statements that wait at the same time */
/* maximum number of waiting statements of one account */
constexpr int WAITERS_OF_ACCOUNT_MAX = 256;
/* the time from applying a log entry to checking the waiting statements */
constexpr struct duration SOON_TIME = MILLISECONDS(1);
/* the time between two checks if no log entry is applied */
constexpr struct duration LOOK_TIME = SECONDS(1);

struct waiter {
    struct sql_request *request;
    /* the GTID that the statement waits for; unset (no flavour): it only waits until `until` */
    struct gtid gtid;
    struct instant until;
};

struct sql_waiting {
    struct control *control;
    struct env_timer timer;
    bool soon; /* the timer fires within SOON_TIME */
    struct waiter waiters[WAITERS_MAX];
    size_t n;
};

/* Has the client disconnected? Checked only for statements that wait for a GTID. The others may
 * come from another member, so their session need not be on this node. */
static bool is_waiter_gone(const struct control *control, const struct waiter *waiter)
{
    uint32_t id = waiter->request->connection_id;
    return waiter->gtid.flavour && id && control->serve && !serve_has_session(control->serve, id);
}

static void check_waiters(struct env_timer *timer)
{
    struct sql_waiting *w = CONTAINER_OF(timer, struct sql_waiting, timer);
    struct control *control = w->control;
    const struct gtid_set *held = cluster_state(control->cluster)->executed;
    struct sql_request *due[WAITERS_MAX];
    struct instant now = env_now(control->loop), next = time_add(now, LOOK_TIME);
    size_t n_due = 0, n = w->n;
    w->n = 0;
    w->soon = false;
    for (size_t i = 0; i < n; i++) {
        const struct waiter *waiter = &w->waiters[i];
        if (is_waiter_gone(control, waiter)) {
            control_reply(waiter->request);
        } else if (time_ge(now, waiter->until) ||
                   (waiter->gtid.flavour && held && gtid_set_contains(held, &waiter->gtid))) {
            due[n_due++] = waiter->request;
        } else {
            next = time_min(waiter->until, next);
            w->waiters[w->n++] = *waiter;
        }
    }
    if (w->n) {
        env_timer_start(&w->timer, time_diff(next, now));
    }
    for (size_t i = 0; i < n_due; i++) {
        sql_run(control, due[i]); /* the statement may wait again */
    }
}

/* Checks the waiting statements within SOON_TIME. If this was requested already, the timer is left
 * alone. Otherwise it would never fire while log entries come quickly. */
static void check_soon(struct sql_waiting *w)
{
    if (!w->soon) {
        w->soon = true;
        env_timer_start(&w->timer, SOON_TIME);
    }
}

void sql_wait_applied(struct control *control)
{
    struct sql_waiting *w = control->waiting;
    if (w && w->n) {
        check_soon(w);
    }
}

static bool may_add_waiter(const struct sql_waiting *w, const struct sql_request *request)
{
    const char *user = request->statement->session.user;
    size_t own = 0;
    for (size_t i = 0; i < w->n; i++) {
        own += !strcmp(w->waiters[i].request->statement->session.user, user);
    }
    return w->n < WAITERS_MAX && own < WAITERS_OF_ACCOUNT_MAX;
}

/* Keeps the statement, and runs it again when this node holds the GTID, or at `until` at the
 * latest. With gtid NULL it runs again at `until`. The call fails if too many statements wait. */
static void wait_on_loop(struct sql_call *call, const struct gtid *gtid, struct instant until)
{
    struct control *control = call->control;
    struct sql_waiting *w = control->waiting;
    if (!w) {
        w = control->waiting = mem_new(sizeof *w);
        w->control = control;
        env_timer_open(control->loop, &w->timer, check_waiters);
    }
    if (!may_add_waiter(w, call->request)) {
        sql_fail(call, ERROR_busy, "too many statements are waiting; try again later");
        return;
    }
    w->waiters[w->n++] = (struct waiter){
        .request = call->request, .gtid = gtid ? *gtid : (struct gtid){}, .until = until};
    call->later = true;
    /* check_waiters() then computes when it must run again */
    check_soon(w);
}

void sql_wait_stop(struct control *control)
{
    struct sql_waiting *w = control->waiting;
    if (!w) {
        return;
    }
    control->waiting = nullptr;
    for (size_t i = 0; i < w->n; i++) {
        control_reply_closing(w->waiters[i].request, false);
    }
    env_timer_close(&w->timer);
    mem_free(w);
}

/* ---- on the loop ---- */

static void node_is_current(void *arg, int status)
{
    struct sql_request *request = arg;
    if (request->needs_current && !request->control->closing &&
        staleness_repeats_read(status, &request->failed_reads)) {
        cluster_read(request->control->cluster, node_is_current, request);
        return;
    }
    request->current = status ? status : 1;
    sql_run(request->control, request);
}

/* Does the reply have to wait until this node has applied everything that was committed before the
 * statement came? True: this reply is dropped, and the statement runs again when that is done. */
static bool reply_must_wait(struct sql_call *call)
{
    if (call->later) {
        return false; /* the request may have been answered and freed already */
    }
    struct sql_request *request = call->request;
    if (!request->wants_current || request->current || call->failed) {
        if (request->current < 0 && request->needs_current) {
            LOCAL_STR(why) = staleness_explain(call->control->cluster, request->current);
            reply_free(&request->reply);
            reply_fail(&request->reply, ERROR_no_majority, "%s", why);
        } else if (request->current < 0) {
            reply_note(&request->reply, "Warning", ERROR_no_majority,
                       "%s: the newest transactions may be missing from this result",
                       request->current == E_BUSY ? "this node has not caught up with the cluster"
                                                  : "no majority of the cluster answered in time");
        }
        return false;
    }
    reply_free(&request->reply);
    reply_ok(&request->reply);
    cluster_read(call->control->cluster, node_is_current, request);
    return true;
}

/* Sends back the values that a statement on a worker asked for. If the statement waits for a GTID,
 * it waits here first. */
static void send_asked_values(struct sql_call *call)
{
    struct sql_statement *s = call->statement;
    const struct gtid_set *held = cluster_state(call->control->cluster)->executed;
    const char *name;
    if (s->awaited.flavour && !(held && gtid_set_contains(held, &s->awaited)) &&
        time_lt(env_now(call->control->loop), s->session.wait_until)) {
        wait_on_loop(call, &s->awaited, s->session.wait_until);
        return;
    }
    if (time_lt(env_now(call->control->loop), s->again_at)) {
        wait_on_loop(call, nullptr, s->again_at);
        return;
    }
    call->reply->loop_values = sql_vars_new();
    sql_vars_allow(call->reply->loop_values, SQL_VALUES_MAX);
    for (size_t i = 0; (name = sql_vars_name(s->asks, i)); i++) {
        char *value = s->language->tell(call, name);
        int rv = sql_vars_set(call->reply->loop_values, name, value);
        mem_free(value);
        if (rv) {
            reply_free(call->reply);
            sql_fail(call, ERROR_limit_exceeded,
                     "the GTID set of the cluster is too long to be shown");
            return;
        }
    }
}

void sql_run_as(struct control *control, struct sql_session session, const char *text, size_t n,
                struct sql_request *request)
{
    session.vars = sql_vars_new();
    enum sql_outcome outcome = sql_dispatch(control->language, &session, text, n, &request->reply,
                                            &request->statement);
    sql_vars_free(session.vars);
    if (outcome == SQL_DONE) {
        request->done(request);
    } else {
        control_take(control, request);
    }
}

void sql_run(struct control *control, struct sql_request *request)
{
    struct sql_statement *s = request->statement;
    if (control->closing) {
        control_reply_closing(request, false);
        return;
    }
    if (!s->asks && s->row->where & AT_LEADER && !cluster_leading(control->cluster) &&
        !time_is_set(request->move.until)) {
        forward_request(control->forward, request);
        return;
    }
    struct sql_call call = make_call(s, &s->session, &request->reply);
    call.env = control->loop;
    call.control = control;
    call.request = request;
    if (s->asks) {
        send_asked_values(&call);
    } else {
        run_row(&call);
    }
    if (reply_must_wait(&call)) {
        return;
    }
    if (call.must_wait && !call.failed) {
        reply_free(&request->reply);
        reply_ok(&request->reply);
        wait_on_loop(&call, nullptr, env_after(control->loop, LOOK_EVERY));
    }
    if (!call.later) {
        control_reply(request);
    }
}
