/* unserved.h: a list of the replicas that do not get what they ask for, although they see no error.
 *
 * Such a replica waits for a place that this node does not have, or its dumps are closed, and it
 * connects again. It stays on the list across those connections, until it is served or refused. The
 * list is bounded: a new replica takes the place of the one that was seen longest ago.
 *
 * Owner: node/serve/serve.c, on the loop. Pure; nothing has to be freed. */
#ifndef HOLDFAST_NODE_SERVE_UNSERVED_H
#define HOLDFAST_NODE_SERVE_UNSERVED_H

#include "protocol/admin/limits.h"
#include "protocol/base/time.h"

#include <stddef.h>
#include <stdint.h>

constexpr int OBSTACLE_SIZE = 160; /* bytes */
/* A shorter wait is normal, because a replica may have read from a node that was further ahead. */
constexpr struct duration UNSERVED_PATIENCE = SECONDS(10);
/* how long a replica is listed after its connection has ended; by default it retries after 60 s */
constexpr struct duration UNSERVED_RETRY_TIME = SECONDS(70);

struct unserved_replica {
    char user[97];
    uint32_t server_id;
    char peer[64];
    uint32_t connection_id; /* 0: its last connection has ended */
    char obstacle[OBSTACLE_SIZE];
    struct wall_time since, last; /* `last` is 0 if the entry is free */
};

struct unserved {
    struct unserved_replica replicas[UNSERVED_MAX];
};

/* Both ignore the times in `replica`. */
void unserved_add(struct unserved *list, const struct unserved_replica *replica,
                  struct wall_time now);
void unserved_remove(struct unserved *list, const struct unserved_replica *replica);
/* Returns the next replica that has tried for UNSERVED_PATIENCE; NULL at the end. Begin with *at =
 * 0. */
const struct unserved_replica *unserved_next(const struct unserved *list, size_t *at,
                                             struct wall_time now);

#endif
