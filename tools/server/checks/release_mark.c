/* release_mark.c: the marks that `holdfast source release` leaves if no majority can be told. */
#include "tools/server/checks/release_mark.h"

#include "protocol/base/mem.h"
#include "tools/common/mysqld/cluster_account.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/server/checks/inspect.h"

#include <string.h>

/* clang-format off */
#define MSG_OTHER_WAS_PROMOTED \
    "%s is not released, because the other nodes seem to have promoted %s, or to be doing so.\n" \
    "Only if that is certainly wrong, run on %s: SET GLOBAL %s_enabled = OFF"
/* clang-format on */

#define ACCOUNT "'" RELEASED_USER "'@'localhost'"

constexpr int LOCK_WAIT_S = 2; /* a backup on a candidate must not delay the release for longer */

/* The account has no privileges, and nobody knows its password. */
static void mark_create_account(struct run *r, struct server *s)
{
    char password[PASSWORD_SIZE];
    if (password_make(password)) {
        run_fail(r, ERROR_system_error,
                 "cannot generate a password: no random numbers are available");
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
    bool super = s.dialect.has_super_read_only &&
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

/* `failover HOST` also takes a replica that was never prepared. */
static bool may_be_promoted(const struct known_server *k, const struct server *source)
{
    return k->status.data != DATA_SUSPECT && k->address[0] && k->server_id != source->server_id;
}

/* A failover stops the candidate's replication and switches its semi-sync on before it looks for
 * the mark. An old source that has not rejoined looks the same, but is read-only. */
static bool seems_promoted(struct run *r, const struct known_server *k)
{
    LOCAL_SERVER(s);
    struct attempt attempt = run_attempt(r);
    bool seems = server_connect(r, &s, k->address) && server_find_plugin(r, &s) &&
                 server_look(r, &s) && !s.applies &&
                 ((s.semi_sync_on && !k->status.replaced_by) ||
                  (k->candidate && !s.channels && !s.read_only));
    run_recover(r, attempt,
                nullptr); /* a server that is out of reach gets no mark either, which is reported */
    return seems;
}

static void check_none_is_promoted(struct run *r, const struct server *source)
{
    for (size_t i = 0; i < known_servers_count(r) && run_ok(r); i++) {
        if (may_be_promoted(&r->servers[i], source) && seems_promoted(r, &r->servers[i])) {
            run_fail(r, ERROR_source_changing, MSG_OTHER_WAS_PROMOTED, source->name,
                     r->servers[i].address, source->name, source->plugin);
        }
    }
}

void release_mark_others(struct run *r, const struct server *source, struct buf *unmarked)
{
    if (!run_ok(r)) {
        return;
    }
    struct attempt attempt = run_attempt(r);
    known_servers_read_local(r);
    if (run_recover(r, attempt, "cannot list the replicas")) {
        buf_str(unmarked, "any replica");
    }
    r->connect_quickly = true;
    check_none_is_promoted(r, source);
    if (!run_ok(r)) {
        return;
    }
    run_step(r, "Mark the release, so that the nodes do not fail over when they return");
    run_change(r, "ALTER NODE SOURCE RELEASED");
    run_recover(r, attempt, "the node may forget the release");
    for (size_t i = 0; i < known_servers_count(r); i++) {
        const struct known_server *k = &r->servers[i];
        if (may_be_promoted(k, source)) {
            mark_candidate(r, k->address);
            if (run_recover(r, attempt, "cannot mark a replica")) {
                buf_printf(unmarked, "%s%s", unmarked->len ? ", " : "", k->address);
            }
        }
    }
    check_none_is_promoted(
        r, source); /* a failover may have looked for the mark just before it came */
}

void release_mark_source(struct run *r, struct server *source)
{
    if (run_ok(r)) {
        struct attempt attempt = run_attempt(r);
        mark_create_account(r, source);
        run_recover(r, attempt,
                    "cannot mark the source's binlog, so a rewind might cut the new commits");
    }
}

bool release_mark_is_on(struct run *r, struct server *s)
{
    return server_value(r, s, "SELECT 1 FROM mysql.user WHERE User = '" RELEASED_USER "'")[0];
}

void release_mark_remove(struct run *r, struct server *source)
{
    bool marked = release_mark_is_on(r, source);
    for (size_t i = 0; i < known_servers_count(r); i++) {
        struct check_report stored;
        if (check_report_load(r, r->servers[i].server_id, &stored) &&
            stored.failed.has[CHECK_released]) {
            marked = true;
            /* The check would not clear it for a server that is down. */
            check_store(r, r->servers[i].server_id, CHECK_released,
                        &(struct check_findings){.n = 0});
        }
    }
    if (marked) {
        run_step(r, "Remove the mark of the last release");
        server_change(r, source, "DROP USER IF EXISTS " ACCOUNT);
    }
}
