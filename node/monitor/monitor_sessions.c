/* monitor_sessions.c: watches the source's sessions, over a connection of its own.
 *
 * The failover account sees all sessions. Without it the leader uses the cluster's own account,
 * which sees them only if an operator has granted it PROCESS. Every voter that may have to decide
 * on a failover opens its connection in advance, because blocked clients soon use up
 * max_connections.
 *
 * Failure modes: after an error or without an answer, the state of the sessions is unknown. A
 * source that logs every statement answers none once its disk hangs, and that is evidence too. */
#include "node/monitor/monitor_impl.h"

#include "protocol/policy/proof.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include <stdlib.h>
#include <string.h>

constexpr struct duration ANSWER_TIME = SECONDS(10); /* time limit of a statement */
constexpr struct duration VALID_TIME = SECONDS(3);   /* the age at which an answer is void */
/* longer than the interval of the probe; without a proof, the leader looks */
constexpr struct duration PROVED_TIME = SECONDS(4);
/* between two logins, and between statements that keep the connection alive */
constexpr struct duration IDLE_TIME = SECONDS(10);
/* between two logins of the cluster's own account */
constexpr struct duration REFUSED_TIME = SECONDS(60);
/* between two lists that show no other account */
constexpr struct duration BLIND_TIME = SECONDS(5);
/* A long list is expensive, so it is read less often: a second later for so many sessions. */
constexpr int SESSIONS_PER_S = 500;
constexpr int URGENT_SESSIONS_PER_S = 15000;

static bool sessions_are_probed(const struct monitor *m)
{
    const struct state *state = cluster_state(m->cluster);
    return decide_probing(state_mode(state), setting_text(state, SETTING_ID_probe));
}

static bool proof_is_overdue(const struct monitor *m)
{
    return m->leading && sessions_are_probed(m) && m->sessions.is_privileged &&
           time_ge(env_since(m->loop, m->probe.proved_at), PROVED_TIME);
}

static struct duration sessions_interval(const struct monitor *m)
{
    const struct process_summary *seen = &m->sessions.seen;
    bool is_blind = time_is_set(m->sessions.seen_at) && !seen->sees_others;
    bool has_trouble = m->activity.is_locked || m->activity.is_full || seen->global_waiters ||
                       seen->table_waiters || seen->old_committers;
    return time_add(
        SECONDS(m->load.connected / (has_trouble ? URGENT_SESSIONS_PER_S : SESSIONS_PER_S)),
        is_blind ? BLIND_TIME : DURATION_ZERO);
}

struct process_summary monitor_get_summary(const struct monitor *m)
{
    const struct monitor_sessions *s = &m->sessions;
    bool is_valid = time_lt(env_since(m->loop, s->seen_at),
                            time_add(sessions_interval(m), VALID_TIME));
    return is_valid && s->seen.sees_others ? s->seen : (struct process_summary){};
}

struct sessions_report monitor_get_sessions(const struct monitor *m)
{
    const struct monitor_sessions *s = &m->sessions;
    struct instant now = env_now(m->loop);
    struct sessions_report report = {};
    if (!s->is_privileged || !sessions_are_probed(m)) {
        return report;
    }
    if (s->was_unproved && time_gt(s->seen_at, m->probe.proved_at) &&
        time_lt(time_diff(now, s->seen_at), VALID_TIME)) {
        report = (struct sessions_report){.is_known = true,
                                          .awaits_ack = s->seen.awaits_ack,
                                          .probe_commit_time = s->seen.probe_commit_time};
    }
    if (s->client && time_is_set(client_heard_at(s->client)) && time_is_set(s->waits_since)) {
        report.unanswered_for = duration_whole_s(time_diff(now, s->waits_since));
    }
    return report;
}

/* A statement or login that is given up keeps its connection on a hung source, so the time limits
 * grow while it hangs. */
static struct duration sessions_extra_time(const struct monitor *m)
{
    return time_is_set(m->sessions.hung_since)
               ? duration_mul(env_since(m->loop, m->sessions.hung_since), 4)
               : DURATION_ZERO;
}

static void sessions_query(struct monitor *m, const char *sql, client_answer *answer)
{
    m->sessions.waits_since = env_now(m->loop);
    client_query(m->sessions.client, sql, time_add(ANSWER_TIME, sessions_extra_time(m)), answer);
}

/* ---- the process list ---- */

static void holder_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    const char *id = !status && r->nrows ? result_value(r, 0, 0, nullptr) : nullptr;
    m->sessions.waits_since = INSTANT_NONE;
    m->sessions.holder_id = id ? strtoull(id, nullptr, 10) : 0;
}

static void sessions_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    struct monitor_sessions *s = &m->sessions;
    struct instant now = env_now(m->loop), locked_since = m->lock.locked_since;
    struct process_context context = {
        .elapsed = duration_whole_s(time_add(time_diff(now, s->seen_at), MILLISECONDS(500))),
        .locked_for = time_is_set(locked_since)
                          ? time_add(SECONDS(1), duration_whole_s(time_diff(now, locked_since)))
                          : DURATION_ZERO,
        .holder_id = s->holder_id,
        .is_full = m->activity.is_full,
        .names_commit_stage = client_dialect(s->client).names_commit_stage};
    s->waits_since = INSTANT_NONE;
    s->holder_id = 0;
    if (status || !process_list_summarize(&s->seen, r, &context)) {
        return;
    }
    s->seen_at = now;
    s->was_unproved = proof_is_overdue(m);
    /* Only if the lock test gets answers, because this query may need the source's disk. */
    if (time_is_set(locked_since) && s->seen.sees_others) {
        sessions_query(m, client_dialect(s->client).select_lock_holder, holder_answered);
    }
}

/* ---- the connection ---- */

static void session_prepared(void *owner, int status, const struct result *)
{
    struct monitor *m = owner;
    m->sessions.waits_since = INSTANT_NONE;
    if (status) {
        client_free(&m->sessions.client);
    }
}

static void prepare_session(void *owner)
{
    sessions_query(owner,
                   "SET autocommit = 1, sql_mode = '', sql_big_selects = 1, wait_timeout = 60",
                   session_prepared);
}

static void connection_failed(void *owner, uint16_t code, const char *why)
{
    struct monitor *m = owner;
    env_log(m->loop, ENV_DEBUG, "source: cannot watch its sessions code=%u: %s", code, why);
    client_free(&m->sessions.client);
    if (!m->sessions.is_privileged) { /* the monitor's connection has the same error */
        m->sessions.next_at = env_after(m->loop, REFUSED_TIME);
    }
}

static void sessions_connect(struct monitor *m)
{
    static const struct client_handler handler = {.ready = prepare_session,
                                                  .failed = connection_failed};
    const struct state *state = cluster_state(m->cluster);
    struct source_settings login = m->sessions.is_privileged
                                       ? servers_login(state, servers_account(state))
                                       : state->source;
    m->sessions.client = client_open(m->loop, &login, m->cluster, &m->sessions.address, &handler,
                                     m);
    m->sessions.waits_since = env_now(m->loop);
    client_extend_login(m->sessions.client, sessions_extra_time(m));
    explicit_bzero(&login, sizeof login);
}

/* The leader's link knows which address of a list is the source. Port 0: none is watched. */
static struct env_addr sessions_address(const struct monitor *m, const struct source_status *link)
{
    const struct state *state = cluster_state(m->cluster);
    struct env_addr address = {};
    if (!state->source.running || m->load.is_node) {
        return address;
    }
    if (!sessions_are_probed(m) || !servers_account(state)) { /* only status needs the list */
        return link->phase == SOURCE_STREAMING ? link->addr : address;
    }
    if (link->phase != SOURCE_OFF) {
        return link->addr;
    }
    if (!strcmp(setting_text(state, SETTING_ID_failover), "auto")) {
        (void)source_candidate(&state->source, 0, &address);
    }
    return address;
}

void monitor_tend_sessions(struct monitor *m)
{
    struct monitor_sessions *s = &m->sessions;
    struct source_status link = monitor_link(m);
    struct env_addr address = sessions_address(m, &link);
    struct instant now = env_now(m->loop);
    const struct state *state = cluster_state(m->cluster);
    bool is_privileged = servers_account(state) && state_mode(state) != MODE_COPY;
    if (address.port != s->address.port || strcmp(address.host, s->address.host) != 0 ||
        is_privileged != s->is_privileged) {
        client_free(&s->client);
        *s = (struct monitor_sessions){.address = address, .is_privileged = is_privileged};
    }
    bool looks = proof_is_overdue(m);
    s->hung_since = !link.is_hung ? INSTANT_NONE : time_is_set(s->hung_since) ? s->hung_since : now;
    if (!address.port || (s->client && !client_idle(s->client))) {
        return;
    }
    bool is_due = m->leading && time_ge(time_diff(now, s->asked_at), sessions_interval(m));
    if (s->client && (looks || is_due)) {
        s->asked_at = now;
        /* information_schema.PROCESSLIST needs a temporary table on the disk in question. */
        sessions_query(m, "SHOW PROCESSLIST", sessions_answered);
    } else if (time_ge(now, s->next_at)) {
        s->next_at = time_add(now, IDLE_TIME);
        if (s->client) {
            prepare_session(m);
        } else if (looks || !link.is_hung) {
            sessions_connect(m);
        }
    }
}
