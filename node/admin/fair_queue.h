/* fair_queue.h: a queue in which accounts take turns. However much one account has queued, another
 * one waits for at most one of its items. Each connection has one statement at a time, so the limit
 * on connections bounds the queue. Initialize it with zeros. */
#ifndef HOLDFAST_NODE_ADMIN_FAIR_QUEUE_H
#define HOLDFAST_NODE_ADMIN_FAIR_QUEUE_H

struct fair_queue {
    struct fair_line *lines; /* one for each account that has items; the first has the next turn */
};

void fair_queue_push(struct fair_queue *q, const char *account, void *item);
void *fair_queue_pop(struct fair_queue *q); /* NULL: it is empty, and holds no memory */

#endif
