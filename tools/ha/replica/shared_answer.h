/* shared_answer.h: lets the children of `holdfast replica watch` share the answer to one statement.
 *
 * Every child needs the same facts about the cluster once a second. If each asked, the leader would
 * do that work for every replica on every node, on the thread that sends the ACKs.
 *
 * The parent opens the struct before it forks. With a struct of zeros, nothing is shared. */
#ifndef HOLDFAST_TOOLS_HA_REPLICA_SHARED_ANSWER_H
#define HOLDFAST_TOOLS_HA_REPLICA_SHARED_ANSWER_H

#include "protocol/wire/result.h"

struct shared_answer {
    bool is_open;
    int fd;          /* a file in memory */
    double taken_at; /* when this process last called shared_answer_take (clock_seconds) */
};

void shared_answer_open(struct shared_answer *shared);

/* Replaces `rows` by the answer to a question that another process has asked within the last 200
 * ms, and after this one's previous call. False: there is none. Then ask the node, and call
 * shared_answer_give, for which the other processes wait a moment. */
[[nodiscard]] bool shared_answer_take(struct shared_answer *shared, struct result *rows);
/* `rows` is NULL if the node has not answered. */
void shared_answer_give(struct shared_answer *shared, const struct result *rows);

#endif
