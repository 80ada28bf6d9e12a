/* monitor_stall.c: collects evidence that the source's disk is hung or full.
 *
 * While a statement of the probe does not return, the monitor asks the source every second what its
 * sessions are doing, and decide_stall judges the answer. This requires the failover account, which
 * sees all sessions. Its connection is opened in advance, because blocked clients soon use up
 * max_connections.
 *
 * Failure modes: an error or a missing answer is no evidence, and the count starts again. */
#include "node/monitor/monitor_impl.h"

#include "protocol/base/mem.h"
#include "protocol/policy/proof.h"

#include <inttypes.h>
#include <stdlib.h>

enum {
    ANSWER_S = 5, /* time limit of a statement, and the age at which evidence is void */
    IDLE_S = 10,  /* between two logins, and between statements that keep the connection alive */
    ABSENCES_MAX = 10, /* after this many, the probe's statement or its answer was lost */
    REDO_HANGS_S = 5   /* seconds after which a sync of the source's redo log is overdue */
};

#define IS_NOT_COMMITTING \
    "STATE IN ('update', 'updating', 'executing', 'Sending data', 'User sleep')"

/* The query must not read PROCESSLIST.INFO, for which MariaDB creates a table on disk. Before the
 * silence, a transaction counts as having run for at most a second for each row, because it may
 * have been idle. */
enum { IS_RUNNING, WAITS_FOR_LOCK, AWAIT_ACK, OLDEST_COMMIT_S, OLDEST_WRITER_S, COLUMNS };
#define SESSIONS_QUERY \
    "SELECT SUM(ID = %" PRIu64 "), SUM(ID = %" PRIu64 " AND STATE LIKE '%%lock%%'), " \
    "SUM(STATE LIKE '%%semi-sync ACK%%'), " \
    "MAX(IF(STATE LIKE '%%commit%%' OR STATE LIKE '%%end' OR STATE LIKE '%%binlog', TIME, 0)), " \
    "MAX(LEAST(IF(" IS_NOT_COMMITTING \
    ", 0, trx_rows_modified), GREATEST(TIMESTAMPDIFF(SECOND, trx_started, NOW()) - %" PRIu64 \
    ", 0))) + %" PRIu64 " " \
    "FROM information_schema.PROCESSLIST LEFT JOIN information_schema.INNODB_TRX ON trx_mysql_thread_id = ID " \
    "WHERE COMMAND NOT IN ('Sleep', 'Daemon') AND COMMAND NOT LIKE 'Binlog Dump%%' AND USER <> 'system user'"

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

static void stall_sessions_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    struct monitor_stall *s = &m->stall;
    struct source_status link = monitor_link(m);
    uint64_t now = env_now(m->loop), v[COLUMNS];
    if (status || !r->nrows || r->ncols != COLUMNS || !stall_probe_is_stuck(m) ||
        s->asked_about != m->probe.sent_at) {
        s->since = 0;
        return;
    }
    for (size_t i = 0; i < COLUMNS; i++) {
        const char *text = result_value(r, 0, i, NULL);
        v[i] = text ? strtoull(text, NULL, 10) : 0;
    }
    bool is_evidence = decide_stall(&(struct stall_facts){
        .quiet_s = (now - s->quiet_since) / ENV_S,
        .link_is_idle = link.registered && !link.stalled && !link.waits_for_room &&
                        now - link.heard_at < ANSWER_S * ENV_S,
        .is_executing = v[IS_RUNNING] && !v[WAITS_FOR_LOCK],
        .is_commit = m->probe.step == STEP_COMMIT,
        .redo_hangs = monitor_redo_hangs(m),
        .commits_await_ack = v[AWAIT_ACK] || m->counters.waiting,
        .oldest_writer_s = v[OLDEST_COMMIT_S] > v[OLDEST_WRITER_S] ? v[OLDEST_COMMIT_S]
                                                                   : v[OLDEST_WRITER_S]});
    s->since = !is_evidence ? 0 : s->since ? s->since : now;
    s->confirmed_at = now;
    s->absences = v[IS_RUNNING] ? 0 : s->absences + 1;
    if (s->absences >= ABSENCES_MAX) {
        monitor_cancel_probe(m, 0, "the source does not answer the probe");
    }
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
        uint64_t quiet_s = (now - s->quiet_since) / ENV_S;
        LOCAL_STR(sql) = mem_printf(SESSIONS_QUERY, m->probe.session, m->probe.session, quiet_s,
                                    quiet_s);
        if (s->asked_about != m->probe.sent_at) {
            s->asked_about = m->probe.sent_at;
            s->since = s->absences = 0;
        }
        client_query(s->client, sql, ANSWER_S * ENV_S, stall_sessions_answered);
    } else if (now >= s->next_at) {
        s->next_at = now + IDLE_S * ENV_S;
        if (s->client) {
            stall_prepare_session(m);
        } else {
            s->client = monitor_connect_as(m, NULL, &handler);
        }
    }
}
