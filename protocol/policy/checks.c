/* checks.c: the table of server checks as an array, and lookups in it. */
#include "protocol/policy/checks.h"

#include <string.h>

const struct check_row CHECK_ROWS[CHECK_COUNT] = {
#define CHECK_ROW(name, asked, servers, dangers, effect, why, remedy) \
    {CHECK_##name, #name, ASKED_##asked, servers, dangers, CHECK_##effect, why, remedy},
    CHECKS(CHECK_ROW)
#undef CHECK_ROW
};

const char *const CHECK_EFFECT_NAMES[CHECK_BLOCKS + 1] = {"waived", "advises", "warns", "delays",
                                                          "blocks"};

const struct check_row *check_find(const char *name)
{
    for (size_t i = 0; i < CHECK_COUNT; i++) {
        if (!strcmp(CHECK_ROWS[i].name, name)) {
            return &CHECK_ROWS[i];
        }
    }
    return nullptr;
}

bool check_has(const struct check_row *c, unsigned dangers, enum check_effect least)
{
    return c->dangers & dangers && c->effect >= least;
}

void check_put_remedy(enum check_id check, const char *server, struct buf *text)
{
    const char *rest = CHECK_ROWS[check].remedy;
    for (const char *host; (host = strstr(rest, "HOST")); rest = host + strlen("HOST")) {
        buf_printf(text, "%.*s%s", (int)(host - rest), rest, server);
    }
    buf_str(text, rest);
}
