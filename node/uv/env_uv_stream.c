/* env_uv_stream.c: streams, between their owner and the link.
 *
 * Happy path: a stream is attached, or it connects and calls connected(). Then it calls readable()
 * until closed(). The owner may write at any time after connected(). The owner may close the stream
 * inside any callback, and that frees it. So nothing here uses a stream after calling its owner.
 *
 * Failure modes: closed() is called once, and nothing after it. An error that happens inside a call
 * of the owner is reported in the next turn of the loop. The owner still has to close the
 * stream. */
#include "node/uv/env_uv_impl.h"
#include "protocol/base/mem.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

/* There are two ways to notice that a peer has disappeared. While no bytes are under way, it does
 * not answer keep-alive probes. Otherwise it does not confirm the bytes within UNCONFIRMED_TIME. (A
 * peer that is alive but does not read is not affected: it still answers the kernel's probes.) */
constexpr struct duration KEEPALIVE_IDLE_TIME = SECONDS(30);
constexpr struct duration KEEPALIVE_INTERVAL = SECONDS(10);
constexpr int KEEPALIVE_PROBES = 3;
constexpr struct duration UNCONFIRMED_TIME = MILLISECONDS(60000);

void socket_tune(int fd)
{
    static const struct {
        int level, name, value;
    } options[] = {
        {IPPROTO_TCP, TCP_NODELAY, 1},
        {SOL_SOCKET, SO_KEEPALIVE, 1},
        {IPPROTO_TCP, TCP_KEEPIDLE, duration_s(KEEPALIVE_IDLE_TIME)},
        {IPPROTO_TCP, TCP_KEEPINTVL, duration_s(KEEPALIVE_INTERVAL)},
        {IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES},
        {IPPROTO_TCP, TCP_USER_TIMEOUT, duration_ms(UNCONFIRMED_TIME)},
    };
    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
        (void)setsockopt(fd, options[i].level, options[i].name, &options[i].value,
                         sizeof options[i].value);
    }
}

void socket_close(struct env_socket *socket)
{
    if (socket->fd >= 0) {
        close(socket->fd);
    }
    mem_free(socket);
}

/* ---- from the link to the owner ---- */

void stream_readable(struct env_stream *stream, const uint8_t *data, size_t n)
{
    struct loop *l = stream->loop;
    const char *whose = stream->handler->name;
    struct instant began = loop_step(l);
    stream->handler->readable(stream->owner, data, n);
    loop_stepped(l, began, "data from", whose);
}

void stream_drained(struct env_stream *stream)
{
    if (stream->want_drained) {
        struct loop *l = stream->loop;
        const char *whose = stream->handler->name;
        struct instant began = loop_step(l);
        stream->want_drained = false;
        stream->handler->drained(stream->owner);
        loop_stepped(l, began, "data for", whose);
    }
}

void stream_connected(struct env_stream *stream)
{
    stream->state = STREAM_OPEN;
    int rv = stream->paused ? 0 : link_read(stream->link, true);
    if (rv) {
        struct errmsg em;
        int code = err_errno(&em, -rv, "cannot read");
        stream_failed(stream, code, em.text);
        return;
    }
    stream->handler->connected(stream->owner);
}

void stream_failed(struct env_stream *stream, int code, const char *why)
{
    stream->state = STREAM_FAILED;
    loop_later_cancel(stream->loop, &stream->later);
    connect_end(stream);
    if (stream->link) {
        link_close(stream->link);
        stream->link = nullptr;
    }
    stream->handler->closed(stream->owner, code, why);
}

static void stream_next_turn(struct loop_later *later)
{
    struct env_stream *stream = CONTAINER_OF(later, struct env_stream, later);
    if (stream->state == STREAM_FAILING) {
        /* the owner may free the stream while it reads the reason */
        struct errmsg why = stream->why;
        stream_failed(stream, stream->fail_code, why.text);
    } else if (link_pending(stream->link) == 0) {
        stream_drained(stream);
    }
}

void stream_fail_later(struct env_stream *stream, int code)
{
    if (stream->state == STREAM_CONNECTING || stream->state == STREAM_OPEN) {
        stream->state = STREAM_FAILING;
        stream->fail_code = code;
        loop_later(stream->loop, &stream->later, stream_next_turn);
    }
}

/* ---- from the owner ---- */

static struct env_stream *stream_new(struct env *env, const struct env_stream_handler *handler,
                                     void *owner)
{
    struct env_stream *stream = MEM_NEW(struct env_stream, .head.env = env, .loop = loop_of(env),
                                        .handler = handler, .owner = owner);
    stream->loop->open++;
    return stream;
}

static void stream_free(struct env_stream *stream)
{
    stream->loop->open--;
    mem_free(stream);
}

int stream_connect(struct env *env, const struct env_addr *addr,
                   const struct env_stream_handler *handler, void *owner,
                   struct env_stream **stream)
{
    loop_check(loop_of(env));
    *stream = nullptr;
    struct env_stream *s = stream_new(env, handler, owner);
    s->state = STREAM_CONNECTING;
    int rv = connect_start(s, addr);
    if (rv) {
        stream_free(s);
        return rv;
    }
    *stream = s;
    return 0;
}

int stream_attach(struct env *env, struct env_socket *socket,
                  const struct env_stream_handler *handler, void *owner, struct env_stream **stream)
{
    loop_check(loop_of(env));
    struct env_stream *s = stream_new(env, handler, owner);
    s->state = STREAM_OPEN;
    s->link = link_new(s, socket->is_path);
    int rv = socket->is_path ? uv_pipe_open(&s->link->h.pipe, socket->fd)
                             : uv_tcp_open(&s->link->h.tcp, socket->fd);
    if (rv == 0) {
        socket->fd = -1; /* the link owns it now */
        rv = link_read(s->link, true);
    }
    socket_close(socket);
    *stream = s;
    if (rv) {
        link_close(s->link);
        stream_free(s);
        *stream = nullptr;
        return err_errno(nullptr, -rv, "attach");
    }
    return 0;
}

/* Arranges the callback that follows a write: closed() after an error, otherwise drained(). */
static void stream_wrote(struct env_stream *stream, int rv)
{
    if (rv < 0) {
        stream_fail_later(stream, err_errno(&stream->why, -rv, "cannot write"));
    } else if (stream->handler->drained) {
        stream->want_drained = true;
        if (!stream->link->writing) {
            loop_later(stream->loop, &stream->later, stream_next_turn);
        }
    }
}

void stream_write(struct env_stream *stream, struct buf *data)
{
    loop_check(stream->loop);
    CHECK(stream->state != STREAM_CONNECTING);
    /* a message could not be built; without it the peer would not understand the next ones */
    if (data->err) {
        (void)err_set(&stream->why, data->err, "cannot write: the message is %s",
                      err_text(data->err));
        stream_fail_later(stream, data->err);
    }
    if (stream->state != STREAM_OPEN || data->len == 0) {
        buf_reset(data);
        return;
    }
    stream_wrote(stream, link_write(stream->link, data));
}

void stream_gather(struct env_stream *stream, const struct span *spans, size_t count)
{
    loop_check(stream->loop);
    CHECK(stream->state != STREAM_CONNECTING);
    if (stream->state == STREAM_OPEN) {
        stream_wrote(stream, link_gather(stream->link, spans, count));
    }
}

size_t stream_pending(struct env_stream *stream)
{
    loop_check(stream->loop);
    return stream->link ? link_pending(stream->link) : 0;
}

void stream_pause(struct env_stream *stream, bool paused)
{
    loop_check(stream->loop);
    stream->paused = paused;
    if (stream->state == STREAM_OPEN) {
        int rv = link_read(stream->link, !paused);
        if (rv) {
            stream_fail_later(stream, err_errno(&stream->why, -rv, "cannot read"));
        }
    }
}

void stream_reset_at_death(struct env_stream *stream)
{
    loop_check(stream->loop);
    if (stream->state == STREAM_OPEN) {
        link_reset_at_close(stream->link, true);
    }
}

void stream_hand(struct env_stream *stream, const struct env_stream_handler *handler, void *owner)
{
    loop_check(stream->loop);
    CHECK(stream->state != STREAM_CONNECTING);
    stream->handler = handler;
    stream->owner = owner;
}

/* libuv cannot move a handle to another loop, so the socket lives on in a second descriptor. */
struct env_socket *stream_detach(struct env_stream *stream)
{
    uv_os_fd_t fd;
    loop_check(stream->loop);
    if (stream->state != STREAM_OPEN || link_pending(stream->link) ||
        uv_fileno(&stream->link->h.any, &fd) || (fd = fcntl(fd, F_DUPFD_CLOEXEC, 0)) < 0) {
        return nullptr;
    }
    struct env_socket *socket = MEM_NEW(struct env_socket, .head = stream->head, .fd = fd,
                                        .is_path = stream->link->h.any.type == UV_NAMED_PIPE);
    loop_later_cancel(stream->loop, &stream->later);
    link_close(stream->link);
    stream_free(stream);
    return socket;
}

void stream_close(struct env_stream *stream)
{
    loop_check(stream->loop);
    loop_later_cancel(stream->loop, &stream->later);
    connect_end(stream);
    if (stream->link && stream->state == STREAM_OPEN) {
        link_linger(stream->link);
    } else if (stream->link) {
        link_close(stream->link);
    }
    stream_free(stream);
}

void stream_abort(struct env_stream *stream)
{
    loop_check(stream->loop);
    if (stream->link && stream->state == STREAM_OPEN) {
        link_abort(stream->link);
        stream->link = nullptr;
    }
    stream_close(stream);
}
