/* env_uv_link.c: a socket in the loop: reading, the queue of writes, and shutdown.
 *
 * Reading: each loop has one buffer. The receiver must use or copy the bytes before its callback
 * returns.
 *
 * Writing: if nothing is queued, the bytes go to the kernel immediately. Bytes that the kernel does
 * not take stay in their memory block and wait in a list. libuv has one write request at a time.
 * When that is done, everything that has arrived meanwhile goes into the next one: many pieces in
 * one system call.
 *
 * Lingering: if a socket is closed while it has unread bytes, the kernel resets the connection, and
 * the peer may lose the last bytes that we wrote, for example an error packet. So after the last
 * byte only our direction is closed. Bytes that still arrive are discarded, until the peer closes
 * or a second has passed.
 *
 * Failure modes: the stream is told of an error. If the stream is closed already, because the link
 * lingers, the socket is just closed. */
#include "node/uv/env_uv_impl.h"
#include "protocol/base/mem.h"

#include <sys/socket.h>

/* CHUNKS_AT_ONCE: pieces in one write request */
constexpr struct duration LINGER_TIME = MILLISECONDS(1000);
constexpr int CHUNKS_AT_ONCE = 32;

struct chunk {
    STAILQ_ENTRY(chunk) link;
    struct buf data;
    size_t at; /* the bytes before this offset have been sent */
};

static void chunks_free(struct chunk_list *list)
{
    struct chunk *c;
    while ((c = STAILQ_FIRST(list))) {
        STAILQ_REMOVE_HEAD(list, link);
        buf_free(&c->data);
        mem_free(c);
    }
}

struct link *link_new(struct env_stream *stream, bool is_path)
{
    struct link *link = MEM_NEW(struct link, .loop = stream->loop, .stream = stream, .handles = 2);
    STAILQ_INIT(&link->flying);
    STAILQ_INIT(&link->queue);
    if (is_path) {
        CHECK(uv_pipe_init(&link->loop->uv, &link->h.pipe, 0) == 0);
    } else {
        /* cannot fail, because it makes no socket yet */
        CHECK(uv_tcp_init(&link->loop->uv, &link->h.tcp) == 0);
    }
    uv_timer_init(&link->loop->uv, &link->timer);
    link->h.any.data = link;
    link->timer.data = link;
    return link;
}

static void link_handle_closed(uv_handle_t *handle)
{
    struct link *link = handle->data;
    if (--link->handles == 0) {
        chunks_free(&link->flying);
        chunks_free(&link->queue);
        mem_free(link);
    }
}

void link_reset_at_close(struct link *link, bool resets)
{
    struct linger linger = {.l_onoff = resets, .l_linger = 0};
    if (link->resets != resets) {
        (void)setsockopt(link_fd(link), SOL_SOCKET, SO_LINGER, &linger, sizeof linger);
    }
    link->resets = resets;
}

static void link_end(struct link *link, bool resets)
{
    link_reset_at_close(link, resets);
    link->stream = nullptr;
    if (!link->closing) {
        link->closing = true;
        uv_close(&link->h.any, link_handle_closed); /* requests under way end with UV_ECANCELED */
        uv_close((uv_handle_t *)&link->timer, link_handle_closed);
    }
}

void link_close(struct link *link)
{
    link_end(link, false);
}

void link_abort(struct link *link)
{
    link_end(link, true);
}

int link_fd(const struct link *link)
{
    uv_os_fd_t fd;
    return uv_fileno(&link->h.any, &fd) ? -1 : fd;
}

/* ---- reading ---- */

static void lend_buffer(uv_handle_t *handle, size_t, uv_buf_t *buf)
{
    const struct link *link = handle->data;
    *buf = uv_buf_init((char *)link->loop->read_buf, LOOP_READ_BYTES);
}

static void linger_bytes_arrived(struct link *link, ssize_t n)
{
    if (n >= 0) {
        return;
    }
    link->eof = true;
    uv_read_stop(&link->h.stream);
    if (n != UV_EOF || link_pending(link) == 0) {
        link_close(link);
    }
}

static void link_bytes_arrived(uv_stream_t *handle, ssize_t n, const uv_buf_t *buf)
{
    struct link *link = handle->data;
    struct env_stream *stream = link->stream;
    loop_awake(link->loop);
    if (!stream) {
        if (!link->closing) {
            linger_bytes_arrived(link, n);
        }
    } else if (n > 0) {
        stream_readable(stream, (const uint8_t *)buf->base, (size_t)n);
    } else if (n == UV_EOF) {
        stream_failed(stream, E_CLOSED, "the peer closed the connection");
    } else if (n < 0) {
        struct errmsg em;
        int code = err_errno(&em, (int)-n, "cannot read");
        stream_failed(stream, code, em.text);
    }
}

int link_read(struct link *link, bool on)
{
    if (!on) {
        uv_read_stop(&link->h.stream);
        return 0;
    }
    int rv = uv_read_start(&link->h.stream, lend_buffer, link_bytes_arrived);
    return rv == UV_EALREADY ? 0 : rv;
}

/* ---- writing ---- */

size_t link_pending(const struct link *link)
{
    return link->queued + uv_stream_get_write_queue_size(&link->h.stream);
}

static void all_written(struct link *link);
static void write_done(uv_write_t *req, int status);

/* Gives the first pieces of the queue to libuv. */
[[nodiscard]] static int write_next(struct link *link)
{
    uv_buf_t bufs[CHUNKS_AT_ONCE];
    unsigned n = 0;
    struct chunk *c;
    while (n < CHUNKS_AT_ONCE && (c = STAILQ_FIRST(&link->queue))) {
        STAILQ_REMOVE_HEAD(&link->queue, link);
        STAILQ_INSERT_TAIL(&link->flying, c, link);
        bufs[n].base = (char *)c->data.data + c->at;
        bufs[n].len = c->data.len - c->at;
        link->queued -= bufs[n].len;
        n++;
    }
    int rv = uv_write(&link->write, &link->h.stream, bufs, n, write_done);
    link->writing = rv == 0;
    return rv;
}

static void write_failed(struct link *link, int status)
{
    struct errmsg em;
    int code = err_errno(&em, -status, "cannot write");
    if (link->stream) {
        stream_failed(link->stream, code, em.text);
    } else {
        link_close(link);
    }
}

static void write_done(uv_write_t *req, int status)
{
    struct link *link = CONTAINER_OF(req, struct link, write);
    link->writing = false;
    chunks_free(&link->flying);
    if (link->closing) {
        return;
    }
    if (status == 0 && !STAILQ_EMPTY(&link->queue)) {
        status = write_next(link);
    }
    if (status < 0) {
        write_failed(link, status);
    } else if (!link->writing) {
        all_written(link);
    }
}

/* Returns how many bytes the kernel takes at once, or an error code of libuv. */
[[nodiscard]] static int write_now(struct link *link, const struct span *spans, size_t count)
{
    uv_buf_t bufs[SPANS_MAX];
    CHECK(count <= SPANS_MAX);
    link->wrote = true;
    if (link->writing) {
        return 0;
    }
    for (size_t i = 0; i < count; i++) {
        bufs[i] = (uv_buf_t){.base = (char *)(uintptr_t)spans[i].data, .len = spans[i].len};
    }
    int rv = uv_try_write(&link->h.stream, bufs, (unsigned)count);
    return rv == UV_EAGAIN ? 0 : rv;
}

/* Takes the content of `data` and queues it, without its first `sent` bytes. */
[[nodiscard]] static int write_later(struct link *link, struct buf *data, size_t sent)
{
    struct chunk *c = MEM_NEW(struct chunk, .at = sent);
    buf_move(&c->data, data);
    link->queued += c->data.len - sent;
    STAILQ_INSERT_TAIL(&link->queue, c, link);
    return link->writing ? 0 : write_next(link);
}

int link_write(struct link *link, struct buf *data)
{
    int sent = write_now(link, &(struct span){data->data, data->len}, 1);
    if (sent >= 0 && (size_t)sent < data->len) {
        return write_later(link, data, (size_t)sent);
    }
    buf_reset(data); /* its memory is used again for the next message */
    return sent < 0 ? sent : 0;
}

int link_gather(struct link *link, const struct span *spans, size_t count)
{
    int sent = write_now(link, spans, count);
    if (sent < 0) {
        return sent;
    }
    size_t skip = (size_t)sent, all = 0;
    for (size_t i = 0; i < count; i++) {
        all += spans[i].len;
    }
    if (skip == all) {
        return 0;
    }
    LOCAL_BUF(rest, all - skip);
    (void)buf_reserve(&rest, rest.max);
    for (size_t i = 0; i < count; i++) {
        if (skip < spans[i].len) {
            buf_bytes(&rest, spans[i].data + skip, spans[i].len - skip);
        }
        skip -= skip < spans[i].len ? skip : spans[i].len;
    }
    return rest.err ? UV_ENOMEM : write_later(link, &rest, 0);
}

/* ---- the end of a connection ---- */

static void all_written(struct link *link)
{
    if (link->stream) {
        stream_drained(link->stream);
    } else if (link->eof || shutdown(link_fd(link), SHUT_WR) != 0) {
        link_close(link);
    }
}

static void linger_timed_out(uv_timer_t *timer)
{
    link_close(timer->data);
}

void link_linger(struct link *link)
{
    link->stream = nullptr;
    if (link->closing || !link->wrote || link_read(link, true) != 0) {
        link_close(link);
        return;
    }
    uv_update_time(&link->loop->uv);
    uv_timer_start(&link->timer, linger_timed_out, duration_ms(LINGER_TIME), 0);
    if (!link->writing) {
        all_written(link);
    }
}
