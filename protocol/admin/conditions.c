/* conditions.c: the rows of conditions.h. */
#include "protocol/admin/conditions.h"

#include <string.h>

const struct condition CONDITION_ROWS[CONDITION_COUNT] = {
#define CONDITION_ROW(name, asked, servers, dangers, effect, why, remedy) \
    {#name, ASKED_##asked, servers, dangers, CONDITION_##effect, why, remedy},
    CONDITIONS(CONDITION_ROW)
#undef CONDITION_ROW
};

const char *const CONDITION_EFFECT_NAMES[CONDITION_BLOCKS + 1] = {"advises", "warns", "delays",
                                                                  "blocks"};

const struct condition *condition_find(const char *name)
{
    for (size_t i = 0; i < CONDITION_COUNT; i++) {
        if (!strcmp(CONDITION_ROWS[i].name, name)) {
            return &CONDITION_ROWS[i];
        }
    }
    return NULL;
}

bool condition_has(const struct condition *c, unsigned dangers, enum condition_effect least)
{
    return c->dangers & dangers && c->effect >= least;
}
