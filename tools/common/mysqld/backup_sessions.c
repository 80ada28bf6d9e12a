/* backup_sessions.c: marks, finds and ends the sessions of a backup. A client that imitates a mark
 * gets only the sessions of its own account killed. It can also make a backup fail, by taking its
 * mark first. */
#include "tools/common/mysqld/backup_sessions.h"

#include <stdlib.h>

#define MARK(kind, id) "CONCAT('holdfast_" kind "_', " id ")"
#define HAS_MARK(kind, id) "IS_USED_LOCK(" MARK(kind, id) ") = " id

/* The marked sessions, and the later ones of a backup's account. A dependent subquery would take
 * seconds with thousands of local clients. */
/* clang-format off */
#define BACKUP_SESSIONS \
    "SELECT ID FROM information_schema.PROCESSLIST p LEFT JOIN " \
    "(SELECT USER AS Owner, MIN(ID) AS Oldest FROM information_schema.PROCESSLIST " \
    "WHERE ID <> CONNECTION_ID() AND " HAS_MARK("backup", "ID") " GROUP BY USER) m ON Owner = USER " \
    "WHERE HOST = 'localhost' AND ID <> CONNECTION_ID() AND (" HAS_MARK("staging", "ID") " OR Oldest <= ID) ORDER BY ID"
/* clang-format on */

static bool backup_sessions_take(struct run *r, struct server *s, const char *mark)
{
    return value_is_yes(server_value(r, s, "SELECT GET_LOCK(%s, 0)", mark)) ||
           run_fail(r, ERROR_already_running, "session %s of %s holds the named lock of the backup",
                    server_value(r, s, "SELECT IS_USED_LOCK(%s)", mark), s->name);
}

bool backup_sessions_claim(struct run *r, struct server *s)
{
    backup_sessions_take(r, s, MARK("backup", "CONNECTION_ID()"));
    return !server_value(
               r, s,
               "SELECT 1 FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() "
               "AND USER = SUBSTRING_INDEX(USER(), '@', 1) AND " HAS_MARK("backup", "ID"))[0] &&
           run_ok(r);
}

bool backup_sessions_mark_clone(struct run *r, struct server *s)
{
    return backup_sessions_take(r, s, MARK("staging", "CONNECTION_ID()"));
}

bool backup_sessions_end(struct run *r, struct server *s)
{
    LOCAL_RESULT(sessions);
    struct attempt attempt = run_attempt(r);
    server_query(r, s, BACKUP_SESSIONS, &sessions);
    run_recover(r, attempt, "a backup may still be running");
    if (sessions.nrows) {
        run_step(r, "Cancel the backup of %s", s->name);
    }
    for (size_t i = 0; i < sessions.nrows; i++) {
        server_change(r, s, "KILL %llu", strtoull(run_cell_in(r, &sessions, i, "ID"), nullptr, 10));
        run_recover(r, attempt, nullptr); /* it has just ended */
    }
    return sessions.nrows;
}

void backup_sessions_await_end(struct run *r, struct server *s)
{
    for (double end = clock_seconds() + 60;
         backup_sessions_end(r, s) && !r->options.dry_run && clock_seconds() < end;) {
        clock_sleep(1000);
    }
}
