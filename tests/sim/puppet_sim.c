/* puppet_sim.c: a cluster member that is played by a test.
 *
 * An order of the test is posted to the puppet's own env, and done there. */
#include "tests/sim/puppet_sim.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

constexpr int FRAME_MOST = MESSAGE_HEAD + MESSAGE_MAX; /* bytes */

struct puppet_order { /* posted to the puppet's env */
    struct env_msg msg;
    struct puppet_conn *conn;
    struct env_addr target; /* of a new connection; host "": send `bytes` */
    struct buf bytes;
};

static void puppet_send(struct puppet_conn *c, struct buf *b)
{
    if (c->stream && !c->closed) {
        env_stream_write(c->stream, b);
    }
    buf_free(b);
}

static void puppet_send_alive(struct puppet_conn *c)
{
    struct buf b;
    buf_init(&b, FRAME_MOST);
    message_begin(&b, MESSAGE_ALIVE);
    message_end(&b, 0);
    puppet_send(c, &b);
}

static void puppet_hang_up(struct puppet_conn *c)
{
    env_stream_close(c->stream);
    c->stream = nullptr;
    c->closed = true;
    c->closed_at = env_now(c->puppet->env);
}

static void puppet_answer_hello(struct puppet_conn *c)
{
    struct puppet *p = c->puppet;
    struct buf b;
    buf_init(&b, FRAME_MOST);
    switch (p->manner) {
    case PUPPET_WELCOMES:
        p->welcome.from = p->id;
        p->welcome.to = c->hello.from;
        message_hello_put(&b, MESSAGE_WELCOME, &p->welcome);
        break;
    case PUPPET_BABBLES:
        buf_str(&b, "220 mail.example.org ESMTP, and so on until the head is full");
        break;
    case PUPPET_REFUSES: message_refusal_put(&b, &p->refusal); break;
    case PUPPET_HANGS_UP: puppet_hang_up(c); break;
    case PUPPET_IS_SILENT: break;
    }
    if (b.len) {
        puppet_send(c, &b);
    } else {
        buf_free(&b);
    }
}

static void puppet_answer_join(struct puppet_conn *c)
{
    struct buf b;
    buf_init(&b, FRAME_MOST);
    message_join_answer_put(&b, c->puppet->join);
    puppet_send(c, &b);
}

static void puppet_take_frame(struct puppet_conn *c, enum message_kind kind, struct cur *body)
{
    c->frames[kind]++;
    if (kind == MESSAGE_HELLO || kind == MESSAGE_WELCOME) {
        (void)message_hello_get(body, &c->hello);
    } else if (kind == MESSAGE_REFUSAL) {
        (void)message_refusal_get(body, &c->refusal);
    }
    if (kind == MESSAGE_HELLO) {
        puppet_answer_hello(c);
    } else if (kind == MESSAGE_JOIN && c->puppet->join) {
        puppet_answer_join(c);
    } else if (kind == MESSAGE_REPORT && !c->puppet->mute) {
        puppet_send_alive(c);
    }
}

static void puppet_on_readable(void *owner, const uint8_t *data, size_t n)
{
    struct puppet_conn *c = owner;
    enum message_kind kind;
    struct cur body;
    size_t used, at = 0;
    struct errmsg em;
    buf_bytes(&c->in, data, n);
    c->bytes += n;
    while (!c->closed &&
           message_next(c->in.data + at, c->in.len - at, &kind, &body, &used, &em) == 1) {
        at += used;
        puppet_take_frame(c, kind, &body);
    }
    buf_consume(&c->in, at);
}

static void puppet_on_connected(void *owner)
{
    struct puppet_conn *c = owner;
    if (c->first.len) {
        env_stream_write(c->stream, &c->first);
    }
}

static void puppet_on_closed(void *owner, int, const char *)
{
    struct puppet_conn *c = owner;
    c->closed = true;
    c->closed_at = env_now(c->puppet->env);
}

static const struct env_stream_handler puppet_handler = {
    .connected = puppet_on_connected, .readable = puppet_on_readable, .closed = puppet_on_closed};

static struct puppet_conn *puppet_conn_new(struct puppet *p, bool ours)
{
    CHECK(p->n < PUPPET_CONNS);
    struct puppet_conn *c = &p->conns[p->n++];
    *c = (struct puppet_conn){.puppet = p, .ours = ours, .at = sim_now(sim_host_sim(p->host))};
    buf_init(&c->in, 2 * FRAME_MOST);
    buf_init(&c->first, FRAME_MOST);
    return c;
}

static void puppet_on_accepted(void *owner, struct env_socket *socket)
{
    struct puppet *p = owner;
    struct puppet_conn *c = puppet_conn_new(p, false);
    int rv = env_attach(p->env, socket, &puppet_handler, c, &c->stream);
    CHECK(rv == 0);
    env_stream_pause(c->stream, p->paused);
}

static void puppet_run_order(struct env_msg *msg)
{
    struct puppet_order *o = CONTAINER_OF(msg, struct puppet_order, msg);
    struct puppet_conn *c = o->conn;
    if (o->target.host[0]) {
        int rv = env_connect(c->puppet->env, &o->target, &puppet_handler, c, &c->stream);
        CHECK(rv == 0);
        buf_free(&o->bytes);
    } else {
        puppet_send(c, &o->bytes);
    }
    mem_free(o);
}

static void puppet_process_start(struct sim_process *, struct env *env, void *arg)
{
    struct puppet *p = arg;
    struct env_addr addr;
    struct errmsg em;
    p->env = env;
    int rv = env_addr_parse(p->listen, 0, &addr, &em);
    rv = rv ? rv : env_listen(env, &addr, puppet_on_accepted, p, &p->listener, &em);
    CHECK(rv == 0);
}

static void puppet_process_stop(struct sim_process *process, void *arg)
{
    struct puppet *p = arg;
    env_listener_close(p->listener);
    for (size_t i = 0; i < p->n; i++) {
        if (p->conns[i].stream) {
            env_stream_close(p->conns[i].stream);
            p->conns[i].stream = nullptr;
        }
    }
    p->env = nullptr;
    sim_exit(process);
}

static const struct sim_program puppet_program = {puppet_process_start, puppet_process_stop,
                                                  nullptr};

struct puppet *puppet_new(struct sim_host *host, uint64_t id)
{
    struct puppet *p = mem_new(sizeof *p);
    p->host = host;
    p->id = id;
    p->welcome = (struct message_hello){.level = MESSAGE_LEVEL, .incarnation = 1};
    p->refusal = (struct message_refusal){.why = REFUSAL_OTHER, .text = "not today"};
    p->listen = "0.0.0.0:1";
    return p;
}

void puppet_free(struct puppet *p)
{
    for (size_t i = 0; i < p->n; i++) {
        buf_free(&p->conns[i].in);
        buf_free(&p->conns[i].first);
    }
    mem_free(p);
}

void puppet_start(struct puppet *p)
{
    sim_start(p->host, &puppet_program, p);
}

static struct puppet_order *puppet_order_new(struct puppet_conn *c)
{
    struct puppet_order *o = mem_new(sizeof *o);
    o->msg.run = puppet_run_order;
    o->conn = c;
    buf_init(&o->bytes, 2 * FRAME_MOST);
    return o;
}

struct puppet_conn *puppet_call(struct puppet *p, const char *target, struct buf *first)
{
    struct puppet_conn *c = puppet_conn_new(p, true);
    struct puppet_order *o = puppet_order_new(c);
    int rv = env_addr_parse(target, 0, &o->target, nullptr);
    CHECK(rv == 0);
    buf_move(&c->first, first);
    env_post(p->env, &o->msg);
    return c;
}

struct puppet_conn *puppet_hello(struct puppet *p, const char *target,
                                 const struct message_hello *hello)
{
    struct buf b;
    buf_init(&b, FRAME_MOST);
    message_hello_put(&b, MESSAGE_HELLO, hello);
    return puppet_call(p, target, &b);
}

void puppet_say(struct puppet_conn *c, struct buf *bytes)
{
    struct puppet_order *o = puppet_order_new(c);
    buf_move(&o->bytes, bytes);
    env_post(c->puppet->env, &o->msg);
}

struct puppet_conn *puppet_newest(struct puppet *p)
{
    for (size_t i = p->n; i > 0; i--) {
        if (!p->conns[i - 1].ours) {
            return &p->conns[i - 1];
        }
    }
    return nullptr;
}

size_t puppet_taken(const struct puppet *p)
{
    size_t n = 0;
    for (size_t i = 0; i < p->n; i++) {
        n += !p->conns[i].ours;
    }
    return n;
}
