/* leave.c: `holdfast gate leave` runs before the server gets SIGTERM.
 *
 * Happy path: tell the cluster. If the server is the source and failover is auto, the leader
 * performs a switchover, and the server stops as a replica.
 *
 * Failure modes: the server is still a source afterwards, or nobody answers. SIGTERM would answer
 * its waiting commits with OK, although the cluster may be missing them; an armed barrier would
 * make the shutdown hang instead. So the server is made
 * read-only first. If that fails, and nothing else proves that no commit can wait, it gets
 * SIGKILL. */
#include "tools/ha/gate/gate.h"

#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/ha/gate/ask.h"
#include "tools/ha/gate/local_barrier.h"
#include "tools/ha/gate/relax.h"

constexpr int SILENCE_S = 2;     /* give up on the cluster if it has not answered for this time */
constexpr int SWITCHOVER_S = 75; /* or if its attempts at a switchover take longer than this */
constexpr int PROGRESS_S = 3;    /* say after this time what the stop is waiting for */
/* limit for the login, for read_only, and for the end of waiting commits */
constexpr int LOCAL_S = 2;
constexpr int POLL_US = 50000;
constexpr int KILLED_MS = 5000; /* wait this long for the end of a killed server */

/* A copy of the source's machine has the gate's password, and its stop would cause a switchover. In
 * doubt the server counts as the original, whose stop needs that switchover. */
static bool leave_is_copy(struct asker *a, const struct local_server *s)
{
    LOCAL_SERVER(session);
    char lock[SERVER_LOCK_SIZE];
    struct attempt attempt = run_attempt(a->r);
    local_server_log_in(a->r, s, &session);
    local_server_take_lock(a->r, &session, lock);
    return !run_recover(a->r, attempt, nullptr) && ask_is_other_server(a, lock);
}

/* Returns false if the server's role is unknown. */
static bool leave_tell_cluster(struct run *r, const struct local_server *s, struct standing *state)
{
    LOCAL_ASKER(a) = ask_begin_for(r, s);
    double began = clock_seconds(), heard_at = began;
    bool told = false, known = false, was_running = false, has_said = false;
    if (leave_is_copy(&a, s)) {
        report_warn("%s. If this machine is a copy, run holdfast gate uninstall", a.error);
        return false;
    }
    /* Ask a second node even if the first one has used up the time. */
    for (unsigned failures = 0; clock_seconds() < began + SWITCHOVER_S && !a.denied &&
                                (failures < 2 || clock_seconds() < heard_at + SILENCE_S);) {
        told = told || ask_alter(&a, "LEAVES");
        known = told && ask_state(&a, state);
        if (known && was_running && state->leaving == LEAVE_NONE && state->role == SERVER_SOURCE) {
            told = was_running = false; /* the request was lost in a leader change */
        } else if (known && state->leaving != LEAVE_RUNNING && state->role != SERVER_CHANGING) {
            return true;
        }
        was_running = was_running || (known && state->leaving == LEAVE_RUNNING);
        if (was_running && !has_said && clock_seconds() >= began + PROGRESS_S) {
            has_said = true;
            run_say(r,
                    "Waiting for a candidate to take over; holdfast status says why none has yet.");
        }
        failures = known ? 0 : failures + 1;
        heard_at = known ? clock_seconds() : heard_at;
        usleep(POLL_US);
    }
    report_warn("%s", known ? "the switchover is taking too long" : a.error);
    return known;
}

/* This waits for all commits that have begun, and for statements and locks that write. */
static bool leave_set_read_only(struct run *r, struct server *session)
{
    return server_change(r, session, "SET GLOBAL %s = ON", session->dialect.strictest_read_only);
}

/* Fails unless no commit waits for an ACK, and none can begin to. */
static bool leave_stop_commits(struct run *r, const struct local_server *s)
{
    LOCAL_SERVER(session);
    LOCAL_PAGE(page) = barrier_attach(local_server_locker(s));
    r->node->timeout = LOCAL_S;
    local_server_log_in(r, s, &session);
    session.extra_time = 1; /* the server's own limit for the lock comes first */
    server_limit_lock_waits(r, &session, LOCAL_S);
    if (!server_find_plugin(r, &session) ||
        (!session.semi_sync_on && !barrier_read(page).is_armed)) {
        return run_ok(r);
    }
    struct attempt attempt = run_attempt(r);
    /* A long statement is no reason for a crash: the shutdown would end its session anyway. But a
     * commit that waits for its ACK must not be killed, because it would take effect. */
    if (!leave_set_read_only(r, &session) && session.conn && run_recover(r, attempt, nullptr)) {
        if (semi_sync_count(r, &session).waiting || barrier_read(page).is_holding) {
            return run_fail(r, ERROR_commits_wait, "commits are waiting for an ACK");
        }
        read_only_end_sessions(r, &session, LOCAL_S - 1);
        leave_set_read_only(r, &session);
    }
    /* On MariaDB, administrators commit in spite of read_only. */
    struct waiting w = run_begin_wait(r, LOCAL_S);
    while (run_ok(r) && (semi_sync_count(r, &session).waiting || barrier_read(page).is_holding)) {
        run_wait(r, &w, "commits are waiting for an ACK");
    }
    return run_ok(r);
}

/* Is the server harmless, although it could not be made read-only? */
static bool leave_is_harmless(const struct local_server *s, const struct standing *state)
{
    /* A source that was just promoted may write its first transaction at any moment. */
    bool may_write = state && state->role != SERVER_REPLACED;
    return !may_write && !local_binlog_ends_with_own(s);
}

struct leaving {
    const struct local_server *s;
    const struct local_process *process;
};

/* SIGTERM follows however this command ends. So after a failed CHECK the commits are stopped as if
 * no node had answered, and if that fails too, the server is killed. */
static void leave_kill(struct run *r, void *arg)
{
    const struct leaving *l = arg;
    local_process_kill(r, l->process);
    local_process_has_ended(l->process, KILLED_MS);
}

static void leave_last_resort(struct run *r, void *arg)
{
    const struct leaving *l = arg;
    struct attempt attempt = run_attempt(r);
    r->last_resort = leave_kill;
    leave_stop_commits(r, l->s);
    if (run_recover(r, attempt, "cannot stop the server's commits") &&
        !leave_is_harmless(l->s, nullptr)) {
        leave_kill(r, arg);
    }
}

void gate_leave(struct run *r, const struct local_server *s)
{
    struct standing state;
    LOCAL_PROCESS(p) = local_server_process(r, s);
    struct leaving leaving = {s, &p};
    if (p.fd >= 0) {
        r->last_resort = leave_last_resort;
        r->last_resort_arg = &leaving;
        run_break_for_test("leave");
        relax_end_now(r, s, p.pid);
    }
    bool known = p.fd >= 0 && leave_tell_cluster(r, s, &state), killed = false;
    struct attempt attempt = run_attempt(r);
    if (p.fd < 0) {
        run_done(r, "No server is running on %s.", s->dir);
    } else if (known && (state.role == SERVER_REPLICA || state.role == SERVER_UNMANAGED)) {
        run_done(r, "The server may stop (role: %s).", SERVER_ROLE_NAMES[state.role]);
    } else if (leave_stop_commits(r, s)) {
        local_leaving_set(r, s, true);
        run_recover(r, attempt, "the guard may kill the server during its shutdown");
        run_done(r, "The server may stop: no commit is waiting for an ACK.");
    } else if (run_recover(r, attempt, "cannot stop the server's commits") &&
               leave_is_harmless(s, known ? &state : nullptr)) {
        run_done(r, "The server may stop: it has written nothing since it last replicated.");
    } else {
        killed = local_process_kill(r, &p);
        local_process_has_ended(&p, KILLED_MS);
        run_done(
            r,
            "The server was killed with SIGKILL, because SIGTERM could answer commits that have no ACK.");
    }
    r->last_resort = nullptr;
    json_str(&r->json, "role", known ? SERVER_ROLE_NAMES[state.role] : nullptr);
    json_bool(&r->json, "killed", killed);
}
