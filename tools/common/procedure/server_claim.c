/* server_claim.c: the named locks that keep two holdfast processes from changing one server.
 *
 * Any database account may call GET_LOCK, so the names have a secret part. An account that can
 * watch other sessions may still learn a name. Even that does not prevent a source change, which
 * kills each holder in turn until its own turn comes. */
#include "tools/common/procedure/server.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

constexpr int WAIT_S = 3;
constexpr int FORCE_S = 60;
constexpr int POLL_MS = 5;

struct lock_name server_lock_name(const struct run *r, const char *purpose)
{
    struct lock_name name;
    snprintf(name.sql, sizeof name.sql, "'holdfast_%s%s'", purpose, r->lock_secret);
    return name;
}

static struct lock_name claim_term_lock(const struct run *r, uint64_t term)
{
    char purpose[32];
    snprintf(purpose, sizeof purpose, "term_%" PRIu64, term);
    return server_lock_name(r, purpose);
}

/* The id of another session that holds the lock, or 0. */
static unsigned long claim_holder(struct run *r, struct server *s, const char *purpose)
{
    return strtoul(server_value(r, s, "SELECT NULLIF(IS_USED_LOCK(%s), CONNECTION_ID())",
                                server_lock_name(r, purpose).sql),
                   nullptr, 10);
}

static void claim_kill(struct run *r, struct server *s, unsigned long session)
{
    struct attempt attempt = run_attempt(r);
    server_change(r, s, "KILL %lu", session);
    run_recover(r, attempt, nullptr); /* that connection may have ended already */
}

static uint64_t claim_current_term(struct run *r)
{
    run_sql(r, "SHOW CLUSTER STATUS LIKE '%s'", STATUS_NAMES[STATUS_term]);
    return strtoull(rows_text(&r->rows, 0, VARIABLE_Value), nullptr, 10);
}

/* Asks the cluster at once whether the source change still belongs to this process. */
static bool claim_check_runner(struct run *r)
{
    r->change.recorded_at = 0;
    return run_check_interrupt(r);
}

/* If a leader loses power, the server keeps the sessions of its jobs, and their locks, for hours.
 * So a job takes two more locks, whose names say that it is a job, and of which term. */
bool server_end_stale_claim(struct run *r, struct server *s)
{
    unsigned long job = claim_holder(r, s, "job");
    if (!job) {
        return run_ok(r);
    }
    bool is_stale = value_is_yes(server_value(
        r, s, "SELECT IS_FREE_LOCK(%s) AND IS_USED_LOCK(%s) = %lu",
        claim_term_lock(r, claim_current_term(r)).sql, server_lock_name(r, "job").sql, job));
    /* The runner of a source change outlives an election. `source repair` replaces a dead one. */
    if (is_stale && run_read_changes(r) && !changes_unfinished(run_changes(r))) {
        claim_kill(r, s, job);
    }
    return run_ok(r);
}

/* Queues for the lock, while a second connection kills the sessions that are ahead. */
static bool claim_take_by_force(struct run *r, struct server *s)
{
    LOCAL_SERVER(second);
    LOCAL_RESULT(answer);
    char sql[128];
    unsigned long own = strtoul(server_value(r, s, "SELECT CONNECTION_ID()"), nullptr, 10),
                  killed = 0;
    if (!server_connect(r, &second, s->name)) {
        return false;
    }
    snprintf(sql, sizeof sql, "SELECT GET_LOCK(%s, %d)", server_lock_name(r, "role").sql, FORCE_S);
    conn_set_timeout(s->conn, POLL_MS);
    int rv = conn_query(s->conn, sql, &answer, nullptr);
    for (double end = clock_seconds() + WAIT_S;
         rv == E_TIMEOUT && run_ok(r) && clock_seconds() < end;) {
        unsigned long holder = claim_holder(r, &second, "role");
        if (holder && holder != own && holder != killed && claim_check_runner(r)) {
            claim_kill(r, &second, killed = holder);
            end = clock_seconds() + WAIT_S;
        }
        rv = conn_await(s->conn, &answer, nullptr);
    }
    if (rv) {
        conn_close(s->conn);
        s->conn = nullptr;
        return false;
    }
    conn_set_timeout(s->conn, r->node->timeout * 1000);
    return value_is_yes(result_value(&answer, 0, 0, nullptr));
}

/* A runner that was only suspended must not continue after another one has taken over. Each runner
 * holds a named lock on the server, so its successor can find and kill its connection. */
bool server_claim(struct run *r, struct server *s, bool by_force)
{
    if (r->options.dry_run || !server_read_lock_secret(r, s)) {
        return run_ok(r);
    }
    if (!by_force && claim_holder(r, s, "role")) {
        server_end_stale_claim(r, s);
    }
    s->claim_term = r->options.unattended ? claim_current_term(r) : 0;
    claim_check_runner(r);
    char job_locks[256] = "1";
    if (r->options.unattended) {
        snprintf(job_locks, sizeof job_locks, "GET_LOCK(%s, 1) AND GET_LOCK(%s, 1)",
                 claim_term_lock(r, s->claim_term).sql, server_lock_name(r, "job").sql);
    }
    /* One statement, so that a job never holds the first lock without being marked as a job. */
    if (value_is_yes(server_value(r, s, "SELECT IF(GET_LOCK(%s, %d), (%s) >= 0, 0)",
                                  server_lock_name(r, "role").sql, by_force ? 0 : WAIT_S,
                                  job_locks)) ||
        (by_force && claim_take_by_force(r, s) && server_ask(r, s, "DO %s", job_locks))) {
        return claim_check_runner(r);
    }
    return run_fail(r, ERROR_already_running,
                    "another holdfast command is working on %s (session %lu)", s->name,
                    s->conn ? claim_holder(r, s, "role") : 0);
}

bool server_is_claimed(struct run *r, struct server *s)
{
    return server_value(r, s, "SELECT IS_USED_LOCK(%s)", server_lock_name(r, "role").sql)[0];
}

bool server_release(struct run *r, struct server *s)
{
    return server_ask(r, s, "DO RELEASE_LOCK(%s), RELEASE_LOCK(%s), RELEASE_LOCK(%s)",
                      server_lock_name(r, "job").sql, claim_term_lock(r, s->claim_term).sql,
                      server_lock_name(r, "role").sql);
}
