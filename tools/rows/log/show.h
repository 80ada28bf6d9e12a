/* show.h: `holdfast log show`: prints the rows and the statements of transactions. */
#ifndef HOLDFAST_TOOLS_ROWS_LOG_SHOW_H
#define HOLDFAST_TOOLS_ROWS_LOG_SHOW_H

#include "tools/common/procedure/run.h"

/* NULL, 0 and false: not given. */
struct show_options {
    char *const *names; /* names.h */
    size_t n_names;
    uint32_t since;
    const char *tables; /* pattern.h */
    const char *key;    /* key.h */
    bool only_changed;  /* of an updated row, only the primary key and the changed columns */
    bool follow;        /* the names say only where to begin */
};

/* `holdfast log show`: prints the rows of the chosen transactions on standard output, while it
 * reads the binlog. */
void show_transactions(struct run *r, const struct show_options *options);

#endif
