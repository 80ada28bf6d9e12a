/* verify.h: `holdfast verify`: compares replicas with the source. */
#ifndef HOLDFAST_TOOLS_ROWS_VERIFY_VERIFY_H
#define HOLDFAST_TOOLS_ROWS_VERIFY_VERIFY_H

#include "tools/common/procedure/server.h"

struct verify_options {
    struct server_list named;     /* none: all known replicas */
    const char *tables;           /* NULL: everything */
    unsigned long rate, max_rows; /* 0: not given */
    bool restart;                 /* do not continue an interrupted pass */
};

/* True: every replica equals the source. A difference does not fail the run. For the leader
 * (--unattended) it does one turn of the background verification, and fails only if all passes do.
 */
bool verify_replicas(struct run *r, const struct verify_options *options);

#endif
