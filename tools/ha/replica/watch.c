/* watch.c: `holdfast replica watch` tells its node what each known replica has applied.
 * With a failover account, every node runs it. On the leader it also moves replicas
 * (auto_move.h).
 *
 * Happy path: this process keeps one child for each known server but the source, so that a hung
 * server does not delay the others. Once a second, one of the children asks the leader what the
 * cluster holds. Each then looks at its server, and reports (node/replicas/roster.h).
 *
 * Failure modes: without a leader nothing is reported, because this node may not know the newest
 * transactions. A child that cannot log in reports that and ends. The next one reads the password
 * file again. */
#include "tools/ha/replica/procedures.h"

#include "node/os/process.h"
#include "protocol/admin/known_hosts.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/applied_lag.h"
#include "tools/common/client/parent.h"
#include "tools/common/mysqld/appliers.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/ha/replica/auto_move.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int LOOK_MS = 1000;
constexpr int HURRIED_LOOK_MS = 250; /* while a replica has no node */
constexpr int SERVERS_S = 2;         /* between two looks at the list of known servers */
constexpr int ANSWER_S = 4;          /* a node may wait 3 s for a leader before it answers */
constexpr int RECONNECT_S = 10;      /* for so long a replica counts as reconnecting */
/* for so long the lag counts after the cluster has lost the source */
constexpr int COMPLETE_S = 10;
constexpr int MOVE_S = 3; /* wait so long for the end of a move by another node */
/* pause after a move has failed: it may have stopped the receiver */
constexpr int MOVE_RETRY_S = 3;
constexpr int MOVE_POLL_US = 50000;
constexpr int WATCHED_MAX = 256;

/* The children inherit this. */
static struct {
    struct shared_answer status, readers, nodes, servers;
    unsigned phase_ms; /* keeps the children of different nodes from waking at the same moment */
} shared;

static uint64_t shared_clock_ms(void)
{
    return (uint64_t)(clock_seconds() * 1000) + shared.phase_ms;
}

/* Returns the time until all children wake, which they do once in `period_ms`. */
static unsigned ms_until_look(unsigned period_ms)
{
    return period_ms - (unsigned)(shared_clock_ms() % period_ms);
}

/* The answer goes to r->rows. */
static void ask_shared(struct run *r, struct shared_answer *answer, const char *sql)
{
    if (run_ok(r) && !shared_answer_take(answer, &r->rows)) {
        shared_answer_give(answer, run_sql(r, "%s", sql) ? &r->rows : nullptr);
    }
}

static bool read_shared_status(struct run *r)
{
    if (!shared_answer_take(&shared.status, &r->status)) {
        shared_answer_give(&shared.status, run_read_status(r) ? &r->status : nullptr);
    }
    return run_ok(r) && run_take_gtids(r);
}

/* ---- one server ---- */

struct watched {
    struct run *r;
    const struct known_server *known;
    struct server server;
    struct applied_lag lag;
    double connected_at;    /* when it was last seen connected (clock_seconds); 0: never */
    double complete_at;     /* when the cluster last had all commits of the source */
    bool had_threads;       /* both ran at the last look */
    uint32_t upstream_id;   /* server_id of its source at the last missed_check */
    bool had_filters;       /* at that time */
    uint64_t missed_period; /* in which that check was made */
    double source_lost_at;  /* 0: the source answers */
    struct auto_move move;
    double next_move_at;
    char last_error[512]; /* of a move; it is logged once */
};

static bool watched_open(struct watched *w)
{
    struct server *s = &w->server;
    w->move = (struct auto_move){};
    if (server_open(w->r, s, w->known->address) && s->server_id != w->known->server_id) {
        run_fail(w->r, ERROR_other_server,
                 "another server answers there (server_id %" PRIu32 ", not %" PRIu32 ")",
                 s->server_id, w->known->server_id);
    }
    /* This child then reconnects without a name server. If that fails, the next one uses the name.
     */
    if (run_ok(w->r) && conn_ip(s->conn)[0]) {
        LOCAL_STR(host) = mem_printf(" %s=%s", s->addr.host, conn_ip(s->conn));
        setenv(KNOWN_HOSTS_VARIABLE, host, 1);
    }
    /* A session that is abandoned during a network cut must not stay for a day. */
    return server_ask(w->r, s, "SET SESSION wait_timeout = 60");
}

/* The leader stops the threads for a moment when it moves a replica. Clients must not be sent away
 * for that. */
static void watched_await_move(struct watched *w)
{
    struct server *s = &w->server;
    if (w->had_threads && !(s->receives && s->applies)) {
        for (double end = clock_seconds() + MOVE_S;
             server_is_claimed(w->r, s) && clock_seconds() < end;) {
            usleep(MOVE_POLL_US);
        }
        server_look(w->r, s);
    }
    w->had_threads = s->receives && s->applies;
}

static enum replication_state watched_look(struct watched *w)
{
    struct run *r = w->r;
    struct server *s = &w->server;
    struct attempt attempt = run_attempt(r);
    /* Somebody may have killed the connection, while the server is well. */
    if (!s->conn || !server_look(r, s)) {
        run_recover(r, attempt, nullptr);
        watched_open(w);
    }
    watched_await_move(w);
    bool offline = read_only_is_offline(r, s);
    if (!run_ok(r)) {
        return REPLICATION_UNREACHABLE;
    }
    w->connected_at = s->running ? clock_seconds() : w->connected_at;
    bool reconnects = w->connected_at > 0 && clock_seconds() - w->connected_at < RECONNECT_S;
    return !s->channels && !w->move.repair_error[0] ? REPLICATION_NONE
           : !s->applies                            ? REPLICATION_APPLIER_STOPPED
           : !s->receives                           ? REPLICATION_RECEIVER_STOPPED
           : offline                                ? REPLICATION_CLOSED
           : s->running                             ? REPLICATION_RUNS
           : reconnects                             ? REPLICATION_RECONNECTING
                                                    : REPLICATION_DISCONNECTED;
}

/* The lag is measured against the cluster. That says nothing once the source commits without it, as
 * after `source release`. A protected source that does not answer commits nothing. */
static bool cluster_has_all_commits(struct run *r)
{
    enum source_phase phase = run_source_phase(r);
    if (phase == SOURCE_STREAMING) {
        return !strcmp(run_status(r, STATUS_source_lag), "0");
    }
    return phase != SOURCE_REFUSED && run_read_settings(r) && run_mode(r) != MODE_COPY;
}

static void watched_report(struct watched *w, struct attempt attempt, enum replication_state state)
{
    struct run *r = w->r;
    struct server *s = &w->server;
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    if (state == REPLICATION_APPLIER_STOPPED && s->apply_failed) {
        appliers_read_error(r, s);
    }
    buf_printf(&sql, "REPORT REPLICA %" PRIu32 " '%s'", w->known->server_id,
               REPLICATION_STATE_NAMES[state]);
    if (state == REPLICATION_UNREACHABLE) {
        sql_literal(&sql, " ERROR ", r->failure.text);
    } else if (state != REPLICATION_NONE) {
        struct lag_reading lag = applied_lag_read(&w->lag, s->has, s->applied, clock_seconds());
        lag.is_exact &= w->complete_at > 0 && clock_seconds() - w->complete_at < COMPLETE_S;
        buf_printf(&sql, " LAG %s%" PRIu64 " DELAY %lu VERSION %u", lag.is_exact ? "" : "AT LEAST ",
                   !lag.is_exact && s->behind > lag.seconds ? (uint64_t)s->behind : lag.seconds,
                   s->delay, s->dialect.version);
        sql_literal(&sql, " FROM ", s->source);
        sql_literal(&sql, " ERROR ",
                    state == REPLICATION_DISCONNECTED        ? s->io_error
                    : !s->applies && w->move.repair_error[0] ? w->move.repair_error
                                                             : s->stop_error);
    }
    run_recover(r, attempt, nullptr);
    if (state != REPLICATION_UNREACHABLE && s->conn) {
        sql_literal(&sql, " AT ", conn_ip(s->conn));
    }
    (void)run_try(r, buf_cstr(&sql)); /* the next look reports again */
}

static void watched_move(struct watched *w)
{
    struct run *r = w->r;
    struct nodes nodes;
    if (clock_seconds() < w->next_move_at) {
        return;
    }
    ask_shared(r, &shared.nodes, "SHOW CLUSTER NODES");
    if (nodes_take(r, &w->server, &nodes)) {
        auto_move_if_needed(r, &w->server, &nodes, &w->move, &shared.readers);
    }
    if (!run_ok(r) && strncmp(r->failure.text, w->last_error, sizeof w->last_error - 1) != 0) {
        report_warn("cannot keep %s attached to a node: %s", w->known->address, r->failure.text);
    }
    w->next_move_at = run_ok(r) ? 0 : clock_seconds() + MOVE_RETRY_S;
    snprintf(w->last_error, sizeof w->last_error, "%.511s", run_ok(r) ? "" : r->failure.text);
}

/* It may miss changes. That has to be stored while the cause can still be seen. */
static void watched_check_missed(struct watched *w)
{
    constexpr int CHECK_MS = 10 * LOOK_MS;
    struct server *s = &w->server;
    uint64_t period = shared_clock_ms() / CHECK_MS; /* all children check at the same look */
    if (s->source_id != w->upstream_id || s->filters != w->had_filters ||
        period != w->missed_period) {
        ask_shared(w->r, &shared.servers, "SHOW SERVERS");
        if (known_servers_take(w->r)) {
            (void)missing_rows_check(w->r, s);
        }
        w->upstream_id = s->source_id;
        w->had_filters = s->filters;
        w->missed_period = period;
    }
}

/* Clients that have lost the source often fill the replicas' connections. The failover could then
 * not log in, but this session is open already. */
static void watched_make_room(struct watched *w)
{
    constexpr int LOST_S = 3; /* longer than an election */
    struct run *r = w->r;
    struct known_server k;
    enum source_phase phase = run_source_phase(r);
    bool is_lost = phase != SOURCE_STREAMING && phase != SOURCE_OFF && phase != SOURCE_REFUSED;
    w->source_lost_at = !is_lost ? 0 : w->source_lost_at > 0 ? w->source_lost_at : clock_seconds();
    if (is_lost && r->options.unattended && clock_seconds() >= w->source_lost_at + LOST_S &&
        run_read_settings(r) && !strcmp(run_setting(r, "failover"), "auto") &&
        known_server_read(r, w->known->server_id, &k) && k.candidate) {
        read_only_free_connections(r, &w->server);
    }
}

void watch_one_server(struct run *r, const struct known_server *known)
{
    struct watched w = {.r = r, .known = known};
    enum replication_state state = REPLICATION_UNKNOWN;
    r->connect_quickly = true;
    r->leaves_reserve = known->status.replaced_by != 0;
    r->node->timeout = ANSWER_S;
    while (state != REPLICATION_UNREACHABLE) {
        struct attempt attempt = run_attempt(r);
        if (read_shared_status(r)) {
            if (known_server_is_source(r, known)) {
                break;
            }
            applied_lag_note(&w.lag, r->held, clock_seconds());
            w.complete_at = cluster_has_all_commits(r) ? clock_seconds() : w.complete_at;
            run_recover(r, attempt, nullptr);
            state = watched_look(&w);
            watched_report(&w, attempt, state);
        }
        if (run_ok(r) && state != REPLICATION_UNREACHABLE) {
            watched_make_room(&w);
            run_recover(r, attempt, nullptr);
            watched_move(&w);
            run_recover(r, attempt, nullptr);
            watched_check_missed(&w);
        }
        run_recover(r, attempt, nullptr);
        buf_reset(&r->statements);
        usleep(1000 * ms_until_look(state == REPLICATION_RECONNECTING ? HURRIED_LOOK_MS : LOOK_MS));
    }
    applied_lag_free(&w.lag);
    server_close(&w.server);
}

/* ---- all servers ---- */

struct watcher {
    pid_t pid; /* 0: this slot is free */
    uint32_t server_id;
    char address[SERVER_NAME_SIZE];
};

struct watcher_task {
    struct run *r;
    struct known_server known; /* a copy, because the child reads r->servers again */
};

static int watcher_run(void *arg)
{
    struct watcher_task *task = arg;
    watch_one_server(task->r, &task->known);
    node_close(task->r->node);
    return OUTCOME_OK;
}

static void watcher_start(struct run *r, const struct known_server *k, struct watcher *slot)
{
    struct errmsg em;
    struct process_options options = {
        .function = watcher_run, .arg = &(struct watcher_task){r, *k}, .death_signal = SIGTERM};
    node_close(r->node); /* two processes cannot share a connection */
    slot->server_id = k->server_id;
    memcpy(slot->address, k->address, sizeof slot->address);
    if (process_start(&options, &slot->pid, &em)) {
        report_warn("cannot watch %s: %s", k->address, em.text);
    }
}

static void watchers_renew(struct run *r, struct watcher *watchers)
{
    for (struct watcher *w = watchers; w < watchers + WATCHED_MAX; w++) {
        if (!process_wait(&w->pid, 0, nullptr) &&
            strcmp(known_server_find(r, w->server_id).address, w->address) != 0) {
            (void)kill(w->pid, SIGTERM);
        }
    }
    for (const struct known_server *k = r->servers; k < r->servers + known_servers_count(r); k++) {
        struct watcher *free_slot = nullptr;
        bool needed = k->address[0] && !known_server_is_source(r, k);
        for (struct watcher *w = watchers; w < watchers + WATCHED_MAX; w++) {
            needed = needed && !(w->pid && w->server_id == k->server_id);
            free_slot = w->pid ? free_slot : w;
        }
        if (needed && free_slot) {
            watcher_start(r, k, free_slot);
        }
    }
}

void watch_replicas(struct run *r)
{
    static struct watcher watchers[WATCHED_MAX];
    if (r->options.json) {
        run_fail_usage(r, "replica watch has no JSON output; see holdfast server list");
    }
    if (!server_prepare_login(r, (struct server_list){.n = 0})) {
        return;
    }
    if (r->options.unattended) {
        end_with_node(SIGTERM);
    }
    shared_answer_open(&shared.status);
    shared_answer_open(&shared.readers);
    shared_answer_open(&shared.nodes);
    shared_answer_open(&shared.servers);
    shared.phase_ms = (unsigned)getpid() * 617 % LOOK_MS;
    r->node->timeout = ANSWER_S;
    while (run_connect(r)) {
        struct attempt attempt = run_attempt(r);
        if (known_servers_read(r) && run_read_status(r)) {
            watchers_renew(r, watchers);
        }
        run_recover(r, attempt, nullptr);
        sleep(SERVERS_S);
    }
}
