/* override.c: `holdfast gate override` opens the server on this machine without any node.
 *
 * Happy path: write the marker, which a waiting gate and later ones obey if no majority answers. If
 * the server is running, lift its barrier, which needs neither the guard nor a login. Then open it
 * through the local account.
 *
 * Failure mode: a second source. So --writable needs --accept-data-loss, and is refused if a
 * majority answers and says that this server is not the source. */
#include "tools/ha/gate/gate.h"

#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/procedure/consent.h"
#include "tools/ha/gate/ask.h"
#include "tools/ha/gate/local_barrier.h"
#include "tools/ha/gate/relax.h"
#include "tools/ha/gate/start.h"
#include "tools/server/host/unsynced.h"

#include <inttypes.h>
#include <string.h>

static bool override_confirm_writable(struct run *r, const struct local_server *s)
{
    LOCAL_ASKER(a) = ask_begin_for(r, s);
    struct standing state;
    bool has_majority = ask_state_of_any(&a, &state);
    if (!has_majority) {
        run_say(r, "No majority of the nodes answers: %s", a.error);
    } else if (state.role != SERVER_SOURCE && state.role != SERVER_UNMANAGED) {
        return run_fail(
            r, ERROR_not_source,
            "a majority of the nodes says that server %" PRIu32
            " is not the source (role: %s). To make it the source: holdfast switchover, or holdfast failover",
            s->server_id, SERVER_ROLE_NAMES[state.role]);
    }
    if (!consent_loss(
            r,
            "commits on server %" PRIu32
            " will return without an ACK, including those that are waiting now. If the cluster has promoted another server, there will be two sources",
            s->server_id)) {
        return false;
    }
    /* The guard would also report the override to the nodes, but it may be dead. */
    ask_report_override(&a, has_majority);
    return true;
}

static void override_running(struct run *r, const struct local_server *s, bool writable)
{
    LOCAL_SERVER(session);
    local_server_log_in(r, s, &session);
    server_limit_lock_waits(r, &session, r->node->timeout);
    if (writable && server_find_plugin(r, &session)) {
        /* not lasting: the marker says how the next start goes */
        if (session.plugin) {
            server_change(r, &session, "SET GLOBAL %s_enabled = OFF", session.plugin);
        }
        server_change(r, &session, "SET GLOBAL read_only = OFF");
        if (start_user_wants_events(s)) {
            server_change(r, &session, "SET GLOBAL event_scheduler = ON");
        }
    }
    if (s->dialect.has_offline_mode) {
        server_change(r, &session, "SET GLOBAL offline_mode = OFF");
    } else if (!strcmp(server_value(r, &session, "SELECT @@GLOBAL.max_user_connections"), "-1")) {
        server_change(r, &session, "SET GLOBAL max_user_connections = %lu", start_user_limit(s));
    }
}

void gate_override(struct run *r, const struct local_server *s, bool writable)
{
    if (local_server_locker(s) && unsynced_read(s).stage > UNSYNCED_RELAXED) {
        run_fail(
            r, ERROR_needs_recovery,
            "the server lost writes when its host crashed. Wait for its recovery, or stop it and repeat this command");
        return;
    }
    if (writable && !override_confirm_writable(r, s)) {
        return;
    }
    /* Look for the server first: a waiting gate starts it as soon as the marker is there. */
    bool running = local_server_locker(s);
    /* A writable marker stays: it also records that commits have returned without an ACK. */
    if (local_marker_read(s) != MARKER_WRITABLE) {
        local_marker_set(r, s, writable ? MARKER_WRITABLE : MARKER_READABLE);
    }
    if (running && writable) {
        LOCAL_PAGE(page) = barrier_attach(local_server_locker(s));
        if (page) {
            barrier_lift(page, true);
        }
        relax_end_now(r, s, local_server_locker(s));
    }
    if (running) {
        override_running(r, s, writable);
    }
    json_u64(&r->json, "server_id", s->server_id);
    json_bool(&r->json, "running", running);
    json_bool(&r->json, "writable", writable);
    run_done(
        r,
        running ? "The server is open for %s."
                : "No server is running. If no majority answers, the gate starts it open for %s.\n"
                  "After a refused rewind, the gate starts it once, offline for ordinary accounts.",
        writable ? "writing, without protection" : "reading");
}
