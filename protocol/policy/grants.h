/* grants.h: reads the answer to SHOW GRANTS, which includes the session's active roles.
 *
 * A privilege that one line grants can be withheld by another: by REVOKE with MySQL's
 * partial_revokes, and by DENY from MariaDB 13.1 on. */
#ifndef HOLDFAST_PROTOCOL_POLICY_GRANTS_H
#define HOLDFAST_PROTOCOL_POLICY_GRANTS_H

#include "protocol/dialect/dialect.h"
#include "protocol/wire/result.h"

/* Is the privilege granted on exactly this object, such as *.* or `shop`.*, and not denied
 * globally? ALL PRIVILEGES counts. `grants` may be NULL. */
bool grants_allow(const struct result *grants, const char *privilege, const char *object);
/* May the account log in while the server is at max_connections? */
bool grants_allow_reserve(const struct result *grants, const struct dialect *dialect);
/* Is it withheld on an object that begins with this text, or on a column of such an object? */
bool grants_withhold(const struct result *grants, const char *privilege, const char *prefix);
/* Finds a privilege that allows more than reading, locking and replicating, or that is unknown, and
 * writes its name. False: there is none. Roles that are not active do not count. */
[[nodiscard]] bool grants_find_writing(const struct result *grants, char *name, size_t size);
/* Does the host of an account admit every address, as % and 0.0.0.0/0 do? */
bool grants_host_is_anywhere(const char *host);

#endif
