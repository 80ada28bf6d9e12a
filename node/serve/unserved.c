/* unserved.c: the list of replicas that do not get what they ask for; see unserved.h. */
#include "node/serve/unserved.h"

#include <string.h>

static struct unserved_replica *unserved_find(struct unserved *list,
                                              const struct unserved_replica *replica)
{
    for (struct unserved_replica *r = list->replicas; r < list->replicas + UNSERVED_MAX; r++) {
        if (time_is_set(r->last) && r->server_id == replica->server_id &&
            !strcmp(r->user, replica->user)) {
            return r;
        }
    }
    return nullptr;
}

/* A replica that is connected is still trying. */
static struct wall_time last_try(const struct unserved_replica *r, struct wall_time now)
{
    return r->connection_id ? now : r->last;
}

static bool has_left(const struct unserved_replica *r, struct wall_time now)
{
    return time_ge(now, time_add(last_try(r, now), UNSERVED_RETRY_TIME));
}

void unserved_add(struct unserved *list, const struct unserved_replica *replica,
                  struct wall_time now)
{
    struct unserved_replica *r = unserved_find(list, replica);
    struct wall_time since = r && !has_left(r, now) ? r->since : now;
    if (!r) {
        r = &list->replicas[0];
        for (size_t i = 1; i < UNSERVED_MAX; i++) {
            struct unserved_replica *other = &list->replicas[i];
            r = time_lt(last_try(other, now), last_try(r, now)) ? other : r;
        }
    }
    *r = *replica;
    r->since = since;
    r->last = now;
}

void unserved_remove(struct unserved *list, const struct unserved_replica *replica)
{
    struct unserved_replica *r = unserved_find(list, replica);
    /* An older connection of the same replica may end later. */
    if (r && (!r->connection_id || r->connection_id == replica->connection_id)) {
        *r = (struct unserved_replica){};
    }
}

const struct unserved_replica *unserved_next(const struct unserved *list, size_t *at,
                                             struct wall_time now)
{
    while (*at < UNSERVED_MAX) {
        const struct unserved_replica *r = &list->replicas[(*at)++];
        if (time_is_set(r->last) && !has_left(r, now) &&
            time_ge(last_try(r, now), time_add(r->since, UNSERVED_PATIENCE))) {
            return r;
        }
    }
    return nullptr;
}
