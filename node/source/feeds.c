/* feeds.c: sends positions and orders to the guards, and keeps their last reports.
 *
 * Happy path: an order follows from the replicated state alone, and is repeated until that changes.
 * So is the last position. A message that a broken connection has lost needs no other repair.
 *
 * Failure modes:
 * - A guard is silent, or sends something invalid. Its connection ends. So it does if the guard
 *   sends reports that nobody has asked for, because they would take the time of the ACKs.
 * - A server has several feeds: an old one is dead, or its machine was copied. All get the
 *   positions, and the report that counts is the one about the process that the cluster has armed.
 * - The guard's account is dropped. It keeps its positions, so that commits continue, but its
 *   reports no longer count. */
#include "node/source/feeds.h"

#include "protocol/admin/limits.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/command.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include <inttypes.h>
#include <sys/queue.h>

constexpr int FEEDS_OF_SERVER_MAX = 4;
constexpr int FEEDS_MAX = 2 * SERVERS_MAX;

struct feed {
    LIST_ENTRY(feed) link;
    struct feeds *feeds;
    struct feed_request guard; /* its socket has become the stream */
    struct env_stream *stream;
    struct guard_report report;
    struct instant heard_at;
    uint64_t reports_due; /* a guard answers each order, and once more when it has armed */
    bool wants_positions;
};

struct feeds {
    struct env *loop;
    struct cluster *cluster;
    LIST_HEAD(, feed) all; /* the newest is first */
    bool is_closed;
    struct env_timer repeating, notifying;
    void (*changed)(void *arg);
    void *arg;
    uint32_t followed;
    struct feed_position position;
};

/* The watcher may propose an entry, which it must not do inside the state machine. */
static void feeds_notify_later(struct feeds *feeds)
{
    if (!feeds->is_closed) {
        env_timer_start(&feeds->notifying, DURATION_ZERO);
    }
}

static void feed_end(struct feed *f, const char *why)
{
    env_log(f->feeds->loop, f->wants_positions ? ENV_INFO : ENV_DEBUG,
            "barrier: a guard has left server_id=%" PRIu32 " why=\"%s\"", f->guard.server_id, why);
    feeds_notify_later(f->feeds);
    LIST_REMOVE(f, link);
    env_stream_close(f->stream);
    wire_free(f->guard.wire);
    mem_free(f);
}

/* ---- sending ---- */

/* Nothing is queued for a guard that does not read, because every message will be repeated. */
static void feed_send(struct feed *f, const struct feed_message *m)
{
    if (!env_stream_pending(f->stream)) {
        (void)feed_put(f->guard.wire, m); /* the stream reports an error of the output */
        env_stream_write(f->stream, wire_output(f->guard.wire));
    }
}

static void feed_send_position(struct feed *f)
{
    if (f->guard.server_id == f->feeds->followed && f->wants_positions) {
        feed_send(f, &(struct feed_message){FEED_POSITION, .position = f->feeds->position});
    }
}

static enum feed_verb feed_choose_verb(const struct feed *f, struct barrier b)
{
    const struct state *state = cluster_state(f->feeds->cluster);
    uint32_t id = f->guard.server_id, source_id = servers_source_id(state);
    if (!cluster_leading(f->feeds->cluster)) {
        return ORDER_NONE;
    }
    if (barrier_may_be_armed(b)) {
        return id == f->feeds->followed ? ORDER_ARM : ORDER_NONE;
    }
    if (b.state != BARRIER_DISARMING && b.state != BARRIER_FAILED) {
        return ORDER_NONE;
    }
    bool has_other_source = source_id && source_id != id && !source_change_owns_source(state);
    if (has_other_source) {
        return ORDER_DISARM_OR_KILL;
    }
    /* This guard has missed the release, after which the cluster may no longer read the binlog. */
    return state_mode(state) == MODE_COPY && f->report.is_holding ? ORDER_LIFT : ORDER_DISARM;
}

static void feed_send_order(struct feed *f)
{
    struct barrier b = servers_barrier(cluster_state(f->feeds->cluster), f->guard.server_id);
    f->wants_positions = b.state != BARRIER_OFF || f->report.is_armed || f->report.is_holding;
    f->reports_due += 2;
    feed_send_position(f);
    feed_send(f, &(struct feed_message){FEED_ORDER,
                                        .order = {feed_choose_verb(f, b), b.order, b.process}});
}

static void feeds_send_orders(struct feeds *feeds)
{
    for (struct feed *f = LIST_FIRST(&feeds->all); f; f = LIST_NEXT(f, link)) {
        feed_send_order(f);
    }
}

static void feeds_notify(struct env_timer *timer)
{
    struct feeds *feeds = CONTAINER_OF(timer, struct feeds, notifying);
    feeds_send_orders(feeds);
    if (feeds->changed) {
        feeds->changed(feeds->arg);
    }
}

void feeds_record_changed(struct feeds *feeds)
{
    feeds_notify_later(feeds);
}

void feeds_lift(struct feeds *feeds, uint32_t server_id)
{
    for (struct feed *f = LIST_FIRST(&feeds->all); f; f = LIST_NEXT(f, link)) {
        if (f->guard.server_id == server_id) {
            f->reports_due++;
            feed_send(f, &(struct feed_message){FEED_ORDER, .order.verb = ORDER_LIFT});
        }
    }
}

void feeds_send_position(struct feeds *feeds, uint32_t server_id, const struct feed_position *at)
{
    if (feeds->followed != server_id) {
        feeds->followed = server_id;
        feeds_notify_later(feeds);
    }
    feeds->position = *at;
    for (struct feed *f = LIST_FIRST(&feeds->all); f; f = LIST_NEXT(f, link)) {
        feed_send_position(f);
    }
}

void feeds_forget_position(struct feeds *feeds)
{
    feeds->followed = 0;
}

uint32_t feeds_followed(const struct feeds *feeds)
{
    return feeds->followed;
}

static void feeds_repeat(struct env_timer *timer)
{
    struct feeds *feeds = CONTAINER_OF(timer, struct feeds, repeating);
    for (struct feed *f = LIST_FIRST(&feeds->all), *next; f; f = next) {
        next = LIST_NEXT(f, link);
        if (time_ge(env_since(feeds->loop, f->heard_at), FEED_SILENCE)) {
            feed_end(f, "it is silent");
        }
    }
    feeds_send_orders(feeds);
    if (!LIST_EMPTY(&feeds->all)) {
        env_timer_start(timer, FEED_ORDER_TIME);
    }
}

/* ---- reports ---- */

struct guard_report feeds_report(const struct feeds *feeds, uint32_t server_id)
{
    const struct state *state = cluster_state(feeds->cluster);
    uint64_t armed_process = servers_barrier(state, server_id).process;
    struct guard_report best = {.is_known = false};
    for (const struct feed *f = LIST_FIRST(&feeds->all); f; f = LIST_NEXT(f, link)) {
        bool is_better = !best.is_known ||
                         (f->report.process == armed_process && best.process != armed_process);
        if (f->guard.server_id == server_id && f->report.is_known && is_better &&
            state_user(state, f->guard.user, f->guard.account_host)) {
            best = f->report;
        }
    }
    return best;
}

/* Under load a group waits now and then, which is no news. */
static void feed_take_report(struct feed *f, struct guard_report now)
{
    const struct guard_report *old = &f->report;
    if (!old->is_known || old->process != now.process || old->order != now.order ||
        old->is_armed != now.is_armed || old->is_lifted != now.is_lifted ||
        old->has_waited != now.has_waited || (!now.is_armed && old->is_holding != now.is_holding)) {
        feeds_notify_later(f->feeds);
    }
    if (volume_is_faulty(old->health) && volume_is_faulty(now.health)) {
        now.faulty_ms = old->faulty_ms + duration_ms(env_since(f->feeds->loop, f->heard_at));
    }
    f->report = now;
    f->report.is_known = true;
    f->heard_at = env_now(f->feeds->loop);
}

static bool feed_admits(struct feed *f, const struct feed_message *m)
{
    struct barrier b = servers_barrier(cluster_state(f->feeds->cluster), f->guard.server_id);
    return f->reports_due-- && (m->kind != FEED_REPORT || barrier_may_hear(b, &m->report));
}

static void feed_readable(void *owner, const uint8_t *data, size_t n)
{
    struct feed *f = owner;
    struct feed_message m;
    struct packet p;
    int rv;
    (void)wire_feed(f->guard.wire, data, n, nullptr); /* wire_next returns the same error */
    while ((rv = wire_next(f->guard.wire, &p, nullptr)) > 0 && feed_read(&p, &m) &&
           feed_admits(f, &m)) {
        if (m.kind == FEED_REPORT) {
            feed_take_report(f, m.report);
        }
    }
    if (rv < 0) {
        feed_end(f, err_text(rv));
    } else if (rv) {
        bool quits = p.len == 1 && packet_kind(&p) == COM_QUIT;
        feed_end(f, quits ? "it has closed the connection" : "it has sent an invalid message");
    }
}

static void feed_closed(void *owner, int, const char *why)
{
    feed_end(owner, why);
}

/* ---- start and end ---- */

static bool feeds_have_room(const struct feeds *feeds, uint32_t server_id)
{
    size_t all = 0, of_server = 0;
    for (const struct feed *f = LIST_FIRST(&feeds->all); f; f = LIST_NEXT(f, link)) {
        all++;
        of_server += f->guard.server_id == server_id;
    }
    return of_server < FEEDS_OF_SERVER_MAX && (all < FEEDS_MAX || !of_server);
}

static bool feeds_is_current(const struct feeds *feeds, const struct feed_request *guard)
{
    const struct user_account *account = state_user(cluster_state(feeds->cluster), guard->user,
                                                    guard->account_host);
    return account && account_secret_stamp(&account->secret, cluster_seal_key(feeds->cluster)) ==
                          guard->password_stamp;
}

uint32_t feeds_find_outdated(const struct feeds *feeds)
{
    const struct feed *f = LIST_FIRST(&feeds->all);
    while (f && feeds_is_current(feeds, &f->guard)) {
        f = LIST_NEXT(f, link);
    }
    return f ? f->guard.server_id : 0;
}

/* A feed outlives its password until the guard has come back with the new one. Otherwise a change
 * of the password that the guard has not learned of would stop the source. */
static void feeds_end_outdated(struct feeds *feeds, const struct feed_request *newcomer)
{
    for (struct feed *f = LIST_FIRST(&feeds->all), *next; f; f = next) {
        next = LIST_NEXT(f, link);
        if (f->guard.server_id == newcomer->server_id && feeds_is_current(feeds, newcomer) &&
            !feeds_is_current(feeds, &f->guard)) {
            feed_end(f, "its password was replaced");
        }
    }
}

void feeds_adopt(struct feeds *feeds, const struct feed_request *request)
{
    static const struct env_stream_handler handler = {
        .name = "a guard", .readable = feed_readable, .closed = feed_closed};
    struct feed *f = MEM_NEW(struct feed, .feeds = feeds, .guard = *request,
                             .heard_at = env_now(feeds->loop));
    feeds_end_outdated(feeds, request);
    if (feeds->is_closed || !feeds_have_room(feeds, request->server_id)) {
        env_log(feeds->loop, feeds->is_closed ? ENV_DEBUG : ENV_WARN,
                "barrier: refusing a guard, because too many are connected server_id=%" PRIu32,
                request->server_id);
        env_socket_close(request->socket);
    } else if (!env_attach(feeds->loop, request->socket, &handler, f, &f->stream)) {
        wire_set_max_packet(f->guard.wire, FEED_PACKET_MAX);
        wire_seq_check(f->guard.wire, false);
        if (LIST_EMPTY(&feeds->all)) {
            env_timer_start(&feeds->repeating, FEED_ORDER_TIME);
        }
        LIST_INSERT_HEAD(&feeds->all, f, link);
        feed_send_order(f);
        return;
    }
    wire_free(request->wire);
    mem_free(f);
}

struct feeds *feeds_new(struct env *loop, struct cluster *cluster)
{
    struct feeds *feeds = MEM_NEW(struct feeds, .loop = loop, .cluster = cluster);
    env_timer_open(loop, &feeds->repeating, feeds_repeat);
    env_timer_open(loop, &feeds->notifying, feeds_notify);
    return feeds;
}

void feeds_watch(struct feeds *feeds, void (*changed)(void *arg), void *arg)
{
    feeds->changed = changed;
    feeds->arg = arg;
}

void feeds_close(struct feeds *feeds)
{
    if (feeds->is_closed) {
        return;
    }
    feeds->is_closed = true;
    while (!LIST_EMPTY(&feeds->all)) {
        feed_end(LIST_FIRST(&feeds->all), "this node is stopping");
    }
    env_timer_close(&feeds->repeating);
    env_timer_close(&feeds->notifying);
}
