/* join.h: how an empty node asks to be admitted. It asks each member in turn, until one accepts, or
 * refuses permanently.
 *
 * The member that is asked need not be the leader: its answer names the leader and the other
 * members. Nothing is stored on disk here.
 *
 * Owner: raft/members/joining.c; loop env. */
#ifndef HOLDFAST_RAFT_JOIN_H
#define HOLDFAST_RAFT_JOIN_H

#include "protocol/base/env.h"
#include "protocol/wire/tls.h"
#include "raft/core/message.h"

constexpr int JOIN_ADDRESSES_MAX = 32;

struct join;

struct join_options {
    struct env *loop;
    /* A TLS client context; NULL: no encryption. join_open takes its own reference. */
    struct tls_ctx *tls;
    struct message_join request;
    const char *addresses[JOIN_ADDRESSES_MAX]; /* host:port; copied */
    size_t n;
    struct duration pause; /* pause between two attempts to join */
};

/* Called on the loop env with each answer. It may call join_close. */
typedef void join_answered(void *owner, struct message_join_answer *answer);

struct join *join_open(const struct join_options *options, join_answered *answered, void *owner);
/* Adds an address to a list of at most `max`. False: it is there already, or there is no room. */
[[nodiscard]] bool join_add_address(char (*list)[MESSAGE_ADDRESS_SIZE], size_t *n, size_t max,
                                    const char *address);
void join_also(struct join *join, const char *address); /* adds one more member that can be asked */
/* NULL is fine. You may call this from `answered`, but not from a callback of the connection that
 * `join` has opened. */
void join_close(struct join *join);

#endif
