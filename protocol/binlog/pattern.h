/* pattern.h: lists of tables with wildcards, as the options --table and --tables take them. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_PATTERN_H
#define HOLDFAST_PROTOCOL_BINLOG_PATTERN_H

#include "protocol/base/buf.h"
#include "protocol/base/err.h"

/* `patterns` is a list with commas, such as "shop.orders,shop.item*,audit". A pattern without a dot
 * means tables of any database. * and % match any text, ? one character. NULL matches every table,
 * and "" none. */
struct table_list {
    const char *patterns;
    bool ignores_case; /* of the letters A to Z */
};

struct pattern_part {
    const char *begin, *end;
};

/* Takes the next pattern from a list, and splits it at its dot. False: the list has ended. */
[[nodiscard]] bool pattern_next(const char **patterns, struct pattern_part *db,
                                struct pattern_part *table);

bool pattern_has_wildcard(struct pattern_part part);

/* Appends a pattern for this table to a list; if `table` is NULL, for all tables of the database. A
 * character that a list cannot have becomes a wildcard, so the pattern may match other tables too.
 */
void pattern_append(struct buf *list, const char *db, const char *table);

/* If `table` is NULL: may a table of this database match? */
bool table_list_has(const struct table_list *list, const char *db, const char *table);

/* The same for a list that does not ignore case. */
bool pattern_matches(const char *patterns, const char *db, const char *table);
bool pattern_may_match_in(const char *patterns, const char *db);

/* E_INVALID unless each pattern names both a database and a table. A list that grants access must
 * do so: somebody who writes "shop" means that database, and not a table of every database. */
[[nodiscard]] int pattern_check_qualified(const char *patterns, struct errmsg *em);

#endif
