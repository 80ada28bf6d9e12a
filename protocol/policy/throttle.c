/* throttle.c: three tables of debts; see throttle.h. Each check adds a fixed time to the debts of
 * its address, its account, and the pair of both. A debt shrinks as time passes, and a login is
 * admitted while its debts are below those of a burst. */
#include "protocol/policy/throttle.h"

#include "protocol/base/env.h"
#include "protocol/base/mem.h"

#include <openssl/sha.h>

#include <stdio.h>
#include <string.h>

#define PAIR_COST (3 * ENV_S) /* of one check */
#define ADDRESS_COST ENV_S
#define ACCOUNT_COST (ENV_S / 2)
#define DEBT_MAX (120 * ENV_S)      /* checks that are never refused must not add up without end */
#define FAILURE_LASTS (600 * ENV_S) /* then the next try of a pair is a first one again */
#define KNOWN_LASTS \
    (30 * 86400 * ENV_S)   /* for so long, a known pair is preferred in a full table */
#define TURN (20 * ENV_MS) /* one slow check per 20 ms; it takes about 2 ms */
#define TURN_WAIT_MAX (3 * ENV_S)

/* A key can be in WAYS places of its table. */
constexpr int WAYS = 8;
constexpr int PAIRS = 4096;
constexpr int ADDRESSES = 1024;
constexpr int ACCOUNTS = 1024;
constexpr int CHECKS_OF_A_LOGIN = 3;

struct debtor {
    uint64_t key;
    uint64_t until; /* when the debt will be paid */
    bool is_known;  /* a pair that has logged in */
};

struct throttle {
    struct debtor pairs[PAIRS], addresses[ADDRESSES], accounts[ACCOUNTS];
    uint64_t next_turn;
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
    return d->until + (d->is_known ? KNOWN_LASTS : 0);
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

static uint64_t debt_of(const struct debtor *d, uint64_t now)
{
    return d->until > now ? d->until - now : 0;
}

static void add_debt(struct debtor *d, uint64_t key, uint64_t cost, uint64_t now)
{
    uint64_t debt = debt_of(d, now) + cost;
    d->key = key;
    d->until = now + (debt < DEBT_MAX ? debt : DEBT_MAX);
}

static void remit_debt(struct debtor *d, uint64_t key, uint64_t cost, uint64_t now)
{
    if (d->key == key) {
        d->until = debt_of(d, now) > cost ? d->until - cost : now;
    }
}

static bool never_waits(const struct debtor *pair, const struct guesser *g)
{
    return g->trust == GUESSER_SERVER_AT_HOME || (g->trust == GUESSER_SERVER && pair->is_known);
}

bool throttle_admits(struct throttle *t, const struct guesser *g, uint64_t now)
{
    struct debtor pair = find_pair(t, g);
    bool is_first = !pair.until || now > pair.until + FAILURE_LASTS;
    if (never_waits(&pair, g) || (is_first && g->trust != GUESSER_STRANGER)) {
        return true;
    }
    bool pair_may = debt_of(&pair, now) + PAIR_COST <= THROTTLE_BURST * PAIR_COST;
    if (pair.is_known || !pair_may) {
        return pair_may;
    }
    uint64_t account_burst = THROTTLE_ACCOUNT_BURST + (is_first ? THROTTLE_FIRST_TRIES : 0);
    return debt_of(find_place(t->addresses, ADDRESSES, g->address), now) + ADDRESS_COST <=
               THROTTLE_BURST * ADDRESS_COST &&
           debt_of(find_place(t->accounts, ACCOUNTS, g->account), now) + ACCOUNT_COST <=
               account_burst * ACCOUNT_COST;
}

void throttle_charge(struct throttle *t, struct guesser *g, uint64_t now)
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

void throttle_passed(struct throttle *t, struct guesser *g, uint64_t now)
{
    struct debtor *pair = take_pair(t, g);
    pair->is_known = true;
    remit_debt(pair, g->pair, g->charges * PAIR_COST, now);
    remit_debt(find_place(t->addresses, ADDRESSES, g->address), g->address,
               g->shared_charges * ADDRESS_COST, now);
    remit_debt(find_place(t->accounts, ACCOUNTS, g->account), g->account,
               g->shared_charges * ACCOUNT_COST, now);
    g->charges = g->shared_charges = 0;
}

uint64_t throttle_turn(struct throttle *t, const struct guesser *g, uint64_t now)
{
    struct debtor pair = find_pair(t, g);
    if ((pair.is_known || g->trust != GUESSER_STRANGER) &&
        debt_of(&pair, now) <= CHECKS_OF_A_LOGIN * PAIR_COST) {
        return 0;
    }
    uint64_t wait = t->next_turn > now ? t->next_turn - now : 0;
    if (wait > TURN_WAIT_MAX) {
        return UINT64_MAX;
    }
    t->next_turn = now + wait + TURN;
    return wait;
}
