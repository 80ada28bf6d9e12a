/* release_mark.c: see release_mark.h. */
#include "tools/ops/release_mark.h"

#include "protocol/base/mem.h"
#include "tools/ops/cluster_account.h"
#include "tools/ops/inspect.h"
#include "tools/ops/read_only.h"

#include <string.h>

#define ACCOUNT "'" RELEASED_USER "'@'localhost'"

enum { LOCK_WAIT_S = 2 }; /* a backup on a candidate must not delay the release for longer */

/* The account has no privileges, and nobody knows its password. */
static void mark_create_account(struct run *r, struct server *s)
{
    char password[PASSWORD_SIZE];
    if (password_make(password)) {
        run_fail(r, "cannot make a password: no random numbers are available");
        return;
    }
    server_limit_lock_waits(r, s, LOCK_WAIT_S);
    cluster_account_create_user(r, s, "CREATE USER IF NOT EXISTS", ACCOUNT, password, "");
}

static void mark_candidate(struct run *r, const char *address)
{
    LOCAL_SERVER(s);
    server_connect(r, &s, address);
    server_limit_lock_waits(r, &s, LOCK_WAIT_S);
    bool super = s.flavour == FLAVOUR_MYSQL &&
                 value_is_yes(server_value(r, &s, "SELECT @@GLOBAL.super_read_only"));
    if (super) { /* read_only stays on */
        server_change(r, &s, "SET GLOBAL super_read_only = OFF");
    }
    server_change(r, &s, "SET SESSION sql_log_bin = 0");
    mark_create_account(r, &s);
    if (super) {
        struct cleanup cleanup = run_cleanup_begin(r);
        read_only_set(r, &s);
        run_cleanup_end(r, &cleanup);
    }
}

void release_mark_others(struct run *r, const struct server *source, struct buf *unmarked)
{
    if (!run_ok(r)) {
        return;
    }
    run_say(r, "Mark the release, so that the nodes do not fail over when they return:");
    run_change(r, "ALTER NODE SOURCE RELEASED");
    run_recover(r, "the node may forget the release");
    known_servers_read_local(r);
    if (run_recover(r, "cannot list the candidates")) {
        buf_str(unmarked, "any candidate");
    }
    r->connect_quickly = true;
    for (size_t i = 0; i < r->n_servers; i++) {
        const struct known_server *k = &r->servers[i];
        if (k->candidate && k->address[0] && k->server_id != source->server_id) {
            mark_candidate(r, k->address);
            if (run_recover(r, "cannot mark a candidate")) {
                buf_printf(unmarked, "%s%s", unmarked->len ? ", " : "", k->address);
            }
        }
    }
}

void release_mark_source(struct run *r, struct server *source)
{
    if (run_ok(r)) {
        mark_create_account(r, source);
        run_recover(r, "cannot mark the source's binlog, so a rewind might cut the new commits");
    }
}

bool release_mark_is_on(struct run *r, struct server *s)
{
    return server_value(r, s, "SELECT 1 FROM mysql.user WHERE User = '" RELEASED_USER "'")[0];
}

void release_mark_remove(struct run *r, struct server *source)
{
    bool marked = release_mark_is_on(r, source);
    for (size_t i = 0; i < r->n_servers; i++) {
        struct inspection stored = {.as = OF_CANDIDATE};
        if (inspect_load(r, r->servers[i].server_id, &stored) &&
            stored.found[CONDITION_released][0]) {
            marked = true;
            /* The check would not clear it for a server that is down. */
            known_server_alter(r, r->servers[i].server_id, "CONDITION 'released' ''");
        }
    }
    if (marked) {
        run_say(r, "Remove the mark of the last release:");
        server_change(r, source, "DROP USER IF EXISTS " ACCOUNT);
    }
}
