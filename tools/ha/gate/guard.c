/* guard.c: the guard's watcher (supervisor.c) runs alongside a server, and kills it if a majority
 * says that it was replaced as the source.
 *
 * Such a server never reaches the gate without intervention. It is writable, its commits wait for
 * an ACK that never comes, and so it cannot be made read-only. SIGTERM would answer these commits
 * with OK. Only a server that `gate leave` has made harmless may finish its shutdown.
 *
 * Happy path: take the server's process, and then ask twice a second. The order matters: an answer
 * from before the process started could be about its predecessor.
 *
 * On any other server that is not the source, the guard responds to a local data change
 * (local_writes.h): it reports the transaction, takes the server offline, and ends its client
 * sessions.
 *
 * A source that has restarted gets its barrier back as soon as it admits a login, even without the
 * cluster. The guard also keeps the gate's list of nodes and its password current (node_list.h,
 * host_password.h), and carries out durability=cluster (relax.h, schema_sync.h).
 *
 * Failure mode: no majority answers. The guard then only restores the syncs. */
#include "tools/ha/gate/gate.h"

#include "protocol/admin/errors.h"
#include "protocol/base/mem.h"
#include "tools/common/client/host_password.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/ha/gate/ask.h"
#include "tools/ha/gate/local_barrier.h"
#include "tools/ha/gate/local_writes.h"
#include "tools/ha/gate/recovery.h"
#include "tools/ha/gate/relax.h"
#include "tools/ha/gate/schema_sync.h"

#include <string.h>

constexpr int ASK_MS = 500;     /* between two questions */
constexpr int DENIED_MS = 5000; /* the same after a refused login, which the node logs */
constexpr int REPORTS_MAX = 20; /* of one write, while the server cannot be taken offline */
constexpr int SILENCE_S = 2;    /* without a majority, before the syncs are restored */
constexpr int EXPIRE_S = 60;    /* between two looks for expired files */
constexpr int NODES_S = 10;   /* between two renewals of the list of nodes, except on the source */
constexpr int PASSWORD_S = 3; /* the guard asks this often whether to replace its password */
constexpr int LOOK_MS = 100;  /* between two looks at the server's binlog */

static void guard_obey(struct asker *a, const struct local_server *s, const struct local_process *p,
                       const struct standing *state)
{
    if (state->must_end && local_server_is_leaving(s)) {
        return; /* it cannot commit, and a clean shutdown spares it a crash recovery */
    }
    if (state->must_end) {
        run_say(a->r, "The cluster has replaced this source. Sending SIGKILL to process %d.",
                (int)p->pid);
        local_process_kill(a->r, p);
        return;
    }
    struct start_news news = local_news_read(s);
    if (news.untold && ask_tell_start(a, "STARTED", s, news)) {
        local_news_keep(a->r, s, nullptr);
    }
    local_strict_set(a->r, s, state->strict_gtids);
    local_armed_set(a->r, s, state->keeps_barrier);
    if (!state->gate) {
        (void)ask_alter(a, "GATE ON"); /* the next look tries again */
    }
    if ((state->role == SERVER_SOURCE || state->role == SERVER_REPLICA) &&
        local_marker_read(s) != MARKER_NONE) {
        run_say(a->r,
                "A majority is reachable again, so holdfast gate override no longer applies.");
        local_marker_set(a->r, s, MARKER_NONE);
    }
}

/* ---- local writes ---- */

struct write_watch {
    struct binlog_cursor cursor;
    struct gtid_set *seen;      /* see local_writes_ask */
    struct local_write pending; /* found, and not answered yet */
    unsigned reports;           /* of that write */
    bool cannot_ask;            /* local_writes_ask has failed, which is logged once */
};

/* Returns false if it has to be tried again.
 *
 * This never takes a source offline. The leader refuses the report if the server is or is becoming
 * the source, or has written the transaction as the source. A promotion that begins after the
 * report kills our session, which is therefore opened before the report, and never again after it.
 */
static bool guard_answer_write(struct asker *a, const struct local_server *s, struct write_watch *w)
{
    struct run *r = a->r;
    const struct local_write *write = &w->pending;
    LOCAL_SERVER(session);
    LOCAL_BUF(report, RUN_TEXT_MAX);
    LOCAL_BUF(refusal, RUN_TEXT_MAX);
    LOCAL_STR(reason) = mem_printf("a client has changed data there (transaction %s)", write->gtid);
    struct attempt attempt = run_attempt(r);
    local_server_log_in(r, s, &session);
    server_identify(r, &session);
    server_limit_lock_waits(r, &session, 1);
    LOCAL_PAGE(page) = barrier_attach(local_server_locker(s));
    if (semi_sync_count(r, &session).waiting || barrier_read(page).is_holding) {
        return false; /* such a commit has not returned, and KILL would complete it */
    }
    bool has_session = !run_recover(r, attempt, "the guard cannot log in to its server");
    sql_literal(&report, "WROTE ", write->gtid);
    sql_literal(&report, " ", write->text);
    sql_literal(&refusal, "REFUSED ", reason);
    if (!ask_alter(a, "%s", buf_cstr(&report)) || !ask_alter(a, "%s", buf_cstr(&refusal))) {
        a->denied = false;
        return r->node->error_number == ERROR_step_refused;
    }
    w->reports++;
    if (!has_session) {
        return false;
    }
    run_say(
        r,
        "This server is not the source, but has logged the transaction %s (%s). Taking it offline:",
        write->gtid, write->text);
    bool is_offline = read_only_take_offline(r, &session) && read_only_end_clients(r, &session);
    /* Administrators can still log in. */
    server_change(r, &session, "SET GLOBAL %s = %s", session.dialect.strictest_read_only,
                  session.dialect.has_read_only_levels ? "NO_LOCK_NO_ADMIN" : "ON");
    buf_reset(&r->statements);
    return is_offline;
}

static void guard_check_writes(struct asker *a, const struct local_server *s, struct write_watch *w)
{
    local_writes_read(s, &w->cursor, &w->pending);
    if (w->cursor.is_encrypted) {
        struct attempt attempt = run_attempt(a->r);
        local_writes_ask(a->r, s, &w->seen, &w->pending);
        w->cannot_ask = run_recover(
            a->r, attempt,
            w->cannot_ask ? nullptr : "the guard cannot watch the encrypted binlog yet");
    }
    if (w->pending.text[0] && (guard_answer_write(a, s, w) || w->reports >= REPORTS_MAX)) {
        w->reports = 0;
        w->pending.text[0] = 0;
    }
}

/* Waits until the next question is due, or a local write is found. `w` NULL: writes are
 * not watched. Returns false if the process has ended. */
static bool guard_pause(const struct local_server *s, const struct local_process *p,
                        struct write_watch *w, int ms)
{
    for (; ms > 0; ms -= LOOK_MS) {
        if (local_process_has_ended(p, LOOK_MS)) {
            return false;
        }
        if (w && local_writes_read(s, &w->cursor, &w->pending)) {
            break;
        }
    }
    return true;
}

/* ---- the loop ---- */

/* Returns false if it has to be tried again. A login shows that crash recovery and the init file
 * have finished. Both may write to the binlog, before the cluster can connect. */
static bool guard_arm_after_start(struct run *r, const struct local_server *s,
                                  const struct local_process *p)
{
    LOCAL_PAGE(page) = barrier_attach(p->pid);
    LOCAL_SERVER(session);
    if (!s->arms_barrier || local_marker_read(s) == MARKER_WRITABLE || barrier_read(page).order) {
        return true;
    }
    if (!local_server_is_listening(s)) {
        return false;
    }
    struct attempt attempt = run_attempt(r);
    if (local_server_log_in(r, s, &session) && (page || (page = barrier_attach(p->pid)))) {
        barrier_arm_unasked(page);
    }
    return !run_recover(r, attempt, nullptr);
}

static void guard_renew_password(struct run *r, struct errmsg *said)
{
    struct errmsg em;
    int rv = host_password_renew(r->node, &em);
    if (rv > 0) {
        run_say(r, "The gate has a new password on the nodes.");
    } else if (rv && strcmp(said->text, em.text) != 0) {
        report_warn("the gate cannot replace its password: %s", em.text);
        *said = em;
    }
}

void guard_watch(struct run *r, const struct local_server *s, const struct local_process *p,
                 struct guard_memory *memory)
{
    LOCAL_ASKER(asker) = ask_begin_for(r, s);
    struct asker *a = &asker;
    bool has_armed = false, has_list = false;
    size_t failures = 0; /* in a row */
    double renew_at = 0, heard_at = clock_seconds(), expire_at = heard_at + EXPIRE_S;
    double password_at = 0;
    struct errmsg password_error = {""};
    struct relax_worker worker = {};
    struct schema_sync schemas = {};
    struct write_watch writes = {.cursor = local_writes_end(s)};
    struct standing state = {.forbids_writes = false};
    struct leftovers leftovers = {.has_crashed = false};
    clock_gettime(CLOCK_REALTIME, &leftovers.started);
    do {
        has_armed = has_armed || guard_arm_after_start(r, s, p);
        bool forbade_writes = state.forbids_writes;
        struct binlog_cursor end = local_writes_end(s); /* the answer covers all before it */
        struct attempt attempt = run_attempt(a->r);
        if (ask_state(a, &state)) {
            if (failures > a->n) {
                run_say(a->r, "The guard can reach a majority of the nodes again.");
            }
            if (state.forbids_writes) {
                guard_check_writes(a, s, &writes);
                run_recover(a->r, attempt, "the guard continues");
            } else if (state.role != SERVER_CHANGING) {
                gtid_set_free(writes.seen);
                writes = (struct write_watch){.cursor = end};
            }
            if (state.forbids_writes != forbade_writes) {
                run_say(a->r, "Local data changes %s take this server offline.",
                        state.forbids_writes ? "now" : "no longer");
            }
            guard_obey(a, s, p, &state);
            leftovers.has_crashed |= state.crashed;
            if (state.forbids_writes && !state.must_end) {
                recovery_remove_leftovers(a->r, s, &leftovers);
            }
            if (failures || clock_seconds() >= renew_at) {
                has_list = ask_renew_nodes(a, s, memory);
                /* A barrier needs a feed from a new member before that member leads. */
                renew_at = state.keeps_barrier && run_ok(r) ? 0 : clock_seconds() + NODES_S;
            }
            /* A gate without a list was configured manually, and has no place for a new password.
             * The recovery of a crashed source replicates with the present one. */
            if (has_list && !state.crashed && clock_seconds() >= password_at) {
                guard_renew_password(r, &password_error);
                password_at = clock_seconds() + PASSWORD_S;
            }
            failures = 0;
            heard_at = clock_seconds();
        } else if (failures++ == a->n) {
            report_warn("the guard cannot reach a majority of the nodes: %s", a->error);
        }
        run_recover(a->r, attempt, "the guard continues");
        if (!failures || (failures > 1 && clock_seconds() >= heard_at + SILENCE_S)) {
            relax_follow(&worker, a, s, p, failures ? nullptr : &state);
        }
        schema_sync_follow(&schemas, s);
        if (clock_seconds() >= expire_at) {
            recovery_expire_files(a->r, s);
            run_recover(a->r, attempt, nullptr);
            expire_at = clock_seconds() + EXPIRE_S;
        }
    } while (guard_pause(s, p, state.forbids_writes && !failures ? &writes : nullptr,
                         a->denied ? DENIED_MS : ASK_MS));
    gtid_set_free(writes.seen);
    schema_sync_stop(&schemas);
    relax_stop_worker(&worker);
    relax_end_after_exit(a->r, s, p->pid);
}
