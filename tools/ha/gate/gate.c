/* gate.c: `holdfast gate run` decides how the server on this machine starts.
 *
 * Happy path: tell the cluster that the server is starting, and ask a majority for its current
 * role.
 *
 *     the source               read-only; after a crash also offline, because the cluster has to
 *                              take its last transactions before anybody reads them; a torn end
 *                              of its binlog is removed first
 *     a replica                read-only
 *     a replaced source        offline; after a crash it is rewound first
 *     unmanaged                as the user has configured it
 *
 * The cluster then opens the server in its role. A server that was relaxed when its host crashed is
 * recovered (recovery.h) or rebuilt first, and never starts without a majority.
 *
 * Failure modes:
 * - The rewind is refused. The server does not start, because a start would commit its tail. With
 * auto_rebuild, it gets new data instead (rebuild.h).
 * - No majority answers. Only a crashed server whose binlog ends with its own transactions can need
 *   a rewind, so only that one waits. Any other starts read-only after a few seconds: the gate must
 *   never be why a healthy database stays down. The guard tells the cluster of that start later. */
#include "tools/ha/gate/gate.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/ha/gate/ask.h"
#include "tools/ha/gate/rebuild.h"
#include "tools/ha/gate/recovery.h"
#include "tools/ha/gate/relax.h"
#include "tools/ha/gate/rewind.h"
#include "tools/ha/gate/start.h"
#include "tools/server/host/swap.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

/* clang-format off */
#define MSG_NOT_STARTED \
    "The server was not started, because %s. To start it once anyway, offline for ordinary accounts, run this and start it again:\n" \
    "holdfast gate override --data-dir %s"
/* clang-format on */

constexpr int DYING_S = 10; /* a killed server keeps its locks until its memory has been freed */
constexpr int REPLICA_WAIT_S = 3;  /* without a majority, a server starts after this time, */
constexpr int SOURCE_WAIT_S = 20;  /* or after this, if its binlog ends with its own transactions */
constexpr int EAGER_S = 5;         /* for this time the gate asks often: a failover takes less */
constexpr int EAGER_US = 50000;    /* pause between two attempts in that time, */
constexpr int PATIENT_US = 500000; /* and after it */
constexpr int PROGRESS_S = 30;     /* between two lines that say what the gate waits for */
constexpr int REFUSAL_MAX = 400;   /* max bytes of the reason that the cluster stores */

struct gate {
    struct run *r;
    struct local_server *s;
    struct asker *asker;
    double began, next_line_at; /* clock_seconds */
    bool crashed;
    struct start_news news; /* of this start, and of earlier ones that the cluster has missed */
    bool own_is_known, own; /* see gate_ends_with_own */
    const char *role;       /* NULL: no majority has answered */
    bool rewound, may_rebuild;
    char not_rebuilt[1024]; /* why */
    struct start start;
    struct unsynced mark; /* unless it is UNSYNCED_NONE, the server has lost writes */
    double recorded_at;   /* when the cluster had recorded that; 0: not yet */
};

/* Reads the binlog only if the answer is needed, and only once. */
static bool gate_ends_with_own(struct gate *g)
{
    if (!g->own_is_known) {
        g->own = local_binlog_ends_with_own(g->s);
        g->own_is_known = true;
    }
    return g->own;
}

/* For MariaDB: will the server replicate? RESET SLAVE ALL removes this file. */
static bool gate_has_channel(const struct gate *g)
{
    LOCAL_STR(path) = server_config_path(g->s->dir, "master.info", "");
    struct stat st;
    return !stat(path, &st) && st.st_size;
}

static bool gate_await_no_server(struct gate *g)
{
    double end = clock_seconds() + DYING_S;
    while (local_server_locker(g->s)) {
        if (clock_seconds() > end) {
            return run_fail(g->r, ERROR_server_running, "a server is running on %s", g->s->dir);
        }
        usleep(EAGER_US);
    }
    return true;
}

/* ---- a replaced source ---- */

/* Returns false if the cluster did not answer. A refusal is the failure of the run. */
static bool gate_try_rewind(struct gate *g)
{
    CHECK(g->start.rewinds && g->crashed && !g->mark.stage);
    struct run rewind; /* of its own, because it has its own JSON */
    if (local_marker_read(g->s) == MARKER_WRITABLE) {
        run_fail(
            g->r, ERROR_rewind_would_lose_commits,
            "cannot rewind: the server was opened with holdfast gate override --writable, so its commits have returned without an ACK");
        return true;
    }
    run_begin(&rewind, g->r->node, &g->r->options);
    struct attempt attempt = run_attempt(&rewind);
    bool decided = rewind_server(
        &rewind, &(struct rewind_options){.data_dir = g->s->dir, .gate_config = &g->s->config});
    g->rewound = run_ok(&rewind);
    if (decided && !g->rewound) {
        run_fail(g->r, rewind.failure.name, "%s", rewind.failure.text);
    }
    run_recover(&rewind, attempt, nullptr);
    LOCAL_BUF(unused, RUN_TEXT_MAX);
    (void)run_end(&rewind, &unused);
    return decided;
}

static void gate_read_start(struct gate *g)
{
    relax_end_after_exit(g->r, g->s, 0);
    g->mark = unsynced_read(g->s);
    if (g->mark.stage != UNSYNCED_DIVERGED && recovery_was_bypassed(&g->mark)) {
        unsynced_give_up(g->r, g->s, UNSYNCED_DIVERGED, RECOVERY_BYPASSED);
        g->mark = unsynced_read(g->s);
    }
    g->crashed = g->mark.stage || local_binlog_has_crashed(g->s);
    g->own_is_known = false;
    g->news = local_news_read(g->s);
    g->news.crashed = g->news.crashed || g->crashed;
}

/* Afterwards the decision is made anew, with the new data or the old. */
static void gate_try_rebuild(struct gate *g, struct standing state)
{
    CHECK(g->may_rebuild && state.rebuild != REBUILD_OFF); /* at most once for each start */
    struct attempt attempt = run_attempt(g->r);
    g->may_rebuild = false;
    if (rebuild_server(g->r, g->s, g->asker, state)) {
        gate_read_start(g);
    } else if (!swap_is_interrupted(g->s)) {
        snprintf(g->not_rebuilt, sizeof g->not_rebuilt, ". No automatic rebuild: %.*s",
                 (int)strcspn(g->r->failure.text, "\n"), g->r->failure.text);
        run_recover(g->r, attempt, "no automatic rebuild");
    }
    g->began = clock_seconds();
}

static void gate_report_refusal(struct gate *g, struct attempt attempt)
{
    struct run *r = g->r;
    struct failure refusal = r->failure;
    LOCAL_BUF(literal, RUN_TEXT_MAX);
    size_t n = strcspn(refusal.text, "\n");
    LOCAL_STR(reason) =
        mem_printf("%.*s%s", (int)(n < REFUSAL_MAX ? n : REFUSAL_MAX), refusal.text,
                   g->not_rebuilt + (g->not_rebuilt[0] && n && refusal.text[n - 1] == '.'));
    sql_literal(&literal, "", reason);
    run_recover(r, attempt, nullptr);
    bool told = false;
    for (size_t i = 0; !told && i <= g->asker->n; i++) {
        told = ask_alter(g->asker, "REFUSED TO START %s", buf_cstr(&literal));
    }
    if (local_marker_read(g->s) != MARKER_NONE) {
        report_warn("%s", reason);
        run_say(r, "holdfast gate override allows this one start without a rewind.");
        return;
    }
    r->failure = refusal;
    run_explain(r, MSG_NOT_STARTED,
                g->mark.stage ? "its data may be incomplete"
                              : "a start would commit these transactions",
                g->s->dir);
}

/* ---- a server that has lost writes ---- */

#define HOST_CRASHED "its host crashed while it was not syncing its commits"

/* Returns why the server cannot be recovered from the log; "": it can. */
static char *gate_judge_loss(const struct gate *g, const struct standing *state,
                             struct recovery_facts *facts)
{
    const char *doubt = state->durability == SYNC_UNRECOVERED ? state->doubt
                                                              : "the cluster has no record of that";
    *facts = (struct recovery_facts){
        .role = state->role,
        .can_replay = g->mark.is_recoverable && g->mark.stage < UNSYNCED_FAILED,
        .may_have_only_copy = doubt[0] || g->mark.stage == UNSYNCED_DIVERGED,
        .has_waited_long = clock_seconds() >= g->recorded_at + SOURCE_WAIT_S};
    if (doubt[0]) {
        return mem_printf("it may have commits that the cluster is missing: %s", doubt);
    }
    return mem_str(g->mark.stage >= UNSYNCED_FAILED ? g->mark.reason
                   : facts->can_replay ? ""
                                       : "this server version cannot be recovered from the log");
}

/* Obeys `gate override`. A source stays unrecovered unless the operator has accepted a loss of
 * data. Any other server only becomes suspect. Returns true if that decides the start. */
static bool gate_override_loss(struct gate *g, bool may_be_source)
{
    if (may_be_source && local_marker_read(g->s) != MARKER_WRITABLE) {
        unsynced_give_up(g->r, g->s, UNSYNCED_DIVERGED,
                         "it was started with holdfast gate override");
        g->start = (struct start){.mode = START_READABLE, .fenced = true};
        return true;
    }
    g->news.rebuilt = true;
    local_news_keep(g->r, g->s, &g->news);
    local_server_remove(g->r, g->s, GATE_UNSYNCED_FILE);
    g->mark.stage = UNSYNCED_NONE;
    g->may_rebuild = false;
    return !run_ok(g->r);
}

static bool gate_wait_after_loss(struct gate *g, const char *awaited, const char *reason)
{
    if (local_marker_read(g->s) != MARKER_NONE && reason[0] &&
        clock_seconds() >= g->began + REPLICA_WAIT_S) {
        return gate_override_loss(g, true);
    }
    if (clock_seconds() >= g->next_line_at) {
        g->next_line_at = clock_seconds() + PROGRESS_S;
        run_say(g->r, "The server cannot start yet, because " HOST_CRASHED ". Waiting for %s%s%s",
                awaited, reason[0] ? ": " : ".", reason);
    }
    return false;
}

static bool gate_report_loss(struct gate *g, struct standing *state)
{
    return ask_state(g->asker, state) &&
           (state->durability != SYNC_RELAXED ||
            (ask_tell_durability(g->asker, nullptr, SYNC_UNRECOVERED, "") &&
             ask_state(g->asker, state)));
}

/* Returns false if there is no decision yet. */
static bool gate_decide_after_loss(struct gate *g)
{
    struct standing state;
    struct recovery_facts facts;
    if (!gate_report_loss(g, &state)) {
        return gate_wait_after_loss(g, "a majority of the nodes", g->asker->error);
    }
    g->recorded_at = g->recorded_at > 0 ? g->recorded_at : clock_seconds();
    LOCAL_STR(obstacle) = gate_judge_loss(g, &state, &facts);
    enum recovery_action action = decide_recovery(&facts);
    /* The note only explains the wait in holdfast status. */
    (void)ask_tell_durability(g->asker, &state, state.durability, obstacle);
    if (action == RECOVERY_WAITS) {
        return gate_wait_after_loss(g, "a candidate to take over", obstacle);
    }
    if (action != RECOVERY_REPLAYS && local_marker_read(g->s) != MARKER_NONE) {
        return gate_override_loss(g, state.role == SERVER_UNMANAGED);
    }
    if (!ask_tell_start(g->asker, "STARTS", g->s, g->news) || !ask_state(g->asker, &state) ||
        state.role != facts.role) {
        return false;
    }
    if (action == RECOVERY_REBUILDS && g->may_rebuild && state.rebuild != REBUILD_OFF) {
        gate_try_rebuild(g, state);
        return !run_ok(g->r);
    }
    struct attempt attempt = run_attempt(g->r);
    local_marker_set(g->r, g->s, MARKER_NONE);
    if (!(action == RECOVERY_REPLAYS
              ? recovery_prepare(g->r, g->s)
              : run_fail(g->r, ERROR_needs_recovery, HOST_CRASHED ", and %s", obstacle))) {
        gate_report_refusal(g, attempt);
    }
    g->start = (struct start){.mode = START_CLOSED, .recovers = true};
    g->role = SERVER_ROLE_NAMES[state.role];
    return true;
}

/* ---- the decision; both functions return false if there is none yet ---- */

static bool gate_ask_cluster(struct gate *g)
{
    struct standing state;
    if (!ask_tell_start(g->asker, "STARTS", g->s, g->news) || !ask_state(g->asker, &state) ||
        !ask_tell_durability(g->asker, &state, SYNC_DURABLE, "")) {
        return false;
    }
    g->start = decide_start(&(struct start_facts){
        .has_majority = true,
        .role = state.role,
        .had_crashed = state.crashed,
        .stays_offline = state.stays_offline,
        .crashed = g->crashed,
        /* this may read whole files, and matters only for a rewind */
        .ends_with_own = state.role == SERVER_REPLACED && g->crashed && gate_ends_with_own(g),
        .has_channel = gate_has_channel(g)});
    bool may_rebuild = g->start.rewinds && g->may_rebuild && state.rebuild != REBUILD_OFF;
    bool was_in_ddl = may_rebuild && rebuild_finds_unfinished_ddl(g->s);
    struct attempt attempt = run_attempt(g->r);
    if (g->start.waits || (g->start.rewinds && !gate_try_rewind(g))) {
        snprintf(g->asker->error, sizeof g->asker->error, "%s",
                 g->start.waits ? "a source change is under way"
                                : "the cluster stopped answering during the rewind");
        return false;
    }
    if (may_rebuild && (!run_ok(g->r) || was_in_ddl)) {
        run_recover(g->r, attempt, "trying an automatic rebuild");
        gate_try_rebuild(g, state);
        return !run_ok(g->r);
    }
    if (!run_ok(g->r)) {
        gate_report_refusal(g, attempt);
    } else if (g->crashed && state.acked_file[0] && local_marker_read(g->s) != MARKER_WRITABLE) {
        local_binlog_cut_torn_end(g->r, g->s, state.acked_file, state.acked_position);
        run_recover(g->r, attempt, "the server starts with its binlog as it is");
    }
    local_strict_set(g->r, g->s, state.strict_gtids);
    local_armed_set(g->r, g->s, state.keeps_barrier);
    g->role = SERVER_ROLE_NAMES[state.role];
    /* The cluster has decided, so the operator's earlier decision ends. */
    if (state.role != SERVER_UNMANAGED) {
        local_marker_set(g->r, g->s, MARKER_NONE);
    }
    return true;
}

static bool gate_decide_alone(struct gate *g)
{
    CHECK(!g->role);
    double waited = clock_seconds() - g->began;
    if (waited < REPLICA_WAIT_S) {
        return false;
    }
    g->start = decide_start(&(struct start_facts){.has_waited_long = waited >= SOURCE_WAIT_S,
                                                  .crashed = g->crashed,
                                                  .ends_with_own = gate_ends_with_own(g),
                                                  .has_channel = gate_has_channel(g),
                                                  .marker = local_marker_read(g->s)});
    if (g->start.waits) {
        if (clock_seconds() >= g->next_line_at) {
            g->next_line_at = clock_seconds() + PROGRESS_S;
            run_say(g->r, "Waiting for a majority of the nodes: %s", g->asker->error);
            if (g->crashed) {
                run_say(
                    g->r,
                    "The server may need a rewind. If the nodes are permanently lost: holdfast gate override --data-dir %s",
                    g->s->dir);
            }
        }
        return false;
    }
    run_say(g->r, "No majority of the nodes has decided: %s", g->asker->error);
    return true;
}

static bool gate_has_role(const struct gate *g, enum server_role role)
{
    return g->role && !strcmp(g->role, SERVER_ROLE_NAMES[role]);
}

static void gate_write_start(struct gate *g)
{
    if (run_ok(g->r)) {
        CHECK(!gate_has_role(g, SERVER_REPLACED) || g->start.mode == START_CLOSED);
        CHECK(g->start.mode != START_CONFIGURED || gate_has_role(g, SERVER_UNMANAGED));
        CHECK(g->start.mode != START_WRITABLE || !g->role); /* a majority overrules the marker */
    }
    if (password_make(g->s->password)) {
        run_fail(g->r, ERROR_system_error,
                 "cannot generate a password: no random numbers are available");
    }
    local_news_keep(g->r, g->s, g->role ? nullptr : &g->news);
    if (g->crashed) {
        local_binlog_note_recovery(g->r, g->s);
    }
    local_leaving_set(g->r, g->s, false);
    g->s->arms_barrier = g->start.fenced && local_armed_read(g->s);
    start_write(g->r, g->s, g->start);
}

/* A bug in the gate must not keep a healthy database down. So after a failed CHECK, the server
 * starts as if no majority had answered: read-only, and only if it cannot need a rewind or a
 * recovery. A writable marker opens nothing here, because a majority might have objected. */
static void gate_last_resort(struct run *r, void *arg)
{
    struct gate g = {.r = r, .s = arg};
    gate_read_start(&g);
    g.start = decide_start(&(struct start_facts){
        .has_waited_long = true,
        .crashed = g.crashed,
        .ends_with_own = gate_ends_with_own(&g),
        .has_channel = gate_has_channel(&g),
        .marker = local_marker_read(g.s) == MARKER_NONE ? MARKER_NONE : MARKER_READABLE});
    if (g.mark.stage || swap_is_interrupted(g.s)) {
        run_fail(r, ERROR_internal_error,
                 "the server was not started, because its data may be incomplete");
    } else if (g.start.waits) {
        run_fail(
            r, ERROR_internal_error,
            "the server was not started, because it may need a rewind. If it is still the source: holdfast gate override --data-dir %s",
            g.s->dir);
    }
    gate_write_start(&g);
    run_say(r, "The server starts read-only, without a decision of the cluster.");
}

void gate_pass(struct run *r, struct local_server *s)
{
    static const char *const how[START_MODES] = {
        [START_CLOSED] = "read-only and offline, until the cluster admits clients",
        [START_READABLE] = "read-only",
        [START_REPLICA] = "read-only",
        [START_WRITABLE] = "writable and unprotected, as requested by holdfast gate override",
        [START_CONFIGURED] = "as its configuration says"};
    LOCAL_ASKER(asker) = ask_begin_for(r, s);
    struct gate g = {.r = r, .s = s, .asker = &asker};
    if (!gate_await_no_server(&g) || !swap_resume(r, s)) {
        return;
    }
    r->last_resort = gate_last_resort;
    r->last_resort_arg = s;
    g.began = clock_seconds();
    g.may_rebuild = local_marker_read(s) == MARKER_NONE;
    gate_read_start(&g);
    while (run_ok(r) && !(g.mark.stage ? gate_decide_after_loss(&g)
                                       : gate_ask_cluster(&g) || gate_decide_alone(&g))) {
        usleep(clock_seconds() < g.began + EAGER_S && !asker.denied ? EAGER_US : PATIENT_US);
    }
    run_break_for_test("gate");
    gate_write_start(&g);
    r->last_resort = nullptr;
    json_u64(&r->json, "server_id", s->server_id);
    json_str(&r->json, "role", g.role);
    json_bool(&r->json, "crashed", g.crashed);
    json_bool(&r->json, "rewound", g.rewound);
    json_str(&r->json, "start", START_MODE_NAMES[g.start.mode]);
    run_done(r, "Server %" PRIu32 " (role: %s%s) starts %s.", s->server_id,
             g.role ? g.role : "unknown", g.crashed ? "; it has crashed" : "", how[g.start.mode]);
}
