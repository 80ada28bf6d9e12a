/* source_ready.c: keeps connections to the source that are logged in before they are needed; see
 * source_impl.h. Their queries also tell whether this node reaches the source, and how far away it
 * is.
 *
 * Happy path: while a source is followed, this voter logs in there a few times in a row, asks each
 * connection which server it reached, and sends a short query on them in turn, twice a
 * second. The source link takes them when this node becomes the leader.
 *
 * Failure: a connection that ends or does not answer is dropped, and new ones are tried,
 * one at a time. If the source is a list of addresses, the next address is tried. */
#include "node/source/source_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/base/recent.h"
#include "raft/state/servers.h"

#include <stdlib.h>
#include <string.h>

/* A new leader needs three connections, because each dump uses up its own: two short dumps
 * compare the histories, and the real one follows. */
constexpr int READY_CONNECTIONS = 3;
/* at each interval a connection is queried, and a missing one opened */
constexpr struct duration TEND_INTERVAL = MILLISECONDS(500);
constexpr struct duration ANSWER_TIME = SECONDS(3); /* time limit of the short query */
/* a longer time between two answers is a break in the contact */
constexpr struct duration BREAK_TIME = MILLISECONDS(900);

struct ready_connection {
    struct source_ready *pool;
    struct client *client;     /* NULL: none */
    size_t candidate;          /* number of its address in settings.host */
    bool usable;               /* it reached the server that the cluster follows */
    struct instant asked;      /* when the last query was sent */
    struct duration busy_time; /* the result of loop_busy_time when the last query was sent */
};

struct source_ready {
    struct env *loop;
    struct cluster *cluster;
    struct env_timer timer;
    struct source_settings settings; /* the settings with which the connections were made */
    size_t candidate;                /* number of the address to try next, in settings.host */
    struct ready_connection all[READY_CONNECTIONS];
    enum cluster_reach reach; /* result of the last query or login */
    bool source_is_hung;
    struct recent round_trips;
    struct instant heard_at, heard_since; /* see struct cluster_contact */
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

static void open_missing_connection(struct source_ready *r);

/* Returns how long the loop has run or waited for a processor so far, or 0 if that is unknown. */
static struct duration loop_busy_time(const struct source_ready *r)
{
    struct env_usage usage;
    return env_usage(r->loop, &usage) ? time_add(usage.running, usage.waiting) : DURATION_ZERO;
}

/* Records the round trip of an answer, less the time in which the loop was busy. Otherwise an
 * overloaded leader would always look farther from the source than its followers, and each leader
 * in turn would hand over. */
static void note_answer(struct source_ready *r, const struct ready_connection *c)
{
    struct instant now = env_now(r->loop);
    struct duration took = time_diff(now, c->asked);
    if (!time_is_set(r->heard_at) || time_gt(time_diff(now, r->heard_at), BREAK_TIME)) {
        r->heard_since = now;
    }
    r->heard_at = now;
    struct duration least = recent_least(&r->round_trips), busy_time = loop_busy_time(r);
    if (time_is_set(least) && time_gt(took, least) && time_is_set(c->busy_time) &&
        time_gt(busy_time, c->busy_time)) {
        struct duration busy = time_sub(busy_time, c->busy_time);
        took = time_gt(time_sub(took, least), busy) ? time_sub(took, busy) : least;
    }
    recent_add(&r->round_trips, took);
}

/* Keeps the connection only if it leads to the server that the cluster follows. No other server is
 * of use after a change of leader. */
static void ready_query_answered(void *owner, int status, const struct result *result)
{
    struct ready_connection *c = owner;
    const struct state_era *era = state_era(cluster_state(c->pool->cluster));
    const char *id = !status && result->nrows ? result_value(result, 0, 0, nullptr) : nullptr;
    c->pool->reach = CLUSTER_REACH_YES;
    c->usable = id && (!era || strtoul(id, nullptr, 10) == era->origin.server_id);
    if (!c->usable) {
        c->pool->candidate++;
        close_ready_connection(c);
        return;
    }
    note_answer(c->pool, c);
    /* Open the next connection at once: the leader may fail, and logins may become impossible,
     * before the timer fires again. */
    open_missing_connection(c->pool);
}

static void send_ready_query(void *owner)
{
    struct ready_connection *c = owner;
    c->busy_time = loop_busy_time(c->pool);
    c->asked = env_now(c->pool->loop);
    client_query(c->client, "SELECT @@GLOBAL.server_id", ANSWER_TIME, ready_query_answered);
}

static void ready_session_set(void *owner, int, const struct result *)
{
    send_ready_query(owner);
}

/* A session that is abandoned during a network cut must not count against max_connections for
 * hours. The timeout does not apply to a dump. */
static void set_ready_session(void *owner)
{
    struct ready_connection *c = owner;
    client_query(c->client, "SET SESSION wait_timeout = 60", ANSWER_TIME, ready_session_set);
}

static const struct client_handler ready_client_handler = {.ready = set_ready_session,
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
    c->client = client_open(r->loop, &r->settings, r->cluster, &addr, &ready_client_handler, c);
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

void source_ready_close(struct source_ready *r)
{
    for (size_t i = 0; i < READY_CONNECTIONS; i++) {
        close_ready_connection(&r->all[i]);
    }
    r->candidate = 0;
    r->reach = CLUSTER_REACH_UNKNOWN;
    r->round_trips = (struct recent){};
    r->heard_at = r->heard_since = INSTANT_NONE;
}

/* Opens the first connection that is missing. Only one login at a time, or they pile up at a source
 * that does not answer. */
static void open_missing_connection(struct source_ready *r)
{
    size_t i = 0;
    while (i < READY_CONNECTIONS && r->all[i].usable) {
        i++;
    }
    if (i < READY_CONNECTIONS && !r->all[i].client && !r->source_is_hung) {
        open_ready_connection(r, &r->all[i]);
    }
}

/* Sends a query on the idle connection that was queried longest ago. */
static void query_oldest_connection(struct source_ready *r)
{
    struct ready_connection *oldest = nullptr;
    for (size_t i = 0; i < READY_CONNECTIONS; i++) {
        struct ready_connection *c = &r->all[i];
        if (c->usable && client_idle(c->client) && (!oldest || time_lt(c->asked, oldest->asked))) {
            oldest = c;
        }
    }
    if (oldest) {
        send_ready_query(oldest);
    }
}

bool source_ready_look(struct source_ready *r)
{
    const struct state *state = cluster_state(r->cluster);
    bool wanted = state->has_source && state->source.running && state->source.host[0] &&
                  this_node_is_voter(r);
    if (!wanted || !source_same_login(&r->settings, &state->source)) {
        source_ready_close(r);
        r->settings = state->source;
    }
    return wanted;
}

static void ready_timer_fired(struct env_timer *timer)
{
    struct source_ready *r = CONTAINER_OF(timer, struct source_ready, timer);
    env_timer_start(timer, TEND_INTERVAL);
    if (source_ready_look(r)) {
        open_missing_connection(r);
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
            c->client = nullptr;
            c->usable = false;
            return client;
        }
    }
    return nullptr;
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
    env_timer_start(&r->timer, TEND_INTERVAL);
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

/* ---- this node's contact with the source ---- */

enum cluster_reach source_reachable(const struct source *s)
{
    if (!s->leading) {
        return s->ready ? s->ready->reach : CLUSTER_REACH_UNKNOWN;
    }
    return s->reach;
}

void source_note_hung(struct source *s, bool is_hung)
{
    s->status.is_hung = s->ready->source_is_hung = is_hung;
}

void source_get_contact(const struct source *s, struct cluster_contact *contact)
{
    const struct source_ready *r = s->ready;
    *contact = (struct cluster_contact){.round_trip = recent_least(&r->round_trips),
                                        .last_round_trip = recent_last(&r->round_trips),
                                        .heard_at = r->heard_at,
                                        .heard_since = r->heard_since};
    /* A node that the source's guard does not reach could release no commit. Without a round trip,
     * it is not chosen as a better leader. */
    const struct state *state = cluster_state(s->cluster);
    uint32_t id = servers_source_id(state);
    if (barrier_may_be_armed(servers_barrier(state, id)) && !feeds_report(s->feeds, id).is_known) {
        contact->round_trip = DURATION_ZERO;
    }
    /* While the link does not read its socket, a silence says nothing about the source. */
    struct instant read_at = s->paused ? env_now(s->loop) : s->read_at;
    if (s->status.phase != SOURCE_OFF && time_gt(read_at, contact->heard_at)) {
        contact->heard_at = read_at;
    }
}
