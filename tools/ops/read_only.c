/* read_only.c: stops and allows writes on a server. */
#include "tools/ops/read_only.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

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

/* When did the server start? Seconds since 1970; two calls may differ by a second. */
static long long read_only_start_time(struct run *r, struct server *s)
{
    long long now = strtoll(server_value(r, s, "SELECT UNIX_TIMESTAMP()"), NULL, 10);
    server_ask(r, s, "SHOW GLOBAL STATUS LIKE 'Uptime'");
    return now - strtoll(rows_cell(&r->rows, 0, "Value"), NULL, 10);
}

bool read_only_was_restarted(struct run *r, struct server *s)
{
    if (run_sql(r, "SHOW SOURCE WRITABLE") && r->rows.nrows &&
        (!result_get(&r->rows, 0, "Started") || !result_get(&r->rows, 0, "Server_id"))) {
        return run_fail(r, "the node does not tell when the source was made writable");
    }
    long long started = strtoll(rows_cell(&r->rows, 0, "Started"), NULL, 10);
    if (!started || strtoul(rows_cell(&r->rows, 0, "Server_id"), NULL, 10) != s->server_id) {
        /* No start time is stored for this server, so it became the source without a source change.
         * Store the time now. */
        read_only_at_start(r, s);
        return false;
    }
    return llabs(read_only_start_time(r, s) - started) > 1 && run_ok(r);
}

bool read_only_at_start(struct run *r, struct server *s)
{
    if (s->persists) {
        server_change(r, s, "SET PERSIST_ONLY read_only = ON, super_read_only = ON");
    }
    if (server_is_source(r, s)) {
        run_change(r, "ALTER SOURCE WRITABLE SERVER_ID %" PRIu32 " STARTED %lld", s->server_id,
                   read_only_start_time(r, s));
    }
    return run_ok(r);
}

bool read_only_allow_writes(struct run *r, struct server *s)
{
    bool only_now = run_setting_is_on(r, "start_read_only");
    read_only_unlock(r, s);
    if (server_change(r, s, "SET %s %sread_only = OFF",
                      only_now ? "GLOBAL" : server_lasting_scope(s),
                      s->flavour == FLAVOUR_MYSQL ? "super_read_only = OFF, " : "") &&
        only_now) {
        read_only_at_start(r, s);
    }
    return run_ok(r);
}
