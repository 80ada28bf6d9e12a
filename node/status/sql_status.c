/* sql_status.c: SHOW STATUS and FLUSH STATUS. Each function adds the rows for one topic. The first
 * variable is the verdict on whether commits are protected. Everything runs on the loop. */
#include "build.h"
#include "node/admin/members/members.h"
#include "node/failover/durability.h"
#include "node/retention/disk_budget.h"
#include "node/retention/inventory.h"
#include "node/retention/uploaders.h"
#include "node/status/handlers.h"
#include "node/status/problems.h"
#include "protocol/admin/status_variables.h"
#include "node/serve/serve.h"
#include "node/failover/failover.h"
#include "raft/state/servers.h"
#include "node/monitor/monitor.h"
#include "node/monitor/survival.h"
#include "node/source/source.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int VALUE_MAX = 64 << 20; /* maximum length of a value, bytes */

#define NAME(name) STATUS_NAMES[STATUS_##name]

struct status_facts {
    struct control *control;
    const struct state *state;
    struct source_status source;
    struct monitor_report report; /* what the monitor knows from its connection to the source */
};

/* Puts a host and port, or a file and position. The value is empty if the name of the host or file
 * is "". */
static void put_place(struct table *t, const char *name, const char *file, uint64_t position)
{
    char text[FILE_NAME_SIZE + 24] = "";
    if (file[0]) {
        snprintf(text, sizeof text, "%s:%llu", file, (unsigned long long)position);
    }
    TABLE_ROW(t, name, text);
}

/* The value is empty if the number is unknown. */
static void put_number_if(struct table *t, const char *name, bool known, uint64_t value)
{
    if (known) {
        TABLE_ROW(t, name, value);
    } else {
        TABLE_ROW(t, name, "");
    }
}

static void put_time(struct table *t, const char *name, struct wall_time wall)
{
    char text[SQL_TIME_SIZE];
    sql_time_text(wall, text);
    TABLE_ROW(t, name, text);
}

/* ---- protection ---- */

static void put_weakness(const struct status_facts *f, struct table *t)
{
    char urgent[1024], weakened[1024];
    LOCAL_PROBLEMS(list);
    problems_find_of_cluster(f->control, &list);
    problem_list_join(&list, EFFECT_URGENT, urgent, sizeof urgent);
    problem_list_join(&list, EFFECT_WEAKENED, weakened, sizeof weakened);
    LOCAL_STR(text) = mem_printf("%s%s%s", urgent, urgent[0] && weakened[0] ? "; " : "", weakened);
    table_text(t, text);
}

static void put_protection(const struct status_facts *f, struct table *t)
{
    char reason[4096];
    struct wall_time since = {};
    bool is_protected = monitor_verdict(f->control->monitor, reason, sizeof reason, &since);
    TABLE_ROW(t, NAME(protected), is_protected ? "yes" : "no");
    TABLE_ROW(t, NAME(protected_but));
    if (is_protected) {
        put_weakness(f, t);
    } else {
        table_text(t, "");
    }
    TABLE_ROW(t, NAME(protected_reason), reason);
    put_time(t, NAME(protected_since), since);
    const struct state *state = cluster_state(f->control->cluster);
    TABLE_ROW(t, NAME(barrier),
              BARRIER_STATE_NAMES[servers_barrier(state, servers_source_id(state)).state]);
    struct proof_report proof = monitor_get_proof(f->control->monitor);
    TABLE_ROW(t, NAME(probe), proof.is_enabled ? "yes" : "no");
    if (proof.has_proof) {
        TABLE_ROW(t, NAME(proof_age_seconds), duration_s(proof.age));
    } else {
        TABLE_ROW(t, NAME(proof_age_seconds), "");
    }
}

static void put_writes(const struct status_facts *f, struct table *t)
{
    struct writes_verdict v = problems_judge_writes(f->control);
    TABLE_ROW(t, NAME(writes), WRITES_STATE_NAMES[v.state]);
    TABLE_ROW(t, NAME(writes_cause), v.code);
    TABLE_ROW(t, NAME(writes_reason), v.reason);
    put_number_if(t, NAME(writes_session), v.blocker.id, v.blocker.id);
    TABLE_ROW(t, NAME(writes_account), v.blocker.user);
    TABLE_ROW(t, NAME(writes_guessed), !v.blocker.user[0] ? "" : v.blocker.is_guess ? "yes" : "no");
    TABLE_ROW(t, NAME(writes_known), v.state == WRITES_UNKNOWN ? "no" : "yes");
    TABLE_ROW(t, NAME(writes_slow_seconds), v.state == WRITES_SLOW ? v.seconds : 0);
    TABLE_ROW(t, NAME(writes_down_seconds), v.state == WRITES_DOWN ? v.seconds : 0);
    TABLE_ROW(t, NAME(writes_down_reason), v.state == WRITES_DOWN ? v.reason : "");
}

/* ---- the cluster ---- */

static void put_survival(const struct cluster_member_info *infos, size_t n, struct table *t)
{
    struct survival s = survival_of(infos, n);
    TABLE_ROW(t, NAME(survives), s.text);
    TABLE_ROW(t, NAME(survives_nodes), s.nodes);
    TABLE_ROW(t, NAME(site_loss_keeps_commits),
              !s.sites_known         ? ""
              : s.site_keeps_commits ? "yes"
                                     : "no");
    TABLE_ROW(t, NAME(site_loss_goes_on), !s.sites_known ? "" : s.site_goes_on ? "yes" : "no");
}

static void put_cluster(const struct status_facts *f, struct table *t)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    struct cluster *cluster = f->control->cluster;
    size_t n = cluster_infos(cluster, infos, CLUSTER_MEMBERS_MAX), voters = 0, up = 0;
    for (size_t i = 0; i < n; i++) {
        voters += infos[i].role == CLUSTER_VOTER;
        up += infos[i].role == CLUSTER_VOTER && infos[i].up;
    }
    TABLE_ROW(t, NAME(version), HOLDFAST_VERSION);
    TABLE_ROW(t, NAME(cluster_id), cluster_name(cluster));
    TABLE_ROW(t, NAME(node_id), cluster_id(cluster));
    TABLE_ROW(t, NAME(leader_id), cluster_leader(cluster));
    const struct cluster_member_info *faster = cluster_faster_leader(cluster, infos, n);
    TABLE_ROW(t, NAME(faster_leader_id), faster ? faster->id : 0);
    TABLE_ROW(t, NAME(leads), cluster_leading(cluster) ? "yes" : "no");
    TABLE_ROW(t, NAME(joining), cluster_joining(cluster) ? "yes" : "no");
    TABLE_ROW(t, NAME(term), cluster_term(cluster));
    TABLE_ROW(t, NAME(feature_level), cluster_level(cluster));
    TABLE_ROW(t, NAME(voters), voters);
    TABLE_ROW(t, NAME(voters_up), up);
    put_survival(infos, n, t);
    TABLE_ROW(t, NAME(applied_index), f->state->index);
    TABLE_ROW(t, NAME(log_bytes_raw), cluster_log_bytes(cluster).raw);
    TABLE_ROW(t, NAME(log_bytes_stored), cluster_log_bytes(cluster).stored);
    TABLE_ROW(t, NAME(log_writing), duration_s(cluster_writing(cluster))); /* seconds */
}

/* Puts what can make this node stop working: a full disk, and certificates that expire. */
static void put_limits(const struct control *control, struct table *t)
{
    struct disk_use disk = disk_use(control);
    TABLE_ROW(t, NAME(disk_size), disk.size);
    TABLE_ROW(t, NAME(disk_free), disk.left);
    TABLE_ROW(t, NAME(disk_budget), disk.budget);
    TABLE_ROW(t, NAME(certificate_expires));
    table_number_if(t, control->certificate_expires, control->certificate_expires);
    TABLE_ROW(t, NAME(member_certificate_expires));
    table_number_if(t, control->member_certificate_expires, control->member_certificate_expires);
}

/* ---- the source ---- */

static void put_checks(const struct setting_checks *checks, struct table *t)
{
    static const struct {
        enum status_variable variable;
        enum check_grade state;
    } counts[] = {{STATUS_source_checks_critical, GRADE_CRITICAL},
                  {STATUS_source_checks_warn, GRADE_WARN},
                  {STATUS_source_checks_unknown, GRADE_UNKNOWN},
                  {STATUS_source_checks_ok, GRADE_OK}};
    for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
        put_number_if(t, STATUS_NAMES[counts[i].variable], checks->n,
                      setting_checks_count(checks, counts[i].state));
    }
}

static void put_timeout(const struct status_facts *f, struct table *t)
{
    uint64_t seconds = 0;
    bool known = setting_checks_timeout(f->report.checks, &seconds);
    if (known && seconds >= UINT32_MAX / 1000) {
        TABLE_ROW(t, NAME(source_timeout), STATUS_TIMEOUT_NEVER);
    } else {
        put_number_if(t, NAME(source_timeout), known, seconds);
    }
}

static void put_source(const struct status_facts *f, struct table *t)
{
    const struct source_status *source = &f->source;
    bool set = f->state->has_source;
    TABLE_ROW(t, NAME(source), set && source->addr.host[0] ? source->address : "");
    TABLE_ROW(t, NAME(source_phase), SOURCE_PHASE_NAMES[source->phase]);
    TABLE_ROW(t, NAME(source_error), source->error);
    TABLE_ROW(t, NAME(source_semi_sync), source->semi_sync ? "yes" : "no");
    TABLE_ROW(t, NAME(source_encrypted), source->encrypted ? "yes" : "no");
    put_checks(f->report.checks, t);
    put_time(t, NAME(source_checked), f->report.checked_wall);
    TABLE_ROW(t, NAME(source_status),
              !f->report.counters.known ? ""
              : f->report.counters.on   ? "ON"
                                        : "OFF");
    put_number_if(t, NAME(source_clients), f->report.counters.known, f->report.counters.clients);
    put_number_if(t, NAME(source_yes_tx), f->report.counters.known, f->report.counters.yes_tx);
    put_number_if(t, NAME(source_no_tx), f->report.counters.known, f->report.counters.no_tx);
    /* While the cluster catches up: bytes that the source has and the cluster lacks. */
    TABLE_ROW(t, NAME(source_lag), source->catching_up ? source->behind : 0);
    put_timeout(f, t);
    struct duration stalled = duration_whole_s(source->stalled), hanging = f->report.hanging_for;
    TABLE_ROW(t, NAME(source_waits), duration_s(time_max(stalled, hanging))); /* seconds */
}

/* ---- source changes ---- */

static void put_newest_source_change(const struct status_facts *f, struct table *t)
{
    const struct source_change *h = source_change_newest(f->state);
    char from[MEMBER_ADDRESS_SIZE] = "", to[MEMBER_ADDRESS_SIZE] = "";
    if (h) {
        source_change_address(h->from_host, h->from_port, from);
        source_change_address(h->to_host, h->to_port, to);
    }
    put_number_if(t, NAME(change_number), h, h ? h->number : 0);
    TABLE_ROW(t, NAME(change_kind), h ? SOURCE_CHANGE_KIND_NAMES[h->kind] : "");
    TABLE_ROW(t, NAME(change_step), h ? SOURCE_CHANGE_STEP_NAMES[h->step] : "");
    TABLE_ROW(t, NAME(change_from), from);
    TABLE_ROW(t, NAME(change_to), to);
    put_time(t, NAME(change_since), h ? h->since : WALL_TIME_NONE);
}

static void put_durability(const struct status_facts *f, struct table *t)
{
    struct durability_report report = durability_get_report(f->control);
    TABLE_ROW(t, NAME(durability), setting_text(f->state, SETTING_ID_durability));
    TABLE_ROW(t, NAME(source_durability), SYNC_STATE_NAMES[report.state]);
    TABLE_ROW(t, NAME(source_relaxed), report.state == SYNC_RELAXED ? "yes" : "no");
    TABLE_ROW(t, NAME(durability_reason), report.reason);
    TABLE_ROW(t, NAME(durability_way_back), report.way_back);
}

static void put_gates(const struct status_facts *f, struct table *t)
{
    const struct record_server *s;
    unsigned known = 0, gates = 0;
    char text[200] = "";
    for (size_t at = 0; (s = servers_next(f->state, &at));) {
        known += s->address[0] != 0;
        gates += s->address[0] && servers_has_gate(f->state, s->server_id);
    }
    if (known > 1 || gates) {
        snprintf(text, sizeof text, "on %u of %u servers%s", gates, known,
                 gates == known
                     ? ""
                     : "; without it a failover is slower, and the old source needs an operator");
    }
    TABLE_ROW(t, NAME(gate), text);
}

static void put_outage(const struct outage *outage, struct table *t)
{
    static const char *const actions[] = {
        [REMEDY_NONE] = "", [REMEDY_LEADER] = "leader change", [REMEDY_FAILOVER] = "failover"};
    enum remedy remedy = outage->seconds ? outage->remedy : REMEDY_NONE;
    TABLE_ROW(t, NAME(next_action), actions[remedy]);
    put_number_if(t, NAME(next_action_seconds), remedy != REMEDY_NONE,
                  duration_s(time_add(outage->remedy_in, MILLISECONDS(999))));
}

static void put_source_changes(const struct status_facts *f, struct table *t)
{
    const struct control *control = f->control;
    const struct state_era *era = state_era(f->state);
    char address[MEMBER_ADDRESS_SIZE];
    struct failover_report failover;
    failover_get_report(control->failover, &failover);
    nodes_own_address(control, address);
    TABLE_ROW(t, NAME(source_server_id), servers_source_id(f->state));
    TABLE_ROW(t, NAME(era_server_id), era ? era->origin.server_id : 0);
    TABLE_ROW(t, NAME(source_acknowledge), ACKNOWLEDGING_NAMES[state_acknowledging(f->state)]);
    TABLE_ROW(t, NAME(source_registered), f->source.registered ? "yes" : "no");
    TABLE_ROW(t, NAME(source_starting), failover_awaits_recovery(control->failover) ? "yes" : "no");
    TABLE_ROW(t, NAME(source_stalled), failover_is_due(control->failover) ? "yes" : "no");
    const char *fault;
    enum fence fence = failover_fence(control->failover, &fault);
    TABLE_ROW(t, NAME(source_fenced), fence == FENCE_HOLDS ? "yes" : "no");
    TABLE_ROW(t, NAME(source_fenced_reason), fault);
    TABLE_ROW(t, NAME(source_fence), FENCE_NAMES[fence]);
    const char *risk = failover_rewind_risk(control->failover);
    TABLE_ROW(t, NAME(source_rewindable), risk[0] ? "no" : "yes");
    TABLE_ROW(t, NAME(source_rewindable_reason), risk);
    put_newest_source_change(f, t);
    TABLE_ROW(t, NAME(failovers), f->state->failovers);
    TABLE_ROW(t, NAME(mode), setting_text(f->state, SETTING_ID_mode));
    struct policy policy = state_policy(f->state); /* the setting may name waivers without effect */
    LOCAL_BUF(waivers, SETTING_VALUE_SIZE);
    policy_put_waivers(&policy, &waivers);
    TABLE_ROW(t, NAME(waivers), buf_cstr(&waivers));
    TABLE_ROW(t, NAME(failover), FAILOVER_STATE_NAMES[failover.state]);
    TABLE_ROW(t, NAME(failover_reason));
    if (failover.is_flapping) {
        table_printf(t, "%s; failover in %llu s, " FAILOVER_FLAP_DELAY, failover.reason,
                     (unsigned long long)duration_ms(
                         time_add(failover.outage.remedy_in, MILLISECONDS(999))) /
                         1000);
    } else {
        table_text(t, failover.reason);
    }
    put_outage(&failover.outage, t);
    put_durability(f, t);
    put_gates(f, t);
    const struct record_failover_account *account =
        servers_account(cluster_state(control->cluster));
    TABLE_ROW(t, NAME(failover_user), account ? account->user : "");
    TABLE_ROW(t, NAME(failover_account), account ? "yes" : "no");
    TABLE_ROW(t, NAME(drill), DRILL_STATE_NAMES[failover.drill]);
    TABLE_ROW(t, NAME(drill_result), failover.drill_result);
    TABLE_ROW(t, NAME(switchover_hook), DRILL_STATE_NAMES[failover.hold]);
    TABLE_ROW(t, NAME(address), address);
}

/* ---- alarms and damage ---- */

static void put_alarms(const struct status_facts *f, struct table *t)
{
    const struct store_damage *damages;
    size_t n = store_damages(cluster_store(f->control->cluster), &damages);
    uint64_t open = 0; /* alarms that are still active, or not yet acknowledged */
    for (size_t i = 0; i < f->state->n_alarms; i++) {
        open += !f->state->alarms[i].acknowledged || !time_is_set(f->state->alarms[i].until);
    }
    LOCAL_BUF(text, VALUE_MAX);
    for (size_t i = 0; i < n; i++) {
        buf_printf(&text, "%s%s", i ? "; " : "", damages[i].text);
    }
    TABLE_ROW(t, NAME(alarms), open);
    TABLE_ROW(t, NAME(alarms_dropped), f->state->dropped_alarms);
    TABLE_ROW(t, NAME(damaged_files), n); /* on this node only */
    TABLE_ROW(t, NAME(damage), buf_cstr(&text));
}

/* ---- ACKs and positions ---- */

/* Puts the median and the 99th percentile of each stage, in microseconds. */
static void put_ack_times(const struct source *source, struct table *t)
{
    static const unsigned percents[] = {50, 99};
    static_assert(STATUS_ack_total_us_p99 - STATUS_ack_receive_us_p50 == 2 * STAGES - 1,
                  "two variables for each stage");
    for (size_t i = 0; i < STAGES; i++) {
        for (size_t k = 0; k < 2; k++) {
            struct duration duration =
                latency_quantile(source_latency(source, (enum source_stage)i), percents[k] * 10);
            TABLE_ROW(t, STATUS_NAMES[STATUS_ack_receive_us_p50 + 2 * i + k],
                      duration_us(time_add(duration, NANOSECONDS(500))));
        }
    }
}

static void put_gtids(struct table *t, const char *name, const struct gtid_set *set)
{
    LOCAL_BUF(text, VALUE_MAX);
    if (set) {
        gtid_set_print(set, &text);
    }
    TABLE_ROW(t, name, buf_cstr(&text));
}

static void put_progress(const struct status_facts *f, struct table *t)
{
    const struct state_file *file = state_file(f->state);
    TABLE_ROW(t, NAME(acks), f->source.acks);
    TABLE_ROW(t, NAME(acks_timed), source_latency(f->control->source, STAGE_TOTAL)->count);
    put_ack_times(f->control->source, t);
    put_place(t, NAME(ack_position), f->source.acked_file, f->source.acked);
    put_place(t, NAME(received_position), f->source.file, f->source.received);
    put_place(t, NAME(committed_position), file ? file->name : "", file ? file->size : 0);
    TABLE_ROW(t, NAME(transactions), f->source.transactions);
    put_gtids(t, NAME(gtid_executed), f->state->executed);
    put_gtids(t, NAME(gtid_imported), f->state->imported);
    put_gtids(t, NAME(gtid_peak), f->state->peaks);
}

static void put_archive(const struct status_facts *f, struct table *t)
{
    const struct record_archive *a = state_archive(f->state);
    struct archive_lag lag = uploaders_lag(f->control);
    TABLE_ROW(t, NAME(archive), a->url);
    put_number_if(t, NAME(archive_first), a->first_time && a->last_time, a->first_time);
    put_number_if(t, NAME(archive_last), a->last_time, a->last_time);
    put_number_if(t, NAME(archive_lag_bytes), a->running, lag.bytes);
    put_number_if(t, NAME(archive_lag_seconds), a->running, lag.seconds);
}

static void put_backups(const struct status_facts *f, struct table *t)
{
    LOCAL_INVENTORY(inventory, f->control);
    struct backup_summary s = backup_summarize(&inventory.set);
    uint64_t last = s.newest ? s.newest->ended : 0, archived = state_archive(f->state)->last_time;
    put_number_if(t, NAME(restorable_from), s.oldest, s.oldest ? s.oldest->ended : 0);
    put_number_if(t, NAME(restorable_to), last, archived > last ? archived : last);
    put_number_if(t, NAME(backup_last), last, last);
    put_number_if(t, NAME(backup_rehearsed), s.rehearsed, s.rehearsed);
}

/* ---- clients ---- */

static void count_replica(void *arg, const struct serve_replica *)
{
    ++*(uint64_t *)arg;
}

static void put_serving(const struct control *control, struct table *t)
{
    uint64_t replicas = 0;
    serve_each_replica(control->serve, count_replica, &replicas);
    TABLE_ROW(t, NAME(replicas), replicas);
    TABLE_ROW(t, NAME(loop_turn_seconds));
    table_printf(t, "%.6f", duration_seconds(env_longest_turn(control->loop)));
    TABLE_ROW(t, NAME(logins_failed), atomic_load(&control->counters.logins_failed));
    TABLE_ROW(t, NAME(logins_delayed), atomic_load(&control->counters.logins_delayed));
}

/* Puts the variables that other servers have, too. */
static void put_server_variables(const struct sql_call *call, struct table *t)
{
    /* Variables about tables. A node has no tables, so the values are always 0. */
    static const char *const none[] = {"Com_delete", "Com_insert", "Com_replace",
                                       "Com_select", "Com_update", "Key_read_requests",
                                       "Key_reads"};
    const struct control *control = call->control;
    struct wall_time now = env_wall(control->loop), started = control->started_wall;
    uint64_t questions = atomic_load(&control->counters.questions);
    const char *cipher = call->session->tls_cipher, *version = call->session->tls_version;
    TABLE_ROW(t, "Aborted_connects", atomic_load(&control->counters.logins_failed));
    for (size_t i = 0; i < sizeof none / sizeof *none; i++) {
        TABLE_ROW(t, none[i], 0);
    }
    TABLE_ROW(t, "Queries", questions);
    TABLE_ROW(t, "Questions", questions);
    TABLE_ROW(t, "Slow_queries", 0);
    TABLE_ROW(t, "Ssl_cipher", cipher ? cipher : "");
    TABLE_ROW(t, "Ssl_version", version ? version : "");
    TABLE_ROW(t, "Threads_connected", serve_sessions(control->serve));
    TABLE_ROW(t, "Uptime", duration_s(time_diff_or_zero(now, started)));
}

struct table *sql_status_table(struct sql_call *call)
{
    struct control *control = call->control;
    struct status_facts f = {.control = control, .state = cluster_state(control->cluster)};
    struct table *table = table_for(ANSWER_VARIABLE);
    /* an account without privileges must not learn anything about the source */
    if (call->session->roles) {
        source_get_status(control->source, &f.source);
        monitor_get_report(control->monitor, &f.report);
        put_protection(&f, table);
        put_writes(&f, table);
        put_cluster(&f, table);
        put_limits(control, table);
        put_source(&f, table);
        put_source_changes(&f, table);
        put_alarms(&f, table);
        put_progress(&f, table);
        put_archive(&f, table);
        put_backups(&f, table);
        put_serving(control, table);
    }
    put_server_variables(call, table);
    return table;
}

void sql_show_status(struct sql_call *call)
{
    reply_rows(call->reply, sql_status_table(call));
}

/* Restarts the statistics of ACK times. Other counters keep their values. */
void sql_flush_status(struct sql_call *call)
{
    source_latency_reset(call->control->source);
    reply_ok(call->reply);
}
