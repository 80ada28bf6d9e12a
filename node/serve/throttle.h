/* throttle.h: counts failed logins, for each account and for each address. The answers to a client
 * that guesses passwords are increasingly delayed.
 *
 * The answer to a correct password is delayed, too. Otherwise an attacker need not wait for the
 * answer: if it did not come immediately, the password was wrong. No delay is longer than 3
 * seconds. An account whose last login from its address succeeded is not delayed because of others
 * at that address.
 *
 * The table is bounded: a new entry replaces the least recently used one. Each worker has its own
 * table, and uses it on its thread. */
#ifndef HOLDFAST_NODE_SERVE_THROTTLE_H
#define HOLDFAST_NODE_SERVE_THROTTLE_H

#include <stdint.h>
#include <stddef.h>

struct throttle;

enum { THROTTLE_ENTRIES = 256, THROTTLE_FREE = 3 /* failed logins before the first delay */ };

struct throttle *throttle_new(void);
void throttle_free(struct throttle *t); /* NULL is fine */

/* A login has failed. Returns for how long to delay the refusal. `now` is the monotonic clock. All
 * times are in nanoseconds. */
uint64_t throttle_failed(struct throttle *t, const char *user, const char *address, uint64_t now);

/* The password is right. Returns for how long to delay the answer. */
uint64_t throttle_right(struct throttle *t, const char *user, const char *address, uint64_t now);

/* Called before a client is asked to send the password itself instead of a hash. Checking a
 * password is slow on purpose. So clients take turns, unless their last login succeeded; otherwise
 * many of them could use up the worker's time. Returns for how long to delay the request.
 * UINT64_MAX: too many clients wait already. */
uint64_t throttle_turn(struct throttle *t, const char *user, const char *address, uint64_t now);

/* The login was accepted: forgets the earlier failures of this account from this address. */
void throttle_passed(struct throttle *t, const char *user, const char *address, uint64_t now);

/* ---- clients that are refused at the login ---- */

/* A list of clients that were refused at login although they named an account for replicas. Such a
 * client is most likely a replica that still has an old password.
 *
 * Replicas give up after some attempts. So that operators still see them, a client stays on the
 * list for a day, or until it logs in. The list is bounded: a new client takes the place of the one
 * that was refused longest ago.
 *
 * Owner: node/serve/serve.c, on the loop. Pure; nothing has to be freed. */

/* REFUSED_MAX: clients on the list. REFUSED_SHOWN_S: seconds that a client stays on it. */
enum { REFUSED_MAX = 16, REFUSED_SHOWN_S = 86400 };

struct refused_client {
    char user[97];
    char host[64]; /* address, without port */
    /* first and last refusal, by the wall clock, in microseconds; `last` is 0 if the entry is
     * free */
    uint64_t since, last;
};

struct refused {
    struct refused_client clients[REFUSED_MAX];
};

void refused_add(struct refused *r, const char *user, const char *host, uint64_t now);
/* Removes the client from the list, because it has logged in. */
void refused_passed(struct refused *r, const char *user, const char *host);
/* Returns the next client; NULL at the end. Begin with *at = 0. */
const struct refused_client *refused_next(const struct refused *r, size_t *at, uint64_t now);

#endif
