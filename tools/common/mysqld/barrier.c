/* barrier.c: has the cluster arm, disarm or lift a server's barrier, and waits for the guard. */
#include "tools/common/mysqld/barrier.h"

#include "protocol/base/mem.h"
#include "protocol/policy/barrier.h"
#include "tools/common/procedure/known_servers.h"

#include <inttypes.h>
#include <string.h>

/* clang-format off */
#define OVERRIDE_COMMAND "holdfast gate override --writable --accept-data-loss REASON"
#define MSG_NOT_LIFTED \
    "commits on the source may still wait at its barrier, because its guard does not answer this node.\n" \
    "To free them, run this on the source's host: " OVERRIDE_COMMAND
#define MSG_HOLDS_COMMITS \
    "nothing was changed: the barrier of the source holds commits that the cluster has not confirmed; see holdfast status.\n" \
    "To let them return without the cluster: holdfast source release"
/* clang-format on */

constexpr int ARM_S = 2; /* clients are waiting, and a guard that restarts is back sooner */
constexpr int GUARD_S = 5;

bool barrier_plugin_is_loaded(struct run *r, struct server *s)
{
    return server_value(
        r, s,
        "SELECT 1 FROM information_schema.PLUGINS WHERE PLUGIN_NAME = '" BARRIER_PLUGIN "'")[0];
}

/* The library has no plugin of this name, so the statement always fails, and changes nothing. */
bool barrier_plugin_is_missing(struct run *r, struct server *s)
{
    constexpr int CANNOT_OPEN_LIBRARY = 1126;
    struct attempt attempt = run_attempt(r);
    bool is_missing =
        run_ok(r) &&
        !server_ask(r, s,
                    "/* only a test */ INSTALL PLUGIN holdfast_test SONAME '" BARRIER_PLUGIN_FILE
                    "'") &&
        r->failure.number == CANNOT_OPEN_LIBRARY;
    run_recover(r, attempt, nullptr);
    return is_missing;
}

struct barrier_answer {
    enum barrier_state state;
    bool has_guard, holds_commits, is_settled;
};

/* A wish can be repeated, so the run fails only if a second attempt fails too. */
static struct barrier_answer barrier_ask(struct run *r, const char *sql)
{
    if (!run_try(r, sql) && !run_sql(r, "%s", sql)) {
        return (struct barrier_answer){.state = BARRIER_OFF, .is_settled = true};
    }
    int state = state_name_find(BARRIER_STATE_NAMES, BARRIER_STATES,
                                rows_text(&r->rows, 0, BARRIER_State));
    return (struct barrier_answer){
        .state = state < 0 ? BARRIER_ARMED : (enum barrier_state)state,
        .has_guard = value_is_yes(rows_text(&r->rows, 0, BARRIER_Guard)),
        .holds_commits = value_is_yes(rows_text(&r->rows, 0, BARRIER_Holds_commits)),
        .is_settled = value_is_yes(rows_text(&r->rows, 0, BARRIER_Settled))};
}

constexpr int SOON_MS = 2;
constexpr int LATER_MS = 50;

/* Repeats the wish until it is settled, or the time is over. Returns the last answer. */
static struct barrier_answer barrier_wish(struct run *r, const char *scope, uint32_t server_id,
                                          const char *verb, double seconds)
{
    LOCAL_STR(sql) = mem_printf("ALTER %sBARRIER %" PRIu32 " %s", scope, server_id, verb);
    struct barrier_answer answer = {.is_settled = true};
    double began = clock_seconds();
    while (!r->options.dry_run && !(answer = barrier_ask(r, sql)).is_settled &&
           clock_seconds() < began + seconds) {
        clock_sleep(clock_seconds() < began + 0.2 ? SOON_MS : LATER_MS);
    }
    return answer;
}

bool barrier_arm(struct run *r, const struct server *s)
{
    if (!run_ok(r) || run_mode(r) != MODE_MANAGED) {
        return run_ok(r);
    }
    struct barrier_answer answer = barrier_wish(r, "", s->server_id, "ARM", ARM_S);
    if (!answer.is_settled && barrier_is_proven((struct barrier){.state = answer.state})) {
        return run_fail(r, ERROR_timeout,
                        "the cluster has not recorded that the barrier of %s needs a new proof",
                        s->name);
    }
    if (!answer.is_settled) {
        report_warn("the guard of %s has not armed its barrier yet", s->name);
    }
    return run_ok(r);
}

bool barrier_disarm(struct run *r, struct server *s)
{
    struct barrier_answer answer = barrier_wish(r, "", s->server_id, "DISARM", GUARD_S);
    if (answer.is_settled) {
        return run_ok(r);
    }
    /* A barrier is disarmed when its server starts. So if the server has restarted since the
     * cluster last checked it, no guard has to confirm that. */
    if (!answer.has_guard && known_servers_read(r) &&
        server_start_time(r, s) != known_server_find(r, s->server_id).checked_start) {
        return run_ok(r);
    }
    return run_fail(
        r, ERROR_commits_wait, "%s cannot replicate, because its barrier is armed: %s", s->name,
        answer.has_guard ? "it holds a commit, so its guard will restart the server"
                         : "its guard does not reach the leader. Restart the guard or the server");
}

bool barrier_await_disarmed(struct run *r, uint32_t source_id)
{
    return barrier_wish(r, "", source_id, "DISARM", GUARD_S).is_settled
               ? run_ok(r)
               : run_fail(
                     r, ERROR_commits_wait,
                     "the guard of the source has not disarmed its barrier yet; see holdfast status");
}

bool barrier_check_holds_nothing(struct run *r, uint32_t source_id)
{
    LOCAL_STR(sql) = mem_printf("SHOW BARRIER %" PRIu32, source_id);
    return barrier_ask(r, sql).holds_commits ? run_fail(r, ERROR_commits_wait, MSG_HOLDS_COMMITS)
                                             : run_ok(r);
}

bool barrier_release(struct run *r, uint32_t source_id, bool has_leader)
{
    return barrier_wish(r, has_leader ? "" : "LOCAL ", source_id, "RELEASE", GUARD_S).is_settled;
}

bool barrier_check_released(struct run *r, bool is_released)
{
    return is_released ? run_ok(r) : run_fail(r, ERROR_commits_wait, MSG_NOT_LIFTED);
}
