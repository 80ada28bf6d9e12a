/* refused.h: a list of clients that were refused at login although they named an account for
 * replicas. Such a client is most likely a replica that still has an old password.
 *
 * Replicas give up after some attempts. So that operators still see them, a client stays on the
 * list for a day, or until it logs in. The list is bounded: a new client takes the place of the one
 * that was refused longest ago.
 *
 * Owner: node/serve/serve.c, on the loop. Pure; nothing has to be freed. */
#ifndef HOLDFAST_NODE_SERVE_REFUSED_H
#define HOLDFAST_NODE_SERVE_REFUSED_H

#include "protocol/base/time.h"

#include <stddef.h>
#include <stdint.h>

/* REFUSED_MAX: clients on the list. REFUSED_SHOWN_TIME: seconds that a client stays on it. */
constexpr int REFUSED_MAX = 16;
constexpr struct duration REFUSED_SHOWN_TIME = SECONDS(86400);

struct refused_client {
    char user[97];
    char host[64]; /* address, without port */
    /* first and last refusal; `last` is 0 if the entry is free */
    struct wall_time since, last;
};

struct refused {
    struct refused_client clients[REFUSED_MAX];
};

void refused_add(struct refused *r, const char *user, const char *host, struct wall_time now);
/* Removes the client from the list, because it has logged in. */
void refused_passed(struct refused *r, const char *user, const char *host);
/* Returns the next client; NULL at the end. Begin with *at = 0. */
const struct refused_client *refused_next(const struct refused *r, size_t *at,
                                          struct wall_time now);

#endif
