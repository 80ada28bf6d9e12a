/* conn.c: a connection to a server: socket calls with a deadline. protocol/ handles the
 * bytes. node.c chooses among the nodes that -h names.
 *
 * Happy path: resolve the name and try each of its addresses. Pass received bytes to the wire, its
 * packets to the login and later to the result, and send the wire's output.
 *
 * Failure modes: every wait ends at the deadline (E_TIMEOUT). The peer closes the connection
 * (E_CLOSED), or sends something that is not MySQL protocol (E_MALFORMED, E_TLS). After each of
 * these the connection is unusable. Only an ERR packet in answer to a statement leaves it
 * usable. */
#include "tools/common/client/conn.h"

#include "build.h"
#include "protocol/admin/feed.h"
#include "protocol/admin/known_hosts.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/event.h"
#include "protocol/wire/auth_client.h"
#include "protocol/wire/command.h"
#include "protocol/wire/wire.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/task.h"

#include <errno.h>
#include <limits.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

/* Bytes: the largest packet that is accepted, and the size of one read from the socket. */
constexpr int PACKET_MAX = 64 << 20;
constexpr int READ_SIZE = 65536;
constexpr int FULL_PAUSE_MS = 30; /* between two logins at a full server */

struct conn {
    int fd;
    char ip[INET_ADDRSTRLEN], peer_ip[CONN_IP_SIZE];
    struct wire *wire;
    /* timeout of the current step: the connect with its login, or one answer */
    unsigned step_ms;
    unsigned answer_ms;
    int64_t deadline; /* end of the current step, monotonic milliseconds */
    uint32_t caps;
    char version[128];
    bool is_full; /* the login has failed with error 1040 */
    uint8_t chunk[READ_SIZE];
};

/* ---- the deadline ---- */

static int64_t conn_clock_ms(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (int64_t)ts.tv_sec * 1000 + ts.tv_nsec / 1000000;
}

static void conn_begin_step(struct conn *c, unsigned ms)
{
    c->step_ms = ms;
    c->deadline = conn_clock_ms() + ms;
}

void conn_set_timeout(struct conn *c, unsigned answer_ms)
{
    c->answer_ms = answer_ms;
}

bool conn_has_ended(const struct conn *c)
{
    return task_poll(c->fd, POLLIN, 0) > 0;
}

[[nodiscard]] static int conn_wait(struct conn *c, int fd, short events, struct errmsg *em)
{
    for (;;) {
        int64_t left = c->deadline - conn_clock_ms();
        int n = task_poll(fd, events, left < 0 ? 0 : left > INT_MAX ? INT_MAX : (int)left);
        if (n > 0) {
            return 0;
        }
        if (n == 0) {
            return err_set(em, E_TIMEOUT, "no answer within %.3g s", c->step_ms / 1000.0);
        }
        if (errno != EINTR) {
            return err_errno(em, errno, "poll");
        }
    }
}

/* ---- connect ---- */

/* On success c->fd is a connected, non-blocking socket. */
[[nodiscard]] static int conn_connect_address(struct conn *c, const struct sockaddr *sa,
                                              socklen_t n, struct errmsg *em)
{
    int fd = socket(sa->sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return err_errno(em, errno, "socket");
    }
    int rv = 0;
    if (connect(fd, sa, n) != 0) {
        int failed = errno;
        socklen_t size = sizeof failed;
        if (failed == EINPROGRESS) {
            rv = conn_wait(c, fd, POLLOUT, em);
            if (!rv && getsockopt(fd, SOL_SOCKET, SO_ERROR, &failed, &size) != 0) {
                failed = errno;
            }
        }
        if (!rv && failed) {
            rv = err_set(em, err_errno(nullptr, failed, "connect"), "%s", strerror(failed));
        }
    }
    if (rv) {
        close(fd);
        return rv;
    }
    c->fd = fd;
    return 0;
}

[[nodiscard]] static int conn_connect_path(struct conn *c, const char *path, struct errmsg *em)
{
    struct sockaddr_un sun = {.sun_family = AF_UNIX};
    size_t n = strlen(path);
    if (n >= sizeof sun.sun_path) {
        return err_set(em, E_INVALID, "the path of the socket is longer than %zu bytes",
                       sizeof sun.sun_path - 1);
    }
    memcpy(sun.sun_path, path, n + 1);
    return conn_connect_address(c, (const struct sockaddr *)&sun, sizeof sun, em);
}

/* Debian resolves a machine's own name to 127.0.1.1, which means nothing to other machines. */
static void conn_print_ip(const struct addrinfo *ai, const char *host, char ip[INET_ADDRSTRLEN])
{
    if (ai->ai_family != AF_INET ||
        getnameinfo(ai->ai_addr, ai->ai_addrlen, ip, INET_ADDRSTRLEN, nullptr, 0, NI_NUMERICHOST) ||
        (!strncmp(ip, "127.", strlen("127.")) && strcmp(ip, host) != 0)) {
        ip[0] = 0;
    }
}

/* Returns the address that the node has passed on for `host`, or else `host`. The caller frees it.
 */
static char *conn_known_host(const char *host)
{
    LOCAL_STR(key) = mem_printf(" %s=", host);
    const char *all = getenv(KNOWN_HOSTS_VARIABLE), *at = all ? strstr(all, key) : nullptr;
    return at ? mem_printf("%.*s", (int)strcspn(at + strlen(key), " "), at + strlen(key))
              : mem_str(host);
}

[[nodiscard]] static int conn_connect_host(struct conn *c, const struct env_addr *addr,
                                           struct errmsg *em)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                             .ai_flags = AI_ADDRCONFIG | AI_NUMERICSERV};
    struct addrinfo *list = nullptr;
    char port[8];
    snprintf(port, sizeof port, "%u", (unsigned)addr->port);
    LOCAL_STR(host) = conn_known_host(addr->host);
    task_step_aside();
    int rv = getaddrinfo(host, port, &hints, &list);
    task_resume();
    conn_begin_step(c, c->step_ms); /* a slow name server is not the fault of this peer */
    if (rv) {
        return err_set(em, E_NOTFOUND, "the name cannot be resolved: %s",
                       rv == EAI_SYSTEM ? strerror(errno) : gai_strerror(rv));
    }
    rv = err_set(em, E_NOTFOUND, "the name has no address");
    for (const struct addrinfo *ai = list; ai; ai = ai->ai_next) {
        rv = conn_connect_address(c, ai->ai_addr, ai->ai_addrlen, em);
        if (!rv) {
            conn_print_ip(ai, addr->host, c->ip);
            (void)getnameinfo(ai->ai_addr, ai->ai_addrlen, c->peer_ip, sizeof c->peer_ip, nullptr,
                              0, NI_NUMERICHOST);
        }
        if (!rv || rv == E_TIMEOUT) {
            break;
        }
    }
    freeaddrinfo(list);
    if (!rv) {
        int on = 1;
        /* if this fails, the connection is only slower */
        (void)setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        /* Some answers may take an hour. A peer that has lost power meanwhile resets the connection
         * only when it gets a packet. Silence alone ends it after ten minutes. */
        int seconds = 5, probes = 120;
        (void)setsockopt(c->fd, IPPROTO_TCP, TCP_KEEPIDLE, &seconds, sizeof seconds);
        (void)setsockopt(c->fd, IPPROTO_TCP, TCP_KEEPINTVL, &seconds, sizeof seconds);
        (void)setsockopt(c->fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
        (void)setsockopt(c->fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    }
    return rv;
}

/* ---- sending and receiving ---- */

[[nodiscard]] static int conn_flush(struct conn *c, struct errmsg *em)
{
    for (;;) {
        struct buf *out = wire_output(c->wire);
        if (out->err) {
            return err_set(em, out->err, "cannot send: %s", err_text(out->err));
        }
        if (out->len == 0) {
            return 0;
        }
        int rv = conn_wait(c, c->fd, POLLOUT, em);
        if (rv) {
            return rv;
        }
        ssize_t n = send(c->fd, out->data, out->len, MSG_NOSIGNAL);
        if (n < 0 && errno != EAGAIN && errno != EINTR) {
            return err_errno(em, errno, "send");
        }
        buf_consume(out, n > 0 ? (size_t)n : 0);
    }
}

/* Waits for the next packet. Before each wait it sends what the wire has to send. */
[[nodiscard]] static int conn_next_packet(struct conn *c, struct packet *p, struct errmsg *em)
{
    for (;;) {
        int rv = wire_next(c->wire, p, em);
        if (rv) {
            return rv < 0 ? rv : 0;
        }
        rv = conn_flush(c, em);
        rv = rv ? rv : conn_wait(c, c->fd, POLLIN, em);
        if (rv) {
            return rv;
        }
        ssize_t n = recv(c->fd, c->chunk, sizeof c->chunk, 0);
        if (n == 0) {
            return err_set(em, E_CLOSED, "the server closed the connection");
        }
        if (n < 0 && errno != EAGAIN && errno != EINTR) {
            return err_errno(em, errno, "receive");
        }
        if (n > 0) {
            /* wire_next returns the same error, after the packets before it */
            (void)wire_feed(c->wire, c->chunk, (size_t)n, nullptr);
        }
    }
}

/* ---- login ---- */

[[nodiscard]] static int conn_log_in(struct conn *c, struct client_auth *auth, bool *refused,
                                     struct errmsg *em)
{
    int rv = CLIENT_AUTH_MORE;
    while (rv == CLIENT_AUTH_MORE) {
        struct packet p;
        rv = conn_next_packet(c, &p, em);
        if (rv) {
            return rv;
        }
        rv = client_auth_packet(auth, c->wire, &p, em);
        int sent = conn_flush(c, rv < 0 ? nullptr : em);
        if (rv >= 0 && sent) {
            rv = sent;
        }
    }
    const struct client_auth_result *result = client_auth_result(auth);
    if (rv < 0) {
        *refused = rv == E_DENIED;
        return rv;
    }
    c->caps = result->caps;
    snprintf(c->version, sizeof c->version, "%s", result->version);
    return 0;
}

/* For a node's audit trail. After sudo, the node itself only sees the uid 0. */
static const char *conn_system_user(void)
{
    const char *name = getenv("SUDO_USER");
    return name ? name : getenv("LOGNAME");
}

[[nodiscard]] static int conn_open_session(struct conn *c, const struct conn_opts *opts,
                                           bool *refused, struct errmsg *em)
{
    struct tls_ctx *tls = nullptr;
    bool local = opts->addr.is_path;
    enum tls_mode mode = local ? TLS_DISABLED : opts->tls_mode;
    if (mode != TLS_DISABLED) {
        struct tls_files files = {.ca = opts->ssl_ca, .cert = opts->ssl_cert, .key = opts->ssl_key};
        tls = tls_client_ctx(mode, &files, em);
        if (!tls) {
            return E_TLS;
        }
        tls_ctx_trust_each(tls); /* a gate knows the nodes' certificates, and not their CA */
        if (opts->ignores_dates) {
            tls_ctx_ignore_dates(tls);
        }
    }
    struct client_auth_attr attrs[4] = {{"program_name", "holdfast"},
                                        {"_client_name", "holdfast"},
                                        {"_client_version", HOLDFAST_VERSION}};
    size_t nattrs = 3;
    if (opts->for_address) {
        attrs[nattrs++] = (struct client_auth_attr){"for_address", opts->for_address};
    } else if (local && conn_system_user()) {
        attrs[nattrs++] = (struct client_auth_attr){"os_user", conn_system_user()};
    }
    struct client_auth_opts auth_opts = {
        .user = opts->user,
        .password = opts->password,
        .attrs = attrs,
        .nattrs = nattrs,
        .tls_mode = mode,
        .tls = tls,
        .server_name = local ? nullptr : opts->addr.host,
        .local = local,
        .no_rsa = !opts->public_key,
        .trust = opts->trust,
    };
    struct client_auth *auth = client_auth_new(&auth_opts);
    int rv = conn_log_in(c, auth, refused, em);
    c->is_full = rv && client_auth_result(auth)->code == ER_CON_COUNT;
    if (opts->seen) {
        *opts->seen = client_auth_result(auth)->key;
    }
    client_auth_free(auth);
    tls_ctx_free(tls);
    return rv;
}

static void conn_free(struct conn *c)
{
    if (c->fd >= 0) {
        close(c->fd);
    }
    wire_free(c->wire);
    mem_free(c);
}

/* Free *conn with conn_free, also after a failure. */
[[nodiscard]] static int conn_connect(const struct env_addr *addr, unsigned ms, struct conn **conn,
                                      struct errmsg *em)
{
    struct conn *c = *conn = mem_new(sizeof *c);
    c->fd = -1;
    c->wire = wire_new(PACKET_MAX);
    conn_begin_step(c, ms);
    return addr->is_path ? conn_connect_path(c, addr->host, em) : conn_connect_host(c, addr, em);
}

int conn_open(const struct conn_opts *opts, struct conn **conn, bool *refused, struct errmsg *em)
{
    struct conn *c;
    *conn = nullptr;
    struct env_addr addr = opts->addr;
    if (opts->ip) {
        snprintf(addr.host, sizeof addr.host, "%s", opts->ip);
    }
    for (int64_t end = conn_clock_ms() + opts->full_ms;; clock_sleep(FULL_PAUSE_MS)) {
        *refused = false;
        int rv = conn_connect(&addr, opts->connect_ms, &c, em);
        c->answer_ms = opts->answer_ms;
        rv = rv ? rv : conn_open_session(c, opts, refused, em);
        if (!rv) {
            *conn = c;
            return 0;
        }
        bool repeats = c->is_full && conn_clock_ms() < end;
        conn_free(c);
        if (!repeats) {
            return rv;
        }
    }
}

bool conn_is_listening(const struct env_addr *addr)
{
    struct conn *c;
    struct errmsg em;
    int rv = conn_connect(addr, 1000, &c, &em);
    conn_free(c);
    return !rv;
}

void conn_put_ips(struct buf *b, const char *before, const char *host)
{
    struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM}, *list;
    char ip[INET_ADDRSTRLEN];
    if (!getaddrinfo(host, nullptr, &hints, &list)) {
        for (const struct addrinfo *ai = list; ai; ai = ai->ai_next) {
            conn_print_ip(ai, host, ip);
            buf_printf(b, "%s%s", ip[0] ? before : "", ip);
        }
        freeaddrinfo(list);
    }
}

bool conn_is_same_endpoint(const struct env_addr *a, const struct env_addr *b)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *of_a, *of_b;
    bool is_same = false;
    if (a->port != b->port || getaddrinfo(a->host, nullptr, &hints, &of_a)) {
        return false;
    }
    if (!getaddrinfo(b->host, nullptr, &hints, &of_b)) {
        for (const struct addrinfo *x = of_a; x; x = x->ai_next) {
            for (const struct addrinfo *y = of_b; y; y = y->ai_next) {
                is_same |= x->ai_addrlen == y->ai_addrlen &&
                           !memcmp(x->ai_addr, y->ai_addr, x->ai_addrlen);
            }
        }
        freeaddrinfo(of_b);
    }
    freeaddrinfo(of_a);
    return is_same;
}

[[nodiscard]] static int conn_exchange_bytes(struct conn *c, struct tls *tls,
                                             const struct buf *question, struct buf *answer,
                                             struct errmsg *em)
{
    struct buf *out = wire_output(c->wire);
    int rv = tls_feed(tls, nullptr, 0, answer, out, em);
    while (!rv) {
        if (question && tls_ready(tls)) {
            rv = tls_write(tls, question->data, question->len, out, em);
            question = nullptr;
        }
        rv = rv ? rv : conn_flush(c, em);
        rv = rv ? rv : conn_wait(c, c->fd, POLLIN, em);
        ssize_t n = rv ? 0 : recv(c->fd, c->chunk, sizeof c->chunk, 0);
        if (n == 0) {
            break;
        }
        if (n > 0) {
            rv = tls_feed(tls, c->chunk, (size_t)n, answer, out, em);
        } else if (errno != EAGAIN && errno != EINTR) {
            rv = err_errno(em, errno, "receive");
        }
    }
    return rv;
}

[[nodiscard]] static int conn_own_address(const struct conn *c, struct env_addr *own,
                                          struct errmsg *em)
{
    struct sockaddr_storage sa;
    socklen_t n = sizeof sa;
    *own = (struct env_addr){.port = 0};
    return getsockname(c->fd, (struct sockaddr *)&sa, &n) ||
                   getnameinfo((struct sockaddr *)&sa, n, own->host, sizeof own->host, nullptr, 0,
                               NI_NUMERICHOST)
               ? err_errno(em, errno, "getsockname")
               : 0;
}

int conn_exchange(const struct env_addr *addr, struct tls_ctx *ctx, unsigned ms,
                  const struct buf *question, struct buf *answer, struct env_addr *own,
                  struct errmsg *em)
{
    struct conn *c;
    int rv = conn_connect(addr, ms, &c, em);
    if (!rv && own) {
        rv = conn_own_address(c, own, em);
    }
    if (!rv) {
        struct tls *tls = tls_client_new(ctx, nullptr, em);
        rv = tls ? conn_exchange_bytes(c, tls, question, answer, em) : E_TLS;
        tls_free(tls);
    }
    conn_free(c);
    return rv;
}

void conn_close(struct conn *c)
{
    if (!c) {
        return;
    }
    conn_begin_step(c, 1000);
    if (command_put(c->wire, COM_QUIT) == 0) {
        (void)conn_flush(c, nullptr); /* a courtesy: the server notices the closed socket anyway */
    }
    conn_free(c);
}

[[nodiscard]] static int conn_put_query(struct conn *c, const char *sql, size_t n,
                                        struct result *result, struct errmsg *em)
{
    result_reset(result);
    int rv = command_put_query(c->wire, c->caps, sql, n);
    return rv ? err_set(em, rv, "cannot send the statement: %s", err_text(rv)) : 0;
}

/* Reads until `result` has this number of rows (1), or is complete (0). */
[[nodiscard]] static int conn_read_rows(struct conn *c, struct result *result, size_t nrows,
                                        struct errmsg *em)
{
    int rv;
    conn_begin_step(c, c->answer_ms);
    do {
        struct packet p;
        rv = conn_flush(c, em);
        rv = rv ? rv : conn_next_packet(c, &p, em);
        if (rv) {
            return rv;
        }
        rv = result_packet(result, c->caps, &p, em);
    } while (rv == RESULT_MORE && result->nrows < nrows);
    return rv < 0 ? rv : rv == RESULT_MORE;
}

int conn_query(struct conn *c, const char *sql, struct result *result, struct errmsg *em)
{
    int rv = conn_put_query(c, sql, strlen(sql), result, em);
    return rv ? rv : conn_await(c, result, em);
}

int conn_send(struct conn *c, const char *sql, struct result *result, struct errmsg *em)
{
    int rv = conn_put_query(c, sql, strlen(sql), result, em);
    conn_begin_step(c, c->answer_ms);
    return rv ? rv : conn_flush(c, em);
}

int conn_await(struct conn *c, struct result *result, struct errmsg *em)
{
    return conn_read_rows(c, result, SIZE_MAX, em);
}

int conn_queue(struct conn *c, const char *sql, struct errmsg *em)
{
    int rv = command_put_query(c->wire, c->caps, sql, strlen(sql));
    return rv ? err_set(em, rv, "cannot send the statement: %s", err_text(rv)) : 0;
}

int conn_await_queued(struct conn *c, struct result *result, struct errmsg *em)
{
    result_reset(result);
    wire_seq_set(c->wire, 1);
    return conn_await(c, result, em);
}

int conn_begin(struct conn *c, const char *sql, size_t n, struct result *result, struct errmsg *em)
{
    wire_set_max_packet(c->wire, EVENT_SIZE_MAX); /* a row can be as large as an event */
    return conn_put_query(c, sql, n, result, em);
}

int conn_next_row(struct conn *c, struct result *result, struct errmsg *em)
{
    result_drop_rows(result);
    return conn_read_rows(c, result, 1, em);
}

int conn_dump(struct conn *c, const char *file, uint32_t server_id, const void *gtids,
              size_t ngtids, struct errmsg *em)
{
    struct binlog_dump dump = {.by_gtid = !file[0],
                               .flags = DUMP_NON_BLOCK,
                               .server_id = server_id,
                               .pos = 4,
                               .gtids = gtids,
                               .ngtids = ngtids};
    snprintf(dump.file, sizeof dump.file, "%s", file);
    return conn_request_dump(c, &dump, em);
}

int conn_request_dump(struct conn *c, const struct binlog_dump *dump, struct errmsg *em)
{
    conn_begin_step(c, c->answer_ms);
    wire_set_max_packet(c->wire, EVENT_SIZE_MAX);
    wire_seq_reset(c->wire);
    int rv = command_put_binlog_dump(c->wire, dump);
    return rv ? err_set(em, rv, "cannot ask for a dump: %s", err_text(rv)) : conn_flush(c, em);
}

int conn_dump_next(struct conn *c, const uint8_t **event, size_t *n, struct errmsg *em)
{
    struct packet p;
    struct stream_packet s;
    int rv = wire_next(c->wire, &p, em);
    if (!rv) { /* most events are there already, and need no look at the clock */
        conn_begin_step(c, c->answer_ms);
        rv = conn_next_packet(c, &p, em);
    }
    rv = rv < 0 ? rv : stream_parse(&p, false, &s, em);
    if (rv) {
        return rv;
    }
    if (s.kind == STREAM_ERROR) {
        return err_set(em, E_PEER, "error %u: %s", s.code, s.message);
    }
    *event = s.event;
    *n = s.n;
    return s.kind == STREAM_EVENT;
}

int conn_feed_begin(struct conn *c, uint32_t server_id, struct errmsg *em)
{
    wire_seq_reset(c->wire);
    struct buf *b = wire_begin(c->wire);
    buf_u8(b, COM_FEED);
    buf_u32(b, server_id);
    (void)wire_end(c->wire); /* conn_flush returns the same error */
    wire_seq_check(c->wire, false);
    conn_begin_step(c, c->answer_ms);
    return conn_flush(c, em);
}

int conn_feed_next(struct conn *c, struct feed_message *m, struct errmsg *em)
{
    struct packet p;
    conn_begin_step(c, c->answer_ms);
    int rv = conn_next_packet(c, &p, em);
    return rv || feed_read(&p, m) ? rv : err_set(em, E_UNSUPPORTED, "the node refuses the feed");
}

int conn_feed_send(struct conn *c, const struct feed_message *m, struct errmsg *em)
{
    (void)feed_put(c->wire, m); /* conn_flush returns the same error */
    return conn_flush(c, em);
}

const char *conn_peer_ip(const struct conn *c)
{
    return c->peer_ip;
}

const char *conn_ip(const struct conn *c)
{
    return c->ip;
}

const char *conn_version(const struct conn *c)
{
    return c->version;
}

/* ---- advice ---- */

const char *conn_advice(const struct env_addr *addr, int code)
{
    if (code == E_TLS) {
        return "Check --ssl-mode and --ssl-ca; --ssl-mode=disabled connects without encryption.";
    }
    if (code == E_MALFORMED || code == E_UNSUPPORTED) {
        return "Is this the address of [mysql] listen, and not that of [raft] or of another program?";
    }
    if (code == E_PEER) {
        return "The node is running, but is not accepting connections. Try again in a moment.";
    }
    if (addr->is_path) {
        return code == E_DENIED
                   ? "Only root and the user of holdfastd may use the socket: use sudo, or -h HOST -u USER -p."
                   : "Is holdfastd running on this machine? If not, run the command on a node, or use -h HOST -u USER -p. For a custom socket, use -S.";
    }
    if (code == E_NOTFOUND) {
        return "Check the name, or give the address itself.";
    }
    if (code == E_TIMEOUT) {
        return "Is the machine up, and does a firewall let this port through? --timeout waits longer.";
    }
    return "Is holdfastd running there, and does [mysql] listen name this address and port?";
}
