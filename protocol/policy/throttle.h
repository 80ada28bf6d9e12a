/* throttle.h: limits how often passwords and tokens can be guessed.
 *
 *     guesser = guesser_of(user, address, trust);
 *     if (!throttle_admits(t, &guesser, now)) wait or hang up, and reveal nothing
 *     throttle_charge(t, &guesser, now);      for each check of a password
 *     throttle_passed(t, &guesser, now);      if the login succeeds: the charges are returned
 *
 * So a guess counts whatever the client does next, and more connections gain nothing. After a
 * burst, an address gets one check a second, an account two, and the pair of both one in three
 * seconds.
 *
 * A limit that strangers can use up would let them lock others out. Therefore:
 * - An account that has logged in from an address before has only the limit of that pair.
 * - A part of an account's burst is kept for addresses that have not failed with it lately.
 * - Replicas and gates get more: see enum guesser_trust.
 *
 * The tables have a fixed size. A new address or account inherits the charges of the one that it
 * replaces, so that a flood of names resets no limit.
 *
 * Pure. An owner with several threads needs a lock. Times are ns of a monotonic clock. */
#ifndef HOLDFAST_PROTOCOL_POLICY_THROTTLE_H
#define HOLDFAST_PROTOCOL_POLICY_THROTTLE_H

#include "protocol/base/time.h"

#include <stdint.h>

constexpr int THROTTLE_BURST = 20;         /* checks for one address, without a wait */
constexpr int THROTTLE_ACCOUNT_BURST = 40; /* the same for one account */
/* further ones, for addresses that have not failed with it */
constexpr int THROTTLE_FIRST_TRIES = 100;

enum guesser_trust {
    GUESSER_STRANGER,
    /* The account is for replicas or gates. They turn to another node during a failover, so the
     * first try from an address never waits. */
    GUESSER_REPLICA,
    /* The account is replica_N or gate_N, whose password is generated. In addition, it never waits
     * at an address from which it has logged in before, because a local user may guess there. */
    GUESSER_SERVER,
    GUESSER_SERVER_AT_HOME /* the same account at the address of server N: it never waits */
};

/* One login. */
struct guesser {
    uint64_t address, account, pair; /* hashes */
    enum guesser_trust trust;
    unsigned charges, shared_charges; /* so far: to the pair, and to the address and the account */
};

struct throttle;

struct throttle *throttle_new(void); /* free it with mem_free */

struct guesser guesser_of(const char *user, const char *address, enum guesser_trust trust);
bool throttle_admits(struct throttle *t, const struct guesser *g, struct instant now);
void throttle_charge(struct throttle *t, struct guesser *g, struct instant now);
void throttle_passed(struct throttle *t, struct guesser *g, struct instant now);

/* Called before a client is asked to send the password itself instead of a hash. Checking that is
 * slow on purpose. So clients take turns, unless they are known or replicas, and have not failed
 * lately; otherwise many addresses could use up a thread's time. Returns for how long to delay the
 * request. UINT64_MAX: too many clients wait already. */
struct duration throttle_turn(struct throttle *t, const struct guesser *g, struct instant now);

#endif
