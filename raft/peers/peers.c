/* peers.c: opens, accepts and maintains the connections between members.
 *
 * Happy path of an outgoing connection: connect, TLS if it is configured, send a hello, get a
 * welcome. Then the connection is up, and frames are written as they come. On an incoming
 * connection the first frame is a hello. The owner admits the caller, and gets all further frames.
 *
 * The holder of a token connects to the same port. It is never admitted: it sends one request, gets
 * one answer, and counts as a connection without a hello meanwhile.
 *
 * Failure modes: a connection ends with a reason. The reason is kept for `status`, and logged when
 * it is new. An outgoing connection is abandoned if a step of its setup takes CONNECT_TIME. An
 * incoming connection must send a hello within HELLO_TIME, or NEIGHBOUR_TIME if it comes from a
 * member's address. Only STRANGERS_MAX connections may be without a hello; one more closes the
 * oldest one of the address that has the most. Connections from members' addresses are counted
 * separately, so that strangers cannot keep a member out. */
#include "raft/peers/peers.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/policy/throttle.h"
#include "protocol/base/recent.h"

#include <stdio.h>
#include <string.h>

/* time limit for each round trip until an outgoing connection is up */
constexpr struct duration CONNECT_TIME = SECONDS(1);
/* time limit for the hello on a connection from an unknown address */
constexpr struct duration HELLO_TIME = SECONDS(1);
/* time limit for the hello on a connection from a member's address */
constexpr struct duration NEIGHBOUR_TIME = SECONDS(5);
/* time limit for the answer to the holder of a token */
constexpr struct duration HOLDER_TIME = SECONDS(10);
constexpr struct duration SILENCE = SECONDS(3); /* time limit for the answer to a report */
/* Max incoming connections that have not said hello yet. Those from members' addresses and
 * those from other addresses are counted separately. */
constexpr int STRANGERS_MAX = 32;
/* at most one connection from a non-member is logged in this time */
constexpr struct duration STRANGER_LOG_TIME = SECONDS(10);
/* pause after the first failure to connect; doubles with each further one */
constexpr struct duration PAUSE_MIN = MILLISECONDS(20);
/* longest pause between two attempts to connect */
constexpr struct duration PAUSE_MAX = MILLISECONDS(500);
constexpr int INPUT_MAX = MESSAGE_HEAD + MESSAGE_MAX + (64 << 10);
constexpr int OUTPUT_MAX = 64 << 20;
/* while a frame takes longer to arrive, the owner is told so this often */
constexpr struct duration LONG_FRAME_TIME = MILLISECONDS(200);
constexpr int BUSY_BYTES = 256 << 10; /* behind this much data, a report measures the queue */

struct conn {
    struct peers *peers;
    struct peer *peer; /* NULL: the other side has not said hello yet */
    struct conn *next; /* link in the list of incoming connections, or in that of dead ones */
    struct env_stream *stream;
    struct tls *tls;
    struct env_timer timer; /* ends the connection if the peer does not answer */
    struct buf input, wire;
    bool outgoing, dead;
    bool up;        /* hello and welcome were exchanged */
    bool neighbour; /* the connection comes from a member's address */
    struct env_peer from;
    struct guesser guesser; /* if it has named a token */
    uint64_t ticket;        /* number of the request of a token's holder; 0: there is none */
    /* Outgoing: the reports that were sent and answered. One at a time is timed: number `timed`. */
    uint64_t reports, answers, timed;
    struct instant timed_at;
    uint64_t bytes; /* sent since the last report */
    /* when the incomplete frame began, or the owner last heard of it; 0: none */
    struct instant told_at;
    bool was_busy; /* much was sent just before the report that is timed */
};

struct peer {
    struct peers *peers;
    uint64_t id;
    struct env_addr addr;
    struct conn *out; /* our connection to the peer; NULL: the timer `again` will open one */
    struct conn *in;  /* the newest connection that the peer has opened */
    struct env_timer again;
    unsigned failures; /* failed attempts to connect, in a row */
    char trouble[ERRMSG_MAX];
    struct instant logged_at;
    struct recent round_trips;
    struct duration queue_time; /* see peers_queue_time */
};

struct peers {
    struct throttle *throttle; /* for tokens; NULL until a client names one */
    struct env *loop;
    const struct peers_handler *handler;
    void *owner;
    struct env_listener *listener;
    struct peers_tls tls;
    struct peer *list[PEERS_MAX];
    size_t n;
    struct conn *incoming;
    /* Connections that have ended. They are freed a moment later, by a message to the loop, because
     * a connection may end inside its own callback. */
    struct conn *dead;
    struct env_msg free_msg;
    bool closing;
    uint64_t ticket;            /* the newest one of struct conn */
    struct instant stranger_at; /* when a connection from a non-member was last logged */
    void (*closed)(void *arg);
    void *closed_arg;
};

static struct peer *peers_find(const struct peers *p, uint64_t id)
{
    for (size_t i = 0; i < p->n; i++) {
        if (p->list[i]->id == id) {
            return p->list[i];
        }
    }
    return nullptr;
}

/* ---- the end of a connection ---- */

static void conn_free(struct conn *c)
{
    env_timer_close(&c->timer);
    if (c->stream) {
        env_stream_close(c->stream);
    }
    tls_free(c->tls);
    buf_free(&c->input);
    buf_free(&c->wire);
    mem_free(c);
}

static void peers_free_dead(struct env_msg *msg)
{
    struct peers *p = CONTAINER_OF(msg, struct peers, free_msg);
    msg->run = nullptr;
    while (p->dead) {
        struct conn *c = p->dead;
        p->dead = c->next;
        conn_free(c);
    }
    if (p->closing) {
        void (*closed)(void *arg) = p->closed;
        void *arg = p->closed_arg;
        mem_free(p->throttle);
        mem_free(p);
        closed(arg);
    }
}

static void peers_free_dead_later(struct peers *p)
{
    env_post_once(p->loop, &p->free_msg, peers_free_dead);
}

/* Ends a connection without a callback. The peer forgets it, and it is freed later. NULL is
 * fine. */
static void conn_drop(struct conn *c)
{
    if (!c || c->dead) {
        return;
    }
    struct peers *p = c->peers;
    c->dead = true;
    env_timer_stop(&c->timer);
    MEM_UNLINK(p->incoming, c);
    if (c->peer && c->peer->out == c) {
        c->peer->out = nullptr;
    }
    if (c->peer && c->peer->in == c) {
        c->peer->in = nullptr;
    }
    c->next = p->dead;
    p->dead = c;
    peers_free_dead_later(p);
}

/* ---- outgoing: failures and pauses ---- */

static void peer_connect(struct peer *peer);

static void peer_note_trouble(struct peer *peer, const char *why)
{
    struct env *loop = peer->peers->loop;
    bool news = strcmp(peer->trouble, why) != 0;
    snprintf(peer->trouble, sizeof peer->trouble, "%s", why);
    if (news || time_gt(env_since(loop, peer->logged_at), SECONDS(60))) {
        char address[300];
        env_addr_format(&peer->addr, address, sizeof address);
        peer->logged_at = env_now(loop);
        env_log(loop, ENV_WARN, "peers: no connection to node %llu at %s: %s",
                (unsigned long long)peer->id, address, why);
    }
}

static void peer_retry_later(struct peer *peer)
{
    uint32_t jitter;
    struct duration pause = PAUSE_MIN;
    for (unsigned i = 1; i < peer->failures && time_lt(pause, PAUSE_MAX); i++) {
        pause = duration_mul(pause, 2);
    }
    pause = time_min(pause, PAUSE_MAX);
    env_random(peer->peers->loop, &jitter, sizeof jitter);
    env_timer_start(&peer->again, time_add(duration_div(pause, 2),
                                           duration_random(jitter, duration_div(pause, 2))));
}

/* A connection that was up is opened again at once. Later attempts come after pauses. */
static void peer_outgoing_ended(struct conn *c, int code, const char *why)
{
    struct peer *peer = c->peer;
    struct peers *p = c->peers;
    bool was_up = c->up;
    conn_drop(c);
    peer_note_trouble(peer, why);
    peer->failures = was_up ? 0 : peer->failures + 1;
    if (was_up) {
        peer_connect(peer);
        return;
    }
    peer_retry_later(peer);
    if (!peer->in && code == E_REFUSED) {
        p->handler->gone(p->owner, peer->id);
    }
}

static void conn_end(struct conn *c, int code, const char *why)
{
    if (c->dead) {
        return;
    }
    if (c->outgoing) {
        peer_outgoing_ended(c, code, why);
        return;
    }
    struct peer *peer = c->peer;
    bool lone = peer && peer->in == c;
    struct instant now = env_now(c->peers->loop);
    bool quiet = !peer && time_is_set(c->peers->stranger_at) &&
                 time_lt(time_diff(now, c->peers->stranger_at), STRANGER_LOG_TIME);
    if (!quiet && (!peer || code != E_CLOSED)) {
        c->peers->stranger_at = peer ? c->peers->stranger_at : now;
        env_log(c->peers->loop, peer ? ENV_INFO : ENV_WARN, "peers: connection from %s closed: %s",
                c->from.text, why);
    }
    conn_drop(c);
    if (lone && !peer->out && !c->peers->closing) {
        /* The peer's process may have ended: try to connect at once, to find out. */
        peer->failures = 0;
        env_timer_stop(&peer->again);
        peer_connect(peer);
    }
}

/* ---- bytes ---- */

static void conn_send_wire(struct conn *c)
{
    if (c->wire.len && !c->dead) {
        env_stream_write(c->stream, &c->wire);
    }
}

/* Appends frames to the connection's output buffer, encrypted if it uses TLS. It sends nothing. */
[[nodiscard]] static bool conn_put(struct conn *c, struct buf *head, struct span rest)
{
    struct errmsg em;
    if (head->err) {
        return false;
    }
    const struct span parts[] = {{head->data, head->len}, rest};
    int rv = 0;
    for (size_t i = 0; i < 2 && !rv && parts[i].len; i++) {
        c->bytes += parts[i].len;
        if (c->tls) {
            rv = tls_write(c->tls, parts[i].data, parts[i].len, &c->wire, &em);
        } else {
            buf_bytes(&c->wire, parts[i].data, parts[i].len);
        }
    }
    buf_reset(head);
    if (rv) {
        conn_end(c, rv, em.text);
    }
    return !rv;
}

[[nodiscard]] static bool conn_write_parts(struct conn *c, struct buf *head, struct span rest)
{
    bool is_put = conn_put(c, head, rest);
    conn_send_wire(c);
    return is_put;
}

/* If the frames are lost, the connection ends or a timeout expires. */
static void conn_write(struct conn *c, struct buf *frames)
{
    (void)conn_write_parts(c, frames, (struct span){});
}

static void conn_say_hello(struct conn *c, enum message_kind kind, uint64_t to)
{
    struct message_hello hello = {};
    LOCAL_BUF(b, OUTPUT_MAX);
    c->peers->handler->hello(c->peers->owner, to, &hello);
    message_hello_put(&b, kind, &hello);
    if (c->outgoing) {
        c->timed_at = env_now(c->peers->loop);
        env_timer_start(&c->timer, CONNECT_TIME);
    }
    conn_write(c, &b);
}

/* ---- frames ---- */

static void conn_on_alive(struct conn *c)
{
    env_timer_start(&c->timer, SILENCE);
}

/* Time in a queue is not distance. If it counted, a leader under load would always look farther
 * away than its followers. */
static void conn_note_round_trip(struct conn *c)
{
    struct duration took = env_since(c->peers->loop, c->timed_at);
    struct duration least = recent_least(&c->peer->round_trips);
    c->peer->queue_time = c->was_busy ? time_diff_or_zero(took, least) : DURATION_ZERO;
    if (!c->was_busy || time_lt(took, least)) {
        recent_add(&c->peer->round_trips, took);
    }
}

static void conn_on_welcome(struct conn *c, enum message_kind kind, struct cur *body)
{
    struct peer *peer = c->peer;
    struct peers *p = c->peers;
    struct message_hello hello;
    struct message_refusal refusal;
    if (kind == MESSAGE_REFUSAL && !message_refusal_get(body, &refusal)) {
        char why[ERRMSG_MAX];
        snprintf(why, sizeof why, "it refused the connection: %s", refusal.text);
        p->handler->refused(p->owner, peer->id, &refusal);
        conn_end(c, E_DENIED, why);
        return;
    }
    if (kind != MESSAGE_WELCOME || message_hello_get(body, &hello)) {
        conn_end(c, E_MALFORMED,
                 "unexpected answer; check that a holdfastd of this cluster listens there");
        return;
    }
    if (hello.from != peer->id) {
        conn_end(
            c, E_INVALID,
            "another member answers at this address; check the addresses in the configuration");
        return;
    }
    if (!p->handler->welcomed(p->owner, peer->id, &hello, &refusal)) {
        conn_end(c, E_DENIED, refusal.text);
        return;
    }
    c->up = true;
    peer->failures = 0;
    if (peer->trouble[0]) {
        peer->trouble[0] = 0;
        env_log(p->loop, ENV_INFO, "peers: connected to node %llu", (unsigned long long)peer->id);
    }
    conn_on_alive(c);
    conn_note_round_trip(c);
    p->handler->up(p->owner, peer->id);
}

static void conn_on_hello(struct conn *c, enum message_kind kind, struct cur *body)
{
    struct peers *p = c->peers;
    struct message_hello hello;
    struct message_refusal why = {.why = REFUSAL_OTHER};
    LOCAL_BUF(answer, OUTPUT_MAX);
    if (kind == MESSAGE_JOIN && p->handler->join) {
        p->handler->join(p->owner, body, &answer);
        conn_write(c, &answer);
        conn_drop(c);
        return;
    }
    if (kind != MESSAGE_HELLO || message_hello_get(body, &hello)) {
        conn_end(c, E_MALFORMED, "the first message is not a hello");
        return;
    }
    bool admitted = p->handler->admit(p->owner, &hello, &why);
    struct peer *peer = peers_find(p, hello.from);
    /* An admitted node has no struct peer if its address in the cluster is invalid (peers_set
     * ignores it). That address came from another member, so this is an error, not a CHECK. */
    if (admitted && !peer) {
        snprintf(why.text, sizeof why.text, "the cluster has an invalid address for node %llu",
                 (unsigned long long)hello.from);
    }
    if (!admitted || !peer) {
        message_refusal_put(&answer, &why);
        conn_write(c, &answer);
        conn_end(c, E_DENIED, why.text);
        return;
    }
    conn_drop(peer->in); /* the peer has opened a new connection, so the old one is dead */
    c->up = true;
    c->peer = peer;
    peer->in = c;
    env_timer_start(&c->timer, duration_mul(SILENCE, 2));
    conn_say_hello(c, MESSAGE_WELCOME, hello.from);
    if (!peer->out) { /* the peer is alive: connect without a pause */
        peer->failures = 0;
        env_timer_stop(&peer->again);
        peer_connect(peer);
    }
}

static void conn_on_frame(struct conn *c, enum message_kind kind, struct cur *body)
{
    if (!c->up) {
        if (c->outgoing) {
            conn_on_welcome(c, kind, body);
        } else {
            conn_on_hello(c, kind, body);
        }
        return;
    }
    if (c->outgoing) {
        /* on a connection that we have opened, the peer only says that it is alive */
        if (kind == MESSAGE_ALIVE) {
            conn_on_alive(c);
            if (++c->answers == c->timed) {
                conn_note_round_trip(c);
            }
        } else {
            conn_end(c, E_MALFORMED, "unexpected message");
        }
        return;
    }
    env_timer_start(&c->timer, duration_mul(SILENCE, 2));
    if (kind == MESSAGE_APPEND_RESULT && c->peer->out && c->peer->out->up) {
        /* The peer gets what we send. On a slow line, a report waits long behind the entries. */
        conn_on_alive(c->peer->out);
    }
    if (kind == MESSAGE_REPORT) {
        LOCAL_BUF(b, OUTPUT_MAX);
        message_begin(&b, MESSAGE_ALIVE);
        message_end(&b, 0);
        conn_write(c, &b);
    }
    if (!c->dead) {
        c->peers->handler->message(c->peers->owner, c->peer->id, kind, body);
    }
}

static void conn_take_frames(struct conn *c)
{
    size_t at = 0;
    while (!c->dead) {
        enum message_kind kind;
        struct cur body;
        struct errmsg em;
        size_t used = 0;
        int rv = message_next(c->input.data + at, c->input.len - at, &kind, &body, &used, &em);
        if (rv < 0) {
            conn_end(c, rv, em.text);
            return;
        }
        if (rv == 0) {
            break;
        }
        at += used;
        conn_on_frame(c, kind, &body);
    }
    if (c->dead) {
        return;
    }
    buf_consume(&c->input, at);
    if (!c->input.len || at || !time_is_set(c->told_at)) {
        c->told_at = c->input.len ? env_now(c->peers->loop) : INSTANT_NONE;
    } else if (c->up && !c->outgoing && c->peers->handler->receiving &&
               time_ge(env_since(c->peers->loop, c->told_at), LONG_FRAME_TIME)) {
        c->told_at = env_now(c->peers->loop);
        env_timer_start(&c->timer, duration_mul(SILENCE, 2));
        c->peers->handler->receiving(c->peers->owner, c->peer->id, c->input.data, c->input.len);
    }
}

/* ---- holders of tokens ---- */

/* A token has 128 random bits, so the throttle is only a second line of defence. The handshake
 * checks the token after this function has returned its key. */
[[nodiscard]] static bool conn_find_token(void *arg, const char *id, uint8_t key[TLS_PSK_BYTES])
{
    struct conn *c = arg;
    struct peers *p = c->peers;
    p->throttle = p->throttle ? p->throttle : throttle_new();
    c->guesser = guesser_of(id, c->from.host, GUESSER_STRANGER);
    if (!throttle_admits(p->throttle, &c->guesser, env_now(p->loop))) {
        return false;
    }
    throttle_charge(p->throttle, &c->guesser, env_now(p->loop));
    return p->handler->token_key(p->owner, id, key);
}

static void conn_take_token_request(struct conn *c)
{
    struct token_request request;
    int rv = token_request_get(&c->input, &request);
    if (rv && rv != E_AGAIN) {
        conn_end(c, rv, "invalid request from the holder of a token");
    } else if (!rv && !c->ticket) {
        c->ticket = ++c->peers->ticket;
        throttle_passed(c->peers->throttle, &c->guesser, env_now(c->peers->loop));
        env_timer_start(&c->timer, HOLDER_TIME);
        c->peers->handler->redeem(c->peers->owner, c->ticket, tls_guest(c->tls), c->from.host,
                                  &request);
    }
}

void peers_answer_holder(struct peers *p, uint64_t ticket, struct buf *answer)
{
    for (struct conn *c = p->incoming; c; c = c->next) {
        if (c->ticket == ticket) {
            conn_write(c, answer);
            conn_drop(c);
            return;
        }
    }
}

/* ---- streams ---- */

static void conn_on_readable(void *owner, const uint8_t *data, size_t n)
{
    struct conn *c = owner;
    struct errmsg em;
    int rv = 0;
    if (c->dead) {
        return;
    }
    if (c->tls) {
        bool was_ready = tls_ready(c->tls);
        rv = tls_feed(c->tls, data, n, &c->input, &c->wire, &em);
        conn_send_wire(c);
        if (!rv && !was_ready && tls_ready(c->tls) && c->outgoing) {
            conn_say_hello(c, MESSAGE_HELLO, c->peer->id);
        }
    } else {
        buf_bytes(&c->input, data, n);
        rv = c->input.err ? err_set(&em, c->input.err, "message too long") : 0;
    }
    if (rv) {
        conn_end(c, rv, em.text);
    } else if (c->tls && tls_guest(c->tls)) {
        conn_take_token_request(c);
    } else {
        conn_take_frames(c);
    }
}

static void conn_on_closed(void *owner, int code, const char *why)
{
    struct conn *c = owner;
    bool unheard = c->outgoing && !c->up && code == E_CLOSED;
    conn_end(c, code, unheard ? "it closed the connection immediately; see its log" : why);
}

static void conn_on_connected(void *owner)
{
    struct conn *c = owner;
    struct peers *p = c->peers;
    if (c->dead) {
        return;
    }
    if (!p->tls.client) {
        conn_say_hello(c, MESSAGE_HELLO, c->peer->id);
        return;
    }
    struct errmsg em;
    env_timer_start(&c->timer, CONNECT_TIME);
    c->tls = tls_client_new(p->tls.client, c->peer->addr.host, &em);
    int rv = c->tls ? tls_feed(c->tls, nullptr, 0, &c->input, &c->wire, &em) : E_TLS;
    if (rv) {
        conn_end(c, rv, em.text);
        return;
    }
    conn_send_wire(c);
}

static void conn_on_timeout(struct env_timer *timer)
{
    struct conn *c = CONTAINER_OF(timer, struct conn, timer);
    conn_end(c, E_TIMEOUT,
             c->up ? "timed out, nothing received for some seconds" : "timed out, no answer");
}

static const struct env_stream_handler stream_handler = {.name = "a member",
                                                         .connected = conn_on_connected,
                                                         .readable = conn_on_readable,
                                                         .closed = conn_on_closed};

static struct conn *conn_new(struct peers *p, struct peer *peer, struct duration duration)
{
    struct conn *c = MEM_NEW(struct conn, .peers = p, .peer = peer, .outgoing = peer != nullptr,
                             .input.max = INPUT_MAX, .wire.max = OUTPUT_MAX);
    env_timer_open(p->loop, &c->timer, conn_on_timeout);
    env_timer_start(&c->timer, duration);
    return c;
}

static void peer_connect(struct peer *peer)
{
    struct peers *p = peer->peers;
    if (p->closing || peer->out) {
        return;
    }
    struct conn *c = conn_new(p, peer, CONNECT_TIME);
    if (env_connect(p->loop, &peer->addr, &stream_handler, c, &c->stream)) {
        conn_free(c);
        peer->failures++;
        peer_note_trouble(peer, "cannot open a connection");
        peer_retry_later(peer);
        return;
    }
    peer->out = c;
}

static void peer_on_retry(struct env_timer *timer)
{
    peer_connect(CONTAINER_OF(timer, struct peer, again));
}

static bool peers_is_neighbour(const struct peers *p, const char *host)
{
    for (size_t i = 0; i < p->n; i++) {
        if (!strcmp(p->list[i]->addr.host, host)) {
            return true;
        }
    }
    return false;
}

/* Counts the connections without a hello from the address of `last`, up to `last` in the list. */
static size_t peers_count_from_same_host(const struct peers *p, const struct conn *last)
{
    size_t n = 1;
    for (const struct conn *c = p->incoming; c != last; c = c->next) {
        n += !c->peer && !strcmp(c->from.host, last->from.host);
    }
    return n;
}

/* If there are too many connections without a hello, closes the oldest one of the address that has
 * the most. So a flood only pushes out its own connections. Otherwise it would push out a node that
 * joins, or a member that connects from another address than the one at which it listens. */
static void peers_make_room(struct peers *p, bool neighbour)
{
    struct conn *oldest = nullptr;
    size_t n = 0, most = 0;
    for (struct conn *c = p->incoming; c; c = c->next) { /* the list has the newest one first */
        if (!c->peer && c->neighbour == neighbour) {
            size_t same = peers_count_from_same_host(p, c);
            if (same >= most) {
                most = same;
                oldest = c;
            }
            n++;
        }
    }
    if (n >= STRANGERS_MAX) {
        conn_drop(oldest);
    }
}

static void peers_on_accepted(void *owner, struct env_socket *socket)
{
    struct peers *p = owner;
    bool neighbour = peers_is_neighbour(p, env_socket_peer(socket)->host);
    struct conn *c = p->closing ? nullptr
                                : conn_new(p, nullptr, neighbour ? NEIGHBOUR_TIME : HELLO_TIME);
    struct errmsg em;
    if (!c) {
        env_socket_close(socket);
        return;
    }
    peers_make_room(p, neighbour);
    c->neighbour = neighbour;
    c->from = *env_socket_peer(socket);
    c->tls = p->tls.server ? tls_server_new(p->tls.server, &em) : nullptr;
    if (p->tls.server && !c->tls) {
        env_log(p->loop, ENV_ERROR, "peers: cannot start TLS for the connection from %s: %s",
                c->from.text, em.text);
        env_socket_close(socket);
        conn_free(c);
        return;
    }
    if (c->tls && p->handler->token_key) {
        tls_accept_guests(c->tls, conn_find_token, c);
    }
    if (env_attach(p->loop, socket, &stream_handler, c, &c->stream)) {
        conn_free(c);
        return;
    }
    c->next = p->incoming;
    p->incoming = c;
}

/* ---- what the owner calls ---- */

int peers_open(struct env *loop, const struct env_addr *listen, const struct peers_tls *tls,
               const struct peers_handler *handler, void *owner, struct peers **out,
               struct errmsg *em)
{
    struct peers *p = MEM_NEW(struct peers, .loop = loop, .handler = handler, .owner = owner);
    int rv = env_listen(loop, listen, peers_on_accepted, p, &p->listener, em);
    if (rv) {
        mem_free(p);
        return err_wrap(em, rv, "cannot listen for other members ([raft] listen)");
    }
    peers_use_tls(p, tls, false);
    *out = p;
    return 0;
}

void peers_use_tls(struct peers *p, const struct peers_tls *tls, bool reconnects)
{
    tls_ctx_free(p->tls.server);
    tls_ctx_free(p->tls.client);
    p->tls.server = tls->server ? tls_ctx_ref(tls->server) : nullptr;
    p->tls.client = tls->client ? tls_ctx_ref(tls->client) : nullptr;
    while (reconnects && p->incoming) {
        conn_drop(p->incoming);
    }
    for (size_t i = 0; reconnects && i < p->n; i++) {
        if (p->list[i]->out) {
            conn_end(p->list[i]->out, E_CLOSED, "the keys have changed");
        }
    }
}

static void peer_free(struct peer *peer)
{
    conn_drop(peer->out);
    conn_drop(peer->in);
    env_timer_close(&peer->again);
    mem_free(peer);
}

void peers_close(struct peers *p, void (*closed)(void *arg), void *arg)
{
    p->closing = true;
    p->closed = closed;
    p->closed_arg = arg;
    env_listener_close(p->listener);
    for (size_t i = 0; i < p->n; i++) {
        peer_free(p->list[i]);
    }
    p->n = 0;
    while (p->incoming) {
        conn_drop(p->incoming);
    }
    tls_ctx_free(p->tls.server);
    tls_ctx_free(p->tls.client);
    peers_free_dead_later(p); /* frees `p` */
}

void peers_set(struct peers *p, uint64_t id, const char *address)
{
    struct peer *peer = peers_find(p, id);
    struct env_addr addr;
    if (env_addr_parse(address, 0, &addr, nullptr)) {
        return;
    }
    if (!peer) {
        CHECK(p->n < PEERS_MAX);
        peer = MEM_NEW(struct peer, .peers = p, .id = id);
        env_timer_open(p->loop, &peer->again, peer_on_retry);
        p->list[p->n++] = peer;
    } else if (!strcmp(peer->addr.host, addr.host) && peer->addr.port == addr.port) {
        return;
    }
    peer->addr = addr;
    peer->failures = 0;
    snprintf(peer->trouble, sizeof peer->trouble, "not connected yet");
    conn_drop(peer->out);
    env_timer_start(&peer->again, DURATION_ZERO);
}

void peers_remove(struct peers *p, uint64_t id)
{
    for (size_t i = 0; i < p->n; i++) {
        if (p->list[i]->id == id) {
            peer_free(p->list[i]);
            p->list[i] = p->list[--p->n];
            return;
        }
    }
}

void peers_trim(struct peers *p)
{
    for (size_t i = 0; i < p->n; i++) {
        if (p->list[i]->out) {
            buf_trim(&p->list[i]->out->wire);
        }
        if (p->list[i]->in) {
            buf_trim(&p->list[i]->in->input);
        }
    }
}

bool peers_up(const struct peers *p, uint64_t id)
{
    const struct peer *peer = peers_find(p, id);
    return peer && peer->out && peer->out->up;
}

size_t peers_pending(const struct peers *p, uint64_t id)
{
    const struct peer *peer = peers_find(p, id);
    return peer && peer->out && peer->out->up ? env_stream_pending(peer->out->stream)
                                              : PEERS_PENDING_MAX;
}

bool peers_send_parts(struct peers *p, uint64_t id, struct buf *head, struct span rest)
{
    return peers_up(p, id) && conn_write_parts(peers_find(p, id)->out, head, rest);
}

void peers_hold(struct peers *p, uint64_t id, struct buf *head, struct span rest)
{
    if (peers_up(p, id)) {
        (void)conn_put(peers_find(p, id)->out, head, rest);
    }
}

void peers_flush(struct peers *p, uint64_t id)
{
    if (peers_up(p, id)) {
        conn_send_wire(peers_find(p, id)->out);
    }
}

bool peers_send(struct peers *p, uint64_t id, struct buf *frames)
{
    return peers_send_parts(p, id, frames, (struct span){});
}

void peers_send_report(struct peers *p, uint64_t id, struct buf *frame)
{
    if (!peers_up(p, id)) {
        return;
    }
    struct conn *c = peers_find(p, id)->out;
    c->reports++;
    if (c->answers >= c->timed) {
        c->timed = c->reports;
        c->timed_at = env_now(p->loop);
        c->was_busy = c->bytes > BUSY_BYTES || env_stream_pending(c->stream) > BUSY_BYTES;
    }
    c->bytes = 0;
    conn_write(c, frame);
}

struct duration peers_round_trip(const struct peers *p, uint64_t id)
{
    const struct peer *peer = peers_find(p, id);
    return peer ? recent_least(&peer->round_trips) : DURATION_ZERO;
}

struct duration peers_queue_time(const struct peers *p, uint64_t id)
{
    const struct peer *peer = peers_find(p, id);
    return peer ? peer->queue_time : DURATION_ZERO;
}

const char *peers_trouble(const struct peers *p, uint64_t id)
{
    const struct peer *peer = peers_find(p, id);
    return !peer ? "no member" : peer->out && peer->out->up ? "" : peer->trouble;
}
