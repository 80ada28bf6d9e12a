/* proxy.c: the sockets of `holdfast tap`.
 *
 * Happy path: the main thread accepts clients. Each client gets a connection to the target, and two
 * threads, one for each direction. A thread reads, shows the bytes to the decoder, and writes them
 * unchanged. It reads no more until they are written, so a slow peer slows only its own connection.
 *
 * Failure modes: if one side stops sending, the other side is told, and may still answer. If the
 * target is unreachable, the client's connection is closed. */
#include "tools/tap/tap.h"

#include "protocol/base/env.h"
#include "protocol/base/mem.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/report.h"
#include "tools/tap/decode.h"
#include "tools/tap/output.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>

constexpr int READ_SIZE = 65536;    /* bytes */
constexpr int LINES_MAX = 16 << 20; /* bytes of the lines for one read */
constexpr int MYSQL_PORT = 3306;

/* Constant once clients are accepted. Threads use it until the process ends. */
static struct {
    struct env_addr target;
    bool hex;
    struct tap_output *terminal, *file; /* file NULL: there is none */
    double clock_offset;                /* clock_seconds() plus this is the time since 1970 */
} tap;

struct tap_connection {
    int fds[2]; /* by enum tap_side */
    char client[NI_MAXHOST + NI_MAXSERV];
    pthread_mutex_t lock; /* for the decoder, and so that its lines keep their order */
    struct tap_decoder *decoder;
};

/* Returns microseconds since 1970, by a clock that is never set back. */
static uint64_t tap_now(void)
{
    return (uint64_t)((clock_seconds() + tap.clock_offset) * 1e6);
}

static void put_lines(const struct buf *lines)
{
    if (lines->len) {
        tap_output_put(tap.terminal, lines);
    }
    if (lines->len && tap.file) {
        tap_output_put(tap.file, lines);
    }
}

PRINTF_LIKE(2) static void note_connection(struct tap_connection *c, const char *fmt, ...)
{
    LOCAL_BUF(text, LINES_MAX);
    LOCAL_BUF(lines, LINES_MAX);
    BUF_FORMAT(&text, fmt);
    pthread_mutex_lock(&c->lock);
    tap_note(c->decoder, tap_now(), buf_cstr(&text), &lines);
    put_lines(&lines);
    pthread_mutex_unlock(&c->lock);
}

/* ---- sockets ---- */

static bool use_address(int fd, const struct addrinfo *ai, bool listens)
{
    int on = 1;
    if (!listens) {
        return connect(fd, ai->ai_addr, ai->ai_addrlen) == 0;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    return bind(fd, ai->ai_addr, ai->ai_addrlen) == 0 && listen(fd, SOMAXCONN) == 0;
}

/* Returns a socket that listens at the address, or is connected to it. -1: *why has the reason. */
[[nodiscard]] static int open_socket(const struct env_addr *addr, bool listens, const char **why)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV}, *list;
    char port[8];
    int fd = -1;
    snprintf(port, sizeof port, "%u", (unsigned)addr->port);
    int rv = getaddrinfo(addr->host, port, &hints, &list);
    if (rv) {
        *why = gai_strerror(rv);
        return -1;
    }
    for (const struct addrinfo *ai = list; ai && fd < 0; ai = ai->ai_next) {
        fd = socket(ai->ai_family, SOCK_STREAM | SOCK_CLOEXEC | (listens ? SOCK_NONBLOCK : 0), 0);
        if (fd < 0 || !use_address(fd, ai, listens)) {
            *why = strerror(errno);
            close(fd);
            fd = -1;
        }
    }
    freeaddrinfo(list);
    return fd;
}

[[nodiscard]] static bool send_all(int fd, const uint8_t *data, size_t n)
{
    while (n) {
        ssize_t sent = send(fd, data, n, MSG_NOSIGNAL);
        if (sent < 0 && errno != EINTR) {
            return false;
        }
        data += sent > 0 ? sent : 0;
        n -= sent > 0 ? (size_t)sent : 0;
    }
    return true;
}

/* ---- one connection ---- */

/* Passes on what one side sends, until it ends or the other side takes no more. */
static void pass_bytes(struct tap_connection *c, enum tap_side from)
{
    const char *const names[] = {[TAP_CLIENT] = "client", [TAP_SERVER] = "server"};
    int to = c->fds[!from], on = 1;
    uint8_t data[READ_SIZE];
    LOCAL_BUF(lines, LINES_MAX);
    (void)setsockopt(to, IPPROTO_TCP, TCP_NODELAY, &on,
                     sizeof on); /* or an ACK could be held back */
    for (;;) {
        ssize_t n = read(c->fds[from], data, sizeof data);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n <= 0) {
            note_connection(c, "the %s has closed the connection%s%s", names[from], n ? ": " : "",
                            n ? strerror(errno) : "");
            break;
        }
        /* before the bytes are sent, so that the decoder never sees an answer before its question
         */
        uint64_t now = tap_now();
        pthread_mutex_lock(&c->lock);
        buf_reset(&lines);
        tap_decode(c->decoder, from, data, (size_t)n, now, &lines);
        put_lines(&lines);
        pthread_mutex_unlock(&c->lock);
        if (!send_all(to, data, (size_t)n)) {
            note_connection(c, "cannot send to the %s: %s", names[!from], strerror(errno));
            break;
        }
    }
    shutdown(to, SHUT_WR);
}

static void *pass_server_bytes(void *arg)
{
    pass_bytes(arg, TAP_SERVER);
    return nullptr;
}

static void free_connection(struct tap_connection *c)
{
    close(c->fds[TAP_CLIENT]);
    if (c->fds[TAP_SERVER] >= 0) {
        close(c->fds[TAP_SERVER]);
    }
    tap_decoder_free(c->decoder);
    pthread_mutex_destroy(&c->lock);
    mem_free(c);
}

static void *serve_client(void *arg)
{
    struct tap_connection *c = arg;
    const char *why = "";
    pthread_t other;
    note_connection(c, "new connection from %s", c->client);
    c->fds[TAP_SERVER] = open_socket(&tap.target, false, &why);
    if (c->fds[TAP_SERVER] < 0) {
        note_connection(c, "the server is unreachable: %s", why);
    } else if (pthread_create(&other, nullptr, pass_server_bytes, c)) {
        note_connection(c, "refused: cannot start a thread");
    } else {
        pass_bytes(c, TAP_CLIENT);
        pthread_join(other, nullptr);
    }
    free_connection(c);
    return nullptr;
}

/* Returns false if no client was accepted. */
static bool accept_client(int listener, unsigned number)
{
    struct sockaddr_storage peer;
    socklen_t size = sizeof peer;
    char host[NI_MAXHOST] = "", port[NI_MAXSERV] = "";
    pthread_t thread;
    int fd = accept4(listener, (struct sockaddr *)&peer, &size, SOCK_CLOEXEC);
    if (fd < 0) {
        if (errno != EAGAIN && errno != ECONNABORTED) {
            report_warn("cannot accept a client: %s", strerror(errno));
            sleep(1);
        }
        return false;
    }
    struct tap_connection *c = MEM_NEW(struct tap_connection, .fds = {fd, -1},
                                       .decoder = tap_decoder_new(number, tap.hex));
    (void)getnameinfo((struct sockaddr *)&peer, size, host, sizeof host, port, sizeof port,
                      NI_NUMERICHOST | NI_NUMERICSERV);
    snprintf(c->client, sizeof c->client, "%s:%s", host, port);
    pthread_mutex_init(&c->lock, nullptr);
    if (pthread_create(&thread, nullptr, serve_client, c)) {
        note_connection(c, "refused: cannot start a thread");
        free_connection(c);
    } else {
        pthread_detach(thread);
    }
    return true;
}

/* ---- the command ---- */

/* A port alone means that port on the loopback address. */
[[nodiscard]] static int read_address(const char *text, uint16_t default_port,
                                      struct env_addr *addr)
{
    struct errmsg em;
    bool is_port = text[0] && !text[strspn(text, "0123456789")];
    LOCAL_STR(full) = mem_printf("%s%s", is_port ? "127.0.0.1:" : "", text);
    if (env_addr_parse(full, default_port, addr, &em)) {
        return report_usage("tap: %s", em.text);
    }
    /* On a local socket, a server would let every client of the tap in as the user who runs the
     * tap. */
    return addr->is_path || !addr->port
               ? report_usage("tap: invalid address '%s'; give PORT or HOST:PORT", text)
               : OUTCOME_OK;
}

[[nodiscard]] static int open_outputs(const char *path)
{
    /* only for its owner: the record has statements and rows */
    int fd = path ? open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600) : -1;
    if (path && fd < 0) {
        return report_error(ERROR_file_error, "cannot open %s: %s", path, strerror(errno));
    }
    tap.terminal = tap_output_open(STDOUT_FILENO, "standard output");
    tap.file = path ? tap_output_open(fd, path) : nullptr;
    return tap.terminal && (tap.file || !path)
               ? OUTCOME_OK
               : report_error(ERROR_system_error, "cannot start a thread");
}

int tap_run(const char *listen, const char *target, const struct tap_options *options)
{
    struct env_addr own;
    struct timespec wall;
    sigset_t stop;
    const char *why = "";
    int rv = read_address(listen, 0, &own);
    rv = rv ? rv : read_address(target, MYSQL_PORT, &tap.target);
    if (rv) {
        return rv;
    }
    bool takes_loopback = env_host_is_loopback(own.host) || !own.host[strspn(own.host, "0.:")];
    if (own.port == tap.target.port &&
        (!strcmp(own.host, tap.target.host) ||
         (takes_loopback && env_host_is_loopback(tap.target.host)))) {
        return report_usage("tap: it would connect to itself; listen on another port");
    }
    clock_gettime(CLOCK_REALTIME, &wall);
    tap.clock_offset = (double)wall.tv_sec + (double)wall.tv_nsec / 1e9 - clock_seconds();
    tap.hex = options->hex;

    sigemptyset(&stop);
    sigaddset(&stop, SIGINT);
    sigaddset(&stop, SIGTERM);
    sigprocmask(SIG_BLOCK, &stop, nullptr); /* before the first thread, which inherits this */
    struct pollfd waits[] = {{.fd = open_socket(&own, true, &why), .events = POLLIN},
                             {.fd = signalfd(-1, &stop, SFD_CLOEXEC), .events = POLLIN}};
    if (waits[0].fd < 0 || waits[1].fd < 0) {
        return report_error(ERROR_cannot_listen, "cannot listen at %s: %s", listen,
                            waits[0].fd < 0 ? why : strerror(errno));
    }
    rv = open_outputs(options->write);
    if (rv) {
        return rv;
    }
    if (!env_host_is_loopback(own.host)) {
        report_warn("the server sees every client of the tap as a client on this machine");
    }
    report_note("listening at %s for clients of %s; Ctrl-C ends the tap and its connections",
                listen, target);
    for (unsigned number = 1; !waits[1].revents;) {
        if (poll(waits, 2, -1) > 0 && waits[0].revents) {
            number += accept_client(waits[0].fd, number);
        }
    }
    (void)tap_output_flush(tap.terminal);
    return !tap.file || tap_output_flush(tap.file)
               ? OUTCOME_OK
               : report_error(ERROR_file_error, "lines are missing from %s", options->write);
}
