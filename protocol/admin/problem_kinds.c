/* problem_kinds.c: the table of problem_kinds.h as an array. */
#include "protocol/admin/problem_kinds.h"

#include <string.h>

#define ROW(name, effect, scope, delay, meaning) {#name, EFFECT_##effect, SCOPE_##scope, delay},
const struct problem_kind_row PROBLEM_KIND_ROWS[PROBLEM_KINDS_COUNT] = {PROBLEM_KINDS(ROW)};
#undef ROW

/* The leader gives the verdict, and it does not know the problems of the other nodes. */
#define FITS(name, effect, scope, delay, meaning) \
    static_assert(EFFECT_##effect != EFFECT_WEAKENED || SCOPE_##scope != SCOPE_NODE, \
                  #name ": a problem of one NODE cannot be WEAKENED");
PROBLEM_KINDS(FITS)
#undef FITS

const struct problem_kind_row *problem_kind_find(const char *name)
{
    for (size_t i = 0; i < PROBLEM_KINDS_COUNT; i++) {
        if (!strcmp(PROBLEM_KIND_ROWS[i].name, name)) {
            return &PROBLEM_KIND_ROWS[i];
        }
    }
    return nullptr;
}

const char *problem_severity(enum problem_kind kind)
{
    enum problem_effect effect = PROBLEM_KIND_ROWS[kind].effect;
    return effect == EFFECT_UNPROTECTED || effect == EFFECT_URGENT ? SEVERITY_CRITICAL
                                                                   : SEVERITY_WARNING;
}
