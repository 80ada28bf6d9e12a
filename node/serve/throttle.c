/* throttle.c: a small table of failed logins. A failure is counted twice: for the account from its
 * address, and for the address, whatever user names are tried from there. The delay doubles with
 * each failure, up to DELAY_MAX. After each minute without a failure, half of the failures are
 * forgotten. */
#include "node/serve/throttle.h"

#include "protocol/base/env.h"
#include "protocol/base/mem.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#define DELAY_FIRST (100 * ENV_MS)
#define DELAY_MAX (3 * ENV_S)
#define HALVED_AFTER (60 * ENV_S)
#define TURN (20 * ENV_MS) /* one password check per 20 ms; the check itself takes about 2 ms */

enum { NAME_SIZE = 200, FAILURES_MAX = 64 };

struct throttle_entry {
    char name[NAME_SIZE]; /* user@address or @address; "": the entry is free */
    unsigned failures;
    uint64_t last;
    bool passed; /* the last login was right */
};

struct throttle {
    struct throttle_entry entries[THROTTLE_ENTRIES];
    uint64_t next_turn; /* earliest time of the next slow password check: see throttle_turn */
};

struct throttle *throttle_new(void)
{
    return mem_new(sizeof(struct throttle));
}

void throttle_free(struct throttle *t)
{
    mem_free(t);
}

static struct throttle_entry *throttle_find(struct throttle *t, const char *name)
{
    for (size_t i = 0; i < THROTTLE_ENTRIES; i++) {
        if (strcmp(t->entries[i].name, name) == 0) {
            return &t->entries[i];
        }
    }
    return NULL;
}

/* Takes a free entry, or the one that was used longest ago. */
static struct throttle_entry *throttle_new_entry(struct throttle *t, const char *name)
{
    struct throttle_entry *e = &t->entries[0];
    for (size_t i = 1; i < THROTTLE_ENTRIES && e->name[0]; i++) {
        if (!t->entries[i].name[0] || t->entries[i].last < e->last) {
            e = &t->entries[i];
        }
    }
    *e = (struct throttle_entry){0};
    snprintf(e->name, sizeof e->name, "%s", name);
    return e;
}

static void forget_old_failures(struct throttle_entry *e, uint64_t now)
{
    for (; e->failures && now - e->last >= HALVED_AFTER; e->last += HALVED_AFTER) {
        e->failures /= 2;
    }
}

static uint64_t delay_of(const struct throttle_entry *e)
{
    if (e->failures <= THROTTLE_FREE) {
        return 0;
    }
    unsigned doublings = e->failures - THROTTLE_FREE - 1;
    return doublings > 5 || DELAY_FIRST << doublings > DELAY_MAX ? DELAY_MAX
                                                                 : DELAY_FIRST << doublings;
}

static uint64_t count_failure(struct throttle *t, const char *name, uint64_t now)
{
    struct throttle_entry *e = throttle_find(t, name);
    if (!e) {
        e = throttle_new_entry(t, name);
        e->last = now;
    }
    forget_old_failures(e, now);
    e->last = now;
    e->passed = false;
    e->failures += e->failures < FAILURES_MAX;
    return delay_of(e);
}

uint64_t throttle_failed(struct throttle *t, const char *user, const char *address, uint64_t now)
{
    char name[NAME_SIZE];
    snprintf(name, sizeof name, "%.96s@%.96s", user, address);
    uint64_t wait = count_failure(t, name, now);
    snprintf(name, sizeof name, "@%.96s", address);
    uint64_t other = count_failure(t, name, now);
    return wait > other ? wait : other;
}

uint64_t throttle_right(struct throttle *t, const char *user, const char *address, uint64_t now)
{
    char name[NAME_SIZE];
    snprintf(name, sizeof name, "%.96s@%.96s", user, address);
    struct throttle_entry *account = throttle_find(t, name),
                          *all = throttle_find(t, name + strnlen(user, 96));
    uint64_t wait = 0;
    if (account) {
        forget_old_failures(account, now);
        wait = delay_of(account);
    }
    if (all && !(account && account->passed)) {
        forget_old_failures(all, now);
        wait = delay_of(all) > wait ? delay_of(all) : wait;
    }
    return wait;
}

uint64_t throttle_turn(struct throttle *t, const char *user, const char *address, uint64_t now)
{
    char name[NAME_SIZE];
    snprintf(name, sizeof name, "%.96s@%.96s", user, address);
    const struct throttle_entry *e = throttle_find(t, name);
    if (e && e->passed) {
        return 0;
    }
    uint64_t wait = t->next_turn > now ? t->next_turn - now : 0;
    if (wait > DELAY_MAX) {
        return UINT64_MAX;
    }
    t->next_turn = now + wait + TURN;
    return wait;
}

void throttle_passed(struct throttle *t, const char *user, const char *address, uint64_t now)
{
    char name[NAME_SIZE];
    snprintf(name, sizeof name, "%.96s@%.96s", user, address);
    struct throttle_entry *e = throttle_find(t, name);
    e = e ? e : throttle_new_entry(t, name);
    e->failures = 0;
    e->last = now;
    e->passed = true;
}

/* ---- clients that are refused at the login ---- */

static struct refused_client *refused_find(struct refused *r, const char *user, const char *host)
{
    for (size_t i = 0; i < REFUSED_MAX; i++) {
        struct refused_client *c = &r->clients[i];
        if (c->last && !strcmp(c->user, user) && !strcmp(c->host, host)) {
            return c;
        }
    }
    return NULL;
}

void refused_add(struct refused *r, const char *user, const char *host, uint64_t now)
{
    struct refused_client *c = refused_find(r, user, host);
    if (!c) {
        c = &r->clients[0];
        for (size_t i = 1; i < REFUSED_MAX; i++) {
            c = r->clients[i].last < c->last ? &r->clients[i] : c;
        }
        *c = (struct refused_client){.since = now};
        snprintf(c->user, sizeof c->user, "%s", user);
        snprintf(c->host, sizeof c->host, "%s", host);
    }
    c->last = now;
}

void refused_passed(struct refused *r, const char *user, const char *host)
{
    struct refused_client *c = refused_find(r, user, host);
    if (c) {
        *c = (struct refused_client){0};
    }
}

const struct refused_client *refused_next(const struct refused *r, size_t *at, uint64_t now)
{
    while (*at < REFUSED_MAX) {
        const struct refused_client *c = &r->clients[(*at)++];
        if (c->last && now < c->last + (uint64_t)REFUSED_SHOWN_S * 1000000) {
            return c;
        }
    }
    return NULL;
}
