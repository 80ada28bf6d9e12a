/* budget.h: limits the connections of clients, and the memory that they can make a node hold: for
 * all sessions together, and for the sessions of each account.
 *
 * An account may have three quarters of max_connections. The accounts that a failover needs have a
 * reserve beyond both limits.
 *
 * Of the memory, it counts what clients control, such as incomplete packets, answers that they do
 * not read, prepared statements and user variables. Small amounts are counted but never refused, so
 * that a client that needs a lot of memory cannot stop the others. May be called on any thread.
 *
 * Events that wait for slow replicas are not counted here: dump.c limits them. */
#ifndef HOLDFAST_NODE_SERVE_BUDGET_H
#define HOLDFAST_NODE_SERVE_BUDGET_H

#include <stdatomic.h>
#include <stddef.h>

constexpr int BUDGET_ALL = 96 << 20;   /* bytes for all sessions */
constexpr int BUDGET_EACH = 48 << 20;  /* bytes for the sessions of one account */
constexpr int BUDGET_SMALL = 64 << 10; /* bytes that a session always gets */
/* number of counters; accounts whose names have the same hash share one */
constexpr int BUDGET_ACCOUNTS = 4096;

struct budget {
    _Atomic size_t all, of_account[BUDGET_ACCOUNTS]; /* bytes */
    _Atomic size_t connections_max;
    _Atomic size_t connections, connections_of[BUDGET_ACCOUNTS], reserved_by[BUDGET_ACCOUNTS];
    _Atomic size_t reads_of[BUDGET_ACCOUNTS]; /* relays that hold back the account's dumps */
};

/* What one session uses. Initialize it with zeros. */
struct budget_part {
    size_t bytes, account; /* account: index in budget.of_account */
    enum { SLOT_NONE, SLOT_ORDINARY, SLOT_RESERVED } slot;
};

/* Sets the memory that the session holds to `bytes`. False: that is too much, and nothing changes.
 * Less than before is always accepted. */
[[nodiscard]] bool budget_take(struct budget *budget, struct budget_part *part, size_t bytes);
/* From now on, counts the session against this account, which may have `reserve` connections
 * beyond the limits. False: it has too many. */
[[nodiscard]] bool budget_log_in(struct budget *budget, struct budget_part *part,
                                 const char *account, size_t reserve);
void budget_log_out(struct budget *budget, struct budget_part *part);

#endif
