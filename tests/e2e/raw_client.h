/* raw_client.h: a MySQL client with plain blocking sockets, for programs that tests with real
 * servers use. The server is always at 127.0.0.1. */
#ifndef HOLDFAST_TESTS_RAW_CLIENT_H
#define HOLDFAST_TESTS_RAW_CLIENT_H

#include "protocol/wire/auth_client.h"
#include "protocol/wire/wire.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

/* Returns a socket, or -1. */
static inline int raw_dial(const char *port)
{
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)strtol(port, nullptr, 10)),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && connect(fd, (const struct sockaddr *)&to, sizeof to)) {
        close(fd);
        fd = -1;
    }
    return fd;
}

/* Sends what was put into the wire. */
static inline bool raw_push(int fd, struct wire *w)
{
    struct buf *out = wire_output(w);
    size_t at = 0;
    ssize_t n = 1;
    while (at < out->len && n > 0) {
        n = send(fd, out->data + at, out->len - at, MSG_NOSIGNAL);
        at += n > 0 ? (size_t)n : 0;
    }
    buf_reset(out);
    return n > 0;
}

/* Waits for the next packet. */
static inline bool raw_pull(int fd, struct wire *w, struct packet *p)
{
    uint8_t bytes[16384];
    while (wire_next(w, p, nullptr) <= 0) {
        ssize_t n = recv(fd, bytes, sizeof bytes, 0);
        /* TLS may have an answer to send */
        if (n <= 0 || wire_feed(w, bytes, (size_t)n, nullptr) || !raw_push(fd, w)) {
            return false;
        }
    }
    return true;
}

static inline bool raw_log_in(int fd, struct wire *w, const struct client_auth_opts *opts)
{
    struct client_auth *a = client_auth_new(opts);
    struct packet p;
    int rv = CLIENT_AUTH_MORE;
    while (rv == CLIENT_AUTH_MORE && raw_pull(fd, w, &p)) {
        rv = client_auth_packet(a, w, &p, nullptr);
        rv = raw_push(fd, w) ? rv : E_CLOSED;
    }
    client_auth_free(a);
    wire_seq_reset(w);
    return rv == CLIENT_AUTH_DONE;
}

#endif
