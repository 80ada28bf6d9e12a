/* names.h: the transactions that a user has named.
 *
 * A name is a GTID, a MySQL GTID set (uuid:5-9:12), a range of MariaDB (0-1-5..9), or FILE:POSITION
 * for a transaction without a GTID; FILE may have its era in front (2/mysql-bin.000007). Commas
 * or blanks separate several names. With "-", the names are read from standard input, which has the
 * output of `holdfast log find` as text or JSON. */
#ifndef HOLDFAST_TOOLS_ROWS_LOG_NAMES_H
#define HOLDFAST_TOOLS_ROWS_LOG_NAMES_H

#include "tools/common/procedure/run.h"

/* `log find` ends with a line that begins like this, if it fails after it has printed others */
#define LOG_INCOMPLETE "INCOMPLETE:"

struct txn_names;
struct log_place;
struct log_txn;

/* NULL: a word is invalid, or no transaction is named; the run has failed. */
struct txn_names *txn_names_read(struct run *r, char *const *words, size_t n);
void txn_names_free(struct txn_names *names); /* NULL is allowed */

/* Is this one of the named transactions? If so, it counts as found from now on. */
bool txn_names_take(struct txn_names *names, const struct log_txn *txn);
bool txn_names_all_found(const struct txn_names *names);
/* Fails, and names the missing transactions, unless all were found. */
bool txn_names_check_found(struct run *r, const struct txn_names *names);

/* Tells where a search for the named transactions has to begin. If some are named by GTID, appends
 * the earliest GTIDs to `gtids`, as a set. If some are named by file and position, sets *place to
 * the earliest one and returns true. */
[[nodiscard]] bool txn_names_first(const struct txn_names *names, struct buf *gtids,
                                   struct log_place *place);

#endif
