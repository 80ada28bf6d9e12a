/* monitor_lock.c: tests whether a global lock keeps commits out, while the source is quiet.
 *
 * The cluster's account may neither write nor see other sessions. But XA ROLLBACK needs no
 * privilege, and waits for the same lock as a commit: that of FLUSH TABLES WITH READ LOCK, and of
 * BACKUP STAGE BLOCK_COMMIT. The transaction is empty and never prepared, so nothing is logged.
 *
 * If the leader sees neither probes nor sessions, it also asks each second for the end of the
 * binlog. That statement waits while a commit writes there, so its duration shows slow commits.
 *
 * Happy path: XA START, XA END and XA ROLLBACK succeed.
 *
 * Failure modes:
 * - XA ROLLBACK times out, and is repeated until it succeeds. The session can do little else
 *   meanwhile, so the test has a connection of its own.
 * - The question about the binlog is given up. It may keep its connection on the source, so it is
 *   not repeated before the next commit.
 * - Any other error proves nothing. The connection is closed, and opened again much later, because
 *   the source may log each attempt. */
#include "node/monitor/monitor_impl.h"

#include <inttypes.h>
#include <stdio.h>

/* time limit of a statement; one that is given up may keep its connection */
constexpr struct duration ANSWER_TIME = SECONDS(60);
constexpr struct duration RETRY_TIME = SECONDS(5); /* after a lost connection */
constexpr struct duration REFUSED_TIME = SECONDS(60);
/* the longest pause between statements, within the session's wait_timeout */
constexpr struct duration ALIVE_TIME = SECONDS(20);
constexpr struct duration QUIET_TIME = SECONDS(1);
/* ticks have seen a longer wait, unless this node itself was suspended */
constexpr struct duration TOOK_MAX = SECONDS(2);
constexpr struct duration VALID_TIME = SECONDS(5); /* the age at which a passed test is void */
constexpr int ER_LOCK_TIMEOUT = 1205;

static void lock_test_answered(void *owner, int status, const struct result *r);

static void lock_test_send(struct monitor *m, enum lock_step step)
{
    static const char *const verbs[] = {
        [LOCK_START] = "START", [LOCK_END] = "END", [LOCK_ROLLBACK] = "ROLLBACK"};
    struct monitor_lock *t = &m->lock;
    char sql[80] = "SET autocommit = 1, lock_wait_timeout = 1, wait_timeout = 60";
    if (step == LOCK_BINLOG) {
        snprintf(sql, sizeof sql, "%s", client_dialect(t->client).show_binlog_status);
    } else if (step != LOCK_SESSION) {
        snprintf(sql, sizeof sql, "XA %s 'holdfast-lock-test-%" PRIu32 "'", verbs[step],
                 client_server(t->client)->thread_id);
    }
    t->step = step;
    t->sent_at = env_now(m->loop);
    client_query(t->client, sql, ANSWER_TIME, lock_test_answered);
}

static void lock_test_time_binlog(struct monitor *m)
{
    const struct source_activity *a = &m->activity;
    if (!a->probes && !a->sessions.sees_others && !m->lock.cannot_ask_binlog &&
        time_ge(m->load.committed_at, m->load.abandoned_at)) {
        lock_test_send(m, LOCK_BINLOG);
    }
}

static void lock_test_give_up(struct monitor *m, struct duration pause)
{
    monitor_forget_lock(m);
    m->lock.open_at = env_after(m->loop, pause);
}

static void lock_test_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    struct monitor_lock *t = &m->lock;
    if (t->step == LOCK_BINLOG) {
        t->cannot_ask_binlog = status != 0;
        struct duration took = env_since(m->loop, t->sent_at);
        t->binlog_took = time_min(took, TOOK_MAX);
    } else if (status && t->step == LOCK_ROLLBACK && r->code == ER_LOCK_TIMEOUT) {
        t->locked_since = time_is_set(t->locked_since) ? t->locked_since : t->sent_at;
    } else if (status) {
        lock_test_give_up(m, REFUSED_TIME);
    } else if (t->step == LOCK_ROLLBACK) {
        t->locked_since = INSTANT_NONE;
        t->passed_at = env_now(m->loop);
        lock_test_time_binlog(m);
    } else {
        lock_test_send(m, t->step + 1);
    }
}

static void lock_test_logged_in(void *owner)
{
    lock_test_send(owner, LOCK_SESSION);
}

static void lock_test_failed(void *owner, uint16_t code, const char *why)
{
    struct monitor *m = owner;
    env_log(m->loop, ENV_DEBUG, "source: cannot test for a global lock code=%u: %s", code, why);
    lock_test_give_up(m, code == ER_ACCESS_DENIED ? REFUSED_TIME : RETRY_TIME);
}

void monitor_forget_lock(struct monitor *m)
{
    if (m->lock.client && m->lock.step == LOCK_BINLOG && !client_idle(m->lock.client)) {
        m->load.abandoned_at = env_now(m->loop);
    }
    client_free(&m->lock.client);
    m->lock = (struct monitor_lock){};
}

void monitor_tend_lock(struct monitor *m, struct source_activity *activity)
{
    static const struct client_handler handler = {.ready = lock_test_logged_in,
                                                  .failed = lock_test_failed};
    struct monitor_lock *t = &m->lock;
    struct source_status link = monitor_link(m);
    struct instant now = env_now(m->loop);
    bool awaits_binlog = t->client && t->step == LOCK_BINLOG && !client_idle(t->client);
    activity->binlog_time = duration_whole_s(
        time_add(awaits_binlog ? time_diff(now, t->sent_at) : t->binlog_took, MILLISECONDS(500)));
    t->binlog_took = DURATION_ZERO;
    if (link.phase != SOURCE_STREAMING) {
        monitor_forget_lock(m);
    } else if (!t->client) {
        /* The monitor's own connection shows that the source accepts logins and statements. */
        if (time_ge(now, t->open_at) && activity->is_sampled && !link.is_hung) {
            t->client = client_open(m->loop, &cluster_state(m->cluster)->source, m->cluster,
                                    &link.addr, &handler, m);
        }
    } else if (client_idle(t->client) &&
               (time_is_set(t->locked_since) || time_ge(activity->quiet_for, QUIET_TIME) ||
                time_ge(time_diff(now, t->sent_at), ALIVE_TIME))) {
        lock_test_send(m, time_is_set(t->locked_since) ? LOCK_ROLLBACK : LOCK_START);
    } else if (client_idle(t->client)) {
        lock_test_time_binlog(m);
    }
    activity->is_locked = time_is_set(t->locked_since);
    activity->is_unlocked = !time_is_set(t->locked_since) && time_is_set(t->passed_at) &&
                            time_lt(time_diff(now, t->passed_at), VALID_TIME);
}
