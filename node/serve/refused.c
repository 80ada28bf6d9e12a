/* refused.c: the list of replicas whose login was refused; see refused.h. */
#include "node/serve/refused.h"

#include <stdio.h>
#include <string.h>

static struct refused_client *refused_find(struct refused *r, const char *user, const char *host)
{
    for (size_t i = 0; i < REFUSED_MAX; i++) {
        struct refused_client *c = &r->clients[i];
        if (c->last && !strcmp(c->user, user) && !strcmp(c->host, host)) {
            return c;
        }
    }
    return nullptr;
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
        *c = (struct refused_client){};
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
    return nullptr;
}
