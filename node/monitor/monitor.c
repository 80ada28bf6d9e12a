/* monitor.c: watches the source over a second connection.
 *
 * Happy path: when the link streams, the monitor opens a second connection with the same account.
 * This file keeps that connection, and decides what is sent on it next: a request
 * (monitor_requests.c), the checks (monitor_checks.c), or this second's sample (monitor_sample.c).
 *
 * Failure modes:
 * - The connection fails: it is opened again a few seconds later, but not while the link cannot log
 *   in either. Otherwise a wrong password would be tried twice as often.
 * - A statement is not answered, for example because MariaDB holds it back while a commit waits for
 *   our ACK. The connection is dropped. The check that sent it becomes "unknown", or keeps its last
 *   result.
 * - This node stops leading: the monitor forgets everything. Facts that the next leader needs are
 *   replicated. */
#include "node/monitor/monitor_impl.h"

#include "node/monitor/quorum.h"
#include "node/monitor/verdict.h"
#include "node/source/feeds.h"
#include "raft/state/mode.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include "raft/state/servers.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/packet.h"

#include <stdio.h>
#include <string.h>

/* the time in which the source must answer a statement */
constexpr struct duration STATEMENT_LIMIT = SECONDS(2);
/* the time until a failed connection is opened again */
constexpr struct duration RETRY_TIME = SECONDS(5);
/* the time after which waiting commits are reported; shorter waits are normal while the link
 * reconnects */
constexpr struct duration HANGING_TIME = SECONDS(3);
/* the time after which a sync of the source's redo log is overdue */
constexpr struct duration REDO_HANGS_TIME = SECONDS(5);
constexpr int CHECK_DOUBLINGS = 12;

struct source_status monitor_link(const struct monitor *m)
{
    struct source_status link;
    source_get_status(m->source, &link);
    return link;
}

bool monitor_link_streams(const struct monitor *m)
{
    return monitor_link(m).phase == SOURCE_STREAMING;
}

void monitor_query(struct monitor *m, const char *sql, client_answer *answer)
{
    client_query(m->client, sql, STATEMENT_LIMIT, answer);
}

/* ---- proposals ---- */

static void monitor_proposal_done(void *arg, int status)
{
    struct monitor *m = arg;
    (void)status; /* if the entry was lost, the next leader finds the same facts and proposes it */
    m->proposals--;
}

void monitor_propose(struct monitor *m, struct buf *entry)
{
    m->proposals++;
    cluster_propose(m->cluster, entry, monitor_proposal_done, m);
}

void monitor_propose_record(struct monitor *m, const struct record *record)
{
    m->proposals++;
    cluster_propose_record(m->cluster, record, monitor_proposal_done, m);
}

/* ---- the connection ---- */

static void monitor_drop_client(struct monitor *m)
{
    client_free(&m->client);
    m->counters = (struct source_counters){};
    m->hanging_since = INSTANT_NONE;
    m->answering = false;
    monitor_fail_requests(m, MONITOR_GTIDS, REQUEST_SENT, "the source does not answer");
    monitor_fail_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_SENT, "the source does not answer");
}

static void monitor_registered(void *owner, int status, const struct result *)
{
    struct monitor *m = owner;
    if (status) {
        env_log(
            m->loop, ENV_INFO,
            "source: the server refused to register the cluster as a replica; SHOW REPLICAS there does not list it");
    }
    if (m->checking) {
        monitor_send_next_check(m); /* go on with the check that was interrupted */
    } else {
        monitor_next_step(m);
    }
}

/* Registers as a replica, with the address at which replicas reach this node. Tools find the nodes
 * by SHOW REPLICAS on the source. */
static void monitor_uuid_set(void *owner, int, const struct result *)
{
    constexpr int HOST_MAX = 60; /* bytes; sources refuse longer names */
    struct monitor *m = owner;
    uint64_t id = setting_number(cluster_state(m->cluster), SETTING_ID_cluster_server_id);
    struct register_slave replica = {.server_id = (uint32_t)id};
    if (strlen(m->serve.host) <= HOST_MAX) {
        snprintf(replica.host, sizeof replica.host, "%s", m->serve.host);
        replica.port = m->serve.port;
    }
    client_register(m->client, &replica, STATEMENT_LIMIT, monitor_registered);
}

static void monitor_logged_in(void *owner)
{
    struct monitor *m = owner;
    const char *uuid = state_uuid(cluster_state(m->cluster));
    char sql[200];
    m->error[0] = 0;
    /* Without autocommit the session would keep its locks, and block CREATE USER and GRANT. A
     * session that is abandoned during a network cut must not count against max_connections for
     * hours. */
    snprintf(sql, sizeof sql,
             "SET @replica_uuid= '%.36s', @slave_uuid= '%.36s', autocommit = 1, wait_timeout = 60",
             uuid, uuid);
    monitor_query(m, sql, monitor_uuid_set);
}

static void monitor_client_failed(void *owner, uint16_t code, const char *why)
{
    struct monitor *m = owner;
    bool answering = m->answering, is_first_loss = code == CONNECTION_LOST && !m->error[0];
    snprintf(m->error, sizeof m->error, "%.500s", why);
    m->error_code = code;
    if (code || client_stream_error(m->client)) {
        m->load.asked_at = INSTANT_NONE; /* the cause is not the time limit */
    }
    env_log(m->loop, ENV_INFO, "source: second connection: %s code=%u", why, (unsigned)code);
    monitor_drop_client(m);
    /* Only this statement of the check counts as unanswered. Continue with the next one. */
    if (answering) {
        m->abandoned += m->abandoned < CHECK_DOUBLINGS;
        m->check_after = env_after(m->loop, duration_mul(SECONDS(1), 1ull << m->abandoned));
        setting_checks_answer(&m->running, E_TIMEOUT, nullptr);
        monitor_next_step(m);
        return;
    }
    source_may_be_gone(m->source);
    m->retry_at = is_first_loss ? INSTANT_NONE : env_after(m->loop, RETRY_TIME);
    m->link_at_failure = monitor_link(m).since_wall;
    m->checking = false;
    monitor_fail_requests(m, MONITOR_CHECK, REQUEST_ANY, m->error);
    monitor_fail_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_WAITS, m->error);
}

static const struct client_handler client_handler = {.ready = monitor_logged_in,
                                                     .failed = monitor_client_failed};

static void monitor_open_client(struct monitor *m, const struct source_status *link)
{
    if (strcmp(m->address, link->address) != 0) {
        snprintf(m->address, sizeof m->address, "%s", link->address);
        m->loss = loss_stored(&cluster_state(m->cluster)->records, link->address);
    }
    m->client = client_open(m->loop, &cluster_state(m->cluster)->source, m->cluster, &link->addr,
                            &client_handler, m);
    /* An operator's release is the other way to end the wait of commits. */
    if (monitor_has_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_WAITS)) {
        client_allow_reserve(m->client);
    }
}

bool monitor_find_source(const struct monitor *m, struct source_status *link)
{
    const struct state *state = cluster_state(m->cluster);
    struct env_addr addr;
    source_get_status(m->source, link);
    if (!m->leading || !state->has_source || !state->source.host[0]) {
        return false;
    }
    if (link->phase == SOURCE_OFF && source_candidate(&state->source, 0, &addr)) {
        source_set_address(link, addr.host, addr.port);
    }
    return true;
}

/* The source is alive then, and may be committing without a binlog. */
static bool dump_is_refused(const struct source_status *link)
{
    return link->error[0] && link->error_code == ER_DUMP_FATAL;
}

/* May commits at the source wait for our ACKs? That is also possible while we do not follow it: an
 * operator has stopped the link, or the follow rule forbids it. */
static bool commits_may_wait(const struct monitor *m, const struct source_status *link)
{
    if (link->phase == SOURCE_OFF) {
        const struct state *state = cluster_state(m->cluster);
        return state_mode(state) != MODE_COPY ||
               state_acknowledging(state) == ACKNOWLEDGE_WHILE_AWAITED ||
               loss_stored(&state->records, link->address).protected_once;
    }
    return link->phase == SOURCE_STREAMING || link->phase == SOURCE_REFUSED ||
           dump_is_refused(link);
}

void monitor_next_step(struct monitor *m)
{
    struct source_status link;
    if (m->stopped || !monitor_find_source(m, &link)) {
        return;
    }
    struct instant now = env_now(m->loop);
    if (m->client && (m->has_new_grants || strcmp(m->address, link.address) != 0)) {
        monitor_drop_client(m);
        m->checking = m->has_new_grants = false;
    }
    if (!m->client) {
        bool may_retry = time_ge(now, m->retry_at) ||
                         (link.phase == SOURCE_STREAMING &&
                          !time_eq(m->link_at_failure, link.since_wall));
        if (monitor_has_requests(m, MONITOR_CHECK, REQUEST_ANY) ||
            monitor_has_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_WAITS) ||
            (!link.is_hung && (m->checking || (may_retry && commits_may_wait(m, &link))))) {
            monitor_open_client(m, &link);
        }
        return;
    }
    if (!client_idle(m->client)) {
        return;
    }
    if (monitor_has_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_WAITS)) {
        monitor_switch_semi_sync_off(m);
        return;
    }
    struct check_set waived = state_policy(cluster_state(m->cluster)).waived;
    bool connected_anew = (link.phase == SOURCE_STREAMING || dump_is_refused(&link)) &&
                          !time_eq(m->link_since, link.since_wall);
    bool is_due = time_ge(now, m->check_at) || connected_anew ||
                  memcmp(&waived, &m->running.waived, sizeof waived) != 0;
    if (monitor_has_requests(m, MONITOR_CHECK, REQUEST_ANY) ||
        (is_due && time_ge(now, m->check_after))) {
        monitor_begin_check(m);
    }
}

/* ---- each second ---- */

static void measure_catch_up(struct monitor *m)
{
    struct source_status link = monitor_link(m);
    struct instant now = env_now(m->loop);
    if (!link.catching_up || !time_is_set(m->behind_at) || link.behind > m->behind) {
        m->rate = 0;
    } else if (time_gt(now, m->behind_at)) {
        double rate = (double)(m->behind - link.behind) /
                      duration_seconds(time_diff(now, m->behind_at));
        m->rate = m->rate > 0 ? m->rate * 0.8 + rate * 0.2 : rate;
    }
    m->behind = link.behind;
    m->behind_at = link.catching_up ? now : INSTANT_NONE;
}

static void monitor_ticked(struct env_timer *timer)
{
    struct monitor *m = CONTAINER_OF(timer, struct monitor, tick);
    char reason[64];
    struct wall_time since;
    env_timer_start(&m->tick, SECONDS(1));
    measure_catch_up(m);
    monitor_verdict(m, reason, sizeof reason, &since);
    monitor_end_stale_window(m);
    monitor_note_unlogged_commits(m);
    monitor_measure_activity(m);
    monitor_tend_probe(m);
    monitor_tend_sessions(m);
    monitor_tend_barriers(m);
    monitor_next_step(m);
    if (!m->client || !monitor_link_streams(m)) {
        monitor_fail_requests(m, MONITOR_GTIDS, REQUEST_WAITS,
                              "this node does not follow the source");
    }
    if (m->client && client_idle(m->client) &&
        monitor_has_requests(m, MONITOR_GTIDS, REQUEST_WAITS)) {
        monitor_send_gtid_request(m);
    } else if (m->client && client_idle(m->client)) {
        monitor_begin_sample(m);
    }
}

/* ---- from outside ---- */

/* Changes that nobody commits are synced only once in each interval. */
static bool monitor_redo_hangs(const struct monitor *m)
{
    return monitor_link_streams(m) && time_ge(m->redo_wait, REDO_HANGS_TIME) &&
           time_ge(time_sub(m->redo_wait, REDO_HANGS_TIME), m->redo_interval);
}

void monitor_get_report(const struct monitor *m, struct monitor_report *report)
{
    *report = (struct monitor_report){
        .checks = &m->last, .checked_wall = m->checked_wall, .counters = m->counters};
    struct duration hanging = time_is_set(m->hanging_since)
                                  ? duration_whole_s(env_since(m->loop, m->hanging_since))
                                  : DURATION_ZERO;
    report->unseen_for = duration_whole_s(env_since(m->loop, m->answered_at));
    report->counts_losses = m->loss.protected_once;
    report->hanging_for = time_ge(hanging, HANGING_TIME) ? hanging : DURATION_ZERO;
    if (m->counters.waiting && time_is_set(m->stuck_since) &&
        time_gt(m->answered_at, m->stuck_since)) {
        report->waiting_for = duration_whole_s(time_diff(m->answered_at, m->stuck_since));
    }
    report->proof = monitor_get_proof(m);
    report->sessions = monitor_get_sessions(m);
    report->disk_hangs_for = monitor_redo_hangs(m) ? m->redo_wait : DURATION_ZERO;
    report->catch_up_time = m->rate >= 1.0 ? SECONDS((uint64_t)((double)m->behind / m->rate) + 1)
                                           : DURATION_ZERO;
    snprintf(report->error, sizeof report->error, "%s", m->error);
    report->error_code = m->error_code;
}

struct source_activity monitor_get_activity(const struct monitor *m)
{
    if (m->load.server_id != servers_source_id(cluster_state(m->cluster))) {
        return (struct source_activity){};
    }
    struct source_activity activity = m->activity;
    activity.is_read_only = m->load.is_read_only && !m->load.is_node && monitor_link_streams(m);
    return activity;
}

/* The facts for a verdict, with the values that they point to. */
struct gathered_facts {
    struct verdict_facts facts;
    struct source_status link;
    struct monitor_report report;
    char quorum[1024], address[MEMBER_ADDRESS_SIZE];
};

static void monitor_gather_facts(struct monitor *m, struct gathered_facts *g)
{
    bool joining = quorum_own_address_to_add(m->cluster, g->address, sizeof g->address);
    quorum_text(m->cluster, m->loop, false, g->quorum, sizeof g->quorum);
    source_get_status(m->source, &g->link);
    monitor_get_report(m, &g->report);
    g->facts = (struct verdict_facts){.voters = cluster_voters(m->cluster),
                                      .self = cluster_id(m->cluster),
                                      .leader = cluster_leader(m->cluster),
                                      .quorum = g->quorum,
                                      .is_released = quorum_knows_release(m->cluster),
                                      .formed = cluster_formed(m->cluster),
                                      .joining = joining ? g->address : nullptr,
                                      .needs_replacement = cluster_needs_replacement(m->cluster),
                                      .leaderless_since = cluster_leaderless_since(m->cluster),
                                      .state = cluster_state(m->cluster),
                                      .source = &g->link,
                                      .report = &g->report};
}

void monitor_find_problems(struct monitor *m, struct problem_list *list)
{
    struct gathered_facts g;
    monitor_gather_facts(m, &g);
    verdict_find_problems(&g.facts, list);
}

bool monitor_verdict(struct monitor *m, char *reason, size_t size, struct wall_time *since)
{
    struct gathered_facts g;
    monitor_gather_facts(m, &g);
    bool protected = verdict(&g.facts, reason, size);
    /* Only the leader knows since when the verdict holds. This node starts counting again when it
     * leads. */
    if (g.facts.leader && g.facts.leader != g.facts.self) {
        m->judged = false;
        *since = WALL_TIME_NONE;
        return protected;
    }
    if (!m->judged || m->protected != protected) {
        struct wall_time leaderless = cluster_leaderless_since(m->cluster);
        m->judged = true;
        m->protected = protected;
        m->judged_since = time_is_set(leaderless) ? leaderless : env_wall(m->loop);
    }
    *since = m->judged_since;
    return protected;
}

static void monitor_begin_anew(struct monitor *m)
{
    monitor_drop_client(m);
    m->checking = false;
    m->last = m->running = (struct setting_checks){};
    m->checked_wall = m->link_since = WALL_TIME_NONE;
    m->check_at = m->retry_at = m->check_after = INSTANT_NONE;
    m->abandoned = 0;
    m->redo_since = INSTANT_NONE;
    m->redo_wait = DURATION_ZERO;
    m->error[0] = 0;
    m->old_dumps = m->others_for = m->alone_for = 0;
    m->off_seen = m->moving_in = false;
    m->load = (struct monitor_load){};
    m->activity = (struct source_activity){};
    monitor_forget_lock(m);
    monitor_forget_proof(m);
    monitor_forget_window_target(m);
    m->loss = (struct loss){};
    m->address[0] = 0; /* so the counters in `loss` are read again from the replicated state */
}

void monitor_leading(struct monitor *m, bool leading)
{
    m->leading = leading;
    m->barrier = (struct monitor_barrier){.is_proposing = m->barrier.is_proposing};
    monitor_begin_anew(m);
    if (leading) {
        /* transactions that arrive from now on may have been committed while nobody watched */
        monitor_remember_held(m);
    } else {
        monitor_fail_requests(m, MONITOR_CHECK, REQUEST_ANY, "this node is no longer the leader");
        monitor_fail_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_WAITS,
                              "this node is no longer the leader");
    }
}

void monitor_settings_changed(struct monitor *m)
{
    if (m->leading && !m->stopped) {
        const struct state *state = cluster_state(m->cluster);
        monitor_begin_anew(m);
        m->stopped_here = m->stopped_here || !state->has_source || !state->source.running;
        monitor_fail_requests(m, MONITOR_CHECK, REQUEST_ANY,
                              "the source's settings have just changed; try again");
    }
}

void monitor_credential_changed(struct monitor *m)
{
    m->has_new_grants = m->client != nullptr;
    m->retry_at = m->check_at = m->lock.open_at = INSTANT_NONE;
    monitor_next_step(m);
}

struct monitor *monitor_new(struct env *loop, struct cluster *cluster, struct source *source,
                            const struct env_addr *serve)
{
    struct monitor *m = MEM_NEW(struct monitor, .loop = loop, .cluster = cluster, .source = source,
                                .serve = *serve);
    feeds_watch(source_feeds(source), monitor_tend_barriers, m);
    env_timer_open(loop, &m->tick, monitor_ticked);
    env_timer_start(&m->tick, SECONDS(1));
    return m;
}

void monitor_stop(struct monitor *m)
{
    m->stopped = true;
    feeds_watch(source_feeds(m->source), nullptr, nullptr);
    env_timer_close(&m->tick);
    client_end(&m->client);
    client_end(&m->probe.client);
    client_end(&m->sessions.client);
    client_end(&m->lock.client);
    monitor_forget_proof(m);
    monitor_fail_requests(m, MONITOR_CHECK, REQUEST_ANY, "the node is shutting down");
    monitor_fail_requests(m, MONITOR_GTIDS, REQUEST_ANY, "the node is shutting down");
    monitor_fail_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_ANY, "the node is shutting down");
}

void monitor_free(struct monitor *m)
{
    if (m) {
        CHECK(m->stopped && !m->proposals);
        gtid_set_free(m->held);
        gtid_set_free(m->window_target);
        gtid_set_free(m->purged);
        mem_free(m);
    }
}
