/* catalog.h: the parts of the catalog that each flavour keeps in different tables. */
#ifndef HOLDFAST_PROTOCOL_DIALECT_CATALOG_H
#define HOLDFAST_PROTOCOL_DIALECT_CATALOG_H

#include "protocol/dialect/dialect.h"

#define CLONE_USER "holdfast_clone" /* exists on a donor and its recipient during a copy */

/* Follows the name of a column, and leaves out the server's own schemas. `Sys` is a user's. */
#define IS_USER_SCHEMA \
    " NOT IN (CAST('mysql' AS BINARY), CAST('sys' AS BINARY), 'information_schema', 'performance_schema')"
#define IS_REMOTE_ACCOUNT(user, host) \
    host " NOT IN ('localhost', '127.0.0.1', '::1') AND " user \
         " NOT IN ('PUBLIC', 'root', '', '" CLONE_USER "')"

/* `name` and `facts` are lists of SQL expressions. Servers of different versions describe the same
 * thing in different words, so `version_facts` count only between servers of one version. */
struct catalog_list {
    const char *what, *name, *facts, *version_facts, *from;
};

/* Returns list number `n` of those that this dialect has, or NULL after the last. */
const struct catalog_list *dialect_catalog_list(const struct dialect *d, size_t n);

#endif
