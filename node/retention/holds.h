/* holds.h: an account with a hold keeps binlog files for its readers, even while they are
 * disconnected. docs/readers.md describes the user-visible behaviour.
 *
 * Each reader, known by its server_id, has a place: a record in the replicated state with the
 * oldest file that it may ask for. The leader moves the places according to what the nodes have
 * sent (roster.h). Readers confirm nothing, so a place follows only after replica_grace.
 *
 * Example: at 10:00 a reader is being sent file 7, at 11:00 file 9. Its place moves to 7 only then.
 * It crashes at 11:30, and comes back days later with the position that it saved at 11:29.
 *
 * Everything runs on the loop. */
#ifndef HOLDFAST_NODE_RETENTION_HOLDS_H
#define HOLDFAST_NODE_RETENTION_HOLDS_H

#include "protocol/admin/limits.h"
#include "raft/state/state.h"

struct control;
struct problem_list;

/* Gives one place of this account after the other. Begin with *at = 0. */
const struct record_place *holds_next_place(const struct state *state,
                                            const struct user_account *account, size_t *at);
bool holds_exist(const struct state *state);
/* The account's --hold-max, or else a default that follows the rate of the binlog. */
uint64_t holds_max_bytes(const struct control *control, const struct user_account *account);
/* The size of the closed files from the place on. */
uint64_t holds_bytes(const struct state *state, const struct record_place *place);
bool holds_is_connected(const struct control *control, const struct user_account *account,
                        const struct record_place *place);

struct oldest_hold {
    size_t at; /* the number of the oldest file that is held; SIZE_MAX: none is */
    const struct user_account *account;
    const struct record_place *place; /* NULL: the hold is new, and keeps all files for a moment */
};
struct oldest_hold holds_oldest(const struct state *state);

/* "account cdc@% server_id 77"; `place` may be NULL. */
struct hold_name {
    char text[176];
};
struct hold_name holds_name(const struct user_account *account, const struct record_place *place);

/* Call it every second. On the leader it makes, moves and gives up places. */
void holds_renew(struct control *control);
/* On the leader: gives up the places at the oldest held file, because a disk is about to fill. */
void holds_give_up_oldest(struct control *control);
void holds_find_problems(const struct control *control, struct problem_list *list);

#endif
