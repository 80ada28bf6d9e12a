/* env_uv_listen.c: listeners, and the connections that they accept.
 *
 * Happy path: an address becomes one or more listening sockets, because a name may have several
 * addresses. The loop polls them. A connection is accepted as a plain descriptor, together with the
 * peer's address. On a local socket, the kernel reports the peer's user id instead. The owner gets
 * the connection and attaches it to any env. Resolving a name blocks the caller; listeners are only
 * opened at startup.
 *
 * A local socket has a file. If an old one exists and no process listens there any more, it is
 * removed. If a process still listens there, the error is E_BUSY. If the file is not a socket, it
 * is E_EXISTS. The mode of the new file is set before listen(), so no client can connect too early.
 * The file is removed when the listener is closed, if it is still the same file.
 *
 * Failure modes: errors of listen name the address. If the process has no descriptors left, the
 * listener pauses for a moment. Otherwise the waiting connection would wake the loop repeatedly. */
#include "node/uv/env_uv_impl.h"
#include "protocol/base/mem.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

/* LISTEN_MAX: sockets of one listener. BACKLOG: connections that the kernel keeps for us.
 * ACCEPTS_AT_ONCE: connections accepted in one turn of the loop. PAUSE: length of the pause when
 * no descriptors are left. PATH_MODE: mode of a local socket's file. */
constexpr int LISTEN_MAX = 8;
constexpr int BACKLOG = 512;
constexpr int ACCEPTS_AT_ONCE = 64;
constexpr struct duration PAUSE = MILLISECONDS(100);
constexpr int PATH_MODE = 0660;

struct listen_point {
    uv_poll_t poll;
    int fd;
    struct env_listener *listener;
};

struct env_listener {
    struct env_stream_head head;
    struct loop *loop;
    void (*accepted)(void *owner, struct env_socket *socket);
    void *owner;
    struct env_addr addr; /* the address, with the port that was really bound */
    struct listen_point points[LISTEN_MAX];
    size_t n;
    uv_timer_t pause;
    size_t handles; /* number of handles that libuv has not closed yet */
    bool closed;
    dev_t dev; /* dev and ino identify the local socket's file */
    ino_t ino;
};

/* ---- accepting ---- */

const struct env_peer *socket_peer(struct env_socket *socket)
{
    return &socket->peer;
}

/* WNOWAIT leaves an ended child to its owner. */
static bool is_own_child(pid_t pid)
{
    siginfo_t info;
    return pid > 0 && !waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT);
}

[[nodiscard]] static bool peer_of_path(int fd, struct env_peer *peer)
{
    struct ucred cred;
    socklen_t len = sizeof cred;
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &cred, &len) != 0 || len != sizeof cred) {
        return false;
    }
    peer->is_local = true;
    peer->uid = cred.uid;
    peer->is_child = cred.pid > 0 && (is_own_child(cred.pid) || is_own_child(getpgid(cred.pid)));
    snprintf(peer->host, sizeof peer->host, "localhost");
    snprintf(peer->text, sizeof peer->text, "unix:uid=%u", (unsigned)cred.uid);
    return true;
}

[[nodiscard]] static bool peer_of_tcp(const struct sockaddr_storage *from, socklen_t len,
                                      struct env_peer *peer)
{
    struct env_addr addr = {.port = 0};
    char port[8];
    if (getnameinfo((const struct sockaddr *)from, len, addr.host, sizeof addr.host, port,
                    sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
        return false;
    }
    if (strncmp(addr.host, "::ffff:", 7) == 0 && strchr(addr.host, '.')) {
        /* IPv4 on an IPv6 socket */
        memmove(addr.host, addr.host + 7, strlen(addr.host + 7) + 1);
    }
    addr.port = (uint16_t)strtoul(port, nullptr, 10);
    memcpy(peer->host, addr.host, sizeof peer->host);
    env_addr_format(&addr, peer->text, sizeof peer->text);
    return true;
}

static void deliver_connection(struct env_listener *l, int fd, const struct sockaddr_storage *from,
                               socklen_t len)
{
    struct env_socket *s = MEM_NEW(struct env_socket, .head.env = l->head.env, .fd = fd,
                                   .is_path = l->addr.is_path);
    if (s->is_path ? !peer_of_path(fd, &s->peer) : !peer_of_tcp(from, len, &s->peer)) {
        socket_close(s); /* a peer that cannot be identified is not admitted */
        return;
    }
    if (!s->is_path) {
        socket_tune(fd);
    }
    l->accepted(l->owner, s);
}

static void accept_connections(uv_poll_t *poll, int status, int events);

static void resume_accepting(uv_timer_t *timer)
{
    struct env_listener *l = CONTAINER_OF(timer, struct env_listener, pause);
    for (size_t i = 0; i < l->n; i++) {
        uv_poll_start(&l->points[i].poll, UV_READABLE, accept_connections);
    }
}

static void pause_accepting(struct env_listener *l, int error)
{
    env_log(l->head.env, ENV_WARN, "cannot accept connections, pausing ms=%d why=\"%s\"",
            (int)duration_ms(PAUSE), strerror(error));
    for (size_t i = 0; i < l->n; i++) {
        uv_poll_stop(&l->points[i].poll);
    }
    uv_timer_start(&l->pause, resume_accepting, duration_ms(PAUSE), 0);
}

static void accept_connections(uv_poll_t *poll, int status, int)
{
    struct listen_point *point = CONTAINER_OF(poll, struct listen_point, poll);
    struct env_listener *l = point->listener;
    (void)status; /* accept() will report an error */
    /* the owner may close the listener meanwhile */
    for (int i = 0; i < ACCEPTS_AT_ONCE && !l->closed; i++) {
        struct sockaddr_storage from;
        socklen_t len = sizeof from;
        int fd = accept4(point->fd, (struct sockaddr *)&from, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0) {
            deliver_connection(l, fd, &from, len);
        } else if (errno == EAGAIN) {
            return;
        } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
            pause_accepting(l, errno);
            return;
        } /* any other error concerns one connection, which has ended */
    }
}

/* ---- opening ---- */

static void point_add(struct env_listener *l, int fd)
{
    l->points[l->n].fd = fd;
    l->points[l->n].listener = l;
    l->n++;
}

/* Removes the file of an old local socket, if nobody listens on it. */
[[nodiscard]] static int remove_stale_socket(const struct sockaddr_un *un, struct errmsg *em)
{
    struct stat st;
    if (lstat(un->sun_path, &st) != 0) {
        return errno == ENOENT ? 0 : err_errno(em, errno, "cannot listen on %s", un->sun_path);
    }
    if (!S_ISSOCK(st.st_mode)) {
        return err_set(
            em, E_EXISTS,
            "cannot listen on %s: a file that is not a socket exists there; remove it or choose another path",
            un->sun_path);
    }
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return err_errno(em, errno, "cannot listen on %s", un->sun_path);
    }
    int rv = connect(fd, (const struct sockaddr *)un, sizeof *un);
    int error = errno;
    close(fd);
    if (rv == 0 || error == EAGAIN) { /* EAGAIN: somebody listens, and the backlog is full */
        return err_set(em, E_BUSY,
                       "cannot listen on %s: another process is already listening there",
                       un->sun_path);
    }
    if (error != ECONNREFUSED) {
        return err_errno(em, error, "cannot listen on %s", un->sun_path);
    }
    if (unlink(un->sun_path) != 0 && errno != ENOENT) {
        return err_errno(em, errno, "cannot remove the old socket %s", un->sun_path);
    }
    return 0;
}

[[nodiscard]] static int open_path(struct env_listener *l, struct errmsg *em)
{
    struct sockaddr_un un = {.sun_family = AF_UNIX};
    size_t len = strlen(l->addr.host);
    if (len >= sizeof un.sun_path) {
        return err_set(em, E_INVALID, "cannot listen on %s: the path is longer than %zu bytes",
                       l->addr.host, sizeof un.sun_path - 1);
    }
    memcpy(un.sun_path, l->addr.host, len + 1);
    int rv = remove_stale_socket(&un, em);
    if (rv) {
        return rv;
    }
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return err_errno(em, errno, "cannot listen on %s", un.sun_path);
    }
    struct stat st;
    if (bind(fd, (const struct sockaddr *)&un, sizeof un) != 0 ||
        chmod(un.sun_path, PATH_MODE) != 0 || lstat(un.sun_path, &st) != 0 ||
        listen(fd, BACKLOG) != 0) {
        rv = err_errno(em, errno, "cannot listen on %s", un.sun_path);
        close(fd);
        return rv;
    }
    l->dev = st.st_dev;
    l->ino = st.st_ino;
    point_add(l, fd);
    return 0;
}

/* Returns 0 or an errno. */
[[nodiscard]] static int open_tcp(struct env_listener *l, const struct addrinfo *ai)
{
    struct sockaddr_storage ss;
    int on = 1;
    memcpy(&ss, ai->ai_addr, ai->ai_addrlen);
    bool v6 = ai->ai_family == AF_INET6;
    if (v6) {
        ((struct sockaddr_in6 *)(void *)&ss)->sin6_port = htons(l->addr.port);
    } else {
        ((struct sockaddr_in *)(void *)&ss)->sin_port = htons(l->addr.port);
    }
    int fd = socket(ai->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return errno;
    }
    /* "::" includes IPv4 */
    int v6only = v6 && !IN6_IS_ADDR_UNSPECIFIED(&((struct sockaddr_in6 *)(void *)&ss)->sin6_addr);
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        (v6 && setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &v6only, sizeof v6only) != 0) ||
        bind(fd, (struct sockaddr *)&ss, ai->ai_addrlen) != 0 || listen(fd, BACKLOG) != 0) {
        int error = errno;
        close(fd);
        return error;
    }
    socklen_t len = sizeof ss;
    if (l->addr.port == 0 && getsockname(fd, (struct sockaddr *)&ss, &len) == 0) {
        /* the kernel has chosen the port */
        l->addr.port = ntohs(v6 ? ((struct sockaddr_in6 *)(void *)&ss)->sin6_port
                                : ((struct sockaddr_in *)(void *)&ss)->sin_port);
    }
    point_add(l, fd);
    return 0;
}

/* Listens on all addresses of the name. Addresses of a family that this machine does not have are
 * skipped, unless there are no others. */
[[nodiscard]] static int open_host(struct env_listener *l, struct errmsg *em)
{
    char text[300];
    struct addrinfo *list, hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
    int absent = EADDRNOTAVAIL, error = 0;
    env_addr_format(&l->addr, text, sizeof text);
    int rv = getaddrinfo(l->addr.host, nullptr, &hints, &list);
    if (rv) {
        return err_set(em, E_NOTFOUND, "cannot listen on %s: %s", text, gai_strerror(rv));
    }
    for (const struct addrinfo *ai = list; ai && l->n < LISTEN_MAX && !error; ai = ai->ai_next) {
        error = open_tcp(l, ai);
        if (error == EADDRNOTAVAIL || error == EAFNOSUPPORT) {
            absent = error;
            error = 0;
        }
    }
    freeaddrinfo(list);
    if (!error && l->n == 0) {
        error = absent;
    }
    return error ? err_errno(em, error, "cannot listen on %s", text) : 0;
}

int listener_open(struct env *env, const struct env_addr *addr,
                  void (*accepted)(void *owner, struct env_socket *socket), void *owner,
                  struct env_listener **listener, struct errmsg *em)
{
    struct loop *loop = loop_of(env);
    loop_check(loop);
    *listener = nullptr;
    struct env_listener *l = MEM_NEW(struct env_listener, .head.env = env, .loop = loop,
                                     .accepted = accepted, .owner = owner, .addr = *addr);
    loop->open++;
    int rv = addr->is_path ? open_path(l, em) : open_host(l, em);
    uv_timer_init(&loop->uv, &l->pause);
    l->handles = 1;
    for (size_t i = 0; i < l->n; i++) {
        CHECK(uv_poll_init(&loop->uv, &l->points[i].poll, l->points[i].fd) == 0);
        l->handles++;
        if (!rv) {
            CHECK(uv_poll_start(&l->points[i].poll, UV_READABLE, accept_connections) == 0);
        }
    }
    if (rv) {
        listener_close(l);
        return rv;
    }
    *listener = l;
    return 0;
}

void listener_addr(struct env_listener *listener, struct env_addr *addr)
{
    *addr = listener->addr;
}

/* ---- closing ---- */

static void listener_handle_closed(uv_handle_t *handle)
{
    struct env_listener *l = handle->data;
    if (--l->handles == 0) {
        mem_free(l);
    }
}

void listener_close(struct env_listener *listener)
{
    loop_check(listener->loop);
    listener->loop->open--;
    listener->closed = true;
    if (listener->addr.is_path && listener->n > 0) {
        struct stat st;
        if (lstat(listener->addr.host, &st) == 0 && st.st_dev == listener->dev &&
            st.st_ino == listener->ino) {
            (void)unlink(listener->addr.host);
        }
    }
    for (size_t i = 0; i < listener->n; i++) {
        listener->points[i].poll.data = listener;
        uv_close((uv_handle_t *)&listener->points[i].poll, listener_handle_closed);
        close(listener->points[i].fd); /* uv_close has removed it from the poll set */
    }
    listener->pause.data = listener;
    uv_close((uv_handle_t *)&listener->pause, listener_handle_closed);
}
