/* gtid_start.c: the rules by which a MariaDB source accepts a replica's position; see
 * gtid_start.h. */
#include "protocol/binlog/gtid_start.h"

#include <stdio.h>
#include <string.h>

enum gtid_start gtid_start_of(const struct gtid *asked, const struct gtid_set *state,
                              const struct gtid_set *until, bool ignores_duplicates)
{
    struct gtid newest, end;
    if (gtid_set_contains(state, asked)) {
        return GTID_START_LOGGED;
    }
    if (!gtid_set_newest(state, asked->domain, &newest)) {
        return GTID_START_FOREIGN;
    }
    if (ignores_duplicates && newest.gno < asked->gno) {
        return GTID_START_DUPLICATE;
    }
    if (until && (!gtid_set_newest(until, asked->domain, &end) || gtid_set_contains(state, &end))) {
        return GTID_START_AFTER_END;
    }
    return GTID_START_UNKNOWN;
}

void gtid_start_print_applied(const struct gtid_set *applied, const struct gtid_set *state,
                              uint32_t server_id, size_t max, struct buf *out)
{
    struct gtid asked, after;
    for (size_t at = 0; gtid_set_next(applied, &at, &asked, nullptr);) {
        char from[GTID_TEXT_SIZE], to[GTID_TEXT_SIZE] = "";
        char relation = '=';
        gtid_text(&asked, from, sizeof from);
        if (gtid_set_contains(state, &asked)) {
            gtid_text(&asked, to, sizeof to);
        } else if (gtid_set_last(state, asked.domain, server_id, &after) && after.gno > asked.gno) {
            /* The source has continued to count from the number that it had applied. */
            after.gno = asked.gno;
            gtid_text(&after, to, sizeof to);
        } else {
            relation = '>';
            if (gtid_set_newest(state, asked.domain, &after)) {
                gtid_text(&after, to, sizeof to);
            }
        }
        if (out->len + strlen(from) + strlen(to) + 2 <= max) {
            buf_printf(out, "%s%s%c%s", out->len ? "," : "", from, relation, to);
        }
    }
}

bool gtid_start_find_applied(const char *text, const struct gtid *asked, struct gtid *after,
                             enum gtid_start *start)
{
    char from[GTID_TEXT_SIZE], to[GTID_TEXT_SIZE];
    gtid_text(asked, from, sizeof from);
    size_t n = strlen(from);
    for (const char *p = text; p && *p; p += strcspn(p, ","), p += *p == ',') {
        if (!strncmp(p, from, n) && (p[n] == '=' || p[n] == '>')) {
            snprintf(to, sizeof to, "%.*s", (int)strcspn(p + n + 1, ","), p + n + 1);
            *start = p[n] == '=' ? GTID_START_APPLIED : GTID_START_LOGGED;
            *after = (struct gtid){.flavour = FLAVOUR_NONE};
            return !to[0] || (gtid_parse(after, FLAVOUR_MARIADB, to, nullptr) == 0 &&
                              after->domain == asked->domain);
        }
    }
    return false;
}
