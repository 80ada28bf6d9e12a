/* monitor_checks.c: runs the checks of the source's settings (checks.h), one statement after the
 * other, and logs each result that has changed. */
#include "node/monitor/monitor_impl.h"

#include "node/source/source_variables.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include <string.h>

/* The time between two complete checks, and after one that left the verdict unknown. */
constexpr struct duration CHECK_EVERY = SECONDS(60);
constexpr struct duration CHECK_AGAIN_TIME = SECONDS(1);

/* A setting that has changed may have its old value again at the next sample, which would then see
 * no change. So that sample has to start another check. */
static void note_check_changes(struct monitor *m)
{
    if (m->running.read_only != m->last.read_only) {
        m->variables_crc = 0;
    }
    for (size_t i = 0; i < m->running.n; i++) {
        const struct check_result *now = &m->running.results[i];
        enum check_grade before = GRADE_OK;
        for (size_t k = 0; k < m->last.n; k++) {
            if (!strcmp(m->last.results[k].name, now->name)) {
                before = m->last.results[k].state;
                m->has_new_grants |= now->id == CHECK_grants && before > GRADE_OK &&
                                     strcmp(m->last.results[k].value, now->value) != 0;
            }
        }
        if (now->state != before) {
            m->variables_crc = 0;
            /* Each new leader or source would repeat the advice, and what is unknown for a moment.
             */
            bool is_routine = now->state == GRADE_ADVICE ||
                              (now->id == CHECK_other_clients && now->state <= GRADE_OK &&
                               before <= GRADE_OK);
            env_log(m->loop,
                    is_routine               ? ENV_DEBUG
                    : now->state <= GRADE_OK ? ENV_INFO
                                             : ENV_WARN,
                    "source: check=%s state=%s value=%s%s%s", now->name,
                    check_grade_text(now->state), now->value, now->statement[0] ? " fix=" : "",
                    now->statement);
        }
    }
}

static void finish_check(struct monitor *m)
{
    setting_checks_keep(&m->running, &m->last);
    note_check_changes(m);
    m->last = m->running;
    m->load.is_read_only = m->last.read_only; /* the next sample may be a second away */
    m->checking = false;
    m->checked_wall = env_wall(m->loop);
    bool complete = true;
    for (size_t i = 0; i < m->last.n; i++) {
        complete = complete && !check_is_missing(&m->last.results[i], DANGER_COMMITS);
    }
    m->check_at = env_after(m->loop, complete ? CHECK_EVERY : CHECK_AGAIN_TIME);
    monitor_answer_requests(m, MONITOR_CHECK, REQUEST_SENT,
                            &(struct monitor_answer){.checks = &m->last});
}

/* Called before a statement and after its answer. A check can take seconds, in which the source may
 * be relaxed, and the link may connect. */
static void note_changed_facts(struct monitor *m)
{
    const struct state *state = cluster_state(m->cluster);
    struct source_status link = monitor_link(m);
    m->running.is_relaxed |= servers_durability(state, servers_source_id(state)).state !=
                             SYNC_DURABLE;
    m->running.settling |= source_is_new(m->source) && !state_alarm_open(state, ALARM_OTHER_CLIENT);
    if (link.phase == SOURCE_STREAMING && !link.catching_up) {
        m->running.ours = state_acknowledges(cluster_state(m->cluster)) + m->old_dumps;
    }
}

static void check_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    m->answering = false;
    m->answered_at = env_now(m->loop);
    note_changed_facts(m);
    setting_checks_answer(&m->running, status, r);
    monitor_send_next_check(m);
}

void monitor_send_next_check(struct monitor *m)
{
    const char *sql = setting_checks_query(&m->running);
    if (sql) {
        m->answering = true;
        note_changed_facts(m);
        monitor_query(m, sql, check_answered);
    } else {
        finish_check(m);
        monitor_next_step(m);
        /* Do not wait for the next tick: a failover is not allowed until losses are counted. */
        if (m->last.counters.on && !m->loss.protected_once && m->client && client_idle(m->client)) {
            monitor_begin_sample(m);
        }
    }
}

static void old_dumps_counted(void *owner, int status, const struct result *r)
{
    monitor_count_old_dumps(owner, status, r);
    monitor_send_next_check(owner);
}

/* The samples count these dumps too, but none may run between two checks that are slow. An old dump
 * would then pass for another replica, and prevent the failover from a source that cannot commit.
 */
static void count_old_dumps(struct monitor *m)
{
    LOCAL_BUF(sql, OLD_DUMP_QUERY_MAX);
    if (source_put_old_dump_query(m->source, &sql)) {
        monitor_query(m, buf_cstr(&sql), old_dumps_counted);
    } else {
        monitor_send_next_check(m);
    }
}

static void first_variables_answered(void *owner, int status, const struct result *r)
{
    if (!status) {
        monitor_store_variables(owner, r);
    }
    count_old_dumps(owner);
}

void monitor_begin_check(struct monitor *m)
{
    const struct state *state = cluster_state(m->cluster);
    struct source_status link = monitor_link(m);
    struct duration give_up_time = setting_duration(state, SETTING_ID_give_up_after);
    setting_checks_begin(&m->running, client_dialect(m->client), 0, false);
    m->running.has_gate = servers_has_gate(state, servers_source_id(state));
    m->running.waived = state_policy(state).waived;
    /* the operator has chosen a shorter timeout */
    if (time_is_set(give_up_time) && time_lt(give_up_time, MILLISECONDS(m->running.least_ms))) {
        m->running.least_ms = duration_ms(give_up_time);
    }
    /* The check demands administrative privileges only while commits are protected. To give
     * them, an operator runs a GRANT. The GRANT waits for an ACK, and a source that is
     * not followed yet gets none. So nobody should be asked to run it without need. */
    m->running.protects = state_mode(state) != MODE_COPY;
    m->running.is_followed = link.phase == SOURCE_STREAMING;
    m->link_since = link.since_wall;
    m->checking = true;
    monitor_mark_sent(m, MONITOR_CHECK);
    /* Until the source's variables are stored, nodes answer with defaults or old values. A command
     * that follows `source protect` would compare a replica's gtid_domain_id with those. */
    if (link.phase == SOURCE_STREAMING) {
        monitor_ask_for_variables(m, first_variables_answered);
    } else {
        count_old_dumps(m);
    }
}
