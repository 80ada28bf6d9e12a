/* vote.h: the current term and the vote cast in it, stored durably in one file. The file has two
 * copies of them, called slots.
 *
 * Each change is written to both slots, one after the other. Each write is durable before the next
 * begins, so a torn write leaves the other slot valid. Each slot also has a sequence number, which
 * grows with each change. At open, the slot with the higher number is used.
 *
 * Owner: raft/core/io.c. All calls block. Once libraft runs, they are made on the wal env. */
#ifndef HOLDFAST_RAFT_VOTE_H
#define HOLDFAST_RAFT_VOTE_H

#include "protocol/base/env.h"
#include "raft/core/floor.h"

struct vote;

[[nodiscard]] int vote_open(struct env *env, const char *dir, struct vote **vote,
                            struct errmsg *em);
void vote_close(struct vote *vote);
uint64_t vote_term(const struct vote *vote);
/* id of the node that got our vote in this term; 0: we have not voted */
uint64_t vote_for(const struct vote *vote);
struct floor vote_floor(const struct vote *vote);

void vote_set_floor(struct vote *vote, struct floor floor); /* the next vote_store writes it */
[[nodiscard]] int vote_store(struct vote *vote, uint64_t term, uint64_t id, struct errmsg *em);

#endif
