/* privileges.h: which privileges an account has on a database server, and which ones the account
 * for failovers needs. docs/accounts.md has the same list, with the reason for each. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_PRIVILEGES_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_PRIVILEGES_H

#include "protocol/dialect/privileges.h"
#include "tools/common/procedure/server.h"

/* Does this answer to SHOW GRANTS have the global privilege, by its name or through ALL? */
bool privileges_have(const struct result *grants, const char *name);

/* Fails unless our account has these privileges globally, and without a partial revoke. The list
 * ends with NULL. */
bool privileges_need(struct run *r, struct server *s, const char *const *names);
/* information_schema leaves out what an account may not see, without an error. This fails unless
 * our account sees all tables; with `definitions`, also all views, routines, triggers and events.
 */
bool privileges_need_to_see(struct run *r, struct server *s, bool definitions);

/* Appends a line "PRIVILEGE, ... ON OBJECT" for each object on which `grants` lack something, up to
 * this need. `grants` NULL: the account has nothing yet. `s` gives the dialect. */
void privileges_put_missing(const struct server *s, const struct result *grants,
                            enum privilege_need need, struct buf *lines);
/* The account of this connection, quoted for a GRANT. The next statement overwrites it. */
const char *privileges_own_account(struct run *r, struct server *s);

#endif
