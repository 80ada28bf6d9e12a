/* test_env_uv_stream: the production env: connections and listeners, over TCP and local sockets. */
#include "protocol/base/buf.h"
#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/wire/wire.h"
#include "tests/unit/node/uv/env_uv_fixture.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

/* ---- streams ---- */

/* One end of a connection. The flags choose what its callbacks do. */
struct side {
    struct env *env;
    struct env_stream *stream;
    bool connected;
    atomic_bool closed; /* set on a worker's thread, while the main thread waits for it */
    int code;
    char why[300];
    uint64_t got;
    uint32_t sum;  /* crc32c of the bytes read */
    uint64_t want; /* after this many bytes, stop the main loop */
    unsigned drained;
    bool echo;
    bool stop_on_connected, stop_on_closed, stop_on_drained;
    /* call env_stream_close in this callback: 'c'onnected, 'r'eadable, 'd'rained, 'e'nd */
    char close_in;
    bool inside; /* we are calling the env; it must not call us back now */
    unsigned calls_after_close, calls_inside;
};

static void side_enter(struct side *s)
{
    s->calls_after_close += s->stream == nullptr;
    s->calls_inside += s->inside;
}

static void side_close(struct side *s)
{
    env_stream_close(s->stream);
    s->stream = nullptr;
}

static void side_leave(struct side *s, char where)
{
    if (s->close_in == where) {
        side_close(s);
    }
}

static void side_connected(void *owner)
{
    struct side *s = owner;
    side_enter(s);
    s->connected = true;
    if (s->stop_on_connected) {
        env_uv_stop(env);
    }
    side_leave(s, 'c');
}

static void side_readable(void *owner, const uint8_t *data, size_t n)
{
    struct side *s = owner;
    side_enter(s);
    s->sum = crc32c_of(s->sum, data, n);
    s->got += n;
    if (s->echo) {
        struct buf b;
        buf_init(&b, 1 << 20);
        buf_bytes(&b, data, n);
        s->inside = true;
        env_stream_write(s->stream, &b);
        s->inside = false;
        buf_free(&b);
    }
    if (s->want && s->got >= s->want) {
        env_uv_stop(env);
    }
    side_leave(s, 'r');
}

static void side_drained(void *owner)
{
    struct side *s = owner;
    side_enter(s);
    s->drained++;
    if (s->stop_on_drained) {
        env_uv_stop(env);
    }
    side_leave(s, 'd');
}

static void side_closed(void *owner, int code, const char *why)
{
    struct side *s = owner;
    side_enter(s);
    s->closed = true;
    s->code = code;
    snprintf(s->why, sizeof s->why, "%s", why);
    if (s->stop_on_closed) {
        env_uv_stop(env);
    }
    side_leave(s, 'e');
}

static const struct env_stream_handler side_handler = {.connected = side_connected,
                                                       .readable = side_readable,
                                                       .drained = side_drained,
                                                       .closed = side_closed};

static uint32_t write_pattern(struct side *s, size_t n, size_t piece)
{
    uint32_t sum = 0;
    struct buf b;
    buf_init(&b, 64 << 20);
    for (size_t at = 0; at < n; at += piece) {
        uint8_t *p = buf_extend(&b, piece < n - at ? piece : n - at);
        for (size_t i = 0; i < b.len; i++) {
            p[i] = (uint8_t)((at + i) * 7 + (at + i) / 251);
        }
        sum = crc32c_of(sum, b.data, b.len);
        s->inside = true;
        env_stream_write(s->stream, &b);
        s->inside = false;
        UNIT_UINT(b.len, 0);
    }
    buf_free(&b);
    return sum;
}

/* A listener. The connection that it accepts gets the side `server`, on the main env or on a
 * worker. */
struct door {
    struct env_listener *listener;
    struct env_addr addr;
    struct side server;
    struct env *worker; /* NULL: use the main env */
    struct env_socket *socket;
    struct env_msg msg;
    struct env_peer peer;
    bool close_listener, drop;
    unsigned accepted;
};

static void door_attach(struct env_msg *msg)
{
    struct door *d = CONTAINER_OF(msg, struct door, msg);
    CHECK(env_attach(d->server.env, d->socket, &side_handler, &d->server, &d->server.stream) == 0);
}

static void door_accepted(void *owner, struct env_socket *socket)
{
    struct door *d = owner;
    d->accepted++;
    d->peer = *env_socket_peer(socket);
    if (d->close_listener) {
        env_listener_close(d->listener);
        d->listener = nullptr;
    }
    if (d->drop) {
        env_socket_close(socket);
        return;
    }
    d->socket = socket;
    d->msg.run = door_attach;
    d->server.env = d->worker ? d->worker : env;
    env_post(d->server.env, &d->msg);
}

static void door_open(struct door *d, const char *host)
{
    struct errmsg em = {""};
    snprintf(d->addr.host, sizeof d->addr.host, "%s", host);
    d->addr.is_path = host[0] == '/';
    if (env_listen(env, &d->addr, door_accepted, d, &d->listener, &em) != 0) {
        fprintf(stderr, "%s\n", em.text);
    }
    UNIT_REQUIRE(d->listener != nullptr);
    env_listener_addr(d->listener, &d->addr);
    UNIT_TRUE(d->addr.is_path || d->addr.port != 0);
}

static void door_close(struct door *d)
{
    if (d->listener) {
        env_listener_close(d->listener);
    }
}

static void dial(struct side *s, const struct env_addr *addr)
{
    s->env = env;
    s->inside = true;
    UNIT_INT(env_connect(env, addr, &side_handler, s, &s->stream), 0);
    s->inside = false;
}

/* Makes a connection with both sides on the main env. */
static void pair_open(struct door *d, struct side *client)
{
    door_open(d, "127.0.0.1");
    client->stop_on_connected = true;
    dial(client, &d->addr);
    run();
    UNIT_REQUIRE(client->connected);
    WAIT_FOR(d->server.stream);
    UNIT_REQUIRE(d->server.stream != nullptr);
}

static void side_is_clean(const struct side *s)
{
    UNIT_UINT(s->calls_after_close, 0);
    UNIT_UINT(s->calls_inside, 0);
}

/* Counts the TCP connections of this process that notice when their peer vanishes. They send
 * keepalive probes, and give up if sent data is not confirmed for a minute. *all is the number of
 * all TCP connections. */
static unsigned watched_connections(unsigned *all)
{
    unsigned watched = 0;
    *all = 0;
    for (int fd = 3; fd < 256; fd++) {
        struct sockaddr_storage at;
        socklen_t n = sizeof at, size = sizeof(int);
        int alive = 0, idle = 0, unconfirmed = 0;
        if (getpeername(fd, (struct sockaddr *)&at, &n) || at.ss_family == AF_UNIX) {
            continue;
        }
        ++*all;
        (void)getsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &alive, &size);
        (void)getsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, &size);
        (void)getsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &unconfirmed, &size);
        watched += alive && idle <= 60 && unconfirmed > 0 && unconfirmed <= 60000;
    }
    return watched;
}

static void echo_over(const char *listen_on, const char *connect_to)
{
    struct door d = {.server = {.echo = true, .close_in = 'e'}};
    struct side c = {.stop_on_connected = true, .want = 3000000};
    begin();
    UNIT_INT(env_spawn(env, "worker", &d.worker), 0);
    door_open(&d, listen_on);
    struct env_addr to = d.addr;
    snprintf(to.host, sizeof to.host, "%s", connect_to);
    dial(&c, &to);
    UNIT_TRUE(!c.connected);
    run();
    UNIT_REQUIRE(c.connected);
    uint32_t sum = write_pattern(&c, 3000000, 100000);
    run();
    UNIT_UINT(c.got, 3000000);
    UNIT_UINT(c.sum, sum);
    UNIT_UINT(env_stream_pending(c.stream), 0);
    UNIT_TRUE(c.drained > 0);
    unsigned all, watched = watched_connections(&all);
    UNIT_UINT(all, d.addr.is_path ? 0 : 2); /* both ends are in this process */
    UNIT_UINT(watched, all);
    side_close(&c);
    WAIT_FOR(d.server.closed);
    door_close(&d);
    env_join(d.worker);
    UNIT_INT(d.server.code, E_CLOSED);
    UNIT_STR(d.peer.host, d.addr.is_path ? "localhost" : "127.0.0.1");
    UNIT_INT(d.peer.is_local, d.addr.is_path);
    UNIT_UINT(d.peer.uid, d.addr.is_path ? getuid() : 0);
    UNIT_TRUE(strncmp(d.peer.text, d.addr.is_path ? "unix:uid=" : "127.0.0.1:", 9) == 0);
    side_is_clean(&c);
    side_is_clean(&d.server);
    end();
}

static void echo_tcp(void)
{
    echo_over("127.0.0.1", "127.0.0.1");
}

static void echo_by_name(void)
{
    /* if the name also has the address ::1, that one refuses first */
    echo_over("127.0.0.1", "localhost");
}

static void echo_ipv6_any(void)
{
    echo_over("::", "127.0.0.1"); /* the peer's address must be shown as IPv4 */
}

static void echo_local(void)
{
    char path[200];
    struct stat st;
    snprintf(path, sizeof path, "%s/echo.sock", unit_tmpdir());
    echo_over(path, path);
    UNIT_TRUE(lstat(path, &st) != 0); /* it was removed with its listener */
}

static void listens_on_a_name(void)
{
    struct door d = {.drop = true, .close_listener = true};
    struct side c = {.stop_on_closed = true, .close_in = 'e'};
    begin();
    door_open(&d, "localhost");
    dial(&c, &d.addr);
    run();
    UNIT_UINT(d.accepted, 1);
    UNIT_TRUE(d.listener == nullptr);
    UNIT_TRUE(c.connected);
    UNIT_INT(c.code, E_CLOSED);
    side_is_clean(&c);
    end();
}

static void pause_pushes_back(void)
{
    constexpr int BYTES = 32 << 20;
    struct door d = {.accepted = 0};
    struct side c = {.stop_on_drained = true};
    begin();
    pair_open(&d, &c);
    env_stream_pause(d.server.stream, true);
    env_stream_pause(d.server.stream, true);
    uint32_t sum = write_pattern(&c, BYTES, 1 << 20);
    run_for(MILLISECONDS(50));
    size_t pending = env_stream_pending(c.stream);
    UNIT_TRUE(pending > 0 && pending < BYTES);
    UNIT_UINT(d.server.got, 0);
    UNIT_UINT(c.drained, 0);
    env_stream_pause(d.server.stream, false);
    UNIT_UINT(d.server.got, 0);
    run(); /* until everything is sent */
    UNIT_UINT(c.drained, 1);
    UNIT_UINT(env_stream_pending(c.stream), 0);
    d.server.want = BYTES;
    if (d.server.got < BYTES) {
        run();
    }
    UNIT_UINT(d.server.got, BYTES);
    UNIT_UINT(d.server.sum, sum);
    side_close(&c);
    side_close(&d.server);
    door_close(&d);
    end();
}

/* Puts small and large bodies, more than one write can gather, and a packet of two fragments. */
static void put_bodies(struct wire *w, const uint8_t *bytes)
{
    constexpr int BODIES = 3 * SPANS_MAX;
    constexpr int PIECE = 1 << 20;
    constexpr int PIECES = 17;
    uint32_t sizes[BODIES];
    for (uint32_t i = 0; i < BODIES; i++) {
        sizes[i] = i % 3 ? 2040 + i : i + 1;
    }
    UNIT_INT(wire_put_many(w, "abc", 3, bytes, sizes, BODIES), 0);
    UNIT_INT(wire_open(w, (size_t)PIECES * PIECE), 0);
    for (size_t i = 0; i < PIECES; i++) {
        UNIT_INT(wire_more(w, bytes + i, PIECE), 0);
    }
    UNIT_INT(wire_put(w, "end", 3), 0);
}

/* The peer does not read at first. So the kernel takes all of a write, then a part, then nothing.
 */
static void gathered_bytes_equal_copied_ones(void)
{
    static uint8_t bytes[2 << 20];
    struct door d = {.accepted = 0};
    struct side c = {.drained = 0};
    struct wire *gathers = wire_new(0), *copies = wire_new(0);
    begin();
    pair_open(&d, &c);
    env_stream_pause(d.server.stream, true);
    wire_gather_to(gathers, c.stream);
    for (size_t round = 0; round < 3; round++) {
        for (size_t i = 0; i < sizeof bytes; i++) { /* changes the bytes of the round before */
            bytes[i] = (uint8_t)(i * 7 + i / 251 + round);
        }
        put_bodies(gathers, bytes);
        put_bodies(copies, bytes);
        UNIT_UINT(wire_output(gathers)->len, PACKET_HEADER + 3);
    }
    UNIT_TRUE(env_stream_pending(c.stream) > 0);
    env_stream_write(c.stream, wire_output(gathers));
    env_stream_pause(d.server.stream, false);
    const struct buf *wanted = wire_output(copies);
    WAIT_FOR(d.server.got >= wanted->len && c.drained);
    UNIT_UINT(d.server.got, wanted->len);
    UNIT_UINT(d.server.sum, crc32c_of(0, wanted->data, wanted->len));

    /* Compressed packets have to go through the wire's buffer. */
    struct errmsg em;
    UNIT_INT(wire_start_compress(gathers, &(struct compress_choice){.kind = COMPRESS_ZLIB}, &em),
             0);
    UNIT_INT(wire_put_many(gathers, "a", 1, bytes, (uint32_t[]){9000}, 1), 0);
    run_for(MILLISECONDS(20));
    UNIT_UINT(d.server.got, wanted->len);
    wire_free(gathers);
    wire_free(copies);
    side_close(&c);
    side_close(&d.server);
    door_close(&d);
    end();
}

static void drained_comes_for_small_writes_too(void)
{
    struct door d = {.server = {.close_in = 'e'}};
    struct side c = {.stop_on_drained = true};
    begin();
    pair_open(&d, &c);
    write_pattern(&c, 10, 5);
    UNIT_UINT(env_stream_pending(c.stream), 0);
    UNIT_UINT(c.drained, 0);
    run();
    WAIT_FOR(d.server.got == 10);
    run_for(MILLISECONDS(5));
    UNIT_UINT(c.drained, 1);
    side_is_clean(&c);
    side_close(&c);
    WAIT_FOR(d.server.closed);
    door_close(&d);
    end();
}

static void close_inside_callbacks(void)
{
    static const char places[] = "crde";
    for (const char *place = places; *place; place++) {
        struct door d = {.server = {.close_in = *place == 'e' ? 'r' : 'e'}};
        struct side c = {.close_in = *place == 'c' ? 'c' : 0, .stop_on_closed = true};
        begin();
        door_open(&d, "127.0.0.1");
        dial(&c, &d.addr);
        WAIT_FOR(c.connected);
        if (*place != 'c') {
            c.close_in = *place;
            d.server.echo = true;
            write_pattern(&c, 100000, 100000);
        }
        WAIT_FOR(c.stream == nullptr && (*place == 'e' ? d.server.got > 0 : d.server.closed));
        run_for(MILLISECONDS(5));
        UNIT_INT(c.closed, *place == 'e');
        UNIT_TRUE(d.server.stream == nullptr);
        side_is_clean(&c);
        side_is_clean(&d.server);
        door_close(&d);
        end();
    }
}

static void connect_fails_with_a_reason(void)
{
    struct door d = {.accepted = 0};
    struct env_addr nowhere = {.host = "no-such-host.invalid", .port = 1};
    struct env_addr missing = {.is_path = true};
    struct env_addr odd = {.host = "a b..c", .port = 1};
    struct side refused = {.stop_on_closed = true, .close_in = 'e'}, unknown = refused,
                absent = refused, bad = refused;
    char expect[400], where[300];
    begin();
    door_open(&d, "127.0.0.1"); /* gives us a port on which nobody listens after the close */
    door_close(&d);
    dial(&refused, &d.addr);
    run();
    env_addr_format(&d.addr, where, sizeof where);
    snprintf(expect, sizeof expect, "cannot connect to %s: Connection refused", where);
    UNIT_INT(refused.code, E_REFUSED);
    UNIT_STR(refused.why, expect);
    dial(&unknown, &nowhere);
    run();
    UNIT_INT(unknown.code, E_NOTFOUND);
    UNIT_TRUE(strncmp(unknown.why, "cannot resolve host 'no-such-host.invalid': ", 44) == 0);
    snprintf(missing.host, sizeof missing.host, "%s/missing", unit_tmpdir());
    dial(&absent, &missing);
    run();
    UNIT_INT(absent.code, E_NOTFOUND);
    dial(&bad, &odd);
    run();
    UNIT_INT(bad.code, E_NOTFOUND);
    memset(missing.host, 'x', 200);
    struct env_stream *none;
    UNIT_INT(env_connect(env, &missing, &side_handler, &bad, &none), E_INVALID);
    side_is_clean(&refused);
    side_is_clean(&unknown);
    side_is_clean(&absent);
    UNIT_TRUE(!refused.connected && !unknown.connected && !absent.connected && !bad.connected);
    end();
}

/* Replaces the resolver, also for libuv. The name "two-addresses.test" has two addresses, and
 * nobody listens on the first one. */
int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **list)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (!host || strcmp(host, "two-addresses.test") != 0 ||
        (hints && (hints->ai_flags & AI_NUMERICHOST))) {
        return real(host, port, hints, list);
    }
    int rv = real("127.0.0.2", port, hints, list);
    return rv ? rv : real("127.0.0.1", port, hints, &(*list)->ai_next);
}

static void second_address_is_tried(void)
{
    struct door d = {.server = {.close_in = 'e'}};
    struct side c = {.stop_on_connected = true}, none = {.stop_on_closed = true, .close_in = 'e'};
    begin();
    door_open(&d, "127.0.0.1");
    struct env_addr to = d.addr;
    snprintf(to.host, sizeof to.host, "two-addresses.test");
    dial(&c, &to);
    run();
    UNIT_TRUE(c.connected);
    side_is_clean(&c);
    side_close(&c);
    WAIT_FOR(d.server.closed);
    door_close(&d);
    dial(&none, &to);
    run();
    UNIT_TRUE(!none.connected);
    UNIT_INT(none.code, E_REFUSED);
    side_is_clean(&none);
    end();
}

static void close_while_connecting(void)
{
    struct env_addr addrs[] = {{.host = "no-such-host.invalid", .port = 1},
                               {.host = "127.0.0.1", .port = 1}};
    for (int wait = 0; wait < 2; wait++) {
        for (int i = 0; i < 2; i++) {
            struct side s = {.closed = false};
            begin();
            dial(&s, &addrs[i]);
            if (wait) {
                run_for(MILLISECONDS(5));
            }
            side_close(&s);
            run_for(MILLISECONDS(5));
            side_is_clean(&s);
            UNIT_TRUE(!s.connected);
            end();
        }
    }
}

static void closed_stream_stays_until_closed_by_owner(void)
{
    struct door d = {.server = {.close_in = 'r'}};
    struct side c = {.stop_on_closed = true};
    begin();
    pair_open(&d, &c);
    write_pattern(&c, 10, 10);
    run();
    UNIT_INT(c.code, E_CLOSED);
    write_pattern(&c, 10, 10); /* is dropped without an error */
    UNIT_UINT(env_stream_pending(c.stream), 0);
    env_stream_pause(c.stream, true);
    env_stream_pause(c.stream, false);
    run_for(MILLISECONDS(5));
    side_close(&c);
    side_is_clean(&c);
    door_close(&d);
    end();
}

static void message_that_failed_closes(void)
{
    struct door d = {.server = {.close_in = 'e'}};
    struct side c = {.stop_on_closed = true, .close_in = 'e'};
    struct buf b;
    begin();
    pair_open(&d, &c);
    buf_init(&b, 4);
    buf_u64(&b, 1);
    c.inside = true;
    env_stream_write(c.stream, &b);
    c.inside = false;
    run();
    UNIT_INT(c.code, E_TOOBIG);
    side_is_clean(&c);
    WAIT_FOR(d.server.closed);
    UNIT_UINT(d.server.got, 0);
    door_close(&d);
    end();
}

/* Closes a side when it has more bytes to send than the kernel takes. They must arrive all the
 * same. False: the machine was so slow that the time for this, one second, was over first. Then the
 * test proves nothing. */
static bool close_sends_the_rest(void)
{
    constexpr int BYTES = 16 << 20;
    struct door d = {.server = {.stop_on_closed = true, .close_in = 'e'}};
    struct side c = {.closed = false};
    pair_open(&d, &c);
    env_stream_pause(c.stream, true);
    /* c never reads these bytes; when it closes, they must not reset the connection */
    write_pattern(&d.server, 100000, 100000);
    run_for(MILLISECONDS(5));
    uint32_t sum = write_pattern(&c, BYTES, 1 << 20);
    UNIT_TRUE(env_stream_pending(c.stream) > 1 << 20);
    struct instant began = env_now(env);
    side_close(&c);
    run();
    bool in_time = d.server.got == BYTES || time_lt(env_since(env, began), MILLISECONDS(990));
    if (in_time) {
        UNIT_UINT(d.server.got, BYTES);
        UNIT_UINT(d.server.sum, sum);
        UNIT_INT(d.server.code, E_CLOSED);
        side_is_clean(&c);
    }
    door_close(&d);
    return in_time;
}

static void close_sends_what_was_written(void)
{
    bool in_time = false;
    begin();
    for (unsigned i = 0; i < 30 && !in_time; i++) {
        in_time = close_sends_the_rest();
    }
    UNIT_TRUE(in_time);
    end();
}

/* We close a connection without having read everything. That must not reset the connection before
 * the peer has read our last bytes. */
static void cluster_verdicts_survive_a_talking_peer(void)
{
    struct door d = {.server = {.stop_on_closed = true, .close_in = 'e'}};
    struct side c = {.closed = false};
    begin();
    pair_open(&d, &c);
    env_stream_pause(d.server.stream, true);
    env_stream_pause(c.stream, true);
    write_pattern(&d.server, 100000, 100000);
    run_for(MILLISECONDS(5));
    write_pattern(&c, 10, 10);
    side_close(&c);
    run_for(MILLISECONDS(5));
    write_pattern(&d.server, 100000, 100000);
    run_for(MILLISECONDS(5));
    env_stream_pause(d.server.stream, false);
    run();
    UNIT_UINT(d.server.got, 10);
    UNIT_INT(d.server.code, E_CLOSED);
    door_close(&d);
    end();
}

static void close_waits_for_a_second_only(void)
{
    struct door d = {.accepted = 0};
    struct side c = {.closed = false};
    begin();
    pair_open(&d, &c);
    env_stream_pause(d.server.stream, true);
    write_pattern(&c, 32 << 20, 32 << 20);
    struct instant start = env_now(env);
    size_t fds = fd_count();
    side_close(&c);
    run_for(MILLISECONDS(500));
    UNIT_UINT(fd_count(), fds);
    while (fd_count() == fds && time_lt(env_since(env, start), SECONDS(5))) {
        run_for(MILLISECONDS(10));
    }
    struct duration took = env_since(env, start);
    UNIT_TRUE(time_ge(took, MILLISECONDS(990)) && time_lt(took, SECONDS(3)));
    side_close(&d.server);
    door_close(&d);
    end();
}

static void local_socket_file(void)
{
    struct env_addr addr = {.is_path = true};
    struct env_listener *first, *second;
    struct errmsg em = {""};
    struct stat st;
    begin();
    snprintf(addr.host, sizeof addr.host, "%s/l.sock", unit_tmpdir());
    struct sockaddr_un un = {.sun_family = AF_UNIX};
    snprintf(un.sun_path, sizeof un.sun_path, "%s/l.sock", unit_tmpdir());
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    UNIT_INT(bind(fd, (struct sockaddr *)&un, sizeof un), 0);
    close(fd); /* the file stays, but nobody listens */
    UNIT_INT(env_listen(env, &addr, door_accepted, nullptr, &first, &em), 0);
    UNIT_INT(stat(addr.host, &st), 0);
    UNIT_UINT(st.st_mode & 07777, 0660);
    UNIT_INT(env_listen(env, &addr, door_accepted, nullptr, &second, &em), E_BUSY);
    UNIT_TRUE(second == nullptr);
    UNIT_INT(stat(addr.host, &st), 0);
    env_listener_close(first);
    UNIT_TRUE(stat(addr.host, &st) != 0);
    fd = open(addr.host, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    close(fd);
    UNIT_INT(env_listen(env, &addr, door_accepted, nullptr, &first, &em), E_EXISTS);
    UNIT_INT(unlink(addr.host), 0);
    end();
}

static void listen_fails_with_a_reason(void)
{
    struct door d = {.accepted = 0};
    struct env_listener *second;
    struct env_addr odd = {.host = "no-such-host.invalid", .port = 1},
                    not_ours = {.host = "192.0.2.1", .port = 1};
    struct errmsg em = {""};
    char expect[400], where[300];
    begin();
    door_open(&d, "127.0.0.1");
    UNIT_INT(env_listen(env, &d.addr, door_accepted, nullptr, &second, &em), E_IO);
    env_addr_format(&d.addr, where, sizeof where);
    snprintf(expect, sizeof expect, "cannot listen on %s: Address already in use", where);
    UNIT_STR(em.text, expect);
    UNIT_INT(env_listen(env, &odd, door_accepted, nullptr, &second, &em), E_NOTFOUND);
    UNIT_INT(env_listen(env, &not_ours, door_accepted, nullptr, &second, &em), E_IO);
    UNIT_STR(em.text, "cannot listen on 192.0.2.1:1: Cannot assign requested address");
    door_close(&d);
    end();
}

static void accepting_rests_without_descriptors(void)
{
    struct door d = {.server = {.close_in = 'e'}};
    struct side c = {.closed = false};
    struct rlimit limit, none;
    begin();
    door_open(&d, "127.0.0.1");
    dial(&c, &d.addr);
    int lowest = dup(0);
    close(lowest);
    getrlimit(RLIMIT_NOFILE, &limit);
    none = limit;
    none.rlim_cur = (rlim_t)lowest;
    UNIT_INT(setrlimit(RLIMIT_NOFILE, &none), 0);
    run_for(MILLISECONDS(50));
    UNIT_TRUE(c.connected);
    UNIT_UINT(d.accepted, 0);
    UNIT_INT(setrlimit(RLIMIT_NOFILE, &limit), 0);
    WAIT_FOR(d.server.stream != nullptr);
    UNIT_UINT(d.accepted, 1);
    side_close(&c);
    WAIT_FOR(d.server.closed);
    door_close(&d);
    end();
}

UNIT_MAIN("env_uv_stream", UNIT_TEST(echo_tcp), UNIT_TEST(echo_by_name), UNIT_TEST(echo_ipv6_any),
          UNIT_TEST(echo_local), UNIT_TEST(listens_on_a_name), UNIT_TEST(pause_pushes_back),
          UNIT_TEST(gathered_bytes_equal_copied_ones),
          UNIT_TEST(drained_comes_for_small_writes_too), UNIT_TEST(close_inside_callbacks),
          UNIT_TEST(connect_fails_with_a_reason), UNIT_TEST(second_address_is_tried),
          UNIT_TEST(close_while_connecting), UNIT_TEST(closed_stream_stays_until_closed_by_owner),
          UNIT_TEST(message_that_failed_closes), UNIT_TEST(close_sends_what_was_written),
          UNIT_TEST(cluster_verdicts_survive_a_talking_peer),
          UNIT_TEST(close_waits_for_a_second_only), UNIT_TEST(local_socket_file),
          UNIT_TEST(listen_fails_with_a_reason), UNIT_TEST(accepting_rests_without_descriptors))
