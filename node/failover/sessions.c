/* sessions.c: finds out for the watchdog whether any session of the source is committing.
 *
 * That requires the failover account, which sees all sessions. Every voter that may have to ask
 * opens its connection in advance, because blocked clients soon use up max_connections.
 *
 * Failure modes: after an error or without an answer, the state of the sessions is unknown. A
 * source that logs every statement answers none once its disk hangs, and that is evidence too. */
#include "node/failover/failover_impl.h"

#include "node/monitor/source_variables.h"
#include "node/source/client.h"
#include "protocol/admin/limits.h"
#include "protocol/binlog/probe.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum {
    ANSWER_S = 10, /* time limit of a statement */
    HANGS_S = 3,
    VALID_S = 3, /* the age at which an answer is void */
    IDLE_S = 10, /* between two logins, and between statements that keep the connection alive */
    QUERY_MAX = 4 << 20 /* bytes */
};

/* Before the last commit, a transaction counts as having run for at most a second for each row,
 * because it may have been idle. A list of sessions completes the query. */
#define WRITERS_QUERY \
    "SELECT MAX(LEAST(trx_rows_modified, GREATEST(TIMESTAMPDIFF(SECOND, trx_started, NOW()) - %" PRIu64 \
    ", 0))) + %" PRIu64 " FROM information_schema.INNODB_TRX WHERE trx_mysql_thread_id IN (-1"

struct sessions_seen sessions_last_seen(const struct failover *f)
{
    const struct sessions *s = &f->sessions;
    bool is_valid = s->seen.asked_at > f->watchdog.progress_at &&
                    env_now(f->loop) - s->answered_at < VALID_S * ENV_S;
    return is_valid ? s->seen : (struct sessions_seen){.state = SESSIONS_UNKNOWN};
}

/* A thread pool answers nothing either while a large commit holds up its threads. */
bool sessions_hang(const struct failover *f)
{
    const struct sessions *s = &f->sessions;
    return !servers_source_has_thread_pool(failover_state(f)) && s->client &&
           client_heard_at(s->client) && s->waits_since &&
           env_now(f->loop) - s->waits_since >= HANGS_S * ENV_S;
}

/* A statement or login that is given up keeps its connection on a hung source, so the time limits
 * grow while it hangs. */
static uint64_t sessions_extra_time(const struct failover *f)
{
    const struct watchdog *w = &f->watchdog;
    return w->stall == STALL_HUNG ? 4 * (env_now(f->loop) - w->well_at) : 0;
}

static void sessions_query(struct failover *f, const char *sql, client_answer *answer)
{
    f->sessions.waits_since = env_now(f->loop);
    client_query(f->sessions.client, sql, ANSWER_S * ENV_S + sessions_extra_time(f), answer);
}

static void sessions_finish_look(struct failover *f)
{
    f->sessions.seen = f->sessions.looking;
    f->sessions.answered_at = env_now(f->loop);
}

static const char *cell(const struct result *r, size_t row, size_t column)
{
    const char *text = result_value(r, row, column, NULL);
    return text ? text : "";
}

static void writers_answered(void *owner, int status, const struct result *r)
{
    struct failover *f = owner;
    struct sessions_seen *looking = &f->sessions.looking;
    f->sessions.waits_since = 0;
    if (!status && r->nrows && r->ncols == 1) {
        uint64_t seconds = strtoull(cell(r, 0, 0), NULL, 10);
        looking->oldest_writer_s = seconds > looking->oldest_writer_s ? seconds
                                                                      : looking->oldest_writer_s;
        sessions_finish_look(f);
    }
}

#define MATCHES(text, ...) matches_any(text, (const char *const[]){__VA_ARGS__, NULL})

static bool matches_any(const char *text, const char *const *patterns)
{
    while (*patterns && fnmatch(*patterns, text, FNM_CASEFOLD)) {
        patterns++;
    }
    return *patterns;
}

enum { ID, USER, HOST, DATABASE, COMMAND, SECONDS, STATE, STATEMENT };

/* A hung read or write of a page stops a transaction before its commit. The probe shows that,
 * because it changes one row, and waits for a lock for only a second. If the disk hangs during DDL
 * or a change of accounts, the probe does not even get to its table. */
static enum sessions_state session_state(const struct result *r, size_t row, bool may_queue)
{
    const char *state = cell(r, row, STATE);
    if (MATCHES(cell(r, row, USER), PROBE_ACCOUNT "*") &&
        (MATCHES(state, "Opening tables", "checking permissions") ||
         (!may_queue && MATCHES(state, "update", "updating")))) {
        return SESSIONS_COMMIT;
    }
    if (MATCHES(state, "*semi-sync ACK*")) {
        return SESSIONS_AWAIT_ACK;
    }
    bool commits = MATCHES(state, "*commit*", "*end", "*binlog") ||
                   MATCHES(cell(r, row, STATEMENT), "COMMIT");
    return commits && !MATCHES(state, "*lock*") ? SESSIONS_COMMIT : SESSIONS_IDLE;
}

static void sessions_answered(void *owner, int status, const struct result *r)
{
    struct failover *f = owner;
    struct sessions_seen *looking = &f->sessions.looking;
    uint64_t quiet_s = (env_now(f->loop) - f->watchdog.progress_at) / ENV_S;
    f->sessions.waits_since = 0;
    if (status || r->ncols <= STATEMENT) {
        return;
    }
    const char *concurrency = source_variable(&failover_state(f)->records,
                                              SOURCE_VARIABLE_innodb_thread_concurrency);
    bool may_queue = concurrency && strcmp(concurrency, "0") != 0;
    LOCAL_BUF(sql, QUERY_MAX);
    buf_printf(&sql, WRITERS_QUERY, quiet_s, quiet_s);
    size_t running = 0; /* each may be waiting for a row lock */
    for (size_t i = 0; i < r->nrows; i++) {
        if (MATCHES(cell(r, i, COMMAND), "Sleep", "Daemon", "Binlog Dump*") ||
            MATCHES(cell(r, i, USER), "system user")) {
            continue;
        }
        enum sessions_state state = session_state(r, i, may_queue);
        uint64_t seconds = strtoull(cell(r, i, SECONDS), NULL, 10);
        running += state == SESSIONS_IDLE;
        looking->state = state > looking->state ? state : looking->state;
        if (state == SESSIONS_COMMIT && seconds > looking->oldest_commit_s) {
            looking->oldest_commit_s = looking->oldest_writer_s = seconds;
        }
        if (!MATCHES(cell(r, i, STATE), "update", "updating", "executing", "Sending data",
                     "User sleep")) { /* it may be committing under another name */
            buf_printf(&sql, ",%llu", strtoull(cell(r, i, ID), NULL, 10));
        }
    }
    buf_str(&sql, ")");
    if (running > LOCK_WAITERS_MAX && client_dialect(f->sessions.client).lists_lock_waits) {
        looking->oldest_writer_s = UINT32_MAX;
        sessions_finish_look(f);
    } else if (looking->state == SESSIONS_COMMIT && looking->oldest_commit_s) {
        sessions_query(f, buf_cstr(&sql), writers_answered);
    } else {
        sessions_finish_look(f);
    }
}

static void session_prepared(void *owner, int status, const struct result *r)
{
    struct failover *f = owner;
    (void)r;
    f->sessions.waits_since = 0;
    if (status) {
        client_free(&f->sessions.client);
    }
}

/* trx_started is in the system's time zone. */
static void prepare_session(void *owner)
{
    sessions_query(
        owner,
        "SET autocommit = 1, time_zone = 'SYSTEM', sql_mode = '', sql_big_selects = 1, wait_timeout = 60",
        session_prepared);
}

static void connection_failed(void *owner, uint16_t code, const char *why)
{
    struct failover *f = owner;
    env_log(f->loop, ENV_DEBUG, "failover: cannot watch the source's sessions code=%u: %s", code,
            why);
    client_free(&f->sessions.client);
}

static void sessions_connect(struct failover *f)
{
    static const struct client_handler handler = {.ready = prepare_session,
                                                  .failed = connection_failed};
    const struct state *state = failover_state(f);
    struct source_settings login = servers_login(state, servers_account(state));
    f->sessions.client = client_open(f->loop, &login, f->cluster, &f->sessions.address, &handler,
                                     f);
    f->sessions.waits_since = env_now(f->loop);
    client_extend_login(f->sessions.client, sessions_extra_time(f));
    explicit_bzero(&login, sizeof login);
}

/* The leader's link knows which address of a list is the source. Port 0: none is watched. */
static struct env_addr sessions_address(const struct failover *f)
{
    struct env_addr address = {0};
    struct source_status link;
    source_get_status(f->source, &link);
    if (!watchdog_probes(f) || !failover_has_account(f) || !failover_state(f)->source.running) {
        return address;
    }
    if (link.phase != SOURCE_OFF) {
        return link.addr;
    }
    if (failover_is_automatic(f)) {
        (void)source_candidate(&failover_state(f)->source, 0, &address);
    }
    return address;
}

void sessions_tend(struct failover *f, bool looks)
{
    struct sessions *s = &f->sessions;
    struct env_addr address = sessions_address(f);
    uint64_t now = env_now(f->loop);
    if (address.port != s->address.port || strcmp(address.host, s->address.host) != 0) {
        client_free(&s->client);
        *s = (struct sessions){.address = address};
    }
    if (!address.port || (s->client && !client_idle(s->client))) {
        return;
    }
    if (s->client && looks && now - s->looking.asked_at >= ENV_S) {
        s->looking = (struct sessions_seen){.state = SESSIONS_IDLE, .asked_at = now};
        /* information_schema.PROCESSLIST needs a temporary table on the disk in question. */
        sessions_query(f, "SHOW PROCESSLIST", sessions_answered);
    } else if (now >= s->next_at) {
        s->next_at = now + IDLE_S * ENV_S;
        if (s->client) {
            prepare_session(f);
        } else if (looks || f->watchdog.stall != STALL_HUNG) {
            sessions_connect(f);
        }
    }
}
