/* guard.c: the part of a guard that keeps a feed to each node. It imitates tools/ha/gate/feeder.c,
 * whose threads cannot run here, and shares the functions for the barrier's page with it.
 *
 * It makes no test writes. It reports the true state of the volume, after the time that such a test
 * would have needed. */
#include "tests/sim/service/service.h"

#include "protocol/base/check.h"
#include "tools/common/client/conn.h"
#include "tools/common/client/task.h"
#include "tools/common/procedure/run.h"
#include "tools/ha/gate/local_barrier.h"

#include <arpa/inet.h>
#include <stdio.h>

constexpr int CONNECT_MS = 2000;
constexpr int RETRY_FIRST_MS = 20;
constexpr int RETRY_MAX_MS = 500;
constexpr int KILL_MS = 2000;
constexpr int TEST_EVERY_S = 1;
constexpr int TEST_HANGS_S = 3;

struct guard {
    struct service_server *server;
    struct page *page; /* NULL: the server has no barrier */
    uint32_t pending_order;
    uint64_t pending_position;
    struct guard_feed {
        struct guard *guard;
        struct sim_host *node;
    } feeds[NODES];
};

static struct guard guards[SERVERS];

static enum volume_health guard_volume(const struct service_server *s)
{
    const struct ailments *ails = &s->mysqld->ails;
    uint64_t test = ails->volume == VOLUME_HANGS || time_is_set(ails->sync_delay) ? TEST_HANGS_S
                                                                                  : TEST_EVERY_S;
    enum volume_health health = time_lt(sim_now(service.sim),
                                        time_add(s->volume_changed_at, SECONDS(test)))
                                    ? s->previous_volume
                                    : ails->volume;
    return health ? health : VOLUME_HEALTHY;
}

static struct guard_report guard_make_report(const struct guard *g)
{
    const struct mysqld *m = g->server->mysqld;
    struct guard_report report = barrier_read(g->page);
    struct duration now = sim_now(service.sim);
    report.held_ms = report.is_holding ? duration_ms(now) - g->page->blocked_at : 0;
    report.health = guard_volume(g->server);
    report.volume = m->ails.blocks_rows ? VOLUME_DATA : VOLUME_BINLOG;
    report.binlog_quiet_ms = duration_ms(time_sub(now, m->grown_at));
    return report;
}

static void guard_take_order(struct guard *g, const struct feed_order *order)
{
    if (order->verb == ORDER_LIFT) {
        g->pending_order = 0;
        barrier_lift(g->page, true);
    }
    if (order->process != g->page->process || order->number < barrier_read(g->page).order) {
        return;
    }
    if (order->verb == ORDER_ARM && order->number > g->pending_order) {
        g->pending_order = order->number;
        g->pending_position = g->page->written;
    } else if (order->verb == ORDER_DISARM || order->verb == ORDER_DISARM_OR_KILL) {
        barrier_obey(g->page, order->number, false);
    }
    if (order->verb == ORDER_DISARM_OR_KILL && guard_make_report(g).held_ms >= KILL_MS) {
        sim_note(service.sim, "the guard kills its server, whose barrier holds a commit");
        sim_crash(g->server->mysqld->host, SIM_KILL);
    }
}

static void guard_wake_server(void *arg)
{
    struct mysqld *m = arg;
    if (m->env) {
        mysqld_wake(m);
    }
}

static int guard_take_message(struct guard *g, struct conn *conn, const struct feed_message *m)
{
    if (g->page && m->kind == FEED_ORDER) {
        guard_take_order(g, &m->order);
    } else if (g->page && m->kind == FEED_POSITION) {
        barrier_store_position(g->page, &m->position);
    }
    bool arms = g->pending_order &&
                (!g->pending_position || page_cluster_holds(g->page, g->pending_position));
    if (arms) {
        barrier_obey(g->page, g->pending_order, true);
        g->pending_order = 0;
    }
    if (g->page && g->page->waiting) {
        sim_after(service.sim, DURATION_ZERO, guard_wake_server, g->server->mysqld);
    }
    if (m->kind != FEED_ORDER && !arms) {
        return 0;
    }
    struct errmsg em;
    return conn_feed_send(
        conn, &(struct feed_message){.kind = FEED_REPORT, .report = guard_make_report(g)}, &em);
}

/* The real guard remembers the addresses of the nodes, so it needs no name server. */
static void guard_serve_node(void *arg)
{
    const struct guard_feed *feed = arg;
    uint32_t server_id = feed->guard->server->mysqld->history->server_id;
    uint32_t ip = htonl(sim_find_ip(service.sim, sim_host_name(feed->node)));
    char user[32];
    struct conn_opts opts = {.addr.port = PORT_CLIENTS,
                             .user = user,
                             .password = SOURCE_SIM_PASSWORD,
                             .tls_mode = TLS_DISABLED,
                             .connect_ms = CONNECT_MS,
                             .answer_ms = duration_ms(FEED_SILENCE)};
    snprintf(user, sizeof user, "gate_%u", (unsigned)server_id);
    inet_ntop(AF_INET, &ip, opts.addr.host, sizeof opts.addr.host);
    for (unsigned pause_ms = RETRY_FIRST_MS;;
         pause_ms = 2 * pause_ms < RETRY_MAX_MS ? 2 * pause_ms : RETRY_MAX_MS) {
        struct conn *conn = nullptr;
        struct feed_message m;
        struct errmsg em;
        bool refused;
        int rv = conn_open(&opts, &conn, &refused, &em);
        rv = rv ? rv : conn_feed_begin(conn, server_id, &em);
        while (!rv && !(rv = conn_feed_next(conn, &m, &em))) {
            pause_ms = RETRY_FIRST_MS;
            rv = guard_take_message(feed->guard, conn, &m);
        }
        conn_close(conn);
        clock_sleep(pause_ms);
    }
}

static void guard_run(void *arg)
{
    struct guard *g = arg;
    if (g->page && g->server->arms_barrier) {
        barrier_arm_unasked(g->page);
    }
    for (int i = 0; i < NODES; i++) {
        g->feeds[i] = (struct guard_feed){g, service.nodes[i].host};
        CHECK(task_start(guard_serve_node, &g->feeds[i]));
    }
    for (;;) {
        clock_sleep(60000);
    }
}

static void guard_started(struct sim_process *process, struct env *env, void *arg)
{
    struct service_server *s = arg;
    struct guard *g = &guards[s - service.servers];
    *g = (struct guard){.server = s, .page = s->mysqld->has_library ? &s->mysqld->page : nullptr};
    sim_process_set(process, program_start(env, "guard", guard_run, g));
}

void guard_tend(struct service_server *s)
{
    static const struct sim_program program = {guard_started, service_stop_program, nullptr};
    if (!service.has_feeds || !s->mysqld->env || s->guard_stays_down ||
        !sim_host_process(s->gate)) {
        sim_crash(s->guard, SIM_KILL);
    } else if (!sim_host_process(s->guard)) {
        sim_start(s->guard, &program, s);
    }
}
