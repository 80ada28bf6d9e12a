/* schema_query.c: see schema_query.h.
 *
 * Happy path: the first query opens a connection with the cluster's account. Queries are sent one
 * after the other. The connection is closed after it has been idle for a while.
 *
 * Failure modes: if the source cannot be reached, or does not answer a query in time, the
 * connection is closed. The query is sent again on a new connection to the next address of the
 * source. If there is no further address, all queries that wait get an error. */
#include "node/source/schema_query.h"

#include "node/source/client.h"
#include "node/source/source.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <string.h>

/* ANSWER_S: time limit of a query, in seconds. IDLE_S: seconds without a query after which the
 * connection is closed. TABLE_QUERIES_MAX: queries that may wait; more get an error. */
enum { ANSWER_S = 5, IDLE_S = 10, TABLE_QUERIES_MAX = 1000 };

struct table_query {
    struct table_query *next;
    char *sql;
    source_told *done;
    void *arg;
};

struct source_tables {
    struct env *loop;
    struct cluster *cluster;
    struct client *client;
    struct source_settings settings; /* the settings with which the client was opened */
    /* candidate: number of the address in settings.host. tried: how many addresses have failed
     * since the last answer. */
    size_t candidate, tried;
    struct table_query *first, **last;
    size_t waiting;
    struct env_timer idle;
    bool stopped, refused;
};

static void answer_first_query(struct source_tables *t, const struct result *answer, uint16_t code,
                               const char *error)
{
    struct table_query *q = t->first;
    t->first = q->next;
    t->last = t->first ? t->last : &t->first;
    t->waiting--;
    q->done(q->arg, answer, code, error);
    mem_free(q->sql);
    mem_free(q);
}

static void answer_all_queries(struct source_tables *t, const char *error)
{
    for (size_t n = t->waiting; n > 0; n--) { /* queries that arrive meanwhile have to wait */
        answer_first_query(t, NULL, 0, error);
    }
}

static void send_next_query(struct source_tables *t);

static void table_query_answered(void *owner, int status, const struct result *r)
{
    struct source_tables *t = owner;
    t->tried = 0;
    if (status) {
        answer_first_query(t, NULL, (uint16_t)r->code, r->message);
    } else {
        answer_first_query(t, r, 0, NULL);
    }
    send_next_query(t);
}

static void tables_logged_in(void *owner)
{
    send_next_query(owner);
}

static void tables_client_failed(void *owner, uint16_t code, const char *why)
{
    struct source_tables *t = owner;
    struct env_addr addr;
    (void)code;
    client_free(&t->client);
    t->candidate++;
    if (!source_candidate(&t->settings, ++t->tried, &addr)) { /* all addresses have been tried */
        t->tried = 0;
        answer_all_queries(t, why);
    }
    send_next_query(t);
}

static const struct client_handler tables_client_handler = {.ready = tables_logged_in,
                                                            .failed = tables_client_failed};

static void open_tables_client(struct source_tables *t)
{
    struct env_addr addr;
    t->settings = cluster_state(t->cluster)->source;
    if (!source_candidate(&t->settings, t->candidate, &addr)) {
        t->candidate = 0;
        if (!source_candidate(&t->settings, 0, &addr)) {
            answer_all_queries(t, "no source is set");
            return;
        }
    }
    t->client = client_open(t->loop, &t->settings, cluster_seal_key(t->cluster), &addr,
                            &tables_client_handler, t);
}

static void send_next_query(struct source_tables *t)
{
    if (t->stopped) {
        return;
    }
    if (t->client && client_idle(t->client) &&
        (t->refused ||
         memcmp(&t->settings, &cluster_state(t->cluster)->source, sizeof t->settings) != 0)) {
        client_free(&t->client);
        t->candidate = 0;
        t->refused = false;
    }
    if (t->first && !t->client) {
        open_tables_client(t);
    } else if (t->first && client_idle(t->client)) {
        client_query(t->client, t->first->sql, ANSWER_S * ENV_S, table_query_answered);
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

void source_tables_ask(struct source_tables *t, const char *sql, source_told *done, void *arg)
{
    if (t->stopped || t->waiting == TABLE_QUERIES_MAX) {
        done(arg, NULL, 0,
             t->stopped ? "the node is shutting down"
                        : "too many queries are waiting for the source");
        return;
    }
    struct table_query *q = MEM_NEW(struct table_query, .sql = mem_str(sql), .done = done,
                                    .arg = arg);
    *t->last = q;
    t->last = &q->next;
    if (++t->waiting == 1) {
        send_next_query(t);
    }
}

void source_tables_refused(struct source_tables *t)
{
    t->refused = true;
}

struct source_tables *source_tables_new(struct env *loop, struct cluster *cluster)
{
    struct source_tables *t = MEM_NEW(struct source_tables, .loop = loop, .cluster = cluster);
    t->last = &t->first;
    env_timer_open(loop, &t->idle, tables_idle_too_long);
    return t;
}

void source_tables_stop(struct source_tables *t)
{
    t->stopped = true;
    env_timer_close(&t->idle);
    client_end(&t->client);
    answer_all_queries(t, "the node is shutting down");
}

void source_tables_free(struct source_tables *t)
{
    mem_free(t);
}
