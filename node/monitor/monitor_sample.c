/* monitor_sample.c: what the monitor asks the source each second.
 *
 * Happy path: first come the semi-sync counters, and the source's GTIDs if commits may have been
 * unprotected; monitor_alarms.c judges both. Then come the variables (source_variables.h). If one
 * of them has changed, the source's settings are checked immediately.
 *
 * If the source counts more than one semi-sync replica, the monitor looks for dumps that earlier
 * leaders have left there. These do not count as other replicas, because a node acknowledges only
 * committed transactions. The newest such dump gets one KILL. MariaDB refuses that KILL if the
 * earlier leader has an account for another host. */
#include "node/monitor/monitor_impl.h"

#include "node/source/source_variables.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "raft/state/servers.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define LOAD_COUNTERS \
    " OR Variable_name IN ('Threads_running', 'Threads_connected', 'Connection_errors_max_connections', 'Binlog_commits', 'Binlog_cache_use', 'Binlog_stmt_cache_use', 'Com_insert', 'Com_update', 'Com_delete')"
/* clang-format on */

/* if commits wait at the source for so long and none gets its ACK, the link reconnects */
constexpr struct duration STUCK_TIME = SECONDS(5);

/* ---- settings that describe the binlog ---- */

static uint32_t checksum_of_values(const struct result *r)
{
    uint32_t crc = 0;
    for (size_t row = 0; row < r->nrows; row++) {
        const char *value = result_value(r, row, 1, nullptr);
        crc = value ? crc32c_of(crc, value, strlen(value) + 1) : crc;
    }
    return crc;
}

void monitor_ask_for_variables(struct monitor *m, client_answer *answer)
{
    const struct state *state = cluster_state(m->cluster);
    const struct state_era *era = state_era(state);
    m->gtid_mode_asked = era && era->origin.flavour == FLAVOUR_MYSQL ? source_gtid_mode_asked(state)
                                                                     : (struct record){};
    monitor_query(m, SOURCE_VARIABLES_QUERY, answer);
}

void monitor_store_variable(struct monitor *m, const struct record *record)
{
    if (source_variable_is_new(&cluster_state(m->cluster)->records, record)) {
        monitor_propose_record(m, record);
    }
}

void monitor_store_variables(struct monitor *m, const struct result *r)
{
    struct record change;
    size_t at = 0;
    while (r->nrows &&
           source_variables_changed(&cluster_state(m->cluster)->records, r, &at, &change)) {
        monitor_propose_record(m, &change);
    }
    if (r->nrows && m->gtid_mode_asked.kind == RECORD_VARIABLE) {
        monitor_store_variable(m, &m->gtid_mode_asked);
    }
}

static void variables_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    const char *interval = status ? nullptr
                                  : source_variables_answered(r, "innodb_flush_log_at_timeout");
    if (interval) {
        m->redo_interval = SECONDS(strtoull(interval, nullptr, 10));
    }
    if (!status && checksum_of_values(r) != m->variables_crc) {
        m->variables_crc = checksum_of_values(r);
        m->check_at = INSTANT_NONE;
    }
    if (!status) {
        monitor_note_variables(m, r);
        monitor_store_variables(m, r);
    }
    monitor_look_for_imported(m);
    monitor_next_step(m);
}

/* ---- abandoned dumps that the source still runs ---- */

static void old_dump_ended(void *owner, int status, const struct result *)
{
    (void)status; /* otherwise the source ends it when a write to it times out */
    monitor_next_step(owner);
}

uint64_t monitor_count_old_dumps(struct monitor *m, int status, const struct result *r)
{
    const char *list = !status && r->nrows ? result_value(r, 0, 0, nullptr) : nullptr;
    uint64_t id, newest = 0;
    m->old_dumps = 0;
    for (char *end; list && (id = strtoull(list, &end, 10)); list = end) {
        m->old_dumps++;
        newest = id;
    }
    return newest;
}

static void old_dumps_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    uint64_t newest = monitor_count_old_dumps(m, status, r);
    if (!m->client || !client_idle(m->client)) {
        return;
    }
    if (!newest || newest == m->killed_dump) {
        monitor_ask_for_variables(m, variables_answered);
        return;
    }
    LOCAL_STR(sql) = mem_printf("KILL %" PRIu64, newest);
    m->killed_dump = newest;
    env_log(m->loop, ENV_INFO,
            "source: ending an earlier dump of the cluster source=%s connection=%" PRIu64,
            m->address, newest);
    monitor_query(m, sql, old_dump_ended);
}

/* Called after the semi-sync counters of this second were read, so that it never delays them. */
static void query_variables(struct monitor *m)
{
    LOCAL_BUF(old_dump, OLD_DUMP_QUERY_MAX);
    if (!m->client || !client_idle(m->client) || !monitor_link_streams(m) || m->proposals) {
        return;
    }
    if (m->counters.clients > 1 && source_put_old_dump_query(m->source, &old_dump)) {
        monitor_query(m, buf_cstr(&old_dump), old_dumps_answered);
    } else {
        m->old_dumps = 0;
        monitor_ask_for_variables(m, variables_answered);
    }
}

void monitor_file_began(struct monitor *m)
{
    if (m->client && client_idle(m->client) && monitor_link_streams(m) &&
        !monitor_link(m).catching_up && !m->proposals && client_dialect(m->client).has_gtid_sets) {
        monitor_ask_for_variables(m, variables_answered);
    }
}

/* ---- the counters ---- */

static void finish_sample(struct monitor *m, bool caught_up)
{
    monitor_take_sample(m, caught_up);
    monitor_next_step(m);
    query_variables(m);
}

/* Takes the GTIDs that the source has: do we hold all of them? */
static void source_gtids_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    const struct gtid_set *held = cluster_state(m->cluster)->executed;
    const char *text = !status && r->nrows ? result_value(r, 0, 0, nullptr) : nullptr;
    bool caught_up = !text; /* without GTIDs, the source's semi-sync status has to suffice */
    if (text && held) {
        m->window_target = m->window_target ? m->window_target
                                            : monitor_parse_gtids(gtid_set_flavour(held), text);
        caught_up = m->window_target && gtid_set_subset(m->window_target, held);
    }
    finish_sample(m, caught_up);
}

static void renew_stuck_link(struct monitor *m)
{
    const struct source_counters *c = &m->counters;
    struct instant now = env_now(m->loop);
    if (!c->waiting || !c->clients || c->yes_tx != m->stuck_yes_tx) {
        m->stuck_since = now;
        m->stuck_yes_tx = c->yes_tx;
    } else if (time_ge(time_diff(now, m->stuck_since), STUCK_TIME) &&
               time_ge(time_diff(now, m->renewed_at), STUCK_TIME)) {
        m->renewed_at = now;
        source_reconnect(m->source);
    }
}

static void watch_redo_log(struct monitor *m)
{
    const struct source_counters *c = &m->counters;
    if (!c->redo_unsynced || !time_is_set(m->redo_since) || c->redo_synced != m->redo_synced) {
        m->redo_since = c->redo_unsynced ? m->answered_at : INSTANT_NONE;
        m->redo_synced = c->redo_synced;
    }
    m->redo_wait = time_is_set(m->redo_since)
                       ? duration_whole_s(time_diff(m->answered_at, m->redo_since))
                       : DURATION_ZERO;
}

static void counters_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    const struct gtid_set *held;
    m->load.asked_at = INSTANT_NONE;
    if (status) {
        m->counters = (struct source_counters){};
    } else {
        monitor_note_counters(m, r);
        counters_read(&m->counters, r);
        /* Semi-sync does not count the commits that the barrier holds. */
        uint32_t source_id = servers_source_id(cluster_state(m->cluster));
        m->counters.waiting += !m->counters.waiting &&
                               monitor_get_barrier(m, source_id).holds_commits;
        if (m->counters.yes_tx != m->stuck_yes_tx) { /* the source commits again */
            m->check_after = INSTANT_NONE;
            m->abandoned = 0;
        }
        m->answered_at = env_now(m->loop);
        watch_redo_log(m);
    }
    if (m->counters.known) {
        source_renew_registration(m->source);
    }
    renew_stuck_link(m);
    /* The source counts a replica that has fallen silent until its connection times out. */
    bool expects_ack = m->counters.clients && (state_acknowledges(cluster_state(m->cluster)) ||
                                               time_ge(m->stuck_since, m->answered_at));
    if (!m->counters.waiting || expects_ack) {
        m->hanging_since = INSTANT_NONE;
    } else if (!time_is_set(m->hanging_since)) {
        m->hanging_since = env_now(m->loop);
    }
    if ((m->counters.on || monitor_has_proven_barrier(m)) &&
        (state_alarm_open(cluster_state(m->cluster), ALARM_LOSS_WINDOW) ||
         source_maybe_unprotected(m->source, &held))) {
        monitor_query(m, client_dialect(m->client).select_gtid_position, source_gtids_answered);
        return;
    }
    finish_sample(m, false);
}

void monitor_begin_sample(struct monitor *m)
{
    m->load.asked_at = time_is_set(m->load.asked_at) ? m->load.asked_at : env_now(m->loop);
    monitor_query(m, COUNTERS_QUERY LOAD_COUNTERS, counters_answered);
}
