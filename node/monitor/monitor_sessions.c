/* monitor_sessions.c: watches the source's sessions, over a connection of its own.
 *
 * That requires the failover account, which sees all sessions. Every voter that may have to ask
 * opens its connection in advance, because blocked clients soon use up max_connections.
 *
 * Failure modes: after an error or without an answer, the state of the sessions is unknown. A
 * source that logs every statement answers none once its disk hangs, and that is evidence too. */
#include "node/monitor/monitor_impl.h"

#include "protocol/policy/proof.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

enum {
    ANSWER_S = 10, /* time limit of a statement */
    VALID_S = 3,   /* the age at which an answer is void */
    PROVED_S = 4,  /* longer than the interval of the probe; without a proof, the leader looks */
    IDLE_S = 10    /* between two logins, and between statements that keep the connection alive */
};

struct sessions_report monitor_get_sessions(const struct monitor *m)
{
    const struct monitor_sessions *s = &m->sessions;
    uint64_t now = env_now(m->loop);
    bool is_valid = s->seen_at > m->probe.proved_at && now - s->seen_at < VALID_S * ENV_S;
    struct sessions_report report = is_valid ? s->seen : (struct sessions_report){0};
    if (s->client && client_heard_at(s->client) && s->waits_since) {
        report.unanswered_s = (now - s->waits_since) / ENV_S;
    }
    return report;
}

/* A statement or login that is given up keeps its connection on a hung source, so the time limits
 * grow while it hangs. */
static uint64_t sessions_extra_time(const struct monitor *m)
{
    return m->sessions.hung_since ? 4 * (env_now(m->loop) - m->sessions.hung_since) : 0;
}

static void sessions_query(struct monitor *m, const char *sql, client_answer *answer)
{
    m->sessions.waits_since = env_now(m->loop);
    client_query(m->sessions.client, sql, ANSWER_S * ENV_S + sessions_extra_time(m), answer);
}

/* ---- the process list ---- */

enum list_column { ID, USER, HOST, DATABASE, COMMAND, SECONDS, STATE, STATEMENT };

static const char *cell(const struct result *r, size_t row, enum list_column column)
{
    const char *text = result_value(r, row, column, NULL);
    return text ? text : "";
}

static bool cell_matches(const struct result *r, size_t row, enum list_column column,
                         const char *pattern)
{
    return !fnmatch(pattern, cell(r, row, column), FNM_CASEFOLD);
}

static void sessions_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    struct sessions_report seen = {.is_known = true};
    m->sessions.waits_since = 0;
    if (status || r->ncols <= STATEMENT) {
        return;
    }
    for (size_t i = 0; i < r->nrows; i++) {
        uint64_t seconds = strtoull(cell(r, i, SECONDS), NULL, 10);
        seen.awaits_ack |= seconds && cell_matches(r, i, STATE, "*semi-sync ACK*");
        if (cell_matches(r, i, USER, PROBE_ACCOUNT "*") &&
            cell_matches(r, i, STATEMENT, "COMMIT") && seconds > seen.probe_commit_s) {
            seen.probe_commit_s = seconds;
        }
    }
    m->sessions.seen = seen;
    m->sessions.seen_at = env_now(m->loop);
}

/* ---- the connection ---- */

static void session_prepared(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    (void)r;
    m->sessions.waits_since = 0;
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
}

static void sessions_connect(struct monitor *m)
{
    static const struct client_handler handler = {.ready = prepare_session,
                                                  .failed = connection_failed};
    const struct state *state = cluster_state(m->cluster);
    struct source_settings login = servers_login(state, servers_account(state));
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
    struct env_addr address = {0};
    if (!decide_probing(state_mode(state), setting_text(state, SETTING_ID_probe)) ||
        !servers_account(state) || !state->source.running) {
        return address;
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
    uint64_t now = env_now(m->loop);
    bool looks = m->leading && now - m->probe.proved_at >= PROVED_S * ENV_S;
    if (address.port != s->address.port || strcmp(address.host, s->address.host) != 0) {
        client_free(&s->client);
        *s = (struct monitor_sessions){.address = address};
    }
    s->hung_since = !link.is_hung ? 0 : s->hung_since ? s->hung_since : now;
    if (!address.port || (s->client && !client_idle(s->client))) {
        return;
    }
    if (s->client && looks) {
        /* information_schema.PROCESSLIST needs a temporary table on the disk in question. */
        sessions_query(m, "SHOW PROCESSLIST", sessions_answered);
    } else if (now >= s->next_at) {
        s->next_at = now + IDLE_S * ENV_S;
        if (s->client) {
            prepare_session(m);
        } else if (looks || !link.is_hung) {
            sessions_connect(m);
        }
    }
}
