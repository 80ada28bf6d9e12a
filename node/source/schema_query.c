/* schema_query.c: asks the source about its tables, for clients of this node.
 *
 * Happy path: the first query starts the thread, which opens a connection with the cluster's
 * account. It sets time limits for that session, and takes this node's lock. Then the queries are
 * sent one after the other. Before each, SHOW GRANTS tells whether the account sees all tables. The
 * connection is closed after it has been idle for a while.
 *
 * Failure modes: if the source cannot be reached, or does not answer a query in time, the
 * connection is closed. The query is sent again on a new connection to the next address of the
 * source. If there is no further address, all queries that wait get an error.
 *
 * The source may continue with a query after its connection was closed. That session then still has
 * the lock, which is a name for GET_LOCK() and blocks no other session. A session that does not get
 * it sends no query. So the source never runs two queries of one node. */
#include "node/source/schema_query.h"

#include "node/source/client.h"
#include "node/source/login_policy.h"
#include "node/source/source.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/policy/grants.h"

#include <string.h>

enum {
    QUERY_S = 10,           /* seconds after which the source gives up a query */
    ANSWER_S = QUERY_S + 1, /* seconds after which this node gives it up */
    IDLE_S = 10,            /* seconds without a query after which the connection is closed */
    /* Seconds after which the source ends an idle session. That frees the lock if the network has
     * lost the end of the connection. */
    ABANDONED_S = 3 * IDLE_S,
    LOCK_S = 2,              /* seconds that a new session waits for the end of the previous one */
    TABLE_QUERIES_MAX = 1000 /* queries that may wait; more get an error */
};

struct table_query {
    struct env_msg msg;
    struct source_tables *tables;
    struct table_query *next;
    struct source_settings settings; /* as they were when the query came */
    struct table_login {
        struct source_settings settings;
        struct key_trust trust;
    } * logins; /* for each address of `settings` */
    size_t n_logins;
    struct seal_key key;
    char *sql;
    source_told *done;
    void *arg;
};

struct source_tables {
    /* The loop uses these fields. The thread reads only `thread`. */
    struct env *loop, *thread;
    struct cluster *cluster;
    bool stopped;
    struct env_msg start_msg, stop_msg;

    /* The others belong to the thread. */
    struct client *client;
    struct source_settings settings;  /* the settings with which the client was opened */
    uint64_t lock;                    /* a random number, in the name of this node's lock */
    bool sees_all, sees_whole_tables; /* as in struct source_answer */
    /* candidate: number of the address in settings.host. tried: how many addresses have failed
     * since the last answer. */
    size_t candidate, tried;
    struct table_query *first, **last;
    size_t waiting;
    struct env_timer idle;
};

static void finish_query(struct table_query *q, struct source_answer answer)
{
    answer.host = q->settings.host;
    answer.user = q->settings.user;
    q->done(q->arg, &answer);
    mem_free(q->sql);
    if (q->logins) {
        explicit_bzero(q->logins, q->n_logins * sizeof *q->logins);
    }
    mem_free(q->logins);
    explicit_bzero(q, sizeof *q); /* it has the password */
    mem_free(q);
}

/* ---- on the thread ---- */

static void answer_first_query(struct source_tables *t, struct source_answer answer)
{
    struct table_query *q = t->first;
    t->first = q->next;
    t->last = t->first ? t->last : &t->first;
    t->waiting--;
    finish_query(q, answer);
}

static void answer_all_queries(struct source_tables *t, const char *error)
{
    while (t->first) {
        answer_first_query(t, (struct source_answer){.error = error});
    }
}

static void send_next_query(struct source_tables *t);

static void table_query_answered(void *owner, int status, const struct result *r)
{
    struct source_tables *t = owner;
    t->tried = 0;
    answer_first_query(t, (struct source_answer){.rows = status ? NULL : r,
                                                 .code = (uint16_t)r->code,
                                                 .error = r->message,
                                                 .sees_all = t->sees_all,
                                                 .sees_whole_tables = t->sees_whole_tables});
    /* A session keeps the global privileges of its login, so only a new one notices a GRANT. */
    if (!t->sees_all) {
        client_free(&t->client);
    }
    send_next_query(t);
}

static void tables_client_failed(void *owner, uint16_t code, const char *why)
{
    struct source_tables *t = owner;
    struct env_addr addr;
    (void)code;
    t->candidate++;
    if (!source_candidate(&t->settings, ++t->tried, &addr)) { /* all addresses have been tried */
        t->tried = 0;
        answer_all_queries(t, why);
    }
    client_free(&t->client);
    send_next_query(t);
}

/* Reads SHOW GRANTS, which includes the session's roles. Only REFERENCES counts: with most other
 * privileges a server lists the tables, but leaves out their columns or their constraints. */
static void grants_answered(void *owner, int status, const struct result *r)
{
    struct source_tables *t = owner;
    bool on_columns = false;
    for (size_t row = 0; !status && row < r->nrows; row++) {
        const char *line = result_value(r, row, 0, NULL);
        const char *on = line ? strstr(line, " ON ") : NULL;
        on_columns = on_columns || (on && memchr(line, '(', (size_t)(on - line)));
    }
    t->sees_all = !status && grants_allow(r, "REFERENCES", "*.*") &&
                  !grants_withhold(r, "REFERENCES", "");
    t->sees_whole_tables = !status && !on_columns;
    client_query(t->client, t->first->sql, ANSWER_S * ENV_S, table_query_answered);
}

static void lock_answered(void *owner, int status, const struct result *r)
{
    struct source_tables *t = owner;
    const char *got = status ? NULL : result_value(r, 0, 0, NULL);
    if (got && strcmp(got, "1") == 0) {
        send_next_query(t);
    } else {
        tables_client_failed(t, (uint16_t)r->code,
                             status ? r->message
                                    : "it is still working on an earlier statement of this node");
    }
}

static void session_is_set(void *owner, int status, const struct result *r)
{
    struct source_tables *t = owner;
    if (status) {
        tables_client_failed(t, (uint16_t)r->code, r->message);
    } else {
        LOCAL_STR(sql) = mem_printf("SELECT GET_LOCK('holdfast schema %016llx', %d)",
                                    (unsigned long long)t->lock, LOCK_S);
        client_query(t->client, sql, ANSWER_S * ENV_S, lock_answered);
    }
}

/* Overrides the source's defaults:
 * - In a character set such as gbk, a byte of a client's string could swallow the closing quote.
 * - Without autocommit the session would keep locks on what it has read.
 * - sql_select_limit would cut answers short.
 * - Without time limits, a query that this node has given up would keep the next ones out. */
static void tables_logged_in(void *owner)
{
    struct source_tables *t = owner;
    struct dialect dialect = client_dialect(t->client);
    LOCAL_STR(sql) = mem_printf(
        "SET NAMES utf8mb4, autocommit = 1, sql_select_limit = 18446744073709551615, wait_timeout = %d, lock_wait_timeout = %d, %s = %d",
        ABANDONED_S, QUERY_S, dialect.statement_timeout,
        QUERY_S * (int)dialect.statement_timeout_scale);
    client_query(t->client, sql, ANSWER_S * ENV_S, session_is_set);
}

static const struct client_handler tables_client_handler = {.ready = tables_logged_in,
                                                            .failed = tables_client_failed};

static void open_tables_client(struct source_tables *t)
{
    struct env_addr addr;
    t->settings = t->first->settings;
    if (!source_candidate(&t->settings, t->candidate, &addr)) {
        t->candidate = 0;
        if (!source_candidate(&t->settings, 0, &addr)) {
            answer_all_queries(t, "no source is set");
            return;
        }
    }
    const struct table_login *login = &t->first->logins[t->candidate];
    t->client = client_open_with(t->thread, &login->settings, &t->first->key, &login->trust, &addr,
                                 0, &tables_client_handler, t);
}

static void send_next_query(struct source_tables *t)
{
    if (t->first && t->client && client_idle(t->client) &&
        memcmp(&t->settings, &t->first->settings, sizeof t->settings) != 0) {
        client_free(&t->client);
        t->candidate = 0;
    }
    if (t->first && !t->client) {
        open_tables_client(t);
    } else if (t->first && client_idle(t->client)) {
        client_query(t->client, "SHOW GRANTS", ANSWER_S * ENV_S, grants_answered);
    }
    env_timer_start(&t->idle, IDLE_S * ENV_S);
}

static void tables_idle_too_long(struct env_timer *timer)
{
    struct source_tables *t = CONTAINER_OF(timer, struct source_tables, idle);
    if (!t->first) {
        client_free(&t->client);
    }
}

static void queue_query(struct env_msg *msg)
{
    struct table_query *q = CONTAINER_OF(msg, struct table_query, msg);
    struct source_tables *t = q->tables;
    if (t->waiting == TABLE_QUERIES_MAX) {
        finish_query(
            q, (struct source_answer){.error = "too many queries are waiting for the source"});
        return;
    }
    *t->last = q;
    t->last = &q->next;
    if (++t->waiting == 1) {
        send_next_query(t);
    }
}

static void tables_thread_starts(struct env_msg *msg)
{
    struct source_tables *t = CONTAINER_OF(msg, struct source_tables, start_msg);
    t->last = &t->first;
    env_random(t->thread, &t->lock, sizeof t->lock);
    env_timer_open(t->thread, &t->idle, tables_idle_too_long);
}

static void tables_thread_stops(struct env_msg *msg)
{
    struct source_tables *t = CONTAINER_OF(msg, struct source_tables, stop_msg);
    env_timer_close(&t->idle);
    client_end(&t->client);
    answer_all_queries(t, "the node is shutting down");
}

/* ---- on the loop ---- */

void source_tables_ask(struct source_tables *t, const char *sql, source_told *done, void *arg)
{
    struct table_query *q = MEM_NEW(struct table_query, .tables = t, .sql = mem_str(sql),
                                    .done = done, .arg = arg);
    /* Not in the initializer above, which would leave a copy of the password on the stack. */
    q->settings = cluster_state(t->cluster)->source;
    struct env_addr addr;
    for (size_t i = 0; source_candidate(&q->settings, i, &addr); i++) {
        q->logins = mem_grow(q->logins, ++q->n_logins, sizeof *q->logins);
        q->logins[i].settings = q->settings;
        q->logins[i].trust = login_policy_trust(t->cluster, q->settings.user, &addr, false);
        login_policy_resolve(cluster_state(t->cluster), &addr, &q->logins[i].settings);
    }
    if (q->n_logins == 1) { /* so a new credential leads to a new connection */
        q->settings = q->logins[0].settings;
    }
    q->key = *cluster_seal_key(t->cluster);
    if (!t->thread && !t->stopped && !env_spawn(t->loop, "schema", &t->thread)) {
        env_post_run(t->thread, &t->start_msg, tables_thread_starts);
    }
    if (t->thread) {
        env_post_run(t->thread, &q->msg, queue_query);
    } else {
        finish_query(q, (struct source_answer){.error = t->stopped ? "the node is shutting down"
                                                                   : "cannot start a thread"});
    }
}

struct source_tables *source_tables_new(struct env *loop, struct cluster *cluster)
{
    return MEM_NEW(struct source_tables, .loop = loop, .cluster = cluster);
}

void source_tables_stop(struct source_tables *t)
{
    t->stopped = true;
    if (t->thread) {
        env_post_run(t->thread, &t->stop_msg, tables_thread_stops);
        env_join(t->thread);
        t->thread = NULL;
    }
}

void source_tables_free(struct source_tables *t)
{
    explicit_bzero(&t->settings, sizeof t->settings);
    mem_free(t);
}
