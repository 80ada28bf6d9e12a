/* cluster_ledger.h: records which log entries are durable on the disk of each node, and since when.
 * It reads the bytes that the nodes write, and does not rely on what they say.
 *
 * Each write to a log segment is decoded at once. After a node has started, its segments are read
 * again from its disk. So it is always known which nodes would still have an entry if all of them
 * lost their power now.
 *
 * Owner: the test. */
#ifndef HOLDFAST_SIM_CLUSTER_LEDGER_H
#define HOLDFAST_SIM_CLUSTER_LEDGER_H

#include "tests/sim/env_sim.h"
#include "tests/sim/history.h"

struct ledger;

struct ledger *ledger_new(struct sim *sim, struct sim_host *const *nodes, size_t n,
                          const struct history *truth);
void ledger_free(struct ledger *ledger);

/* Takes a write of a living process (sim_see_writes). */
void ledger_write(struct ledger *ledger, struct sim_host *host, const char *path, const void *data,
                  size_t n, uint64_t at, struct duration durable);

/* The node has crashed. Its writes that were not durable may be lost, so they do not count until
 * ledger_started finds them. */
void ledger_crashed(struct ledger *ledger, size_t node);
/* The node has started. Reads its log from its disk: all entries there are durable. */
void ledger_started(struct ledger *ledger, size_t node);

/* The node's log up to this entry was replaced by a snapshot of another member, and the node has
 * the files. From now on this counts as if the node had that member's entries. */
void ledger_installed(struct ledger *ledger, size_t node, uint64_t index, uint64_t term);
void ledger_wiped(struct ledger *ledger, size_t node); /* the node has got an empty disk */
/* The node has got an old image of its disk, whose snapshot ends with this entry. The entries after
 * it are read at the next start. */
void ledger_set_back(struct ledger *ledger, size_t node, uint64_t snapshot);
/* The node's log is about to be damaged. A leader may still count its entries. */
void ledger_damaged(struct ledger *ledger, size_t node);
/* Sets the voters, with one element for each node. A majority of the previous voters counts too.
 * Before the first call all nodes are voters. */
void ledger_voters(struct ledger *ledger, const bool *votes);

/* Has a majority of the disks had the last byte before this position of the source's files since
 * `when`, in the same log entry? */
bool ledger_has(const struct ledger *ledger, size_t file, uint64_t pos, struct duration when);
/* the term of the entry on this node's disk; 0: the disk does not have it */
uint64_t ledger_term(const struct ledger *ledger, size_t node, uint64_t index);
/* Does a majority of the disks have this entry now? */
bool ledger_has_entry(const struct ledger *ledger, uint64_t index, uint64_t term);
/* Returns how many transactions, counted from the first one, have reached a majority of the
 * disks. */
size_t ledger_transactions(struct ledger *ledger);
/* writes for each node whether its log has the byte before this position, and since when */
void ledger_print(const struct ledger *ledger, size_t file, uint64_t pos, char *text, size_t size);

#endif
