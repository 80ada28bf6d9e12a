/* source_ready.c: keeps connections to the source that are logged in before they are needed; see
 * source_impl.h. Also moves the leadership to a member that can reach the source, if the leader
 * cannot.
 *
 * Happy path: while a source is followed, this voter logs in there a few times in a row, asks each
 * connection which server it reached, and sends each a short query every few seconds so that it
 * stays alive. The source link takes them when this node becomes the leader.
 *
 * Failure: a connection that ends or does not answer is dropped, and a new one is tried every
 * second, one at a time. If the source is a list of addresses, the next address is tried. */
#include "node/source/source_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdlib.h>
#include <string.h>

enum {
    /* A new leader needs three connections, because each dump uses up its own: two short dumps
     * compare the histories, and the real one follows. */
    READY_CONNECTIONS = 3,
    TEND_INTERVAL_MS = 1000, /* at each interval one connection is queried or opened */
    ANSWER_S = 3,            /* time limit of the short query */
    REACH_INTERVAL_MS = 500,
    REPORT_AGE_MAX_S = 3, /* seconds; an older report of a member does not count */
    LAST_TRY_S = 2 /* seconds that the leader's last attempt may take before the leader transfer */
};

struct ready_connection {
    struct source_ready *pool;
    struct client *client; /* NULL: none */
    size_t candidate;      /* number of its address in settings.host */
    bool usable;           /* it reached the server that the cluster follows */
    uint64_t asked;        /* when the last query was sent */
};

struct source_ready {
    struct env *loop;
    struct cluster *cluster;
    struct env_timer timer;
    struct source_settings settings; /* the settings with which the connections were made */
    size_t candidate;                /* number of the address to try next, in settings.host */
    struct ready_connection all[READY_CONNECTIONS];
    enum cluster_reach reach; /* result of the last query or login */
};

static void close_ready_connection(struct ready_connection *c)
{
    client_free(&c->client);
    c->usable = false;
}

static void ready_connection_failed(void *owner, uint16_t code, const char *why)
{
    struct ready_connection *c = owner;
    env_log(c->pool->loop, ENV_DEBUG, "source: no connection in reserve code=%u: %s", code, why);
    c->pool->reach = CLUSTER_REACH_NO;
    if (!c->usable) { /* the login failed: perhaps another address works */
        c->pool->candidate++;
    }
    close_ready_connection(c);
}

static bool open_missing_connection(struct source_ready *r);

/* Keeps the connection only if it leads to the server that the cluster follows. No other server is
 * of use after a change of leader. */
static void ready_query_answered(void *owner, int status, const struct result *result)
{
    struct ready_connection *c = owner;
    const struct state_era *era = state_era(cluster_state(c->pool->cluster));
    const char *id = !status && result->nrows ? result_value(result, 0, 0, NULL) : NULL;
    c->pool->reach = CLUSTER_REACH_YES;
    c->usable = id && (!era || strtoul(id, NULL, 10) == era->origin.server_id);
    if (!c->usable) {
        c->pool->candidate++;
        close_ready_connection(c);
        return;
    }
    /* Open the next connection at once: the leader may fail, and logins may become impossible,
     * before the timer fires again. */
    (void)open_missing_connection(c->pool);
}

static void send_ready_query(void *owner)
{
    struct ready_connection *c = owner;
    c->asked = env_now(c->pool->loop);
    client_query(c->client, "SELECT @@GLOBAL.server_id", ANSWER_S * ENV_S, ready_query_answered);
}

static const struct client_handler ready_client_handler = {.ready = send_ready_query,
                                                           .failed = ready_connection_failed};

static void open_ready_connection(struct source_ready *r, struct ready_connection *c)
{
    struct env_addr addr;
    if (!source_candidate(&r->settings, r->candidate, &addr)) {
        r->candidate = 0;
        if (!source_candidate(&r->settings, 0, &addr)) {
            return;
        }
    }
    c->candidate = r->candidate;
    c->client = client_open(r->loop, &r->settings, cluster_seal_key(r->cluster), &addr,
                            &ready_client_handler, c);
}

static bool this_node_is_voter(const struct source_ready *r)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(r->cluster, infos, CLUSTER_MEMBERS_MAX);
    for (size_t i = 0; i < n; i++) {
        if (infos[i].self) {
            return infos[i].role == CLUSTER_VOTER;
        }
    }
    return false;
}

static void close_ready_connections(struct source_ready *r)
{
    for (size_t i = 0; i < READY_CONNECTIONS; i++) {
        close_ready_connection(&r->all[i]);
    }
    r->candidate = 0;
    r->reach = CLUSTER_REACH_UNKNOWN;
}

/* Opens the first connection that is missing. False: all are there and logged in. */
static bool open_missing_connection(struct source_ready *r)
{
    for (size_t i = 0; i < READY_CONNECTIONS; i++) {
        struct ready_connection *c = &r->all[i];
        if (!c->client) {
            open_ready_connection(r, c);
            return true;
        }
        if (!c->usable) {
            /* This one still logs in. Only one login at a time, or they pile up at a source that
             * does not answer. */
            return true;
        }
    }
    return false;
}

/* Sends a query on the connection that was queried longest ago. */
static void query_oldest_connection(struct source_ready *r)
{
    struct ready_connection *oldest = &r->all[0];
    for (size_t i = 1; i < READY_CONNECTIONS; i++) {
        if (r->all[i].asked < oldest->asked) {
            oldest = &r->all[i];
        }
    }
    if (client_idle(oldest->client)) {
        send_ready_query(oldest);
    }
}

bool source_ready_look(struct source_ready *r)
{
    const struct state *state = cluster_state(r->cluster);
    bool wanted = state->has_source && state->source.running && state->source.host[0] &&
                  this_node_is_voter(r);
    if (!wanted || !source_same_login(&r->settings, &state->source)) {
        close_ready_connections(r);
        r->settings = state->source;
    }
    return wanted;
}

static void ready_timer_fired(struct env_timer *timer)
{
    struct source_ready *r = CONTAINER_OF(timer, struct source_ready, timer);
    env_timer_start(timer, TEND_INTERVAL_MS * ENV_MS);
    if (source_ready_look(r) && !open_missing_connection(r)) {
        query_oldest_connection(r);
    }
}

struct client *source_ready_take(struct source_ready *r, const struct source_settings *settings,
                                 size_t candidate)
{
    bool fit = source_same_login(&r->settings, settings);
    for (size_t i = 0; fit && i < READY_CONNECTIONS; i++) {
        struct ready_connection *c = &r->all[i];
        if (c->usable && c->candidate == candidate && client_idle(c->client)) {
            struct client *client = c->client;
            c->client = NULL;
            c->usable = false;
            return client;
        }
    }
    return NULL;
}

size_t source_ready_candidate(const struct source_ready *r)
{
    for (size_t i = 0; i < READY_CONNECTIONS; i++) {
        if (r->all[i].usable) {
            return r->all[i].candidate;
        }
    }
    return 0;
}

struct source_ready *source_ready_new(struct env *loop, struct cluster *cluster)
{
    struct source_ready *r = MEM_NEW(struct source_ready, .loop = loop, .cluster = cluster);
    for (size_t i = 0; i < READY_CONNECTIONS; i++) {
        r->all[i].pool = r;
    }
    env_timer_open(loop, &r->timer, ready_timer_fired);
    env_timer_start(&r->timer, TEND_INTERVAL_MS * ENV_MS);
    return r;
}

void source_ready_free(struct source_ready *r)
{
    if (!r) {
        return;
    }
    env_timer_close(&r->timer);
    for (size_t i = 0; i < READY_CONNECTIONS; i++) {
        client_end(&r->all[i].client);
    }
    explicit_bzero(&r->settings, sizeof r->settings);
    mem_free(r);
}

/* ---- moving the leadership to a member that can reach the source ---- */

/* The members report to each other whether they can reach the source. If the leader cannot and
 * another voter can, the leader tries once more. If that fails too, it transfers the leadership to
 * that voter, whose link then follows the source. That takes 2 to 3 seconds from the moment at
 * which the leader notices the loss; a silent connection counts as lost after 6 seconds.
 *
 * If no member reaches the source, the leader goes on trying. */

static enum cluster_reach leader_reach(const struct source *s)
{
    switch (s->status.phase) {
    case SOURCE_WAITING:
    case SOURCE_CONNECTING: return CLUSTER_REACH_NO;
    case SOURCE_PREPARING: return s->reach; /* not known yet; keep the last result */
    case SOURCE_OFF: return CLUSTER_REACH_UNKNOWN;
    case SOURCE_ASKING:
    case SOURCE_PROVING:
    case SOURCE_STREAMING:
    case SOURCE_REFUSED: break;
    }
    return CLUSTER_REACH_YES;
}

static uint64_t find_voter_in_reach(const struct source *s)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(s->cluster, infos, CLUSTER_MEMBERS_MAX);
    for (size_t i = 0; i < n; i++) {
        const struct cluster_member_info *m = &infos[i];
        if (!m->self && m->role == CLUSTER_VOTER && m->up && m->reported &&
            m->age < REPORT_AGE_MAX_S * ENV_S && m->reach == CLUSTER_REACH_YES) {
            return m->id;
        }
    }
    return 0;
}

static void transfer_leader_if_unreachable(struct source *s)
{
    s->reach = leader_reach(s);
    uint64_t other = s->reach == CLUSTER_REACH_NO ? find_voter_in_reach(s) : 0;
    if (!other) {
        s->other_reaches_since = 0;
    } else if (!s->other_reaches_since) {
        s->other_reaches_since = env_now(s->loop);
        if (s->status.phase == SOURCE_WAITING) {
            env_timer_start(&s->timer, 0); /* the last attempt begins at once */
        }
    } else if (env_now(s->loop) - s->other_reaches_since >= LAST_TRY_S * ENV_S &&
               !cluster_transfer(s->cluster, other)) {
        env_log(
            s->loop, ENV_WARN,
            "source: this node cannot reach the source, but node %llu can: transferring leadership to it",
            (unsigned long long)other);
        s->other_reaches_since = 0;
    }
}

static void reach_timer_fired(struct env_timer *timer)
{
    struct source *s = CONTAINER_OF(timer, struct source, reach_timer);
    env_timer_start(timer, REACH_INTERVAL_MS * ENV_MS);
    if (cluster_leading(s->cluster)) {
        transfer_leader_if_unreachable(s);
    } else {
        s->reach = s->ready->reach;
        s->other_reaches_since = 0;
    }
}

void source_reach_begin(struct source *s)
{
    env_timer_open(s->loop, &s->reach_timer, reach_timer_fired);
    env_timer_start(&s->reach_timer, REACH_INTERVAL_MS * ENV_MS);
}
