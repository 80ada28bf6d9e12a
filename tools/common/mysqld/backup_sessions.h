/* backup_sessions.h: the sessions of `holdfast backup create` on a server.
 *
 * The command marks its own session with a named lock. It cannot mark those of the backup tool,
 * which are recognized as the later local sessions of the same account. A source change ends all of
 * them, so it does not depend on the backup host to react. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_BACKUP_SESSIONS_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_BACKUP_SESSIONS_H

#include "tools/common/procedure/server.h"

/* Marks this session. Returns false, without a failure, if another backup is running. */
bool backup_sessions_claim(struct run *r, struct server *s);
/* Marks a session that runs CLONE, which the server continues even after its client has died. */
bool backup_sessions_mark_clone(struct run *r, struct server *s);
/* Kills the sessions of any backup but the caller's own, and each CLONE. Returns true if there were
 * any. A failure is only a warning. */
bool backup_sessions_end(struct run *r, struct server *s);
/* Also waits until they are gone, for up to a minute. */
void backup_sessions_await_end(struct run *r, struct server *s);

#endif
