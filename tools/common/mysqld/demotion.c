/* demotion.c: ends the client sessions of an old source, takes it offline, and brings it back
 * online. */
#include "tools/common/mysqld/demotion.h"

#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/procedure/known_servers.h"

#include <string.h>

bool demotion_has_prepared_xa(struct run *r, struct server *s)
{
    LOCAL_RESULT(before);
    if (!server_query(r, s, "XA RECOVER", &before) || !before.nrows) {
        return false;
    }
    clock_nap();
    server_ask(r, s, "XA RECOVER");
    for (size_t i = 0; i < before.nrows; i++) {
        for (size_t k = 0; k < r->rows.nrows; k++) {
            if (!strcmp(run_cell_in(r, &before, i, "data"), run_cell(r, k, "data"))) {
                return true;
            }
        }
    }
    return false;
}

const char *demotion_obstacle(struct run *r, struct server *s)
{
    static const char *const clauses[] = {
        [OFFLINE_FOR_HOOK] = "the failover hook succeeded",
        [OFFLINE_FOR_XA] =
            "its prepared XA transactions are committed or rolled back on the source"};
    struct policy policy = run_policy(r);
    struct known_server k;
    if (policy.mode != MODE_MANAGED || !known_server_read(r, s->server_id, &k) ||
        !(k.status.replaced_by || k.demotion_pending)) {
        return nullptr;
    }
    return clauses[decide_offline(&policy, k.hook_is_pending, demotion_has_prepared_xa(r, s))];
}

bool demotion_end_sessions(struct run *r, struct server *s)
{
    if (s->has_lost_clients || !semi_sync_check_no_waiting(r, s)) {
        return run_ok(r);
    }
    if (demotion_obstacle(r, s)) {
        known_server_note_demotion(r, s->server_id, true);
        read_only_take_offline(r, s);
        known_servers_read(r); /* for the limit of connections that it has stored */
    }
    s->has_lost_clients = read_only_end_clients(r, s);
    return run_ok(r);
}

bool demotion_finish(struct run *r, struct server *s, double seconds)
{
    double end = clock_seconds() + seconds;
    for (const char *obstacle;
         read_only_is_offline(r, s) && (obstacle = demotion_obstacle(r, s));) {
        if (clock_seconds() >= end) {
            known_server_note_demotion(r, s->server_id, true);
            run_say(r, "%s stays offline until %s. The leader then brings it online.", s->name,
                    obstacle);
            return false;
        }
        clock_nap();
    }
    read_only_admit_clients(r, s);
    return known_server_note_demotion(r, s->server_id, false);
}
