/* key.h: the rows that the option --key names, such as id=42 or shop=3,code='a,b'.
 *
 * A column is a name, or its position: @1. A value is written as `holdfast log show` prints it; the
 * quotes are needed only around a comma. Texts are compared exactly, without their collation. A row
 * matches if it has all the values before the change, or all of them after it. */
#ifndef HOLDFAST_TOOLS_ROWS_LOG_KEY_H
#define HOLDFAST_TOOLS_ROWS_LOG_KEY_H

#include "tools/rows/log/decoder.h"

struct row_key;

/* NULL: the text is invalid, and the run has failed. */
struct row_key *row_key_read(struct run *r, const char *text);
void row_key_free(struct row_key *key); /* NULL is allowed */

/* Prepares for rows of this map, in that transaction. False: none of them can match. */
bool row_key_begin(struct row_key *key, const struct table_map *map, const struct log_txn *txn);
bool row_key_matches(struct row_key *key, enum rows_kind kind, const struct cell *before,
                     const struct cell *after);
/* Does both for an item LOG_ROWS, and returns how many of its rows match. */
uint64_t row_key_count(struct row_key *key, const struct table_map *map,
                       const struct log_item *item);

/* The transaction has changed rows that cannot be searched, for example in statement format. */
void row_key_miss(struct row_key *key, const struct log_txn *txn);
/* Warns of transactions that could not be searched, and of columns that no table had. */
void row_key_report(const struct row_key *key);

#endif
