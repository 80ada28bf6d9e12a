/* pattern.h: the tables that the option --table names. */
#ifndef HOLDFAST_TOOLS_LOG_PATTERN_H
#define HOLDFAST_TOOLS_LOG_PATTERN_H

#include <stdbool.h>

/* `patterns` is a list with commas, such as "shop.orders,shop.item*,audit". A pattern without a dot
 * means tables of any database. * and % stand for any text, ? for one character. NULL matches
 * every table. */
bool pattern_matches(const char *patterns, const char *db, const char *table);
/* May a table of this database match? */
bool pattern_may_match_in(const char *patterns, const char *db);

#endif
