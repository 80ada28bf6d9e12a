/* pattern.c: see pattern.h. */
#include "tools/log/pattern.h"

#include <string.h>

/* the character after this one, in UTF-8 */
static const char *next_character(const char *text)
{
    while ((*++text & 0xc0) == 0x80) {
    }
    return text;
}

static bool name_matches(const char *pattern, const char *end, const char *name)
{
    const char *after_star = NULL, *retry = NULL;
    while (*name) {
        if (pattern < end && (*pattern == '*' || *pattern == '%')) {
            after_star = ++pattern;
            retry = name;
        } else if (pattern < end && (*pattern == '?' || *pattern == *name)) {
            name = *pattern++ == '?' ? next_character(name) : name + 1;
        } else if (after_star) { /* the last star takes one more character */
            pattern = after_star;
            name = retry = next_character(retry);
        } else {
            return false;
        }
    }
    while (pattern < end && (*pattern == '*' || *pattern == '%')) {
        pattern++;
    }
    return pattern == end;
}

/* If `table` is NULL, only the name of the database is compared. */
static bool list_matches(const char *patterns, const char *db, const char *table)
{
    while (*(patterns += strspn(patterns, ", "))) {
        const char *end = patterns + strcspn(patterns, ",");
        const char *dot = memchr(patterns, '.', (size_t)(end - patterns));
        if ((!dot || name_matches(patterns, dot, db)) &&
            (!table || name_matches(dot ? dot + 1 : patterns, end, table))) {
            return true;
        }
        patterns = end;
    }
    return false;
}

bool pattern_matches(const char *patterns, const char *db, const char *table)
{
    return !patterns || list_matches(patterns, db, table);
}

bool pattern_may_match_in(const char *patterns, const char *db)
{
    return !patterns || list_matches(patterns, db, NULL);
}
