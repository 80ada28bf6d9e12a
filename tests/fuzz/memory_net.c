/* memory_net.c: timers, listeners and connections for memory_env.c; see memory_env.h.
 *
 * Two owners share a connection: the peer, and the owner of the other end. That end is a socket at
 * first, and a stream later. The last owner frees the connection. The events of a connection are
 * posted like other messages, and keep the connection until they have run. */
#include "tests/fuzz/memory_env.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

/* WAITING_MAX: maximum size of each buffer, bytes. FIRES_MAX: timers that fire in one call of
 * memory_pass. */
constexpr int WAITING_MAX = 1 << 30;
constexpr int FIRES_MAX = 200;
/* One read delivers at most as many bytes as a read of the real event loop (LOOP_READ_BYTES). */
constexpr int READ_MAX = 64 << 10;

struct memory_timer {
    struct env_timer *timer;
    struct memory_timer *next;
    struct instant due;
    bool runs;
};

struct env_listener {
    struct env_stream_head head;
    void (*accepted)(void *owner, struct env_socket *socket);
    void *owner;
};

struct env_socket {
    struct env_stream_head head;
    struct env_peer who;
    struct memory_peer *peer;
};

struct env_stream {
    struct env_stream_head head;
    struct memory_peer *peer;
    const struct env_stream_handler *handler;
    void *owner;
};

struct memory_peer {
    struct env *env; /* env of the stream; NULL: there is no stream */
    struct env_stream *stream;
    struct buf sent;       /* sent by the peer, and not read yet */
    struct buf waits, got; /* sent to the peer: not read yet; read */
    bool reads, paused, closed, hung_up, wrote, connecting;
    struct memory_peer *next; /* in memory_net.unaccepted */
    unsigned refs;
    bool posted;
    struct env_msg msg;
};

static void peer_unref(struct memory_peer *p)
{
    if (--p->refs == 0) {
        buf_free(&p->sent);
        buf_free(&p->waits);
        buf_free(&p->got);
        mem_free(p);
    }
}

/* ---- what happens on a connection ---- */

static void peer_take_waiting(struct memory_peer *p)
{
    if (p->reads && p->waits.len) {
        buf_bytes(&p->got, p->waits.data, p->waits.len);
        buf_reset(&p->waits);
    }
}

/* Calls the handlers one after the other. Each of them may close the stream. */
static void peer_run_events(struct env_msg *msg)
{
    struct memory_peer *p = CONTAINER_OF(msg, struct memory_peer, msg);
    p->posted = false;
    if (p->stream && p->connecting) {
        p->connecting = false;
        p->stream->handler->connected(p->stream->owner);
    }
    peer_take_waiting(p);
    if (p->stream && p->wrote && !p->waits.len) {
        p->wrote = false;
        if (p->stream->handler->drained) {
            p->stream->handler->drained(p->stream->owner);
        }
    }
    while (p->stream && !p->paused && p->sent.len) {
        LOCAL_BUF(now, READ_MAX);
        buf_bytes(&now, p->sent.data, p->sent.len < READ_MAX ? p->sent.len : READ_MAX);
        buf_consume(&p->sent, now.len);
        p->stream->handler->readable(p->stream->owner, now.data, now.len);
    }
    if (p->stream && p->hung_up && !p->paused) {
        p->hung_up = false;
        p->stream->handler->closed(p->stream->owner, E_CLOSED, "the peer closed the connection");
    }
    peer_unref(p);
}

static void peer_post_events(struct memory_peer *p)
{
    if (!p->posted && p->env) {
        p->posted = true;
        p->refs++;
        p->msg.run = peer_run_events;
        env_post(p->env, &p->msg);
    }
}

/* ---- the peer ---- */

static struct memory_peer *peer_new(void)
{
    return MEM_NEW(struct memory_peer, .sent.max = WAITING_MAX, .waits.max = WAITING_MAX,
                   .got.max = WAITING_MAX, .refs = 2, .reads = true);
}

struct memory_peer *memory_accept(struct env *env)
{
    struct memory_net *net = memory_env_net(env);
    struct memory_peer *p = net->unaccepted;
    net->unaccepted = p ? p->next : nullptr;
    return p;
}

struct memory_peer *memory_dial(struct env *env, const struct env_peer *who)
{
    struct env_listener *listener = memory_env_net(env)->listener;
    struct memory_peer *p = peer_new();
    struct env_socket *socket = mem_new(sizeof *socket);
    CHECK(listener);
    *socket = (struct env_socket){.head = {listener->head.env}, .who = *who, .peer = p};
    listener->accepted(listener->owner, socket);
    return p;
}

void memory_peer_free(struct memory_peer *p)
{
    p->hung_up = true;
    peer_post_events(p);
    peer_unref(p);
}

void memory_peer_send(struct memory_peer *p, const void *data, size_t n)
{
    buf_bytes(&p->sent, data, n);
    peer_post_events(p);
}

void memory_peer_reads(struct memory_peer *p, bool reads)
{
    p->reads = reads;
    peer_post_events(p);
}

bool memory_peer_closed(const struct memory_peer *p)
{
    return p->closed;
}

size_t memory_peer_waits(const struct memory_peer *p)
{
    return p->waits.len;
}

struct buf *memory_peer_got(struct memory_peer *p)
{
    peer_take_waiting(p);
    return &p->got;
}

/* ---- the env table: streams ---- */

int memory_listen(struct env *env, const struct env_addr *,
                  void (*accepted)(void *owner, struct env_socket *socket), void *owner,
                  struct env_listener **listener, struct errmsg *)
{
    *listener = mem_new(sizeof **listener);
    **listener = (struct env_listener){.head = {env}, .accepted = accepted, .owner = owner};
    memory_env_net(env)->listener = *listener;
    return 0;
}

void memory_listener_close(struct env_listener *listener)
{
    memory_env_net(listener->head.env)->listener = nullptr;
    mem_free(listener);
}

int memory_attach(struct env *env, struct env_socket *socket,
                  const struct env_stream_handler *handler, void *owner, struct env_stream **stream)
{
    struct memory_peer *p = socket->peer;
    *stream = mem_new(sizeof **stream);
    **stream = (struct env_stream){.head = {env}, .peer = p, .handler = handler, .owner = owner};
    p->env = env;
    p->stream = *stream;
    mem_free(socket);
    peer_post_events(p);
    return 0;
}

int memory_connect(struct env *env, const struct env_addr *,
                   const struct env_stream_handler *handler, void *owner,
                   struct env_stream **stream)
{
    struct memory_peer **last = &memory_env_net(env)->unaccepted;
    while (*last) {
        last = &(*last)->next;
    }
    *last = peer_new();
    (*last)->connecting = true;
    return memory_attach(env, MEM_NEW(struct env_socket, .peer = *last), handler, owner, stream);
}

void memory_socket_close(struct env_socket *socket)
{
    socket->peer->closed = true;
    peer_unref(socket->peer);
    mem_free(socket);
}

const struct env_peer *memory_socket_peer(struct env_socket *socket)
{
    return &socket->who;
}

void memory_stream_write(struct env_stream *stream, struct buf *data)
{
    struct memory_peer *p = stream->peer;
    CHECK(!data->err);
    buf_bytes(&p->waits, data->data, data->len);
    buf_reset(data);
    p->wrote = true;
    peer_post_events(p);
}

size_t memory_stream_pending(struct env_stream *stream)
{
    peer_take_waiting(stream->peer);
    return stream->peer->waits.len;
}

void memory_stream_pause(struct env_stream *stream, bool paused)
{
    stream->peer->paused = paused;
    peer_post_events(stream->peer);
}

void memory_stream_hand(struct env_stream *stream, const struct env_stream_handler *handler,
                        void *owner)
{
    stream->handler = handler;
    stream->owner = owner;
}

void memory_stream_close(struct env_stream *stream)
{
    struct memory_peer *p = stream->peer;
    p->stream = nullptr;
    p->env = nullptr;
    p->closed = true;
    mem_free(stream);
    peer_unref(p);
}

/* ---- the env table: timers ---- */

void memory_timer_open(struct env_timer *timer)
{
    struct memory_net *net = memory_env_net(timer->env);
    struct memory_timer *t = mem_new(sizeof *t);
    t->timer = timer;
    t->next = net->timers;
    net->timers = t;
    timer->impl = t;
}

void memory_timer_start(struct env_timer *timer, struct duration duration)
{
    struct memory_timer *t = timer->impl;
    t->due = time_add(memory_env_net(timer->env)->later, duration);
    t->runs = true;
}

void memory_timer_stop(struct env_timer *timer)
{
    ((struct memory_timer *)timer->impl)->runs = false;
}

void memory_timer_close(struct env_timer *timer)
{
    struct memory_timer **at = &memory_env_net(timer->env)->timers;
    while (*at != timer->impl) {
        CHECK(*at);
        at = &(*at)->next;
    }
    struct memory_timer *gone = *at;
    *at = gone->next;
    mem_free(gone);
}

static struct memory_timer *timer_find_due(const struct memory_net *net, struct instant until)
{
    struct memory_timer *first = nullptr;
    for (struct memory_timer *t = net->timers; t; t = t->next) {
        if (t->runs && time_le(t->due, until) && (!first || time_lt(t->due, first->due))) {
            first = t;
        }
    }
    return first;
}

void memory_pass(struct env *env, struct duration duration)
{
    struct memory_net *net = memory_env_net(env);
    struct instant until = time_add(net->later, duration);
    struct memory_timer *t;
    for (int i = 0; i < FIRES_MAX && (t = timer_find_due(net, until)); i++) {
        net->later = time_max(t->due, net->later);
        t->runs = false;
        t->timer->fired(t->timer);
    }
    net->later = until;
}
