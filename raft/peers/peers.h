/* peers.h: connections between members. There are two between each pair, one in each direction; the
 * node that opened a connection sends on it.
 *
 * Owner: raft/net.c; loop env. A peer is known by its id; its address may change. A message to a
 * peer whose connection is not up is dropped, because raft retransmits it. A connection that breaks
 * is opened again immediately. If that fails, further attempts follow with increasing delays. A
 * connection is closed if the peer has not answered a report for some seconds. */
#ifndef HOLDFAST_RAFT_PEERS_H
#define HOLDFAST_RAFT_PEERS_H

#include "protocol/admin/token.h"
#include "protocol/base/env.h"
#include "protocol/wire/tls.h"
#include "raft/core/message.h"

constexpr int PEERS_MAX = 16;
/* bytes in flight to one peer; beyond this, callers send nothing more */
constexpr int PEERS_PENDING_MAX = 4 << 20;

struct peers;

/* All are called on the loop env. They may send, but must not close the peers. */
struct peers_handler {
    /* Fills in the first message that we send to peer `to` on a connection: the hello, or the
     * welcome that answers its hello. */
    void (*hello)(void *owner, uint64_t to, struct message_hello *hello);
    /* A peer has connected and said hello. False: it is refused, and `why` is filled in. */
    bool (*admit)(void *owner, const struct message_hello *hello, struct message_refusal *why);
    /* A peer has answered our hello. False: it is not the expected member; `why` says more, and the
     * connection ends. True: the callback `up` follows, and from then on messages can be sent to
     * the peer. */
    bool (*welcomed)(void *owner, uint64_t id, const struct message_hello *hello,
                     struct message_refusal *why);
    void (*up)(void *owner, uint64_t id); /* messages can be sent to peer `id` now */
    /* May be NULL. An empty node asks to join: append a whole frame as the answer. */
    void (*join)(void *owner, struct cur *body, struct buf *answer);
    /* May be NULL. Finds the key of the token with this id, during a TLS handshake. */
    tls_find_guest *token_key;
    /* The holder of that token asks. Answer with peers_answer_holder, now or later. */
    void (*redeem)(void *owner, uint64_t ticket, const char *id, const char *from,
                   const struct token_request *request);
    void (*refused)(void *owner, uint64_t id, const struct message_refusal *why);
    void (*message)(void *owner, uint64_t id, enum message_kind kind, struct cur *body);
    /* May be NULL. Bytes of a message keep coming from the peer, but it is not complete yet. */
    void (*receiving)(void *owner, uint64_t id, const uint8_t *frame, size_t n);
    /* The peer's process has ended: both connections are closed, and a new one is refused. Called
     * again each time that a further attempt to connect is refused. */
    void (*gone)(void *owner, uint64_t id);
};

/* If both contexts are NULL, connections are not encrypted. peers_open takes its own references. */
struct peers_tls {
    struct tls_ctx *server, *client;
};

/* New connections use these contexts. `reconnects`: the present ones are ended. */
void peers_use_tls(struct peers *p, const struct peers_tls *tls, bool reconnects);

[[nodiscard]] int peers_open(struct env *loop, const struct env_addr *listen,
                             const struct peers_tls *tls, const struct peers_handler *handler,
                             void *owner, struct peers **peers, struct errmsg *em);
/* closed() is never called inside the call. */
void peers_close(struct peers *peers, void (*closed)(void *arg), void *arg);

/* Adds a peer, or changes its address, and connects to it. */
void peers_set(struct peers *peers, uint64_t id, const char *address);
void peers_remove(struct peers *peers, uint64_t id);

/* Sends the answer and ends the connection. Does nothing if that has ended already. */
void peers_answer_holder(struct peers *peers, uint64_t ticket, struct buf *answer);
void peers_trim(struct peers *peers); /* frees buffers that large messages have left */

bool peers_up(const struct peers *peers, uint64_t id);
/* Bytes in flight to this peer; PEERS_PENDING_MAX if its connection is not up. */
size_t peers_pending(const struct peers *peers, uint64_t id);
/* Sends the frames to a peer, and takes the buffer's content. False: the frames were dropped. */
[[nodiscard]] bool peers_send(struct peers *peers, uint64_t id, struct buf *frames);
/* The same for a frame that continues with `rest`. With TLS, these bytes are encrypted where they
 * are, without a copy. */
[[nodiscard]] bool peers_send_parts(struct peers *peers, uint64_t id, struct buf *head,
                                    struct span rest);
/* Buffers a frame for a peer. It is sent together with the next frame, or by peers_flush. */
void peers_hold(struct peers *peers, uint64_t id, struct buf *head, struct span rest);
void peers_flush(struct peers *peers, uint64_t id);
/* As peers_send, for one MESSAGE_REPORT. The peer answers it, and that measures the round trip. */
void peers_send_report(struct peers *peers, uint64_t id, struct buf *frame);
/* The shortest of the last round trips to this peer; 0: not measured yet. */
struct duration peers_round_trip(const struct peers *peers, uint64_t id);
/* Returns how much longer than the shortest round trip the last one took. The result is 0 if little
 * was being sent at that time. */
struct duration peers_queue_time(const struct peers *peers, uint64_t id);
/* Returns why the connection to this peer is down; "" if it is up. */
const char *peers_trouble(const struct peers *peers, uint64_t id);

#endif
