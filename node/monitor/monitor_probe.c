/* monitor_probe.c: proves that commits wait, by committing a probe (protocol/binlog/probe.h) on a
 * dedicated connection.
 *
 * Happy path: the link finds the probe in the binlog and delays its ACK for a moment
 * (node/source/source_probe.c). COMMIT returns only after that ACK. If the source has an armed
 * barrier, the probe tests that instead: the link delays the position, and not the ACK.
 *
 * Failure modes:
 * - COMMIT returns before the ACK. That is stored in the Raft log, and counts only once it is
 *   there. Example: n1 is suspended while it delays the ACK; n2 becomes the leader, and its dump
 *   request acknowledges the probe. n1 then sees an early return, but can no longer store it.
 * - A statement fails, the link reconnects, or the probe is not logged. That proves nothing.
 * - A statement does not return. It may keep its connection on the source, so the time limit
 *   doubles each time. monitor_sessions.c finds it among the sessions.
 * - The leader disappears within the transaction. The source rolls it back after wait_timeout. All
 *   probes lock the same row, so the next leader's probe cannot overlap with it. */
#include "node/monitor/monitor_impl.h"
#include "node/source/login_policy.h"

#include "node/monitor/quorum.h"
#include "protocol/policy/proof.h"
#include "raft/core/message.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* between probes; the next tick makes it three seconds */
constexpr struct duration PAUSE = SECONDS(2);
/* after a refused login, which the source may log */
constexpr struct duration DENIED_PAUSE = SECONDS(30);
constexpr struct duration ANSWER_TIME = SECONDS(15);
constexpr int ANSWER_DOUBLINGS = 12;
/* for a probe that has returned to arrive in the stream */
constexpr struct duration ARRIVAL_TIME = SECONDS(60);
constexpr int GOOD_TO_RECOVER = 3; /* good probes in a row that end the verdict of an early one */

static bool probe_is_enabled(const struct monitor *m)
{
    const struct state *state = cluster_state(m->cluster);
    return decide_probing(state_mode(state), setting_text(state, SETTING_ID_probe));
}

static uint32_t probe_early_server(const struct monitor *m)
{
    return records_get(&cluster_state(m->cluster)->records, RECORD_PROOF)->proof.early_server_id;
}

bool monitor_returns_early(const struct monitor *m)
{
    return probe_early_server(m) &&
           probe_early_server(m) == servers_source_id(cluster_state(m->cluster));
}

static void probe_store_early_server(struct monitor *m, uint32_t server_id)
{
    if (server_id != probe_early_server(m)) {
        monitor_propose_record(
            m, &(struct record){.kind = RECORD_PROOF, .proof.early_server_id = server_id});
    }
}

/* ---- results ---- */

static void probe_finish(struct monitor *m, struct duration pause, const char *obstacle)
{
    struct monitor_probe *p = &m->probe;
    snprintf(p->obstacle, sizeof p->obstacle, "%s", obstacle);
    source_forget_probe(m->source);
    p->took = p->step == STEP_COMMIT && !obstacle[0] ? env_since(m->loop, p->began_at)
                                                     : DURATION_ZERO;
    p->step = STEP_IDLE;
    p->next_at = env_after(m->loop, pause);
    p->lacks_account = p->cannot_write = false;
}

void monitor_cancel_probe(struct monitor *m, struct duration pause, const char *why)
{
    probe_finish(m, pause, why);
    client_free(&m->probe.client); /* the source rolls back an open transaction */
}

static void probe_remember_held(struct monitor *m)
{
    const struct gtid_set *held = cluster_state(m->cluster)->executed;
    gtid_set_free(m->probe.proved_held);
    m->probe.proved_held = held ? gtid_set_copy(held) : nullptr;
}

static void probe_note_good(struct monitor *m)
{
    struct monitor_probe *p = &m->probe;
    probe_finish(m, PAUSE, "");
    source_note_probe_returned(m->source);
    p->is_logged = true;
    p->abandoned = 0;
    monitor_end_barrier_test(m, true);
    if (++p->good_in_a_row >= GOOD_TO_RECOVER || !monitor_returns_early(m)) {
        p->proved_at = env_now(m->loop);
        p->proved_wall = env_wall(m->loop);
        probe_remember_held(m);
        probe_store_early_server(m, 0);
    }
}

static void probe_note_early(struct monitor *m)
{
    if (monitor_end_barrier_test(m, false)) {
        probe_finish(m, DURATION_ZERO, "the probe passed the barrier before its position");
        return; /* the next probe tests semi-sync */
    }
    m->probe.good_in_a_row = 0;
    m->check_at = INSTANT_NONE; /* the check may find the cause */
    probe_finish(m, PAUSE, "the probe returned before its ACK");
    probe_store_early_server(m, servers_source_id(cluster_state(m->cluster)));
}

/* COMMIT has returned before any ACK. That counts only if the source has logged the probe, because
 * a commit that a binlog filter omits never waits. An earlier probe shows that there is no such
 * filter; this one may be behind a long backlog. */
static void probe_judge_returned(struct monitor *m)
{
    enum probe_progress progress = source_probe_progress(m->source);
    m->probe.step = STEP_RETURNED;
    if (progress >= PROBE_RECEIVED || (progress == PROBE_EXPECTED && m->probe.is_logged)) {
        probe_note_early(m);
    } else if (progress == PROBE_UNKNOWN ||
               time_gt(env_since(m->loop, m->probe.sent_at), ARRIVAL_TIME)) {
        monitor_cancel_probe(m, PAUSE, "the probe has not arrived in the binlog");
    }
}

/* ---- when a probe may run ---- */

static bool probe_has_source(const struct monitor *m)
{
    struct source_status link = monitor_link(m);
    return link.phase == SOURCE_STREAMING && !link.catching_up &&
           !source_change_unfinished(cluster_state(m->cluster));
}

static bool probe_has_majority(const struct monitor *m)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(m->cluster, infos, CLUSTER_MEMBERS_MAX), up = 0;
    for (size_t i = 0; i < n; i++) {
        up += infos[i].role == CLUSTER_VOTER && infos[i].up && !quorum_disk_hangs(&infos[i]);
    }
    return up > cluster_voters(m->cluster) / 2;
}

/* Returns why no probe may be committed now; NULL: one may. */
static const char *probe_find_obstacle(const struct monitor *m)
{
    /* MySQL may not read the ACKs of a new link at once, and a restarted source is not open yet. */
    if (!probe_is_enabled(m) || !probe_has_source(m) || source_is_new(m->source)) {
        return "the leader has only just connected to the source";
    }
    if (!probe_has_majority(m) || monitor_link(m).waits_for_room) {
        return "the cluster cannot acknowledge commits";
    }
    /* The verdict is "no" already, and a probe would only add an unprotected transaction. */
    const struct state *state = cluster_state(m->cluster);
    bool has_barrier = barrier_may_be_armed(servers_barrier(state, servers_source_id(state)));
    return m->counters.known && !m->counters.on && !has_barrier ? "semi-sync is off" : nullptr;
}

/* ---- the statements ---- */

static void probe_answered(void *owner, int status, const struct result *r);

static void probe_send(struct monitor *m, enum probe_step step)
{
    struct monitor_probe *p = &m->probe;
    struct dialect d = client_dialect(p->client);
    uint64_t random;
    LOCAL_BUF(sql, 1024);
    switch (step) {
    case STEP_SESSION:
        buf_printf(
            &sql,
            "SET autocommit = 1, completion_type = 0, sql_mode = '', sql_select_limit = 1, wait_timeout = 15, "
            "lock_wait_timeout = 1, innodb_lock_wait_timeout = 1, %s",
            d.session_defaults);
        break;
    case STEP_REQUIREMENTS:
        buf_printf(
            &sql,
            "SELECT CONNECTION_ID() FROM information_schema.TABLES WHERE TABLE_SCHEMA = '%s' "
            "AND TABLE_NAME = '%s' AND ENGINE = 'InnoDB' AND @@binlog_format = 'ROW'",
            PROBE_DATABASE, d.probe_table);
        break;
    case STEP_BEGIN:
        p->round_trip = DURATION_MAX;
        p->began_at = env_now(m->loop);
        buf_str(&sql, "START TRANSACTION");
        break;
    case STEP_INSERT:
        buf_printf(&sql, "INSERT INTO %s.%s SET %s%s", PROBE_DATABASE, d.probe_table, d.probe_row,
                   PROBE_KEY);
        break;
    case STEP_DELETE:
        buf_printf(&sql, "DELETE FROM %s.%s WHERE %s%s", PROBE_DATABASE, d.probe_table,
                   d.probe_row_test, PROBE_KEY);
        break;
    case STEP_SAVEPOINT:
        env_random(m->loop, &random, sizeof random);
        snprintf(p->savepoint, sizeof p->savepoint, PROBE_SAVEPOINT "%016" PRIx64, random);
        buf_printf(&sql, "SAVEPOINT %s", p->savepoint);
        break;
    default:
        source_expect_probe(m->source, p->savepoint, p->round_trip, monitor_returns_early(m),
                            monitor_begin_barrier_test(m));
        buf_str(&sql, "COMMIT");
        break;
    }
    p->step = step;
    p->sent_at = env_now(m->loop);
    client_query(p->client, buf_cstr(&sql), duration_mul(ANSWER_TIME, 1ull << p->abandoned),
                 probe_answered);
}

/* MySQL aborts if it cannot write its binlog. MariaDB keeps running, and fails each commit. */
static bool error_is_of_disk(uint16_t code)
{
    constexpr int WRITE_FAILED = 3;
    constexpr int DISK_FULL = 1021;
    constexpr int ERROR_ON_WRITE = 1026;
    return code == WRITE_FAILED || code == DISK_FULL || code == ERROR_ON_WRITE;
}

static void probe_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    struct monitor_probe *p = &m->probe;
    struct duration took = env_since(m->loop, p->sent_at);
    const char *obstacle = status ? r->message : probe_find_obstacle(m);
    p->round_trip = time_min(took, p->round_trip);
    if (!obstacle && p->step == STEP_REQUIREMENTS && !r->nrows) {
        obstacle = "the probe needs binlog_format = ROW, and InnoDB for its table";
    }
    if (obstacle) {
        bool cannot_write = status && error_is_of_disk(r->code);
        monitor_cancel_probe(m, PAUSE, obstacle);
        p->cannot_write = cannot_write;
    } else if (p->step != STEP_COMMIT) {
        probe_send(m, p->step + 1);
    } else if (source_probe_progress(m->source) == PROBE_ACKNOWLEDGED) {
        probe_note_good(m);
    } else {
        probe_judge_returned(m);
    }
}

/* ---- the connection ---- */

static void probe_logged_in(void *owner)
{
    probe_send(owner, STEP_SESSION);
}

static void probe_failed(void *owner, uint16_t code, const char *why)
{
    struct monitor *m = owner;
    if (m->probe.step == STEP_RETURNED) { /* the verdict needs only the link */
        client_free(&m->probe.client);
        return;
    }
    if (time_ge(env_since(m->loop, m->probe.sent_at), ANSWER_TIME) && m->probe.step > STEP_LOGIN) {
        m->probe.abandoned += m->probe.abandoned < ANSWER_DOUBLINGS;
    }
    monitor_cancel_probe(m, code == ER_ACCESS_DENIED ? DENIED_PAUSE : PAUSE, why);
    m->probe.lacks_account = code == ER_ACCESS_DENIED;
}

/* The probe account has the password of the source's failover account. */
static struct source_settings probe_login(const struct monitor *m)
{
    const struct state *state = cluster_state(m->cluster);
    struct source_settings login = servers_login(state, servers_account(state));
    struct source_status link = monitor_link(m);
    char user[PROBE_NAME_SIZE];
    login_policy_resolve(state, &link.addr, &login);
    probe_account_name(login.user, user);
    snprintf(login.user, sizeof login.user, "%s", user);
    return login;
}

static struct client *probe_connect(struct monitor *m, const struct client_handler *handler)
{
    struct source_settings login = probe_login(m);
    struct source_status link = monitor_link(m);
    struct client *client = client_open(m->loop, &login, m->cluster, &link.addr, handler, m);
    explicit_bzero(&login, sizeof login);
    return client;
}

static void probe_begin(struct monitor *m)
{
    static const struct client_handler handler = {.ready = probe_logged_in, .failed = probe_failed};
    struct monitor_probe *p = &m->probe;
    const char *obstacle = p->user[0] ? probe_find_obstacle(m)
                                      : "the cluster has no failover account";
    if (obstacle) {
        monitor_cancel_probe(m, DURATION_ZERO, obstacle);
        p->lacks_account = !p->user[0];
    } else if (!p->client) {
        p->step = STEP_LOGIN;
        p->client = probe_connect(m, &handler);
    } else if (client_idle(p->client)) {
        probe_send(m, STEP_BEGIN);
    }
}

void monitor_forget_proof(struct monitor *m)
{
    monitor_cancel_probe(m, DURATION_ZERO, "");
    gtid_set_free(m->probe.proved_held);
    m->probe = (struct monitor_probe){};
}

void monitor_tend_probe(struct monitor *m)
{
    struct monitor_probe *p = &m->probe;
    const struct record_failover_account *account = servers_account(cluster_state(m->cluster));
    char user[PROBE_NAME_SIZE] = "";
    if (m->leading && !m->proposals && !source_change_unfinished(cluster_state(m->cluster)) &&
        (!probe_is_enabled(m) || !monitor_returns_early(m))) {
        probe_store_early_server(m, 0);
    }
    if (!m->leading || !probe_is_enabled(m)) {
        monitor_forget_proof(m);
        return;
    }
    monitor_begin_probe_window(m);
    if (!probe_has_source(m)) {
        monitor_cancel_probe(m, DURATION_ZERO, "");
        p->wanted_since = INSTANT_NONE;
        return;
    }
    if (!p->proved_held) {
        probe_remember_held(m);
    }
    if (account) {
        struct source_settings login = probe_login(m);
        memcpy(user, login.user, sizeof user);
        explicit_bzero(&login, sizeof login);
    }
    if (strcmp(user, p->user) != 0 || !time_eq(p->link_since, monitor_link(m).since_wall)) {
        monitor_cancel_probe(m, DURATION_ZERO, "");
        memcpy(p->user, user, sizeof user);
        p->link_since = monitor_link(m).since_wall;
        p->is_logged = false;
    }
    p->wanted_since = time_is_set(p->wanted_since) ? p->wanted_since : env_now(m->loop);
    if (p->step == STEP_RETURNED) {
        probe_judge_returned(m);
    } else if (p->step == STEP_IDLE && time_ge(env_now(m->loop), p->next_at)) {
        probe_begin(m);
    }
}

struct proof_report monitor_get_proof(const struct monitor *m)
{
    const struct monitor_probe *p = &m->probe;
    struct instant now = env_now(m->loop);
    struct instant tried_since = time_max(p->proved_at, p->wanted_since);
    struct duration age = p->step >= STEP_BEGIN && p->step <= STEP_COMMIT
                              ? time_diff(now, p->began_at)
                              : DURATION_ZERO;
    return (struct proof_report){
        .latency = duration_whole_ms(time_max(age, p->took)),
        .commit_time = p->step == STEP_COMMIT ? duration_whole_ms(time_diff(now, p->sent_at))
                                              : DURATION_ZERO,
        .is_enabled = probe_is_enabled(m),
        .returns_early = monitor_returns_early(m),
        .cannot_write = p->cannot_write,
        .has_proof = time_is_set(p->proved_at),
        .age = duration_whole_s(time_diff(now, p->proved_at)),
        .unproved_for = time_is_set(p->wanted_since) ? duration_whole_s(time_diff(now, tried_since))
                                                     : DURATION_ZERO,
        .obstacle = p->obstacle[0]             ? p->obstacle
                    : p->step == STEP_RETURNED ? "the probe has not arrived in the binlog"
                                               : "the probe has not returned",
        .lacks_account = p->lacks_account};
}
