/* client.h: a small MySQL client on the loop, for all connections to the source. The connection
 * that dumps the binlog is taken out of its client after the login (client_unwrap).
 *
 * It sends one statement at a time, each with a time limit. Any failure of the connection ends it
 * permanently: no connect, no login, no answer in time, invalid data. Then failed() is called once,
 * and the owner may open a new client. An ERR packet from the server is an answer like any other.
 *
 * A server at max_connections admits one more connection, if its account is privileged. Commits
 * that wait for an ACK soon use up all others, so the link depends on this *reserve*, and so does
 * an operator. A client that finds itself there after the login leaves again, and fails with error
 * 1040 as any other account would.
 *
 * The client belongs to whoever opened it and runs on that loop. Callbacks never run inside a call.
 * client_free may be called in each of them. */
#ifndef HOLDFAST_NODE_SOURCE_CLIENT_H
#define HOLDFAST_NODE_SOURCE_CLIENT_H

#include "protocol/base/env.h"
#include "protocol/dialect/dialect.h"
#include "protocol/wire/auth_client.h"
#include "protocol/wire/command.h"
#include "protocol/wire/result.h"
#include "raft/state/entry.h"

struct client;
struct cluster;

struct client_handler {
    void (*ready)(void *owner); /* logged in */
    /* `code` is MySQL's error number, or 0 if there is none */
    void (*failed)(void *owner, uint16_t code, const char *why);

    /* The rest is only for an owner that calls client_forward. */

    /* Passes the bytes of a response as they arrive. Call client_forward_end after the last. */
    void (*forwarded)(void *owner, const uint8_t *bytes, size_t n);
    void (*drained)(void *owner); /* the kernel has taken the whole command */
};

/* `status` is 0, or E_PEER or E_DENIED: then the result has the server's error. The result is valid
 * until this function returns. */
typedef void client_answer(void *owner, int status, const struct result *result);

/* Connects to `addr` with the account and the TLS files of `settings`, under the cluster's login
 * policy. `handler` must outlive the client; `settings` and `addr` are copied. */
struct client *client_open(struct env *loop, const struct source_settings *settings,
                           struct cluster *cluster, const struct env_addr *addr,
                           const struct client_handler *handler, void *owner);
/* Like client_open, for a thread that must not touch the cluster. `key` decrypts the password, and
 * must outlive the client. `caps` are the capabilities of another client, whose commands are to be
 * forwarded, or 0. This client may stay in the reserve. */
struct client *client_open_with(struct env *loop, const struct source_settings *settings,
                                const struct seal_key *key, const struct key_trust *trust,
                                const struct env_addr *addr, uint32_t caps,
                                const struct client_handler *handler, void *owner);
/* Closes the connection, frees the client and sets the pointer to NULL. The pointer may be NULL
 * already. An idle connection sends COM_QUIT before. */
void client_free(struct client **client);
/* Like client_free, but it may block. For the end of the process. */
void client_end(struct client **client);

/* The number in the answer to CONNECTIONS_MAX_QUERY or CONNECTIONS_QUERY; 0: there is none. */
uint64_t client_connections_in(const struct result *answer);
/* Lets the client stay in the server's reserve. Call it right after client_open. */
void client_allow_reserve(struct client *client);
/* Once the server has greeted, the login may take so much longer than usual. */
void client_extend_login(struct client *client, struct duration duration);

/* Returns when the last bytes of any kind came from the server. 0: nothing has come yet. */
struct instant client_heard_at(const struct client *client);
/* False if the client failed before it could try to connect: for example, the server's host name
 * does not resolve. */
bool client_has_tried(const struct client *client);

bool client_is_connected(const struct client *client); /* even if the server has sent nothing */

/* After failed() during the login: does the server count that against max_connect_errors? It
 * counts logins that broke off, but not those that it has refused. In doubt the answer is yes. */
bool client_login_broke_off(const struct client *client);

/* The error with which the stream has ended, such as E_REFUSED or E_CLOSED. 0: it is open, or the
 * client itself has ended it. */
int client_stream_error(const struct client *client);

bool client_idle(const struct client *client); /* logged in, and no statement is under way */
/* The next five calls need an idle client. */
void client_query(struct client *client, const char *sql, struct duration limit,
                  client_answer *answer);
/* Registers as a replica. The source shows it in SHOW REPLICAS until this connection ends. */
void client_register(struct client *client, const struct register_slave *r, struct duration limit,
                     client_answer *answer);
/* Requests a dump. `answer` is called at its first packet, with status 0 or E_PEER and no result.
 * After that the connection is of no other use: call client_free. */
void client_dump(struct client *client, const struct binlog_dump *dump, struct duration limit,
                 client_answer *answer);
/* Sends another client's command as it is. The response has no time limit. */
void client_forward(struct client *client, const struct packet *command);
/* Takes the connection out of the client, which is idle, and frees the client. Events of the stream
 * go to `handler` and `owner` from now on. */
struct client_link {
    struct env_stream *stream;
    struct wire *wire;
    struct client_auth *auth;
    struct tls_ctx *tls;
};
struct client_link client_unwrap(struct client *client, const struct env_stream_handler *handler,
                                 void *owner);
void client_forward_end(struct client *client);        /* makes the client idle again */
void client_pause(struct client *client, bool paused); /* stops or resumes reading the socket */
/* Closes the connection and frees what belongs to it. Members may be NULL. Afterwards all are
 * NULL. */
void client_link_close(struct client_link *link);
/* The server's version, flavour and capabilities, as learned at the login. Call it after
 * ready(). */
const struct client_auth_result *client_server(const struct client *client);
struct dialect client_dialect(const struct client *client); /* of that server */

#endif
