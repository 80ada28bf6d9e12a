/* account_hosts.h: the hosts from which Holdfast's accounts may log in to a database server. A list
 * has its patterns separated by commas. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_ACCOUNT_HOSTS_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_ACCOUNT_HOSTS_H

#include "tools/common/procedure/server.h"

constexpr int ACCOUNT_HOST_SIZE = 256; /* max bytes of a host name */

/* Returns false if the list has that host already, or the run has failed. */
bool account_hosts_add(struct run *r, struct buf *hosts, const char *host);
/* Adds the setting account_hosts, or else the addresses of the members that are known here. */
void account_hosts_find(struct run *r, const struct server *s, struct buf *hosts);
/* The same for new accounts, so the list is never empty. */
void account_hosts_choose(struct run *r, struct server *s, struct buf *hosts);
/* The address from which this program connects to the server. */
void account_hosts_find_own(struct run *r, struct server *s, char host[ACCOUNT_HOST_SIZE]);

/* Does this error number of a login mean that no account fits the client? */
bool account_hosts_is_refusal(const char *code);
/* Finds the client's address in the text of such an error. "": it has none. */
void account_hosts_find_denied(const char *error, char host[ACCOUNT_HOST_SIZE]);

#endif
