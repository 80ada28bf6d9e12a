/* budget.h: limits the memory that clients can make a node hold: for all sessions together, and for
 * the sessions of each account.
 *
 * It counts what clients control, such as incomplete packets, answers that they do not read,
 * prepared statements and user variables. Small amounts are counted but never refused, so that a
 * client that needs a lot of memory cannot stop the others. May be called on any thread.
 *
 * Events that wait for slow replicas are not counted here: dump.c limits them. */
#ifndef HOLDFAST_NODE_SERVE_BUDGET_H
#define HOLDFAST_NODE_SERVE_BUDGET_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

enum {
    BUDGET_ALL = 96 << 20,   /* bytes for all sessions */
    BUDGET_EACH = 48 << 20,  /* bytes for the sessions of one account */
    BUDGET_SMALL = 64 << 10, /* bytes that a session always gets */
    /* number of counters; accounts whose names have the same hash share one */
    BUDGET_ACCOUNTS = 256
};

struct budget {
    _Atomic size_t all, of_account[BUDGET_ACCOUNTS];
};

/* The memory that one session uses. Initialize it with zeros. */
struct budget_part {
    size_t bytes, account; /* account: index in budget.of_account */
};

/* Sets the memory that the session holds to `bytes`. False: that is too much, and nothing changes.
 * Less than before is always accepted. */
bool budget_take(struct budget *budget, struct budget_part *part, size_t bytes);
/* From now on, counts the session's memory against this account. */
void budget_name(struct budget *budget, struct budget_part *part, const char *account);

#endif
