/* conn.h: one connection to a node or a database server. It is a socket; protocol/ handles all
 * bytes on it.
 *
 * The calls block. There is a deadline for the connect with its login, and another one for each
 * answer. After an error the connection is unusable, except after the server's own errors (E_PEER
 * and E_DENIED of conn_query).
 *
 * The caller of conn_open owns the connection, uses it on one thread and frees it with
 * conn_close. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_CONN_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_CONN_H

#include "protocol/base/env.h"
#include "protocol/base/err.h"
#include "protocol/wire/result.h"
#include "protocol/wire/tls.h"

struct binlog_dump;
struct conn;
struct feed_message;

constexpr int CONN_IP_SIZE = 64; /* bytes of a numeric address of any family */

/* The strings are needed only during conn_open. */
struct conn_opts {
    struct env_addr addr;
    const char *ip; /* connect there, instead of resolving the name; may be NULL */
    const char *user;
    const char *password;           /* "": none */
    enum tls_mode tls_mode;         /* a local socket never uses TLS, whatever this says */
    const char *ssl_ca;             /* certificates in PEM format; NULL: those of the system */
    const char *ssl_cert, *ssl_key; /* our own, in PEM format; NULL: none */
    bool ignores_dates;             /* of certificates, so that a wrong clock does no harm */
    /* without TLS: encrypt the password with a key that the server itself offers, and send it */
    bool public_key;
    struct key_trust trust;
    struct server_key *seen; /* gets the server's keys, also after a failure; may be NULL */
    const char *for_address; /* the client on whose behalf holdfast-watch logs in; may be NULL */
    unsigned connect_ms;     /* milliseconds for the connect and the login */
    unsigned answer_ms;      /* milliseconds for each answer */
    /* A full server's reserve for administrators is briefly taken by each client that it refuses.
     * So a login that gets error 1040 is repeated for this many milliseconds. */
    unsigned full_ms;
};

/* Connects and logs in. *refused: the server refused the account; its error is in `em`. After any
 * other failure *refused is false: for example, the server could not be reached. */
[[nodiscard]] int conn_open(const struct conn_opts *opts, struct conn **conn, bool *refused,
                            struct errmsg *em);

/* Not MySQL's protocol: connects with TLS, sends `question`, and appends to `answer` whatever comes
 * until the peer closes the connection. `own`, unless NULL, gets our end's address. */
[[nodiscard]] int conn_exchange(const struct env_addr *addr, struct tls_ctx *tls, unsigned ms,
                                const struct buf *question, struct buf *answer,
                                struct env_addr *own, struct errmsg *em);

/* Does a program accept connections at this address? Nothing is sent. */
bool conn_is_listening(const struct env_addr *addr);

/* Do these have the same port, and resolve to a common IP address? */
bool conn_is_same_endpoint(const struct env_addr *a, const struct env_addr *b);

/* Says goodbye to the server, closes and frees. NULL is allowed. */
void conn_close(struct conn *conn);

/* Runs one statement and reads its answer. `result` must be initialized. E_PEER, E_DENIED: the
 * server answered with an error; the connection stays usable. */
[[nodiscard]] int conn_query(struct conn *conn, const char *sql, struct result *result,
                             struct errmsg *em);

/* Only sends the statement; conn_await reads the answer. */
[[nodiscard]] int conn_send(struct conn *conn, const char *sql, struct result *result,
                            struct errmsg *em);

/* After E_TIMEOUT of conn_query or of this function: waits for the same answer once more. */
[[nodiscard]] int conn_await(struct conn *conn, struct result *result, struct errmsg *em);

/* Queues a statement without waiting for the answers to earlier ones. conn_await_queued sends them,
 * and reads one answer after the other. Queue only so many that their answers fit into the socket's
 * buffer. */
[[nodiscard]] int conn_queue(struct conn *conn, const char *sql, struct errmsg *em);
[[nodiscard]] int conn_await_queued(struct conn *conn, struct result *result, struct errmsg *em);

/* Queues a statement of n bytes. conn_await or conn_next_row sends it and reads the answer. */
[[nodiscard]] int conn_begin(struct conn *conn, const char *sql, size_t n, struct result *result,
                             struct errmsg *em);
/* For an answer of any size. Returns 1, and `result` has only the next row; 0: the end. After
 * E_TIMEOUT it may be called again. */
[[nodiscard]] int conn_next_row(struct conn *conn, struct result *result, struct errmsg *em);

/* changes the timeout for all later answers */
void conn_set_timeout(struct conn *conn, unsigned answer_ms);
/* conn_dump asks for the binlog events that exist now, from the beginning of `file` on. With ""
 * (MySQL only) it asks for all, without the transactions in the encoded set `gtids`.
 *
 * Then conn_dump_next returns 1 and the next event, which is valid until the next call. 0: the end.
 * E_PEER: the server sent an error, which is in `em`. The connection cannot be used for anything
 * else afterwards. */
[[nodiscard]] int conn_dump(struct conn *conn, const char *file, uint32_t server_id,
                            const void *gtids, size_t ngtids, struct errmsg *em);
/* Like conn_dump, for any request. */
[[nodiscard]] int conn_request_dump(struct conn *conn, const struct binlog_dump *dump,
                                    struct errmsg *em);
[[nodiscard]] int conn_dump_next(struct conn *conn, const uint8_t **event, size_t *n,
                                 struct errmsg *em);

/* Turns the connection to a node into a feed (protocol/admin/feed.h). conn_feed_next returns
 * E_UNSUPPORTED if the node has refused that. */
[[nodiscard]] int conn_feed_begin(struct conn *conn, uint32_t server_id, struct errmsg *em);
[[nodiscard]] int conn_feed_next(struct conn *conn, struct feed_message *m, struct errmsg *em);
[[nodiscard]] int conn_feed_send(struct conn *conn, const struct feed_message *m,
                                 struct errmsg *em);

/* Between two statements: has the server closed the connection? */
bool conn_has_ended(const struct conn *conn);

/* The peer's IPv4 address. "": it has none, or its name resolves to a loopback address. */
const char *conn_ip(const struct conn *conn);
const char *conn_peer_ip(const struct conn *conn); /* the same for any kind of IP address */
/* Appends each such address of a host, with `before` in front of it. */
void conn_put_ips(struct buf *b, const char *before, const char *host);
const char *conn_version(const struct conn *conn); /* the server's version, from its greeting */

/* Returns a sentence for the user: what to try after conn_open failed with this code. */
const char *conn_advice(const struct env_addr *addr, int code);

#endif
