/* stream.c: how bytes flow between the two ends of a simulated connection, and how it ends.
 *
 * Happy path: stream_write puts bytes into `out`. A moment later (`move`) as many as fit into the
 * peer's window leave as a segment. The peer can read it one latency later. readable() gets only
 * bytes that have arrived, cut at random places. When all of `out` has left, drained() is called.
 *
 * Failure modes: the peer closes (E_CLOSED after the last byte), is reset (E_RESET), dies (either
 * of these), or is cut off (bytes wait in `out`). A paused stream hears of the end of its peer only
 * when it reads again or, after E_RESET, when it writes.
 *
 * A stream that its owner has closed continues to send for at most a second. Nothing is freed
 * inside a callback: net_stream_bury leaves that to an event. */
#include "tests/sim/sim_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <string.h>

/* bytes that may be on their way to a stream, or wait there to be read */
constexpr int WINDOW = 256 << 10;
constexpr int SMALL_PACKET = 1400;   /* bytes; see sim_narrow */
constexpr int CHUNK_MOST = 64 << 10; /* most bytes that a reader gets in one call */

/* see sim_imitate_tcp */
constexpr struct duration RETRANSMIT_TIME = MILLISECONDS(200);
constexpr int DOUBLINGS_MAX = 9;
constexpr int SEND_BUFFER = 16 << 10;
/* between two segments of a throttled stream */
constexpr struct duration SLICE_TIME = MILLISECONDS(100);

/* ---- life ---- */

struct env_stream *net_stream_new(struct sim_process *process)
{
    struct env_stream *s = mem_new(sizeof *s);
    s->process = process;
    s->head.env = &process->envs[0]->env;
    s->in_tail = &s->in;
    buf_init(&s->out, SIZE_MAX / 2);
    s->next = process->streams;
    process->streams = s;
    return s;
}

void net_stream_cancel(struct env_stream *s, struct event **event)
{
    if (*event) {
        events_cancel(&s->process->sim->events, *event);
        *event = nullptr;
    }
}

static void stream_drop_input(struct env_stream *s)
{
    while (s->in) {
        struct segment *segment = s->in;
        s->in = segment->next;
        mem_free(segment);
    }
    s->in_tail = &s->in;
    s->in_bytes = 0;
}

void net_stream_free(struct env_stream *s)
{
    struct env_stream **at = &s->process->streams;
    net_stream_cancel(s, &s->setup);
    net_stream_cancel(s, &s->move);
    net_stream_cancel(s, &s->read);
    net_stream_cancel(s, &s->drained);
    net_stream_cancel(s, &s->linger);
    if (s->peer) {
        s->peer->peer = nullptr;
    }
    while (*at != s) {
        at = &(*at)->next;
    }
    *at = s->next;
    stream_drop_input(s);
    mem_free(s->chunk);
    buf_free(&s->out);
    mem_free(s);
}

static void stream_free_later(void *arg)
{
    struct env_stream *s = arg;
    s->linger = nullptr;
    net_stream_free(s);
}

void net_stream_bury(struct env_stream *s)
{
    struct sim *sim = s->process->sim;
    if (s->dead) {
        return;
    }
    s->dead = true;
    net_stream_cancel(s, &s->setup);
    net_stream_cancel(s, &s->move);
    net_stream_cancel(s, &s->read);
    net_stream_cancel(s, &s->drained);
    net_stream_cancel(s, &s->linger);
    if (s->peer) {
        s->peer->peer = nullptr;
        s->peer = nullptr;
    }
    s->linger = events_add(&sim->events, sim_time(sim), EV_LINGER, nullptr, stream_free_later, s);
}

/* ---- network ---- */

static bool stream_hosts_are_cut(const struct sim_host *from, const struct sim_host *to)
{
    return from->machine != to->machine && (from->cut_to >> to->id & 1);
}

bool net_stream_blocked(const struct env_stream *s)
{
    const struct sim_host *from = s->process->host,
                          *to = s->peer ? s->peer->process->host : nullptr;
    return to && (stream_hosts_are_cut(from, to) ||
                  (from->narrow_to >> to->id & 1 && s->out.len > SMALL_PACKET));
}

/* See sim_host_distance. A stream that is still connecting only knows the name of its peer. */
static struct duration stream_distance(const struct env_stream *s)
{
    struct sim_host *from = s->process->host;
    struct sim_host *to = s->peer ? s->peer->process->host : net_find_host(from, &s->to);
    return to && to->machine != from->machine ? time_add(from->distance, to->distance)
                                              : DURATION_ZERO;
}

struct duration net_stream_latency(struct env_stream *s)
{
    struct sim *sim = s->process->sim;
    bool near = !s->peer || s->peer->process->host->machine == s->process->host->machine;
    struct duration least = near ? MICROSECONDS(5) : sim->latency_least,
                    most = near ? MICROSECONDS(30) : sim->latency_most;
    struct duration duration = time_add(rng_duration(&sim->net_rng, least, most),
                                        stream_distance(s));
    return rng_chance(&sim->net_rng, 1)
               ? time_add(duration,
                          rng_duration(&sim->net_rng, DURATION_ZERO, duration_mul(most, 20)))
               : duration;
}

/* ---- sending ---- */

static void run_drained(void *arg)
{
    struct env_stream *s = arg;
    s->drained = nullptr;
    if (s->out.len == 0 && !s->released && !s->told && s->handler->drained) {
        s->handler->drained(s->owner);
    }
}

static void stream_send_segment(struct env_stream *s, size_t n)
{
    struct env_stream *to = s->peer;
    struct segment *segment = mem_new(sizeof *segment + n);
    struct duration ready = time_add(sim_time(s->process->sim), net_stream_latency(s));
    if (time_lt(ready, to->in_ready)) {
        ready = to->in_ready;
    }
    segment->n = n;
    segment->ready = to->in_ready = ready;
    memcpy(segment->data, s->out.data, n);
    *to->in_tail = segment;
    to->in_tail = &segment->next;
    to->in_bytes += n;
    to->process->host->received += n;
    buf_consume(&s->out, n);
    net_stream_kick_read(to);
}

static void run_move(void *arg)
{
    struct env_stream *s = arg, *to = s->peer;
    struct sim *sim = s->process->sim;
    s->move = nullptr;
    if (!to || !s->connected) {
        return;
    }
    if (net_stream_blocked(s)) {
        if (sim->imitates_tcp) {
            struct duration pause = duration_mul(RETRANSMIT_TIME, 1ull << s->losses);
            s->losses += s->losses < DOUBLINGS_MAX;
            s->move = events_add(&sim->events, time_add(sim_time(sim), pause), EV_MOVE, nullptr,
                                 run_move, s);
        }
        return;
    }
    s->losses = 0;
    /* `to` was closed by its owner, who reads nothing any more: drop the bytes */
    if (to->released) {
        buf_reset(&s->out);
        if (s->released) {
            net_stream_bury(s);
        }
        return;
    }
    size_t room = to->in_bytes < WINDOW ? WINDOW - to->in_bytes : 0,
           n = s->out.len < room ? s->out.len : room;
    if (n > 1 && rng_chance(&sim->net_rng, 10)) {
        n = (size_t)rng_between(&sim->net_rng, 1, n);
    }
    size_t slice = s->process->host->bytes_per_s * duration_ms(SLICE_TIME) / 1000;
    if (slice && n > slice) {
        stream_send_segment(s, slice);
        s->move = events_add(&sim->events, time_add(sim_time(sim), SLICE_TIME), EV_MOVE, nullptr,
                             run_move, s);
        return;
    }
    if (n > 0) {
        stream_send_segment(s, n);
    }
    if (s->out.len > 0) {
        if (n > 0) {
            net_stream_kick_move(s);
        }
    } else if (s->released) {
        net_stream_end(to, E_CLOSED, "closed by peer", false,
                       time_add(sim_time(sim), net_stream_latency(s)));
        net_stream_bury(s);
    } else if (n > 0 && s->env && !s->drained && !s->process->abandoned) {
        s->drained = events_add(&sim->events, time_add(sim_time(sim), MICROSECONDS(1)), EV_DRAINED,
                                s->env, run_drained, s);
    }
}

void net_stream_kick_move(struct env_stream *s)
{
    struct sim *sim = s->process->sim;
    if (!s->move && !s->dead && s->connected && s->peer && (s->out.len > 0 || s->released)) {
        struct duration at =
            time_add(sim_time(sim), rng_duration(&sim->net_rng, MICROSECONDS(1), MICROSECONDS(15)));
        s->move = events_add(&sim->events, at, EV_MOVE, nullptr, run_move, s);
    }
}

void sim_stream_write(struct env_stream *s, struct buf *data)
{
    CHECK(!s->released && s->process->sim->current == s->env);
    CHECK(s->connected || s->ended); /* a stream that is still connecting cannot be written to */
    sim_hash_add(s->process->sim, data->len);
    /* The writer could not build its message. Without it, the peer would not understand what
     * follows. */
    if (data->err) {
        net_stream_reset(s, data->err, "the message could not be built");
    } else if (!s->told) {
        buf_bytes(&s->out, data->data, data->len);
        CHECK(!s->out.err);
        net_stream_kick_move(s);
    }
    buf_reset(data);
    if (s->ended && s->end_hard) {
        net_stream_kick_read(s);
    }
}

size_t sim_stream_pending(struct env_stream *s)
{
    size_t buffered = s->process->sim->imitates_tcp ? SEND_BUFFER : 0;
    return s->out.len > buffered ? s->out.len - buffered : 0;
}

/* ---- receiving ---- */

/* Chooses how many of the arrived bytes the reader gets at once. */
static size_t stream_choose_chunk(struct rng *rng, size_t ready)
{
    size_t n = ready < CHUNK_MOST ? ready : CHUNK_MOST;
    switch (rng_below(rng, 12)) {
    case 0: return 1;
    case 1: return (size_t)rng_between(rng, 1, n < 24 ? n : 24);
    case 2:
    case 3: return (size_t)rng_between(rng, 1, n);
    default: return n;
    }
}

static void stream_take_input(struct env_stream *s, uint8_t *to, size_t n)
{
    s->in_bytes -= n;
    while (n > 0) {
        struct segment *segment = s->in;
        size_t k = segment->n - segment->at < n ? segment->n - segment->at : n;
        memcpy(to, segment->data + segment->at, k);
        segment->at += k;
        to += k;
        n -= k;
        if (segment->at == segment->n) {
            s->in = segment->next;
            if (!s->in) {
                s->in_tail = &s->in;
            }
            mem_free(segment);
        }
    }
}

/* Passes the bytes in a block of exactly their size, so that a reader that goes too far is
 * noticed. */
static void stream_deliver(struct env_stream *s)
{
    struct sim *sim = s->process->sim;
    struct duration now = sim_time(sim);
    size_t ready = 0;
    for (const struct segment *segment = s->in; segment && time_le(segment->ready, now);
         segment = segment->next) {
        ready += segment->n - segment->at;
    }
    if (ready == 0) {
        return;
    }
    size_t n = stream_choose_chunk(&sim->net_rng, ready);
    mem_free(s->chunk);
    s->chunk = mem_new(n);
    stream_take_input(s, s->chunk, n);
    sim_hash_add(sim, n);
    s->handler->readable(s->owner, s->chunk, n);
    mem_free(s->chunk);
    s->chunk = nullptr;
}

static void run_read(void *arg)
{
    struct env_stream *s = arg;
    s->read = nullptr;
    if (s->released || s->told) {
        return;
    }
    bool writer_sees = s->ended && s->end_hard && s->out.len > 0;
    if (s->in && !s->paused && !writer_sees) {
        stream_deliver(s);
    } else if (s->ended && (!s->paused || writer_sees)) {
        s->told = true;
        buf_reset(&s->out);
        s->handler->closed(s->owner, s->end_code, s->end_why);
    }
    if (!s->released) {
        if (s->peer) {
            net_stream_kick_move(s->peer);
        }
        net_stream_kick_read(s);
    }
}

void net_stream_kick_read(struct env_stream *s)
{
    struct sim *sim = s->process->sim;
    bool writer_sees = s->ended && s->end_hard && s->out.len > 0;
    if (s->read || s->dead || !s->env || s->released || s->told || (!s->connected && !s->ended) ||
        s->process->abandoned || (s->paused && !writer_sees) || (!s->in && !s->ended)) {
        return;
    }
    struct duration at = s->in && !writer_sees ? s->in->ready : s->in_ready,
                    soon = time_add(sim_time(sim), MICROSECONDS(1));
    s->read = events_add(&sim->events, time_max(at, soon), EV_READ, s->env, run_read, s);
}

void sim_stream_pause(struct env_stream *s, bool paused)
{
    CHECK(!s->released && s->process->sim->current == s->env);
    s->paused = paused;
    net_stream_kick_read(s);
}

void sim_stream_hand(struct env_stream *s, const struct env_stream_handler *handler, void *owner)
{
    CHECK(!s->released && s->connected && s->process->sim->current == s->env);
    s->handler = handler;
    s->owner = owner;
}

/* ---- the end ---- */

void net_stream_end(struct env_stream *s, int code, const char *why, bool hard,
                    struct duration when)
{
    if (s->ended || s->dead) {
        return;
    }
    s->ended = true;
    s->end_hard = hard;
    s->end_code = code;
    s->end_why = why;
    if (time_lt(s->in_ready, when)) {
        s->in_ready = when;
    }
    if (s->peer) {
        s->peer->peer = nullptr;
        s->peer = nullptr;
    }
    if (s->released) {
        net_stream_bury(s);
        return;
    }
    net_stream_kick_read(s);
}

void net_stream_reset(struct env_stream *s, int code, const char *why)
{
    struct env_stream *peer = s->peer;
    struct duration now = sim_time(s->process->sim), latency = net_stream_latency(s);
    net_stream_end(s, code, why, true, time_add(now, MICROSECONDS(1)));
    if (peer) {
        if (rng_chance(&peer->process->sim->net_rng, 50) && !peer->released) {
            stream_drop_input(peer); /* bytes on their way are lost too */
        }
        net_stream_end(peer, code, why, true, time_add(now, latency));
    }
}

static void run_linger(void *arg)
{
    struct env_stream *s = arg;
    s->linger = nullptr;
    if (s->peer) {
        net_stream_reset(s, E_RESET, "connection reset by peer");
    }
    net_stream_bury(s);
}

struct env_socket *sim_stream_detach(struct env_stream *s)
{
    CHECK(!s->released && s->process->sim->current == s->env);
    if (s->told || s->out.len) {
        return nullptr;
    }
    net_stream_cancel(s, &s->read);
    net_stream_cancel(s, &s->drained);
    s->env->streams--;
    s->env = nullptr;
    return (struct env_socket *)s;
}

void sim_stream_close(struct env_stream *s)
{
    struct sim *sim = s->process->sim;
    CHECK(!s->released && sim->current == s->env);
    s->released = true;
    s->env->streams--;
    stream_drop_input(s);
    net_stream_cancel(s, &s->read);
    net_stream_cancel(s, &s->drained);
    if (!s->peer || !s->connected) {
        if (s->peer) {
            net_stream_reset(s, E_RESET, "connection reset by peer");
        }
        net_stream_bury(s);
        return;
    }
    s->linger = events_add(&sim->events, time_add(sim_time(sim), SECONDS(1)), EV_LINGER, nullptr,
                           run_linger, s);
    net_stream_kick_move(s);
}
