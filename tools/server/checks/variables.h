/* variables.h: compares the global variables of a candidate with those of the source, for the check
 * `variables`. */
#ifndef HOLDFAST_TOOLS_SERVER_CHECKS_VARIABLES_H
#define HOLDFAST_TOOLS_SERVER_CHECKS_VARIABLES_H

#include "tools/common/procedure/server.h"

struct global_variables {
    struct result all; /* the answer to SHOW GLOBAL VARIABLES; no rows: the variables are unknown */
    struct dialect dialect;
    char system_offsets[48]; /* of the machine's time zone from UTC, in January and in July */
};

void variables_free(struct global_variables *v);
#define LOCAL_VARIABLES(name) \
    __attribute__((cleanup(variables_free))) struct global_variables name = {.all = rows_new()}

/* If the server refuses a query, the variables stay unknown, and the run does not fail. */
void variables_read(struct run *r, struct server *s, struct global_variables *v);
static inline bool variables_are_known(const struct global_variables *v)
{
    return v && v->all.nrows;
}

struct variable_difference {
    const char *name, *value, *source_value; /* they belong to the compared variables */
};
/* Finds the next unexpected difference, from *at on. False: there is none. */
[[nodiscard]] bool variables_next_difference(const struct global_variables *own,
                                             const struct global_variables *source, size_t *at,
                                             struct variable_difference *d);

#endif
