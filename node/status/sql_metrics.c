/* sql_metrics.c: SHOW METRICS: this node's metrics for monitoring systems. The program
 * holdfast-watch sends this statement, and gives the numbers to the monitoring system in the text
 * format of Prometheus. Most metrics are variables of SHOW STATUS; status_variables.h says which,
 * and what they mean. */
#include "node/replicas/roster.h"
#include "node/status/handlers.h"
#include "node/status/problems.h"
#include "protocol/admin/limits.h"
#include "protocol/admin/status_variables.h"
#include "node/monitor/lag.h"
#include "node/source/source.h"

#include "build.h"
#include "raft/state/verifications.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

struct metric_rows;

struct metric {
    /* the variable of SHOW STATUS that has the value; NULL: make() adds the rows */
    const char *variable;
    /* The metric's name, with a label if several variables share the metric. "": the variable has
     * no metric. */
    const char *name;
    const char *help;
    bool at_leader; /* only the leader knows the value */
    void (*make)(struct metric_rows *rows);
};

#define MADE(name, meaning) static void put_##name(struct metric_rows *r);
STATUS_METRICS(MADE)
#undef MADE

#define VARIABLE(variable, name, leader, meaning) \
    {"Holdfast_" #variable, name, meaning, leader, nullptr},
#define MADE(name, meaning) {nullptr, "holdfast_" #name, meaning, false, put_##name},
static const struct metric metrics[] = {STATUS_VARIABLES(VARIABLE) STATUS_METRICS(MADE)};
#undef MADE
#undef VARIABLE

struct metric_rows {
    const struct control *control;
    struct table *table, *status;
    const struct problem_list *problems;
    const struct metric *metric;
    size_t n; /* number of replicas that have a row so far */
};

/* Begins a row: the metric, its type and meaning, and the sample with its labels. The value
 * follows. */
__attribute__((format(printf, 3, 4))) static void begin_sample(const struct metric_rows *r,
                                                               const char *type, const char *fmt,
                                                               ...)
{
    const char *name = r->metric->name;
    size_t n = strcspn(name, "{");
    char family[128], labels[1024];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(labels, sizeof labels, fmt, ap);
    va_end(ap);
    snprintf(family, sizeof family, "%.*s", (int)n, name);
    bool counts = n > 6 && !strncmp(name + n - 6, "_total", 6);
    TABLE_ROW(r->table, family, type ? type : counts ? "counter" : "gauge", r->metric->help);
    table_printf(r->table, "%s%s", name, labels);
}

/* The variable's value as a number; NULL: it is unknown. */
static const char *number_of(const struct table *status, const char *variable)
{
    for (size_t i = 0; i < table_rows(status); i++) {
        if (!strcmp(table_cell(status, i, 0, nullptr), variable)) {
            const char *value = table_cell(status, i, 1, nullptr);
            return !value || !value[0]                                 ? nullptr
                   : !strcasecmp(value, "yes") || !strcmp(value, "ON") ? "1"
                   : !strcasecmp(value, "no") || !strcmp(value, "OFF") ? "0"
                                                                       : value;
        }
    }
    return nullptr;
}

static void put_uptime_seconds(struct metric_rows *r)
{
    begin_sample(r, nullptr, "%s", "");
    table_text(r->table, number_of(r->status, "Uptime"));
}

/* The value is empty here, because the loop must not read files. holdfast-watch finds out the time
 * with SHOW BINLOG EVENTS. */
static void put_oldest_file_timestamp_seconds(struct metric_rows *r)
{
    begin_sample(r, nullptr, "%s", "");
    table_text(r->table, "");
}

static void put_build_info(struct metric_rows *r)
{
    begin_sample(r, nullptr, "{version=\"%s\"}", HOLDFAST_VERSION);
    table_number(r->table, 1);
}

static void put_label_value(struct buf *b, const char *text)
{
    /* A subject may contain a name that a client has chosen. Prometheus drops all metrics of the
     * node if one label is not valid UTF-8. */
    for (; *text; text++) {
        if (*text == '"' || *text == '\\') {
            buf_u8(b, '\\');
        }
        buf_u8(b, *text >= ' ' && *text <= '~' ? (uint8_t)*text : '?');
    }
}

/* Problems with the same labels, such as two loss windows, share a sample that counts them. */
static void put_problem(struct metric_rows *r)
{
    constexpr int LABELS_MAX = 1 << 20;
    LOCAL_BUF(labels, LABELS_MAX); /* those of each problem, each ended by a NUL */
    for (const struct problem *p = r->problems->first; p; p = p->next) {
        buf_printf(&labels, "{kind=\"%s\",severity=\"%s\",subject=\"",
                   PROBLEM_KIND_ROWS[p->kind].name, problem_severity(p->kind));
        put_label_value(&labels, p->subject);
        buf_bytes(&labels, "\"}", sizeof "\"}");
    }
    const char *first = buf_cstr(&labels), *end = first + labels.len;
    for (const char *at = first; !labels.err && at < end; at += strlen(at) + 1) {
        size_t before = 0, same = 0;
        for (const char *other = first; other < end; other += strlen(other) + 1) {
            before += other < at && !strcmp(other, at);
            same += !strcmp(other, at);
        }
        if (!before) {
            begin_sample(r, nullptr, "%s", at);
            table_number(r->table, same);
        }
    }
}

static void put_problems(struct metric_rows *r)
{
    static const char *const severities[] = {SEVERITY_CRITICAL, SEVERITY_WARNING};
    for (size_t i = 0; i < 2; i++) {
        size_t n = 0;
        for (const struct problem *p = r->problems->first; p; p = p->next) {
            n += !p->cause && !strcmp(problem_severity(p->kind), severities[i]);
        }
        begin_sample(r, nullptr, "{severity=\"%s\"}", severities[i]);
        table_number(r->table, n);
    }
}

/* A node always reaches itself, so there is no row for this node. */
static void put_member_up(struct metric_rows *r)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(r->control->cluster, infos, CLUSTER_MEMBERS_MAX);
    for (size_t i = 0; i < n; i++) {
        if (!infos[i].self) {
            begin_sample(r, nullptr, "{member=\"%llu\"}", (unsigned long long)infos[i].id);
            table_number(r->table, infos[i].up);
        }
    }
}

static void put_member_lag_entries(struct metric_rows *r)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(r->control->cluster, infos, CLUSTER_MEMBERS_MAX);
    uint64_t newest = 0;
    for (size_t i = 0; i < n; i++) {
        newest = infos[i].applied > newest ? infos[i].applied : newest;
    }
    for (size_t i = 0; i < n; i++) {
        if (infos[i].reported) {
            begin_sample(r, nullptr, "{member=\"%llu\"}", (unsigned long long)infos[i].id);
            table_number(r->table, newest - infos[i].applied);
        }
    }
}

static void put_member_times(struct metric_rows *r, uint64_t (*us)(const struct cluster_speed *))
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(r->control->cluster, infos, CLUSTER_MEMBERS_MAX);
    for (size_t i = 0; i < n; i++) {
        if (infos[i].up && us(&infos[i].speed)) {
            begin_sample(r, nullptr, "{member=\"%llu\"}", (unsigned long long)infos[i].id);
            table_printf(r->table, "%.6f", (double)us(&infos[i].speed) / 1e6);
        }
    }
}

static uint64_t commit_us(const struct cluster_speed *speed)
{
    return speed->commit_us;
}

static void put_member_disk_seconds(struct metric_rows *r)
{
    put_member_times(r, cluster_disk_us);
}

static void put_member_commit_seconds(struct metric_rows *r)
{
    put_member_times(r, commit_us);
}

/* Programs that copy the binlog are left out, because two of them may have the same server_id. They
 * can be recognized: they do not register as replicas. */
static void put_replica(void *arg, const struct serve_replica *replica)
{
    struct metric_rows *r = arg;
    uint64_t bytes = replica->era ? lag_bytes(cluster_state(r->control->cluster), replica->era,
                                              replica->file, replica->position)
                                  : UINT64_MAX;
    if (replica->registered && bytes != UINT64_MAX && r->n < REPLICA_METRICS_MAX) {
        bool seconds = !strcmp(r->metric->name, "holdfast_replica_unsent_seconds");
        begin_sample(r, nullptr, "{replica=\"%lu\"}", (unsigned long)replica->server_id);
        table_number(r->table, seconds ? lag_seconds(r->control->lag, bytes) : bytes);
        r->n++;
    }
}

static void put_replica_unsent_bytes(struct metric_rows *r)
{
    r->n = 0;
    serve_each_replica(r->control->serve, put_replica, r);
}

static void put_replica_unsent_seconds(struct metric_rows *r)
{
    put_replica_unsent_bytes(r);
}

static void begin_server_sample(const struct metric_rows *r, const struct record_server *s)
{
    LOCAL_BUF(address, 2 * sizeof s->address);
    put_label_value(&address, s->address);
    begin_sample(r, nullptr, "{address=\"%s\",replica=\"%lu\"}", buf_cstr(&address),
                 (unsigned long)s->server_id);
}

static void put_sightings(struct metric_rows *r, bool delay)
{
    const struct record_server *s;
    for (size_t at = 0; (s = roster_next_replica(r->control, &at));) {
        const struct sighting *seen = roster_sighting(r->control, s->server_id);
        if (seen->has_lag) {
            begin_server_sample(r, s);
            table_number(r->table, delay ? seen->delay : seen->lag);
        }
    }
}

static void put_replica_lag_seconds(struct metric_rows *r)
{
    put_sightings(r, false);
}

static void put_replica_delay_seconds(struct metric_rows *r)
{
    put_sightings(r, true);
}

static void put_replica_verified_timestamp_seconds(struct metric_rows *r)
{
    const struct state *state = cluster_state(r->control->cluster);
    const struct record_server *s;
    for (size_t at = 0; (s = roster_next_replica(r->control, &at));) {
        begin_server_sample(r, s);
        table_number(r->table, verification_time(verifications_get(state, s->server_id)));
    }
}

/* The limits of the buckets are 128 ns times powers of two: from 66 microseconds to 17 seconds. */
static void put_histogram(struct metric_rows *r, const struct latency *l, const char *label)
{
    constexpr int SHORTEST = 9;
    constexpr int LONGEST = 27;
    const char *comma = label[0] ? "," : "";
    for (unsigned power = SHORTEST; power <= LONGEST; power++) {
        begin_sample(r, "histogram", "_bucket{%s%sle=\"%g\"}", label, comma,
                     (double)(128ull << power) / 1e9);
        table_number(r->table, latency_below(l, power));
    }
    begin_sample(r, "histogram", "_bucket{%s%sle=\"+Inf\"}", label, comma);
    table_number(r->table, l->count);
    begin_sample(r, "histogram", "_sum{%s}", label);
    table_printf(r->table, "%.9f", duration_seconds(l->sum));
    begin_sample(r, "histogram", "_count{%s}", label);
    table_number(r->table, l->count);
}

static void put_ack_duration_seconds(struct metric_rows *r)
{
    for (size_t i = 0; i < STAGES; i++) {
        char label[32];
        snprintf(label, sizeof label, "stage=\"%s\"", SOURCE_STAGES[i]);
        put_histogram(r, source_latency(r->control->source, (enum source_stage)i), label);
    }
}

static void put_log_write_duration_seconds(struct metric_rows *r)
{
    put_histogram(r, cluster_log_writes(r->control->cluster), "");
}

void sql_show_metrics(struct sql_call *call)
{
    LOCAL_PROBLEMS(problems);
    problems_find(call->control, &problems);
    struct metric_rows r = {.control = call->control,
                            .problems = &problems,
                            .table = table_for(ANSWER_METRIC),
                            .status = sql_status_table(call)};
    const struct cluster *cluster = call->control->cluster;
    bool another_leads = cluster_leader(cluster) && !cluster_leading(cluster);
    for (size_t i = 0; i < sizeof metrics / sizeof *metrics; i++) {
        r.metric = &metrics[i];
        if (!r.metric->name[0] || (r.metric->at_leader && another_leads)) {
            continue;
        }
        const char *value = r.metric->variable ? number_of(r.status, r.metric->variable) : nullptr;
        if (value) {
            begin_sample(&r, nullptr, "%s", "");
            table_text(r.table, value);
        } else if (r.metric->make) {
            r.metric->make(&r);
        }
    }
    table_free(r.status);
    reply_rows(call->reply, r.table);
}
