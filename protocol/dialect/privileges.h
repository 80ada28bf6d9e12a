/* privileges.h: the privileges that the failover account needs in each dialect. */
#ifndef HOLDFAST_PROTOCOL_DIALECT_PRIVILEGES_H
#define HOLDFAST_PROTOCOL_DIALECT_PRIVILEGES_H

#include "protocol/dialect/dialect.h"

#define ALL_OBJECTS "*.*"

enum privilege_need {
    NEEDED_TO_PROMOTE,
    NEEDED_TO_SWITCH,
    NEEDED_BY_LEADER, /* to compare a server, and to restore or disable scheduled events */
    NEEDED_TO_WATCH   /* not a step of this scale: all that a replica needs that is no candidate */
};

struct privilege {
    const char *name, *object;
    unsigned mysql_since, mariadb_since; /* the first version on which it is needed */
    enum privilege_need need;
};

/* Returns privilege number `n` of those that this dialect needs, or NULL after the last. Privileges
 * on the same object are consecutive. */
const struct privilege *dialect_privilege(const struct dialect *d, size_t n);
/* The same for a replica that is no candidate. */
const struct privilege *dialect_watch_privilege(const struct dialect *d, size_t n);

#endif
