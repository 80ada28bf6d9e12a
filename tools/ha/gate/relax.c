/* relax.c: switches the syncs of the running server off and on. */
#include "tools/ha/gate/relax.h"

#include "node/os/process.h"
#include "tools/common/client/file.h"
#include "tools/ha/gate/recovery.h"
#include "protocol/base/mem.h"

#include <errno.h>
#include <string.h>
#include <sys/file.h>

constexpr int RETRY_S = 1;
constexpr int LOCK_WAIT_S = 30;

/* Serializes the changes of the mark. Returns the descriptor that holds the lock, or -1. Any user
 * who can read the data directory could lock that, so the lock is on a private file. */
[[nodiscard]] static int relax_lock(struct run *r, const struct local_server *s, double seconds)
{
    LOCAL_STR(path) = server_config_path(s->dir, GATE_LOCK_FILE, "");
    int fd = file_create(path, 0600);
    for (double end = clock_seconds() + seconds; fd < 0 || flock(fd, LOCK_EX | LOCK_NB);
         clock_nap()) {
        if (errno != EWOULDBLOCK || clock_seconds() >= end) {
            run_fail(r, errno == EWOULDBLOCK ? ERROR_already_running : ERROR_file_error,
                     "cannot lock %s: %s", path,
                     errno == EWOULDBLOCK ? "another gate command is running" : strerror(errno));
            if (fd >= 0) {
                close(fd);
            }
            return -1;
        }
    }
    return fd;
}

/* ---- the steps ---- */

static bool relax_flush(struct run *r, struct server *session)
{
    return server_ask(r, session, "FLUSH LOCAL ENGINE LOGS");
}

static void relax_begin(struct asker *a, const struct local_server *s, pid_t server)
{
    struct run *r = a->r;
    LOCAL_SERVER(session);
    local_server_log_in(r, s, &session);
    relax_flush(r, &session); /* proves that the account can restore the syncs */
    if (dialect_is_read_only(server_value(r, &session, "SELECT @@GLOBAL.read_only"))) {
        run_fail(r, ERROR_server_read_only, "the server is read-only");
    }
    if (run_ok(r) && !ask_tell_durability(a, nullptr, SYNC_RELAXED, "")) {
        run_fail(r, ERROR_step_refused, "%s", a->error);
    }
    if (unsynced_read(s).stage == UNSYNCED_NONE) {
        unsynced_begin(r, s, server);
    }
    server_ask(r, &session,
               "SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 2");
    run_say(r, "The server no longer syncs its commits; the nodes do.");
}

static bool relax_end(struct run *r, const struct local_server *s)
{
    LOCAL_SERVER(session);
    local_server_log_in(r, s, &session);
    server_ask(r, &session,
               "SET GLOBAL sync_binlog = 1, GLOBAL innodb_flush_log_at_trx_commit = 1");
    session.extra_time = LOCK_WAIT_S;
    relax_flush(r, &session);
    unsynced_end(r, s);
    run_say(r, "The server syncs each commit again.");
    return run_ok(r);
}

void relax_end_now(struct run *r, const struct local_server *s, pid_t server)
{
    struct attempt attempt = run_attempt(r);
    bool is_relaxed = unsynced_read(s).stage == UNSYNCED_RELAXED;
    if (relax_lock(r, s, is_relaxed ? LOCK_WAIT_S : 0) >= 0) {
        struct unsynced mark = unsynced_read(s);
        if (unsynced_is_cached(s, &mark, server)) {
            relax_end(r, s);
        }
    }
    run_recover(r, attempt, is_relaxed ? "cannot restore the server's syncs" : nullptr);
}

void relax_end_after_exit(struct run *r, const struct local_server *s, pid_t ended)
{
    struct attempt attempt = run_attempt(r);
    int lock = unsynced_read(s).stage == UNSYNCED_RELAXED ? relax_lock(r, s, LOCK_WAIT_S) : -1;
    if (lock >= 0) {
        struct unsynced mark = unsynced_read(s);
        if (!local_server_locker(s) && unsynced_is_cached(s, &mark, ended) && unsynced_end(r, s)) {
            run_say(r, "Synced everything that the server wrote before it exited.");
        }
        close(lock);
    }
    run_recover(r, attempt, "cannot sync the server's files");
}

/* ---- the guard's child ---- */

/* A guard must not depose its server because of a read error, so an unreadable mark changes
 * nothing. */
static enum sync_state relax_state(const struct local_server *s, pid_t server,
                                   const struct standing *known)
{
    struct unsynced mark = unsynced_read(s);
    return mark.stage == UNSYNCED_NONE            ? SYNC_DURABLE
           : !mark.binlog[0]                      ? known->durability
           : unsynced_is_cached(s, &mark, server) ? SYNC_RELAXED
                                                  : SYNC_UNRECOVERED;
}

static void relax_take_step(struct asker *a, const struct local_server *s,
                            const struct local_process *server, bool may_relax)
{
    struct run *r = a->r;
    struct attempt attempt = run_attempt(r);
    if (relax_lock(r, s, 0) < 0) {
        if (r->failure.name == ERROR_already_running) { /* `gate leave` is restoring the syncs */
            run_recover(r, attempt, nullptr);
        }
        return;
    }
    struct unsynced mark = unsynced_read(s);
    bool is_cached = unsynced_is_cached(s, &mark, server->pid);
    if (mark.stage == UNSYNCED_RECOVERING) {
        if (recovery_replay(r, s)) {
            relax_end(r, s);
        } else if (unsynced_read(s).stage >=
                   UNSYNCED_FAILED) { /* the next gate rebuilds or blocks it */
            report_warn("%s", r->failure.text);
            local_process_kill(r, server);
        }
    } else if (mark.stage == UNSYNCED_RELAXED && !is_cached) {
        run_fail(r, ERROR_recovery_failed, RECOVERY_BYPASSED);
    } else if (may_relax && !mark.reason[0] &&
               (mark.stage == UNSYNCED_NONE || mark.is_recoverable)) {
        relax_begin(a, s, server->pid);
    } else if (mark.stage != UNSYNCED_NONE) {
        relax_end(r, s);
    }
}

struct relax_step {
    struct asker *a;
    const struct local_server *s;
    const struct local_process *server;
    bool may_relax;
};

static int relax_work(void *arg)
{
    const struct relax_step *step = arg;
    struct asker *a = step->a;
    struct run *r = a->r;
    struct standing known = {.note = ""};
    r->node->conn = nullptr; /* that connection is the guard's */
    relax_take_step(a, step->s, step->server, step->may_relax);
    const char *note = run_ok(r) ? "" : r->failure.text;
    if (ask_state(a, &known)) {
        (void)ask_tell_durability(a, &known, relax_state(step->s, step->server->pid, &known), note);
    }
    if (note[0] && (!known.note[0] || strncmp(note, known.note, strlen(known.note)) != 0)) {
        report_warn("%s", note);
    }
    node_close(r->node);
    return !run_ok(r);
}

static bool relax_is_settled(const struct relax_worker *w, const struct local_server *s,
                             const struct standing *state)
{
    switch (unsynced_read(s).stage) {
    case UNSYNCED_NONE:
        return !state ||
               (!state->may_relax && state->durability == SYNC_DURABLE && !state->note[0]);
    case UNSYNCED_RELAXED:
        return state && state->may_relax && state->durability == SYNC_RELAXED && w->has_relaxed;
    case UNSYNCED_RECOVERING: return !state || state->must_end;
    default: return state && state->durability == SYNC_UNRECOVERED;
    }
}

void relax_follow(struct relax_worker *w, struct asker *a, const struct local_server *s,
                  const struct local_process *server, const struct standing *state)
{
    int status = 0;
    if (!process_wait(&w->pid, 0, &status)) {
        return;
    }
    if (!status && clock_seconds() >= w->retry_at && !relax_is_settled(w, s, state)) {
        struct errmsg em;
        w->has_relaxed = state && state->may_relax;
        struct relax_step step = {a, s, server, w->has_relaxed};
        status = process_start(&(struct process_options){.function = relax_work,
                                                         .arg = &step,
                                                         .death_signal = SIGKILL},
                               &w->pid, &em);
        if (status) {
            report_warn("cannot change the server's durability: %s", em.text);
        }
    }
    if (status) {
        w->has_relaxed = false;
        w->retry_at = clock_seconds() + RETRY_S;
    }
}

void relax_stop_worker(struct relax_worker *w)
{
    process_kill(&w->pid);
}
