/* recovery_leftovers.c: removes the schema directories that a crash has left on a replica, and
 * restarts an applier that has stopped at one. */
#include "tools/ha/gate/recovery.h"

#include "tools/common/mysqld/channel_repair.h"
#include "tools/server/host/schema_directories.h"

void recovery_remove_leftovers(struct run *r, const struct local_server *s, struct leftovers *l)
{
    constexpr int APPLIER_S = 10; /* for an applier that has just met a leftover to stop */
    LOCAL_SERVER(session);
    if (!l->has_crashed || !s->dialect.has_atomic_ddl ||
        (l->is_done && clock_seconds() > l->watch_until) ||
        unsynced_read(s).stage != UNSYNCED_NONE) {
        return;
    }
    struct attempt attempt = run_attempt(r);
    local_server_log_in(r, s, &session);
    server_identify(r, &session);
    if (run_recover(r, attempt, nullptr)) {
        return; /* it is still starting */
    }
    if (!l->is_done && schema_directories_repair(r, s->dir, &session, &l->started)) {
        l->watch_until = clock_seconds() + APPLIER_S;
    }
    l->is_done = true;
    if (server_look(r, &session) && channel_has_met_leftover(&session)) {
        server_change(r, &session, "START %s SQL_THREAD", session.dialect.replica);
    }
    run_recover(r, attempt, "cannot check the schema directories");
}
