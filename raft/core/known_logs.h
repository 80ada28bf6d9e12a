/* known_logs.h: remembers how far the other members' logs are known to reach, in the file
 * raft/peers.
 *
 * A member that comes back with less than it once acknowledged has an old image of its disk. The
 * other members must refuse it. While a node runs, it knows what the others have told it. This file
 * keeps that knowledge for the node's next start. It is written when the node shuts down cleanly,
 * and every few seconds if there is something new. If all nodes crash simultaneously, what was
 * acknowledged in the last seconds is not remembered.
 *
 * Owner: raft/core/io.c; loop env. The file is written on the env `writer`. */
#ifndef HOLDFAST_RAFT_KNOWN_LOGS_H
#define HOLDFAST_RAFT_KNOWN_LOGS_H

#include "protocol/base/env.h"

constexpr int KNOWN_LOGS_MAX = 16;

struct known_log {
    uint64_t id, incarnation;
    uint64_t held; /* the member has all committed entries up to this index */
    uint64_t term; /* the member has been in this term, or in a later one */
};

struct known_logs;

/* Reads the file, or creates it. A damaged file, or one of a newer version, is logged and counts as
 * empty. */
[[nodiscard]] int known_logs_open(struct env *loop, const char *dir, struct env *writer,
                                  struct known_logs **known, struct errmsg *em);
/* Call this when the writer env has ended. NULL is fine. */
void known_logs_close(struct known_logs *known);

/* `rows`: the members, and what each is known to have now. If more is remembered of a member
 * already, that stays. Nodes that are not in the list are forgotten. */
void known_logs_take(struct known_logs *known, const struct known_log *rows, size_t n);
/* Forgets that any member had entries after `index`. */
void known_logs_limit(struct known_logs *known, uint64_t index);
/* If there is something new, lets the writer env write the file, and does not wait for it. If the
 * write fails, the process ends. */
void known_logs_store(struct known_logs *known);

/* Returns how far the log of this member's data directory is known to reach; NULL: unknown. */
const struct known_log *known_logs_of(const struct known_logs *known, uint64_t id,
                                      uint64_t incarnation);

#endif
