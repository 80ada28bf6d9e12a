/* throttle.c: three tables of debts; see throttle.h. Each check adds a fixed time to the debts of
 * its address, its account, and the pair of both. A debt shrinks as time passes, and a login is
 * admitted while its debts are below those of a burst. */
#include "protocol/policy/throttle.h"

#include "protocol/base/env.h"
#include "protocol/base/mem.h"

#include <openssl/sha.h>

#include <stdio.h>
#include <string.h>

constexpr struct duration PAIR_COST = SECONDS(3); /* of one check */
constexpr struct duration ADDRESS_COST = SECONDS(1);
constexpr struct duration ACCOUNT_COST = MILLISECONDS(500);
/* checks that are never refused must not add up without end */
constexpr struct duration DEBT_MAX = SECONDS(120);
/* then the next try of a pair is a first one again */
constexpr struct duration FAILURE_LASTS = SECONDS(600);
/* for so long, a known pair is preferred in a full table */
constexpr struct duration KNOWN_LASTS = SECONDS(30 * 86400);
/* one slow check per 20 ms; it takes about 2 ms */
constexpr struct duration TURN = MILLISECONDS(20);
constexpr struct duration TURN_WAIT_MAX = SECONDS(3);

/* A key can be in WAYS places of its table. */
constexpr int WAYS = 8;
constexpr int PAIRS = 4096;
constexpr int ADDRESSES = 1024;
constexpr int ACCOUNTS = 1024;
constexpr int CHECKS_OF_A_LOGIN = 3;

struct debtor {
    uint64_t key;
    struct instant until; /* when the debt will be paid */
    bool is_known;        /* a pair that has logged in */
};

struct throttle {
    struct debtor pairs[PAIRS], addresses[ADDRESSES], accounts[ACCOUNTS];
    struct instant next_turn;
};

struct throttle *throttle_new(void)
{
    return mem_new(sizeof(struct throttle));
}

/* With a weaker hash, a stranger could choose a name that passes for a known pair. */
static uint64_t key_of(const char *user, const char *address)
{
    char text[200];
    uint8_t digest[SHA256_DIGEST_LENGTH];
    uint64_t key;
    int n = snprintf(text, sizeof text, "%.96s %.96s", address, user);
    memcpy(&key, SHA256((const uint8_t *)text, (size_t)n, digest), sizeof key);
    return key;
}

struct guesser guesser_of(const char *user, const char *address, enum guesser_trust trust)
{
    return (struct guesser){.address = key_of("", address),
                            .account = key_of(user, ""),
                            .pair = key_of(user, address),
                            .trust = trust};
}

static uint64_t worth_of(const struct debtor *d)
{
    return instant_ns(time_add(d->until, d->is_known ? KNOWN_LASTS : DURATION_ZERO));
}

/* Returns the entry of the key, or else the one that the key would replace. */
static struct debtor *find_place(struct debtor *table, size_t n, uint64_t key)
{
    struct debtor *ways = table + key % (n / WAYS) * WAYS, *least = ways;
    for (struct debtor *d = ways; d < ways + WAYS; d++) {
        if (d->key == key) {
            return d;
        }
        least = worth_of(d) < worth_of(least) ? d : least;
    }
    return least;
}

static struct debtor find_pair(struct throttle *t, const struct guesser *g)
{
    const struct debtor *d = find_place(t->pairs, PAIRS, g->pair);
    return d->key == g->pair ? *d : (struct debtor){};
}

static struct debtor *take_pair(struct throttle *t, const struct guesser *g)
{
    struct debtor *d = find_place(t->pairs, PAIRS, g->pair);
    if (d->key != g->pair) {
        *d = (struct debtor){.key = g->pair};
    }
    return d;
}

static struct duration debt_of(const struct debtor *d, struct instant now)
{
    return time_diff_or_zero(d->until, now);
}

static void add_debt(struct debtor *d, uint64_t key, struct duration cost, struct instant now)
{
    struct duration debt = time_add(debt_of(d, now), cost);
    d->key = key;
    d->until = time_add(now, time_min(debt, DEBT_MAX));
}

static void remit_debt(struct debtor *d, uint64_t key, struct duration cost, struct instant now)
{
    if (d->key == key) {
        d->until = time_gt(debt_of(d, now), cost) ? time_sub(d->until, cost) : now;
    }
}

static bool never_waits(const struct debtor *pair, const struct guesser *g)
{
    return g->trust == GUESSER_SERVER_AT_HOME || (g->trust == GUESSER_SERVER && pair->is_known);
}

bool throttle_admits(struct throttle *t, const struct guesser *g, struct instant now)
{
    struct debtor pair = find_pair(t, g);
    bool is_first = !time_is_set(pair.until) || time_gt(now, time_add(pair.until, FAILURE_LASTS));
    if (never_waits(&pair, g) || (is_first && g->trust != GUESSER_STRANGER)) {
        return true;
    }
    bool pair_may = time_le(time_add(debt_of(&pair, now), PAIR_COST),
                            duration_mul(PAIR_COST, THROTTLE_BURST));
    if (pair.is_known || !pair_may) {
        return pair_may;
    }
    uint64_t account_burst = THROTTLE_ACCOUNT_BURST + (is_first ? THROTTLE_FIRST_TRIES : 0);
    return time_le(time_add(debt_of(find_place(t->addresses, ADDRESSES, g->address), now),
                            ADDRESS_COST),
                   duration_mul(ADDRESS_COST, THROTTLE_BURST)) &&
           time_le(
               time_add(debt_of(find_place(t->accounts, ACCOUNTS, g->account), now), ACCOUNT_COST),
               duration_mul(ACCOUNT_COST, account_burst));
}

void throttle_charge(struct throttle *t, struct guesser *g, struct instant now)
{
    struct debtor *pair = take_pair(t, g);
    add_debt(pair, g->pair, PAIR_COST, now);
    g->charges++;
    if (!pair->is_known && !never_waits(pair, g)) {
        add_debt(find_place(t->addresses, ADDRESSES, g->address), g->address, ADDRESS_COST, now);
        add_debt(find_place(t->accounts, ACCOUNTS, g->account), g->account, ACCOUNT_COST, now);
        g->shared_charges++;
    }
}

void throttle_passed(struct throttle *t, struct guesser *g, struct instant now)
{
    struct debtor *pair = take_pair(t, g);
    pair->is_known = true;
    remit_debt(pair, g->pair, duration_mul(PAIR_COST, g->charges), now);
    remit_debt(find_place(t->addresses, ADDRESSES, g->address), g->address,
               duration_mul(ADDRESS_COST, g->shared_charges), now);
    remit_debt(find_place(t->accounts, ACCOUNTS, g->account), g->account,
               duration_mul(ACCOUNT_COST, g->shared_charges), now);
    g->charges = g->shared_charges = 0;
}

struct duration throttle_turn(struct throttle *t, const struct guesser *g, struct instant now)
{
    struct debtor pair = find_pair(t, g);
    if ((pair.is_known || g->trust != GUESSER_STRANGER) &&
        time_le(debt_of(&pair, now), duration_mul(PAIR_COST, CHECKS_OF_A_LOGIN))) {
        return DURATION_ZERO;
    }
    struct duration wait = time_diff_or_zero(t->next_turn, now);
    if (time_gt(wait, TURN_WAIT_MAX)) {
        return DURATION_MAX;
    }
    t->next_turn = time_add(time_add(now, wait), TURN);
    return wait;
}
