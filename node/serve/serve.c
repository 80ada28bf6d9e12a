/* serve.c: the serving part on the loop: listeners, workers, and the list of connected replicas.
 *
 * Happy path: a connection is accepted and gets an id. The id decides which worker serves it. The
 * workers send notes (worker.h) when a dump begins, moves and ends. If a replica begins a second
 * dump, its first one is ended, as a source does: the first connection is probably dead.
 *
 * Shutdown: answers that arrive from now on are dropped (see the anchor in worker.h).
 * The listeners are closed. Then each worker is told to close, and its thread is joined
 * when it has closed.
 *
 * Failure mode: an address that cannot be bound makes serve_listen fail, and nothing is left
 * behind. */
#include "node/serve/worker.h"

#include "node/serve/staleness.h"
#include "protocol/admin/limits.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#ifdef __GLIBC__
#include <malloc.h>
#endif
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

constexpr int WORKERS_MAX = 64;
/* Connections beyond max_connections, for logins and for the accounts that have a reserve
 * (budget.h). The local socket gets more, so that the jobs and an operator can always log in.
 */
constexpr int SESSIONS_RESERVED = 256;
constexpr int SESSIONS_LOCAL = 64;
/* connections that wait until the node is ready; more are closed */
constexpr int PARKED_MAX = 1024;
/* connections above the limit that may get error 1040 at the same time; more are just closed */
constexpr int SESSIONS_REFUSED = 256;
constexpr int DESCRIPTORS_RESERVED = 128; /* file descriptors for files, iterators and the source */
/* free memory is returned to the system only after a peak of at least this many sessions */
constexpr int CROWD = 64;
/* a client that has not logged in after this time may be dropped to make room for a new one */
constexpr struct duration SILENT_TIME = MILLISECONDS(300);
constexpr int SLOT_BUCKETS = 1024; /* buckets of the hash table of sessions */
/* the time for which a replica that has left is listed */
constexpr struct duration DEPARTED_SHOWN_TIME = SECONDS(3600);
/* If the list of replicas that have left is full, an account with this many entries loses its
 * own oldest entry. Otherwise the oldest entry of all accounts is dropped. */
constexpr int DEPARTED_EACH = 32;
/* The time after which sent bytes have certainly arrived. If the peer had not confirmed them, the
 * connection would have ended before (UNCONFIRMED_TIME in node/uv/env_uv_stream.c). */
constexpr struct duration SETTLED_TIME = SECONDS(70);
/* the defaults of queue_each and queue_all in struct serve_limits */
#define QUEUE_EACH ((size_t)256 << 10)
#define QUEUE_ALL ((size_t)32 << 20)

/* A session in the hash table, found by its id. */
struct session_slot {
    uint32_t id;
    char *user, *peer;           /* NULL before the login */
    struct wall_time since_wall; /* time of the login */
    struct session_slot *next;
    TAILQ_ENTRY(session_slot) stranger;
    bool is_stranger;     /* a client that has not logged in yet */
    struct instant since; /* when it was accepted, by the loop's clock */
};

struct connected_replica {
    struct serve_replica replica;
    bool ending; /* the session was told to end, because its replica has begun a newer dump */
    struct connected_replica *next;
};

/* A connection that waits until the node is ready. */
struct parked_connection {
    struct env_socket *socket;
    struct parked_connection *next;
};

/* A replica that has left. */
struct departed_replica {
    struct serve_replica replica;
    struct instant at;
};

struct serve {
    struct env *loop;
    struct serve_host host;
    struct serve_anchor *anchor;
    struct worker *workers[WORKERS_MAX];
    unsigned n_workers;
    struct env_listener *tcp, *local;
    struct connected_replica *replicas;
    /* oldest first; DEPARTED_MAX entries, allocated when the first replica leaves */
    struct departed_replica *departed;
    size_t n_departed;
    struct unserved unserved;
    struct refused refused_logins;
    struct staleness *staleness;
    uint32_t last_id;
    struct session_slot *slots[SLOT_BUCKETS];
    /* sessions_max: default limit, from the number of file descriptors. sessions_peak: highest
     * number of sessions since memory was returned to the system. */
    size_t sessions, sessions_max, sessions_peak;
    TAILQ_HEAD(, session_slot) strangers; /* not logged in yet; the oldest is first */
    size_t refused;                   /* connections refused since the last log line about them */
    struct instant refused_logged_at; /* time of that log line */
    bool held;                        /* see serve_hold */
    struct parked_connection *parked, **last_parked;
    size_t n_parked;
    bool turns_away;  /* while connections are held, they are closed instead of parked */
    unsigned closing; /* number of workers that have not closed yet */
    void (*closed)(void *arg);
    void *closed_arg;
};

/* Sends an order to the worker of a connection. */
static void order_worker(const struct serve *serve, const struct order *order)
{
    worker_order(serve->workers[order->connection_id % serve->n_workers], order);
}

static void end_session(const struct serve *serve, uint32_t connection_id,
                        enum session_end_reason why)
{
    order_worker(serve,
                 ORDER(.kind = ORDER_END_SESSION, .connection_id = connection_id, .why = why));
}

/* Half of the file descriptors that are left after the reserve, but at most SESSIONS_MAX. A dump
 * needs two: one for its connection and one for its file. */
static size_t default_sessions_max(void)
{
    struct rlimit limit;
    size_t max = SESSIONS_MAX;
    if (!getrlimit(RLIMIT_NOFILE, &limit) && limit.rlim_cur != RLIM_INFINITY) {
        size_t spare = limit.rlim_cur > DESCRIPTORS_RESERVED
                           ? (size_t)limit.rlim_cur - DESCRIPTORS_RESERVED
                           : 0;
        max = spare / 2 < max ? spare / 2 : max;
    }
    return max;
}

void serve_hold(struct serve *serve)
{
    serve->held = true;
}

static struct session_slot **find_slot(struct serve *serve, uint32_t id)
{
    struct session_slot **at = &serve->slots[id % SLOT_BUCKETS];
    while (*at && (*at)->id != id) {
        at = &(*at)->next;
    }
    return at;
}

static void slot_is_no_stranger(struct serve *serve, struct session_slot *slot)
{
    if (slot->is_stranger) {
        slot->is_stranger = false;
        TAILQ_REMOVE(&serve->strangers, slot, stranger);
    }
}

/* Called when the limit is reached: closes the oldest connection that has not logged in, to make
 * room for a new one. False: there is none, or it is so new that it may still be logging in. */
static bool drop_silent_client(struct serve *serve)
{
    struct session_slot *oldest = TAILQ_FIRST(&serve->strangers);
    if (!oldest || time_lt(env_since(serve->loop, oldest->since), SILENT_TIME)) {
        return false;
    }
    slot_is_no_stranger(serve, oldest);
    end_session(serve, oldest->id, END_NOT_LOGGED_IN);
    return true;
}

static void add_slot(struct serve *serve, uint32_t id)
{
    struct session_slot *new = MEM_NEW(struct session_slot, .id = id, .is_stranger = true,
                                       .since = env_now(serve->loop));
    TAILQ_INSERT_TAIL(&serve->strangers, new, stranger);
    new->next = serve->slots[id % SLOT_BUCKETS];
    serve->slots[id % SLOT_BUCKETS] = new;
    serve->sessions++;
    serve->sessions_peak = serve->sessions > serve->sessions_peak ? serve->sessions
                                                                  : serve->sessions_peak;
}

/* Returns free memory to the system when three quarters of many sessions have ended. The allocator
 * does not do that by itself while small blocks are still in use. */
static void return_free_memory(struct serve *serve)
{
    if (serve->sessions_peak < CROWD || serve->sessions > serve->sessions_peak / 4) {
        return;
    }
    serve->sessions_peak = serve->sessions;
#ifdef __GLIBC__
    malloc_trim(0);
#endif
}

static void remove_slot(struct serve *serve, uint32_t id)
{
    struct session_slot **at = find_slot(serve, id), *departed = *at;
    CHECK(departed);
    *at = departed->next;
    slot_is_no_stranger(serve, departed);
    mem_free(departed->user);
    mem_free(departed->peer);
    mem_free(departed);
    serve->sessions--;
    return_free_memory(serve);
}

/* Logs refused connections, at most once a second, so that they do not fill the log. */
static void log_refused(struct serve *serve, const char *peer)
{
    struct instant now = env_now(serve->loop);
    serve->refused++;
    if (!time_is_set(serve->refused_logged_at) ||
        time_gt(time_diff(now, serve->refused_logged_at), SECONDS(1))) {
        env_log(serve->loop, ENV_WARN,
                "connections refused peer=%s why=\"too many connections\" sessions=%zu refused=%zu",
                peer, serve->sessions, serve->refused);
        serve->refused_logged_at = now;
        serve->refused = 0;
    }
}

static void park_connection(struct serve *serve, struct env_socket *socket)
{
    if (serve->n_parked == PARKED_MAX || serve->turns_away) {
        env_socket_close(socket);
        return;
    }
    struct parked_connection *parked = MEM_NEW(struct parked_connection, .socket = socket);
    *serve->last_parked = parked;
    serve->last_parked = &parked->next;
    serve->n_parked++;
}

static void serve_accepted(void *owner, struct env_socket *socket)
{
    struct serve *serve = owner;
    if (!serve->n_workers || (serve->held && !env_socket_peer(socket)->is_local)) {
        park_connection(serve, socket);
        return;
    }
    size_t max = serve->anchor->budget.connections_max,
           reserve = SESSIONS_RESERVED + (env_socket_peer(socket)->is_local ? SESSIONS_LOCAL : 0);
    bool full = serve->sessions >= max && !drop_silent_client(serve) &&
                serve->sessions >= max + reserve;
    if (full) {
        log_refused(serve, env_socket_peer(socket)->text);
    }
    if (serve->sessions >= max + reserve + SESSIONS_REFUSED) {
        env_socket_close(socket);
        return;
    }
    do {
        serve->last_id = serve->last_id == UINT32_MAX ? 1 : serve->last_id + 1;
    } while (*find_slot(serve, serve->last_id));
    add_slot(serve, serve->last_id);
    order_worker(serve, ORDER(.kind = ORDER_ACCEPT, .connection_id = serve->last_id,
                              .socket = socket, .how = full ? ACCEPT_REFUSE : ACCEPT_SERVE));
}

/* Calls each() for every parked connection. each() may park the connection again. */
static void for_each_parked(struct serve *serve,
                            void (*each)(void *serve, struct env_socket *socket))
{
    struct parked_connection *all = serve->parked;
    serve->parked = nullptr;
    serve->last_parked = &serve->parked;
    serve->n_parked = 0;
    while (all) {
        struct parked_connection *parked = all;
        all = parked->next;
        each(serve, parked->socket);
        mem_free(parked);
    }
}

static void close_parked_socket(void *, struct env_socket *socket)
{
    env_socket_close(socket);
}

void serve_turn_away(struct serve *serve)
{
    serve->turns_away = true;
    for_each_parked(serve, close_parked_socket);
}

void serve_stop_turning_away(struct serve *serve)
{
    serve->turns_away = false;
}

void serve_admit(struct serve *serve)
{
    serve->held = false;
    for_each_parked(serve, serve_accepted);
}

/* ---- replicas ---- */

static struct connected_replica **find_connected_replica(struct serve *serve,
                                                         uint32_t connection_id)
{
    struct connected_replica **at = &serve->replicas;
    while (*at && (*at)->replica.connection_id != connection_id) {
        at = &(*at)->next;
    }
    return at;
}

/* Compares by uuid, or by server id if there is no uuid (MariaDB). Non-blocking readers have the
 * server id 0 and never count as the same replica. A client can claim any id, so only the same
 * account may replace a dump. */
static bool same_replica(const struct serve_replica *a, const struct serve_replica *b)
{
    if (strcmp(a->user, b->user) != 0) {
        return false;
    }
    if (a->uuid[0] || b->uuid[0]) {
        return strcmp(a->uuid, b->uuid) == 0;
    }
    return a->server_id != 0 && a->server_id == b->server_id;
}

/* Remembers a replica that has left, so that the files which it needs when it comes back are not
 * purged. Readers that did not register do not come back. */
static void remember_departed(struct serve *serve, const struct serve_replica *replica)
{
    size_t same = 0, oldest = 0;
    if (!replica->registered || !replica->era) {
        return;
    }
    serve->departed = serve->departed ? serve->departed
                                      : mem_array(DEPARTED_MAX, sizeof *serve->departed);
    for (size_t i = serve->n_departed; i-- > 0;) {
        if (!strcmp(serve->departed[i].replica.user, replica->user)) {
            oldest = i;
            same++;
        }
    }
    if (serve->n_departed == DEPARTED_MAX) {
        /* The list is full. If this replica's account has DEPARTED_EACH entries or more, drop the
         * account's oldest entry. Otherwise drop the oldest entry of the whole list. */
        oldest = same >= DEPARTED_EACH ? oldest : 0;
        memmove(serve->departed + oldest, serve->departed + oldest + 1,
                (--serve->n_departed - oldest) * sizeof *serve->departed);
    }
    serve->departed[serve->n_departed++] = (struct departed_replica){.replica = *replica,
                                                                     .at = env_now(serve->loop)};
}

static void forget_departed(struct serve *serve, const struct serve_replica *replica)
{
    size_t n = 0;
    for (size_t i = 0; i < serve->n_departed; i++) {
        if (!same_replica(&serve->departed[i].replica, replica)) {
            serve->departed[n++] = serve->departed[i];
        }
    }
    serve->n_departed = n;
}

static void serve_dump_begins(struct serve *serve, const struct serve_replica *replica)
{
    for (struct connected_replica *e = serve->replicas; e; e = e->next) {
        if (!e->ending && same_replica(&e->replica, replica)) {
            e->ending = true;
            /* Count the replica as departed, so that its files are not purged before we know where
             * its new dump reads. */
            remember_departed(serve, &e->replica);
            env_log(serve->loop, ENV_INFO, "dump replaced id=%lu by=%lu server_id=%lu uuid=%s",
                    (unsigned long)e->replica.connection_id, (unsigned long)replica->connection_id,
                    (unsigned long)replica->server_id, replica->uuid);
            end_session(serve, e->replica.connection_id, END_DUPLICATE);
        }
    }
    struct connected_replica *e = MEM_NEW(struct connected_replica, .replica = *replica,
                                          .next = serve->replicas);
    e->replica.moved = env_now(serve->loop);
    serve->replicas = e;
}

static void serve_dump_moved(struct serve *serve, const struct serve_replica *replica)
{
    struct connected_replica *e = *find_connected_replica(serve, replica->connection_id);
    if (e) {
        if (!e->replica.era && replica->era) {
            forget_departed(serve, replica);
        }
        struct serve_replica before = e->replica;
        e->replica = *replica;
        e->replica.first_era = before.first_era ? before.first_era : replica->era;
        memcpy(e->replica.first_file, before.first_era ? before.first_file : replica->file,
               sizeof before.first_file);
        e->replica.moved = env_now(serve->loop);
    }
}

static void serve_dump_ends(struct serve *serve, uint32_t connection_id)
{
    struct connected_replica **at = find_connected_replica(serve, connection_id), *e = *at;
    if (e) {
        *at = e->next;
        if (!e->ending) {
            remember_departed(serve, &e->replica);
        }
        mem_free(e);
    }
}

static struct gtid_set *copy_if(bool is_needed, const struct gtid_set *set)
{
    return is_needed && set ? gtid_set_copy(set) : nullptr;
}

static void tell_held(struct serve *serve, const struct serve_replica *replica)
{
    const struct state *state = cluster_state(serve->host.cluster);
    const struct state_era *era = state_era(state);
    struct serve_held *held = MEM_NEW(struct serve_held, .era = era ? era->id : 0);
    if (era) {
        held->has_older_eras = state->n_eras > 1;
        held->source = era->origin;
        held->executed = copy_if(replica->gtid, state->executed);
        held->imported = copy_if(replica->gtid, state->imported);
        held->logged = copy_if(replica->gtid && era->origin.flavour == FLAVOUR_MARIADB,
                               state_logged(state));
    }
    order_worker(serve,
                 ORDER(.kind = ORDER_HELD, .connection_id = replica->connection_id, .held = held));
}

/* The account and the server id name a replica across its connections. */
static void note_obstacle(struct serve *serve, const struct serve_replica *r, bool has_ended)
{
    struct unserved_replica who = {.server_id = r->server_id, .connection_id = r->connection_id};
    snprintf(who.user, sizeof who.user, "%s", r->user);
    snprintf(who.peer, sizeof who.peer, "%.63s", r->peer);
    memcpy(who.obstacle, r->obstacle, sizeof who.obstacle);
    if (r->obstacle[0]) {
        who.connection_id = has_ended ? 0 : who.connection_id;
        unserved_add(&serve->unserved, &who, env_wall(serve->loop));
    } else if (r->is_answered || has_ended) {
        unserved_remove(&serve->unserved, &who);
    }
}

static void name_slot(struct serve *serve, const struct serve_replica *who)
{
    struct session_slot *at = *find_slot(serve, who->connection_id);
    if (at) {
        slot_is_no_stranger(serve, at);
        mem_free(at->user);
        mem_free(at->peer);
        at->user = mem_str(who->user);
        at->peer = mem_str(who->peer);
        at->since_wall = env_wall(serve->loop);
    }
}

/* A dump that waits until this node has everything that was committed when the dump asked. */
struct current_wait {
    /* holds a reference, because struct serve may be freed before the answer comes */
    struct serve_anchor *anchor;
    uint32_t connection_id;
    unsigned failed_reads;
};

static void tell_current(const struct serve *serve, uint32_t connection_id, int status)
{
    char *why = status ? staleness_explain(serve->host.cluster, status) : nullptr;
    order_worker(serve, ORDER(.kind = ORDER_CURRENT, .connection_id = connection_id, .text = why));
}

static void dump_is_current(void *arg, int status)
{
    struct current_wait *wait = arg;
    struct serve *serve = wait->anchor->serve;
    if (serve && staleness_repeats_read(status, &wait->failed_reads)) {
        cluster_read(serve->host.cluster, dump_is_current, wait);
        return;
    }
    if (serve) {
        tell_current(serve, wait->connection_id, status);
    }
    serve_anchor_unref(wait->anchor);
    mem_free(wait);
}

static void wait_until_current(struct serve *serve, uint32_t connection_id)
{
    struct cluster *cluster = serve->host.cluster;
    if (!cluster) { /* some tests: no other node has more */
        tell_current(serve, connection_id, 0);
        return;
    }
    struct current_wait wait = {.anchor = serve->anchor, .connection_id = connection_id};
    atomic_fetch_add(&serve->anchor->refs, 1);
    cluster_read(cluster, dump_is_current, mem_dup(&wait, sizeof wait));
}

static void serve_take_note(struct env_msg *msg)
{
    struct serve_note *note = CONTAINER_OF(msg, struct serve_note, msg);
    switch (note->kind) {
    case NOTE_DUMP_BEGINS: serve_dump_begins(note->serve, &note->replica); break;
    case NOTE_DUMP_WAITS: wait_until_current(note->serve, note->replica.connection_id); break;
    case NOTE_DUMP_ASKS: tell_held(note->serve, &note->replica); break;
    case NOTE_DUMP_AHEAD: /* after serve_close has begun, nobody needs the judgement */
        if (note->serve->host.judge && note->serve->anchor->serve) {
            note->serve->host.judge(note->serve->host.control, &note->replica, note->ahead,
                                    note->until);
        } else {
            gtid_set_free(note->ahead);
            gtid_set_free(note->until);
        }
        break;
    case NOTE_DUMP_MOVED:
        serve_dump_moved(note->serve, &note->replica);
        note_obstacle(note->serve, &note->replica, false);
        break;
    case NOTE_DUMP_ENDS:
        serve_dump_ends(note->serve, note->replica.connection_id);
        note_obstacle(note->serve, &note->replica, true);
        if (note->serve->host.judge) {
            note->serve->host.judged_left(note->serve->host.control, note->replica.connection_id);
        }
        break;
    case NOTE_SESSION_BEGINS:
        name_slot(note->serve, &note->replica);
        refused_passed(&note->serve->refused_logins, note->replica.user, note->replica.host);
        break;
    case NOTE_LOGIN_REFUSED:
        refused_add(&note->serve->refused_logins, note->replica.user, note->replica.host,
                    env_wall(note->serve->loop));
        break;
    case NOTE_SESSION_ENDED: remove_slot(note->serve, note->replica.connection_id); break;
    case NOTE_ASSIGNMENT:
        if (note->serve->anchor->serve) {
            note->serve->host.assignment(note->serve->host.control, note->assignment);
        }
        mem_free(note->assignment);
        break;
    case NOTE_FEED:
        if (note->serve->anchor->serve && note->serve->host.feed) {
            note->serve->host.feed(note->serve->host.control, note->feed);
        } else {
            env_socket_close(note->feed->socket);
            wire_free(note->feed->wire);
        }
        mem_free(note->feed);
        break;
    case NOTE_READ:
    case NOTE_DENIAL:
        if (note->serve->anchor->serve && note->serve->host.audit) {
            note->serve->host.audit(note->serve->host.control, &note->access->author,
                                    note->access->text, note->kind == NOTE_DENIAL);
        }
        mem_free(note->access);
        break;
    }
    mem_free(note);
}

/* ---- calls from other parts of the node ---- */

void serve_publish(struct serve *serve, struct view *view)
{
    for (unsigned i = 0; i < serve->n_workers; i++) {
        worker_order(serve->workers[i], ORDER(.kind = ORDER_VIEW, .view = view_ref(view)));
    }
}

void serve_set_limits(struct serve *serve, const struct serve_limits *limits)
{
    serve->anchor->budget.connections_max = limits->connections &&
                                                    limits->connections < serve->sessions_max
                                                ? limits->connections
                                                : serve->sessions_max;
    serve->anchor->queue_each = limits->queue_each ? limits->queue_each : QUEUE_EACH;
    serve->anchor->queue_all = limits->queue_all ? limits->queue_all : QUEUE_ALL;
}

void serve_judge(struct serve *serve, uint32_t connection_id, enum serve_verdict verdict,
                 struct gtid_set *gtids)
{
    order_worker(serve, ORDER(.kind = ORDER_JUDGE, .connection_id = connection_id,
                              .verdict = verdict, .gtids = gtids));
}

bool serve_has_session(struct serve *serve, uint32_t connection_id)
{
    return *find_slot(serve, connection_id) != nullptr;
}

const char *serve_owner(struct serve *serve, uint32_t connection_id, bool *dumps)
{
    const struct session_slot *slot = *find_slot(serve, connection_id);
    const struct connected_replica *dump = *find_connected_replica(serve, connection_id);
    *dumps = dump && !dump->ending;
    return !slot ? nullptr : slot->user ? slot->user : "";
}

void serve_kill(struct serve *serve, uint32_t connection_id)
{
    end_session(serve, connection_id, END_KILLED);
}

void serve_kill_query(struct serve *serve, uint32_t connection_id)
{
    end_session(serve, connection_id, END_QUERY_KILLED);
}

void serve_answer_assignment(struct serve *serve, uint32_t connection_id,
                             const struct assignment_answer *answer)
{
    order_worker(serve,
                 ORDER(.kind = ORDER_ASSIGNMENT, .connection_id = connection_id,
                       .assignment = mem_dup(answer, sizeof *answer), .gtids = answer->held));
}

void serve_each_replica(struct serve *serve,
                        void (*each)(void *arg, const struct serve_replica *replica), void *arg)
{
    for (struct connected_replica *e = serve->replicas; e; e = e->next) {
        if (!e->ending) {
            each(arg, &e->replica);
        }
    }
}

const struct unserved *serve_unserved(const struct serve *serve)
{
    return &serve->unserved;
}

const struct refused *serve_refused(const struct serve *serve)
{
    return &serve->refused_logins;
}

void serve_forget_refused(struct serve *serve, const char *user, const char *host)
{
    refused_passed(&serve->refused_logins, user, host);
}

void serve_each_known(struct serve *serve,
                      void (*each)(void *arg, const struct serve_replica *replica,
                                   struct duration departed),
                      void *arg)
{
    struct instant now = env_now(serve->loop);
    for (struct connected_replica *e = serve->replicas; e; e = e->next) {
        if (!e->ending) {
            each(arg, &e->replica, DURATION_ZERO);
        }
    }
    for (size_t i = 0; i < serve->n_departed; i++) {
        struct duration ago = time_diff(now, serve->departed[i].at);
        if (time_lt(ago, DEPARTED_SHOWN_TIME)) {
            each(arg, &serve->departed[i].replica, time_add(ago, NANOSECONDS(1)));
        }
    }
}

static bool is_settled(const struct serve_replica *replica, struct instant now)
{
    return replica->caught_up && time_gt(time_diff(now, replica->moved), SETTLED_TIME);
}

void serve_each_need(struct serve *serve, struct duration grace, serve_need *each, void *arg)
{
    struct instant now = env_now(serve->loop);
    for (struct connected_replica *e = serve->replicas; e; e = e->next) {
        /* a dump that was told to end still reads its file */
        each(arg, &e->replica, is_settled(&e->replica, now), false);
    }
    for (size_t i = 0; i < serve->n_departed; i++) {
        if (time_lt(time_diff(now, serve->departed[i].at), grace)) {
            each(arg, &serve->departed[i].replica,
                 is_settled(&serve->departed[i].replica, serve->departed[i].at), true);
        }
    }
}

void serve_each_session(struct serve *serve,
                        void (*each)(void *arg, const struct serve_session *session), void *arg)
{
    for (size_t i = 0; i < SLOT_BUCKETS; i++) {
        for (const struct session_slot *at = serve->slots[i]; at; at = at->next) {
            const struct connected_replica *dump = *find_connected_replica(serve, at->id);
            if (at->user && (!dump || dump->ending)) {
                struct serve_session session = {at->id, at->user, at->peer, at->since_wall};
                each(arg, &session);
            }
        }
    }
}

size_t serve_sessions(const struct serve *serve)
{
    return serve->sessions;
}

const char *serve_address_of(const struct cluster *cluster, const struct cluster_member_info *m)
{
    const struct record *found = records_find(
        &cluster_state(cluster)->records, &(struct record){.kind = RECORD_NODE, .node.id = m->id});
    return m->reported ? m->serves_at : found ? found->node.address : "";
}

/* ---- open ---- */

static void serve_staleness_changed(void *arg, const char *why)
{
    struct serve *serve = arg;
    for (unsigned i = 0; i < serve->n_workers; i++) {
        worker_order(serve->workers[i],
                     ORDER(.kind = ORDER_STALE, .text = why ? mem_str(why) : nullptr));
    }
}

static void worker_closed(struct worker *worker);

[[nodiscard]] static int spawn_workers(struct serve *serve, struct store *store, struct view *view,
                                       struct errmsg *em)
{
    unsigned n = serve->host.workers;
    n = n == 0 ? 1 : n > WORKERS_MAX ? WORKERS_MAX : n;
    while (serve->n_workers < n) {
        char name[16];
        struct worker *w = mem_new(sizeof *w);
        snprintf(name, sizeof name, "serve%u", serve->n_workers % 100);
        int rv = env_spawn(serve->loop, name, &w->env);
        if (rv) {
            mem_free(w);
            return err_set(em, rv, "cannot start serving thread %s: %s", name, err_text(rv));
        }
        w->loop = serve->loop;
        w->serve = serve;
        w->anchor = serve->anchor;
        w->host = &serve->host;
        w->store = store;
        w->own_uid = (uint32_t)geteuid();
        w->count = n;
        w->take_note = serve_take_note;
        w->closed = worker_closed;
        w->view = view_ref(view);
        serve->workers[serve->n_workers++] = w;
    }
    return 0;
}

[[nodiscard]] static int open_listeners(struct serve *serve, const struct env_addr *tcp,
                                        const char *socket, struct errmsg *em)
{
    int rv = tcp ? env_listen(serve->loop, tcp, serve_accepted, serve, &serve->tcp, em) : 0;
    if (rv) {
        return err_wrap(em, rv, "[mysql] listen");
    }
    if (socket) {
        struct env_addr addr = {.is_path = true};
        snprintf(addr.host, sizeof addr.host, "%s", socket);
        rv = env_listen(serve->loop, &addr, serve_accepted, serve, &serve->local, em);
    }
    return rv ? err_wrap(em, rv, "[mysql] socket") : 0;
}

static void close_listeners(struct serve *serve)
{
    for_each_parked(serve, close_parked_socket);
    if (serve->tcp) {
        env_listener_close(serve->tcp);
        serve->tcp = nullptr;
    }
    if (serve->local) {
        env_listener_close(serve->local);
        serve->local = nullptr;
    }
}

static void join_worker(struct worker *worker)
{
    env_join(worker->env);
    view_unref(worker->view);
    mem_free(worker->stale);
    mem_free(worker);
}

static void serve_free(struct serve *serve)
{
    while (serve->replicas) {
        serve_dump_ends(serve, serve->replicas->replica.connection_id);
    }
    for (size_t i = 0; i < SLOT_BUCKETS; i++) {
        while (serve->slots[i]) {
            remove_slot(serve, serve->slots[i]->id);
        }
    }
    serve_anchor_unref(serve->anchor);
    mem_free(serve->departed);
    mem_free(serve);
}

int serve_listen(struct env *loop, const struct env_addr *tcp, const char *socket,
                 struct serve **out, struct errmsg *em)
{
    struct serve *serve = MEM_NEW(struct serve, .loop = loop);
    serve->last_parked = &serve->parked;
    TAILQ_INIT(&serve->strangers);
    serve->sessions_max = default_sessions_max();
    serve->anchor = mem_new(sizeof *serve->anchor);
    atomic_init(&serve->anchor->refs, 1);
    serve->anchor->serve = serve;
    serve->anchor->throttle = throttle_new();
    pthread_mutex_init(&serve->anchor->throttle_lock, nullptr);
    serve->anchor->budget.connections_max = serve->sessions_max;
    serve_set_limits(serve, &(struct serve_limits){});
    int rv = open_listeners(serve, tcp, socket, em);
    if (rv) {
        close_listeners(serve);
        serve_free(serve);
        serve = nullptr;
    }
    *out = serve;
    return rv;
}

int serve_open(const struct serve_host *host, struct store *store, struct view *view,
               struct serve **out, struct errmsg *em)
{
    struct serve *serve = *out;
    *out = nullptr;
    serve->host = *host;
    int rv = spawn_workers(serve, store, view, em);
    if (rv) {
        close_listeners(serve);
        for (unsigned i = 0; i < serve->n_workers; i++) {
            join_worker(serve->workers[i]);
        }
        serve_free(serve);
        return rv;
    }
    for (unsigned i = 0; i < serve->n_workers; i++) {
        worker_open(serve->workers[i]);
    }
    if (host->cluster) {
        serve->staleness = staleness_new(serve->loop, host->cluster, serve_staleness_changed,
                                         serve);
    }
    for_each_parked(serve, serve_accepted);
    *out = serve;
    return 0;
}

/* ---- close ---- */

static void worker_closed(struct worker *worker)
{
    struct serve *serve = worker->serve;
    join_worker(worker);
    if (--serve->closing > 0) {
        return;
    }
    void (*closed)(void *arg) = serve->closed;
    void *arg = serve->closed_arg;
    serve_free(serve);
    closed(arg);
}

void serve_close(struct serve *serve, void (*closed)(void *arg), void *arg)
{
    CHECK(!serve->closed);
    serve->closed = closed;
    serve->closed_arg = arg;
    serve->closing = serve->n_workers;
    serve->anchor->serve = nullptr;
    staleness_free(serve->staleness);
    close_listeners(serve);
    for (unsigned i = 0; i < serve->n_workers; i++) {
        worker_order(serve->workers[i], ORDER(.kind = ORDER_CLOSE));
    }
}
