/* relay_account.h: the database account of a reader that uses the relay.
 *
 * A node sends that account's password to a replica, and prefers the least trusted one. If the
 * account is valid from anywhere, that replica's host can use it on the source. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_RELAY_ACCOUNT_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_RELAY_ACCOUNT_H

#include "tools/common/procedure/server.h"

/* Logs in to the source as run_db_user with r->password. Fails if that account is valid from
 * anywhere, with the statements that restrict it. If the login fails, it only says so. The run
 * cannot log in afterwards. */
bool relay_account_check(struct run *r);
/* Appends the accounts of the relay that are valid from anywhere on this server, as NAME@HOST. */
void relay_account_list_open(struct run *r, struct server *s, struct buf *accounts);

#endif
