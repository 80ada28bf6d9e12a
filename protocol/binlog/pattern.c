/* pattern.c: parses and matches lists of table names with wildcards. */
#include "protocol/binlog/pattern.h"

#include <string.h>

/* the character after this one, in UTF-8 */
static const char *next_character(const char *text)
{
    while ((*++text & 0xc0) == 0x80) {
    }
    return text;
}

static bool is_same_byte(char a, char b, bool ignores_case)
{
    return a == b || (ignores_case && (a ^ b) == 0x20 && (a | 0x20) >= 'a' && (a | 0x20) <= 'z');
}

static bool name_matches(const char *pattern, const char *end, const char *name, bool ignores_case)
{
    const char *after_star = nullptr, *retry = nullptr;
    while (*name) {
        if (pattern < end && (*pattern == '*' || *pattern == '%')) {
            after_star = ++pattern;
            retry = name;
        } else if (pattern < end &&
                   (*pattern == '?' || is_same_byte(*pattern, *name, ignores_case))) {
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

bool pattern_next(const char **patterns, struct pattern_part *db, struct pattern_part *table)
{
    static const char any[] = "*";
    const char *begin = *patterns + strspn(*patterns, ", "), *end = begin + strcspn(begin, ",");
    const char *dot = memchr(begin, '.', (size_t)(end - begin));
    *db = dot ? (struct pattern_part){begin, dot} : (struct pattern_part){any, any + 1};
    *table = (struct pattern_part){dot ? dot + 1 : begin, end};
    *patterns = end;
    return begin < end;
}

bool pattern_has_wildcard(struct pattern_part part)
{
    while (part.begin < part.end && !strchr("*%?", *part.begin)) {
        part.begin++;
    }
    return part.begin < part.end;
}

static void append_name(struct buf *list, const char *name)
{
    for (; *name; name++) {
        buf_u8(list, (uint8_t)(strchr(",. *%`\"'\\", *name) ? '?' : *name));
    }
}

void pattern_append(struct buf *list, const char *db, const char *table)
{
    buf_str(list, list->len ? "," : "");
    append_name(list, db);
    buf_str(list, table ? "." : ".*");
    append_name(list, table ? table : "");
}

bool table_list_has(const struct table_list *list, const char *db, const char *table)
{
    struct pattern_part d, t;
    if (!list->patterns) {
        return true;
    }
    for (const char *rest = list->patterns; pattern_next(&rest, &d, &t);) {
        if (name_matches(d.begin, d.end, db, list->ignores_case) &&
            (!table || name_matches(t.begin, t.end, table, list->ignores_case))) {
            return true;
        }
    }
    return false;
}

bool pattern_matches(const char *patterns, const char *db, const char *table)
{
    return table_list_has(&(struct table_list){.patterns = patterns}, db, table);
}

bool pattern_may_match_in(const char *patterns, const char *db)
{
    return pattern_matches(patterns, db, nullptr);
}

int pattern_check_qualified(const char *patterns, struct errmsg *em)
{
    do {
        patterns += strspn(patterns, " ");
        size_t n = strcspn(patterns, ","), db = strcspn(patterns, ".,");
        if (db == 0 || db + 1 >= n || patterns[n - 1] == ' ' ||
            db + 1 + strcspn(patterns + db + 1, ".,") < n || strcspn(patterns, "`\"'\\") < n) {
            return err_set(
                em, E_INVALID,
                "invalid table '%.*s'; write DATABASE.TABLE or DATABASE.*, without quotes or backslashes",
                (int)(n < 130 ? n : 130), patterns);
        }
        patterns += n;
    } while (*patterns++);
    return 0;
}
