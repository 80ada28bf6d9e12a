/* monitor_activity.c: collects once a second what the monitor's connections and the link have shown
 * of the source's clients, for the verdict on writes (writes.h).
 *
 * Commits are counted by the source, because the link may lag. But MySQL's counter includes
 * rollbacks, so it is believed only while the link receives something. */
#include "node/monitor/monitor_impl.h"

#include "node/source/source_variables.h"
#include "raft/state/servers.h"

#include <stdlib.h>
#include <string.h>

constexpr struct duration SAMPLED_TIME = SECONDS(3); /* the age at which the counters are void */
constexpr struct duration SILENT_TIME = SECONDS(2);  /* the link has missed four heartbeats */
constexpr int LARGE_BYTES = 1 << 20;

static uint64_t number_named(const struct result *r, const char *name)
{
    const char *value = source_variables_answered(r, name);
    return value ? strtoull(value, nullptr, 10) : 0;
}

void monitor_note_counters(struct monitor *m, const struct result *r)
{
    struct monitor_load *l = &m->load;
    /* MariaDB's Binlog_cache_use also counts a transaction whose commit has timed out. */
    uint64_t commits = source_variables_answered(r, "Binlog_commits")
                           ? number_named(r, "Binlog_commits")
                           : number_named(r, "Binlog_cache_use") +
                                 number_named(r, "Binlog_stmt_cache_use");
    l->is_node = strstr(client_server(m->client)->version, "-holdfast") != nullptr;
    uint64_t refusals = number_named(r, "Connection_errors_max_connections");
    uint64_t writes = number_named(r, "Com_insert") + number_named(r, "Com_update") +
                      number_named(r, "Com_delete");
    l->new_commits = time_is_set(l->sampled_at) && commits > l->commits ? commits - l->commits : 0;
    l->new_writes = time_is_set(l->sampled_at) && writes > l->writes ? writes - l->writes : 0;
    l->running = number_named(r, "Threads_running");
    l->connected = number_named(r, "Threads_connected");
    l->has_refused = time_is_set(l->sampled_at) && refusals > l->refusals;
    if (!time_is_set(l->sampled_at) || l->running < l->fewest_running) {
        l->fewest_running = l->running;
    }
    if (l->new_commits) {
        l->committed_at = env_now(m->loop);
    }
    l->commits = commits;
    l->writes = writes;
    l->refusals = refusals;
    l->sampled_at = env_now(m->loop);
}

void monitor_note_variables(struct monitor *m, const struct result *r)
{
    m->load.max_connections = number_named(r, "max_connections");
    m->load.is_read_only = dialect_is_read_only(source_variables_answered(r, "read_only"));
}

static void measure_load(const struct monitor *m, const struct source_status *link,
                         struct source_activity *a)
{
    /* this sample, the dump, the event scheduler, and one to spare */
    constexpr int IDLE_THREADS = 4;
    const struct monitor_load *l = &m->load;
    struct instant now = env_now(m->loop);
    bool streams = link->phase == SOURCE_STREAMING;
    a->is_unheard = streams ? time_ge(time_diff(now, link->heard_at), SILENT_TIME)
                            : link->error[0] && (link->error_code == CANNOT_CONNECT ||
                                                 link->error_code == CONNECTION_LOST);
    /* A server that shuts down ends its dumps last, which can take many seconds. */
    bool is_closed = m->error[0] && m->error_code == CANNOT_CONNECT &&
                     time_ge(time_diff(now, l->received_at), SILENT_TIME);
    a->is_silent = (a->is_unheard || is_closed) &&
                   time_ge(time_diff(now, m->answered_at), SILENT_TIME);
    a->is_sampled = streams && time_is_set(l->sampled_at) &&
                    time_lt(time_diff(now, l->sampled_at), SAMPLED_TIME);
    a->sample_age = time_is_set(l->sampled_at) ? time_diff(now, l->sampled_at) : DURATION_MAX;
    struct instant committed_at = time_min(l->committed_at, l->received_at);
    a->quiet_for = time_is_set(committed_at)
                       ? duration_whole_s(time_diff(l->sampled_at, committed_at))
                       : DURATION_MAX;
    a->new_commits = a->is_sampled ? l->new_commits : 0;
    a->new_writes = a->is_sampled ? l->new_writes : 0;
    /* Before the first commit, all samples may include the same blocked writers. */
    a->running = l->running - (time_is_set(l->committed_at) || l->fewest_running < IDLE_THREADS
                                   ? l->fewest_running
                                   : IDLE_THREADS);
    a->answer_time = streams && !a->is_unheard && time_is_set(l->asked_at)
                         ? duration_whole_s(time_diff(now, l->asked_at))
                         : DURATION_ZERO;
    if (a->is_sampled) {
        a->is_full = l->has_refused || (l->max_connections && l->connected >= l->max_connections);
    } else {
        a->is_full = streams ? m->error[0] && m->error_code == ER_CON_COUNT
                             : link->error[0] && link->error_code == ER_CON_COUNT;
    }
}

static void measure_waits(const struct monitor *m, const struct source_status *link,
                          struct source_activity *a)
{
    const struct monitor_probe *p = &m->probe;
    struct monitor_report report;
    struct instant now = env_now(m->loop);
    struct duration stalled_for = link->semi_sync ? duration_whole_s(link->stalled) : DURATION_ZERO;
    monitor_get_report(m, &report);
    a->probes = report.proof.has_proof && !report.proof.lacks_account;
    a->has_slow_probe = time_ge(p->took, SECONDS(1));
    /* If not even the first statement is answered, the connection may have been lost silently. */
    a->probe_time = p->step > STEP_BEGIN && p->step <= STEP_COMMIT
                        ? duration_whole_s(time_diff(now, p->began_at))
                        : DURATION_ZERO;
    a->ack_time = time_max(report.hanging_for, report.waiting_for);
    a->ack_time = time_max(stalled_for, a->ack_time);
    /* Changes that nobody commits are synced only once in each interval. */
    a->redo_time = a->is_sampled && a->running && time_gt(m->redo_wait, m->redo_interval)
                       ? time_add(time_sub(m->redo_wait, m->redo_interval), SECONDS(1))
                       : DURATION_ZERO;
    a->sends_large = !link->catching_up && link->transactions == m->load.link_transactions &&
                     link->read >= m->load.link_read + LARGE_BYTES;
}

void monitor_measure_activity(struct monitor *m)
{
    struct source_status link = monitor_link(m);
    uint32_t server_id = servers_source_id(cluster_state(m->cluster));
    if (server_id != m->load.server_id) { /* the other observers start afresh during this tick */
        m->load.server_id = server_id;
        m->load.asked_at = INSTANT_NONE;
        m->activity = (struct source_activity){};
        return;
    }
    if (link.transactions != m->load.link_transactions ||
        link.read >= m->load.link_read + LARGE_BYTES) {
        m->load.received_at = env_now(m->loop);
    }
    m->activity = (struct source_activity){.sessions = monitor_get_summary(m)};
    /* If the source is a node of another cluster, clients write elsewhere. */
    if (m->leading && !m->load.is_node) {
        measure_load(m, &link, &m->activity);
        measure_waits(m, &link, &m->activity);
        monitor_tend_lock(m, &m->activity);
    }
    m->load.link_transactions = link.transactions;
    m->load.link_read = link.read;
}
