/* read_only.c: stops and allows writes on a server. */
#include "tools/ops/read_only.h"

#include "tools/ops/known_servers.h"

#include <inttypes.h>
#include <stdio.h>

bool read_only_set(struct run *r, struct server *s)
{
    const char *name = s->flavour == FLAVOUR_MYSQL ? "super_read_only" : "read_only";
    char sql[64];
    snprintf(sql, sizeof sql, "SET GLOBAL %s = ON", name);
    return value_is_yes(server_value(r, s, "SELECT @@GLOBAL.%s", name)) ||
           server_lock_quickly(r, s, sql);
}

bool read_only_stop_all_writes(struct run *r, struct server *s)
{
    if (value_is_yes(server_value(r, s, "SELECT @@GLOBAL.event_scheduler"))) {
        server_change(r, s, "SET GLOBAL event_scheduler = OFF");
    }
    read_only_set(r, s);
    /* MariaDB's read_only does not stop administrators. This lock does, until UNLOCK TABLES. */
    if (s->flavour == FLAVOUR_MARIADB && !s->locked) {
        s->locked = server_lock_quickly(r, s, "FLUSH TABLES WITH READ LOCK");
    }
    return run_ok(r);
}

bool read_only_unlock(struct run *r, struct server *s)
{
    if (s->locked) {
        s->locked = !server_change(r, s, "UNLOCK TABLES");
    }
    return run_ok(r);
}

bool read_only_at_start(struct run *r, struct server *s)
{
    if (s->persists) {
        server_change(r, s, "SET PERSIST_ONLY read_only = ON, super_read_only = ON");
        known_server_alter(r, s->server_id, "SET starts_read_only = 1");
    }
    return run_ok(r);
}

bool read_only_allow_writes(struct run *r, struct server *s)
{
    bool only_now = run_setting_is_on(r, "start_read_only");
    read_only_unlock(r, s);
    if (only_now && !known_server_find(r, s->server_id).starts_read_only) {
        read_only_at_start(r, s);
    }
    return server_change(r, s, "SET %s %sread_only = OFF",
                         only_now ? "GLOBAL" : server_lasting_scope(s),
                         s->flavour == FLAVOUR_MYSQL ? "super_read_only = OFF, " : "");
}

/* ---- closed to ordinary accounts ---- */

bool read_only_is_closed(struct run *r, struct server *s)
{
    return value_is_yes(
        server_value(r, s, "SELECT @@GLOBAL.%s",
                     s->flavour == FLAVOUR_MYSQL ? "offline_mode" : "max_user_connections = -1"));
}

bool read_only_admit_clients(struct run *r, struct server *s)
{
    if (!read_only_is_closed(r, s)) {
        return run_ok(r);
    }
    if (s->flavour == FLAVOUR_MYSQL) {
        return server_change(r, s, "SET GLOBAL offline_mode = OFF");
    }
    return server_change(r, s, "SET GLOBAL max_user_connections = %" PRIu32,
                         known_server_find(r, s->server_id).max_user_connections);
}
