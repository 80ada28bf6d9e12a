/* session_end.c: ends a session and its dump, from any call depth. The functions that send the
 * client its output and count its memory are here, too, because they may find a reason to end the
 * session. So are the table of a session's states, and the notes that tell the loop about sessions.
 *
 * session_end closes the stream and everything else that could call back, and posts a message to
 * the session's env. When that message runs, no function of the session is running any more, and
 * session.c frees the session. */
#include "node/serve/dump_impl.h"

#include "node/serve/relay.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/base/text.h"
#include "protocol/wire/auth_server.h"
#include "protocol/wire/result.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

/* For each state, the states that may follow it, as bits. Besides these, a session can end in every
 * state, but only once. */
static const unsigned next_states[] = {
    [SESSION_LOGIN] = 1u << SESSION_READY,
    /* SESSION_LOGIN follows after COM_CHANGE_USER */
    [SESSION_READY] = 1u << SESSION_WAITING | 1u << SESSION_RESTING | 1u << SESSION_DUMPING |
                      1u << SESSION_RELAYING | 1u << SESSION_LOGIN,
    [SESSION_WAITING] = 1u << SESSION_READY,
    [SESSION_RESTING] = 1u << SESSION_READY,
    [SESSION_RELAYING] = 1u << SESSION_READY,
    [SESSION_DUMPING] = 0,
    [SESSION_OVER] = 0};

void session_enter(struct session *s, enum session_state next)
{
    CHECK(next == SESSION_OVER ? !session_is_over(s) : next_states[s->state] >> next & 1);
    s->state = next;
}

void session_note(struct worker *w, enum serve_note_kind kind, const struct serve_replica *who)
{
    struct serve_note *n = MEM_NEW(struct serve_note, .msg.run = w->take_note, .serve = w->serve,
                                   .kind = kind, .replica = *who);
    env_post(w->loop, &n->msg);
}

void session_note_ahead(struct worker *w, const struct serve_replica *who, struct gtid_set *ahead,
                        struct gtid_set *until)
{
    struct serve_note *n = MEM_NEW(struct serve_note, .msg.run = w->take_note, .serve = w->serve,
                                   .kind = NOTE_DUMP_AHEAD, .replica = *who, .ahead = ahead,
                                   .until = until);
    env_post(w->loop, &n->msg);
}

void session_note_assignment(struct worker *w, const struct assignment_request *request)
{
    struct serve_note *n = MEM_NEW(struct serve_note, .msg.run = w->take_note, .serve = w->serve,
                                   .kind = NOTE_ASSIGNMENT,
                                   .assignment = mem_dup(request, sizeof *request));
    env_post(w->loop, &n->msg);
}

void session_note_access(const struct session *s, const char *text, bool is_refused)
{
    struct worker *w = s->worker;
    struct serve_note *n = MEM_NEW(struct serve_note, .msg.run = w->take_note, .serve = w->serve,
                                   .kind = is_refused ? NOTE_DENIAL : NOTE_READ);
    n->access = MEM_NEW(struct audit_note, .author = sql_session_author(&s->sql));
    text_shorten(n->access->text, sizeof n->access->text, text);
    env_post(w->loop, &n->msg);
}

/* ---- output, memory and the end ---- */

struct session_name session_name(const struct session *s)
{
    struct session_name name;
    const char *user = s->auth ? server_auth_result(s->auth)->user : s->sql.user;
    snprintf(name.text, sizeof name.text, "%s@%s", user, s->peer);
    for (char *c = name.text; *c; c++) {
        if (!isprint((unsigned char)*c) || *c == '"' || *c == ' ') {
            *c = '?';
        }
    }
    return name;
}

void session_clean_name(char *name)
{
    for (; *name; name++) {
        *name = isalnum((unsigned char)*name) || strchr(".-:_", *name) ? *name : '?';
    }
}

bool session_count_memory(struct session *s, size_t more)
{
    /* the queue of a dump is counted in dump.c */
    size_t answers = s->dump || !s->stream ? 0 : env_stream_pending(s->stream);
    size_t texts = s->batch.n ? s->batch.ends[s->batch.n - 1] : 0;
    size_t bytes = wire_pending(s->wire) + answers + s->gtid_bytes + texts + s->prepared_bytes +
                   sql_vars_bytes(s->sql.vars) + (s->relay ? relay_memory(s->relay) : 0) + more;
    return budget_take(&s->worker->anchor->budget, &s->memory, bytes);
}

void session_end(struct session *s)
{
    if (session_is_over(s)) {
        return;
    }
    session_enter(s, SESSION_OVER);
    (void)budget_take(&s->worker->anchor->budget, &s->memory, 0); /* less is always accepted */
    budget_log_out(&s->worker->anchor->budget, &s->memory);
    if (s->dump) {
        dump_close(s->dump);
    }
    env_timer_close(&s->timer);
    if (s->stream) {
        wire_gather_to(s->wire, nullptr);
        env_stream_close(s->stream);
    }
    s->stream = nullptr;
    env_post(s->env, &s->end_msg);
}

void session_become_feed(struct session *s, uint32_t server_id)
{
    struct worker *w = s->worker;
    struct env_socket *socket = env_stream_detach(s->stream);
    if (socket) {
        struct serve_note *n = MEM_NEW(struct serve_note, .msg.run = w->take_note,
                                       .serve = w->serve, .kind = NOTE_FEED);
        n->feed = MEM_NEW(struct feed_request, .socket = socket, .wire = s->wire,
                          .server_id = server_id, .password_stamp = s->password_stamp);
        snprintf(n->feed->user, sizeof n->feed->user, "%s", s->sql.user);
        snprintf(n->feed->account_host, sizeof n->feed->account_host, "%s", s->sql.account_host);
        s->stream = nullptr;
        s->wire = wire_new(0); /* our callers may still look at one */
        env_post(w->loop, &n->msg);
    }
    session_end(s);
}

void session_send_and_end(struct session *s)
{
    session_flush(s);
    session_end(s);
}

void session_flush(struct session *s)
{
    if (session_is_over(s) || s->held) {
        return;
    }
    struct buf *out = wire_output(s->wire);
    if (out->err) {
        env_log(s->env, ENV_WARN, "session ends id=%lu peer=%s why=\"cannot answer: %s\"",
                (unsigned long)s->sql.connection_id, s->peer, err_text(out->err));
        session_end(s);
    } else if (out->len > 0) {
        env_stream_write(s->stream, out);
    }
}

bool session_may_use(struct session *s, size_t more)
{
    if (session_count_memory(s, more)) {
        return true;
    }
    env_log(s->env, ENV_WARN,
            "session ends id=%lu peer=%s why=\"the clients of this node use too much memory\"",
            (unsigned long)s->sql.connection_id, s->peer);
    /* A replica gets no error packet, because it would stop for good. If its connection just ends,
     * it tries again. */
    if (!s->registered && !s->dump) {
        put_err(s->wire, 1041, "HY000",
                "Out of memory: the clients of this node use too much at a time; try again later");
    }
    session_send_and_end(s);
    return false;
}
