/* monitor_stall.c: collects evidence that the source's disk is hung or full.
 *
 * While a statement of the probe does not return, the monitor asks the source every second what its
 * sessions are doing, and decide_stall judges the answer. This requires the failover account, which
 * sees all sessions. Its connection is opened in advance, because blocked clients soon use up
 * max_connections.
 *
 * Failure modes: an error or a missing answer is no evidence, and the count starts again. */
#include "node/monitor/monitor_impl.h"

#include "protocol/policy/proof.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>

enum {
    ANSWER_S = 5, /* time limit of a statement, and the age at which evidence is void */
    IDLE_S = 10,  /* between two logins, and between statements that keep the connection alive */
    QUERY_MAX = 4 << 20, /* bytes */
    ABSENCES_MAX = 10,   /* after this many, the probe's statement or its answer was lost */
    REDO_HANGS_S = 5     /* seconds after which a sync of the source's redo log is overdue */
};

/* Before the silence, a transaction counts as having run for at most a second for each row, because
 * it may have been idle. A list of sessions completes the query. */
#define WRITERS_QUERY \
    "SELECT MAX(LEAST(trx_rows_modified, GREATEST(TIMESTAMPDIFF(SECOND, trx_started, NOW()) - %" PRIu64 \
    ", 0))) + %" PRIu64 " FROM information_schema.INNODB_TRX WHERE trx_mysql_thread_id IN (-1"

/* Changes that nobody commits are synced only once in each interval. */
bool monitor_redo_hangs(const struct monitor *m)
{
    return monitor_link_streams(m) && m->redo_wait_s >= REDO_HANGS_S &&
           m->redo_wait_s - REDO_HANGS_S >= m->redo_interval_s;
}

static bool stall_probe_is_stuck(const struct monitor *m)
{
    const struct monitor_probe *p = &m->probe;
    return p->step >= STEP_SESSION && p->step <= STEP_COMMIT &&
           env_now(m->loop) - p->sent_at >= ENV_S;
}

uint64_t monitor_stalled_s(const struct monitor *m)
{
    const struct monitor_stall *s = &m->stall;
    bool is_current = s->since && stall_probe_is_stuck(m) && s->asked_about == m->probe.sent_at &&
                      monitor_link_streams(m) && monitor_link(m).bytes == s->link_bytes &&
                      env_now(m->loop) - s->confirmed_at < ANSWER_S * ENV_S;
    return is_current ? (s->confirmed_at - s->since) / ENV_S : 0;
}

static bool stall_accept_answer(struct monitor *m, bool is_valid)
{
    if (!is_valid || !stall_probe_is_stuck(m) || m->stall.asked_about != m->probe.sent_at) {
        m->stall.since = 0;
        return false;
    }
    return true;
}

static const char *stall_cell(const struct result *r, size_t row, size_t column)
{
    const char *text = result_value(r, row, column, NULL);
    return text ? text : "";
}

static void stall_writers_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    struct monitor_stall *s = &m->stall;
    const struct stall_sessions *seen = &s->sessions;
    struct source_status link = monitor_link(m);
    if (!stall_accept_answer(m, !status && r->nrows && r->ncols == 1)) {
        return;
    }
    uint64_t now = env_now(m->loop), writer_s = strtoull(stall_cell(r, 0, 0), NULL, 10);
    bool is_evidence = decide_stall(&(struct stall_facts){
        .quiet_s = (now - s->quiet_since) / ENV_S,
        .link_is_idle = link.registered && !link.stalled && !link.waits_for_room &&
                        now - link.heard_at < ANSWER_S * ENV_S,
        .is_executing = seen->probe_runs && !seen->probe_awaits_lock,
        .is_commit = m->probe.step == STEP_COMMIT,
        .redo_hangs = monitor_redo_hangs(m),
        .commits_await_ack = seen->await_ack || m->counters.waiting,
        .oldest_writer_s = seen->oldest_commit_s > writer_s ? seen->oldest_commit_s : writer_s});
    s->since = !is_evidence ? 0 : s->since ? s->since : now;
    s->confirmed_at = now;
    s->absences = seen->probe_runs ? 0 : s->absences + 1;
    if (s->absences >= ABSENCES_MAX) {
        monitor_cancel_probe(m, 0, "the source does not answer the probe");
    }
}

#define MATCHES(text, ...) stall_matches(text, (const char *const[]){__VA_ARGS__, NULL})

static bool stall_matches(const char *text, const char *const *patterns)
{
    while (*patterns && fnmatch(*patterns, text, FNM_CASEFOLD)) {
        patterns++;
    }
    return *patterns;
}

static void stall_sessions_answered(void *owner, int status, const struct result *r)
{
    enum { ID, USER, HOST, DATABASE, COMMAND, SECONDS, STATE };
    struct monitor *m = owner;
    struct stall_sessions seen = {0};
    uint64_t quiet_s = (env_now(m->loop) - m->stall.quiet_since) / ENV_S;
    if (!stall_accept_answer(m, !status && r->ncols > STATE)) {
        return;
    }
    LOCAL_BUF(sql, QUERY_MAX);
    buf_printf(&sql, WRITERS_QUERY, quiet_s, quiet_s);
    for (size_t i = 0; i < r->nrows; i++) {
        const char *state = stall_cell(r, i, STATE);
        uint64_t id = strtoull(stall_cell(r, i, ID), NULL, 10),
                 seconds = strtoull(stall_cell(r, i, SECONDS), NULL, 10);
        if (MATCHES(stall_cell(r, i, COMMAND), "Sleep", "Daemon", "Binlog Dump*") ||
            MATCHES(stall_cell(r, i, USER), "system user")) {
            continue;
        }
        if (id == m->probe.session) {
            seen.probe_runs = true;
            seen.probe_awaits_lock = MATCHES(state, "*lock*");
        }
        seen.await_ack |= MATCHES(state, "*semi-sync ACK*");
        if (seconds > seen.oldest_commit_s && MATCHES(state, "*commit*", "*end", "*binlog")) {
            seen.oldest_commit_s = seconds;
        }
        if (!MATCHES(state, "update", "updating", "executing", "Sending data", "User sleep")) {
            buf_printf(&sql, ",%" PRIu64, id); /* it may be committing */
        }
    }
    buf_str(&sql, ")");
    m->stall.sessions = seen;
    client_query(m->stall.client, buf_cstr(&sql), ANSWER_S * ENV_S, stall_writers_answered);
}

static void stall_session_prepared(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    (void)r;
    if (status) {
        client_free(&m->stall.client);
    }
}

/* trx_started is in the system's time zone. */
static void stall_prepare_session(void *owner)
{
    struct monitor *m = owner;
    client_query(
        m->stall.client,
        "SET autocommit = 1, time_zone = 'SYSTEM', sql_mode = '', sql_big_selects = 1, wait_timeout = 60",
        ANSWER_S * ENV_S, stall_session_prepared);
}

static void stall_client_failed(void *owner, uint16_t code, const char *why)
{
    struct monitor *m = owner;
    env_log(m->loop, ENV_DEBUG, "source: cannot watch the probe code=%u: %s", code, why);
    client_free(&m->stall.client);
    m->stall.since = 0;
}

void monitor_tend_stall(struct monitor *m)
{
    static const struct client_handler handler = {.ready = stall_prepare_session,
                                                  .failed = stall_client_failed};
    struct monitor_stall *s = &m->stall;
    uint64_t now = env_now(m->loop), bytes = monitor_link(m).bytes;
    if (!m->probe.client) {
        client_free(&s->client);
        *s = (struct monitor_stall){0};
        return;
    }
    if (bytes != s->link_bytes) {
        s->link_bytes = bytes;
        s->quiet_since = now;
        s->since = 0;
    }
    if (m->probe.step == STEP_LOGIN || (s->client && !client_idle(s->client))) {
        return;
    }
    if (s->client && stall_probe_is_stuck(m)) {
        if (s->asked_about != m->probe.sent_at) {
            s->asked_about = m->probe.sent_at;
            s->since = s->absences = 0;
        }
        /* information_schema.PROCESSLIST needs a temporary table on the disk in question. */
        client_query(s->client, "SHOW PROCESSLIST", ANSWER_S * ENV_S, stall_sessions_answered);
    } else if (now >= s->next_at) {
        s->next_at = now + IDLE_S * ENV_S;
        if (s->client) {
            stall_prepare_session(m);
        } else {
            s->client = monitor_connect_as(m, NULL, &handler);
        }
    }
}
