/* refused.c: the list of replicas whose login was refused; see refused.h. */
#include "node/serve/refused.h"

#include <stdio.h>
#include <string.h>

static struct refused_client *refused_find(struct refused *r, const char *user, const char *host)
{
    for (size_t i = 0; i < REFUSED_MAX; i++) {
        struct refused_client *c = &r->clients[i];
        if (time_is_set(c->last) && !strcmp(c->user, user) && !strcmp(c->host, host)) {
            return c;
        }
    }
    return nullptr;
}

void refused_add(struct refused *r, const char *user, const char *host, struct wall_time now)
{
    struct refused_client *c = refused_find(r, user, host);
    if (!c) {
        c = &r->clients[0];
        for (size_t i = 1; i < REFUSED_MAX; i++) {
            c = time_lt(r->clients[i].last, c->last) ? &r->clients[i] : c;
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

const struct refused_client *refused_next(const struct refused *r, size_t *at, struct wall_time now)
{
    while (*at < REFUSED_MAX) {
        const struct refused_client *c = &r->clients[(*at)++];
        if (time_is_set(c->last) && time_lt(now, time_add(c->last, REFUSED_SHOWN_TIME))) {
            return c;
        }
    }
    return nullptr;
}
